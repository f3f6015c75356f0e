"""The relay's fall-backs for jobs, and for a `serve` that cannot watch them."""

from alert_rules.alerts.jobs import EVENT_SECONDS
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import SERVERS_GONE
from alert_rules.relay.evidence import current
from alert_rules.relay.fallback import RecordedFallback, judged
from telemetry.alerting import alerts
from telemetry.jobs.visibility import STALE_SECONDS

_EXPORTER = "cluster, region, instance"
_QUORUM_HOLDS = f"""(
  {judged(alerts.QUORUM_LOST, "$window")} unless on (cluster, region) outrider_alert{{alert=~"NomadQuorumLost|NomadNoLeader"}}
)"""
"""Regions in which `serve` finds the servers alive, even if they refuse our certificate."""

_UNWATCHED = f"""
(
  (outrider_jobs_blind and on ({_EXPORTER}) present_over_time(outrider_jobs_blind{{reason!="no leader"}}[$restart]))
  or outrider_exporter_source_denied{{source="workload"}} == 1
  or (
    {current("outrider_jobs_left_out")}
    unless on ({_EXPORTER}) (
      outrider_alert_judged_seconds{{alert="OutriderJobsUnwatched"}} or outrider_jobs_blind
    )
  )
  or up{{role="exporter"}} < max_over_time(up{{role="exporter"}}[$gap])
)
unless on (cluster, region) outrider:servers_in_outage > 0
"""
_IN_OUTAGE = f"""
group by (cluster, region) ({SERVERS_GONE} unless on (cluster, region) {_QUORUM_HOLDS})
or 0 * group by (cluster, region) (up{{role="exporter"}})
"""

JOBS_UNWATCHED = RecordedFallback(
    condition=_UNWATCHED,
    why="A `serve` that keeps restarting or is older than the rules cannot report that itself."
    " An outage of the servers has its own page.",
    onset=Onset(scrapes=1, seconds=STALE_SECONDS),
    steps=(
        Recorded(recorded.SERVERS_IN_OUTAGE, Group.EXPORTER, _IN_OUTAGE),
        Recorded(recorded.DENIED_SOURCES, Group.EXPORTER, f"sum by ({_EXPORTER}) (outrider_exporter_source_denied)"),
    ),
)

OUT_OF_MEMORY = RecordedFallback(
    condition="outrider:group_oom_kills",
    why="Nomad counts the kills itself.",
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS),
)

FALLBACKS = {
    alerts.JOBS_UNWATCHED: JOBS_UNWATCHED,
    alerts.OUT_OF_MEMORY: OUT_OF_MEMORY,
}
