"""A lost quorum as Nomad's metrics alone show it. NomadQuorumLost rests on it where no exporter gives a verdict.

It is 0 or 1, never absent: after a restart, Prometheus would keep the last sample of an absent series for five minutes.
"""

from alert_rules.groups import Group
from alert_rules.recording import series as recorded
from alert_rules.recording.evidence import SCRAPED, current
from alert_rules.rule_types import Recorded

OUTAGE_RULES = [
    Recorded(
        recorded.QUORUM_LOST_BY_METRICS,
        Group.QUORUM,
        f"""
          group by (cluster, region) (
            outrider:servers_up < outrider:servers_quorum
            and outrider:leader_signals == 0
            and on (cluster, region) outrider:server_up
            and on (cluster, region) {SCRAPED}
            unless {current("outrider:region_forms")}
            unless (outrider:servers_up == 0 and outrider:clients_connected > 0)
            and (
                outrider:servers_expected > 2
              or
                max_over_time(outrider:servers_up[$restart]) < outrider:servers_quorum
            )
          )
        or
          0 * outrider:servers_expected
        """,
        why="If a server has a leader, or clients reach the servers, only the scrapes fail: NomadMetricsMissing reports"
        " that. A new region gets time to form. One or two servers lose their quorum with any restart, so the rule waits"
        " for a restart there.",
    ),
]
