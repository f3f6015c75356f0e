"""Measurements of the servers: the leader, the voters, Raft and gossip."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import ALIVE, OF_THE_LEADER, counted, growing, lesser, mean, own


def _has_growing(*counters: str) -> str:
    """Return PromQL that is 1 for a server on which one of *counters* grows, and 0 for the other servers.

    `up` is needed because a restarted Prometheus still returns the counters of a server that has died.
    """
    return f"""
    max by (cluster, region, instance) (
      up{{role="server"}} and on (cluster, region, instance) ({" or ".join(map(growing, counters))})
    )
    or 0 * outrider:server_up
    """


_LAST_LISTED = "last_over_time(outrider:server_listed_seconds[$servers])"

_DISCOVERY = [
    Recorded(
        recorded.SERVER_LISTED,
        Group.SERVERS,
        """
        time() * group by (cluster, region, instance, datacenter) (up{role="server"})
        and on (cluster, region) count by (cluster, region) (up{role="server"}) >= outrider:servers_expected
        """,
    ),
    Recorded(
        recorded.SERVER_VANISHED,
        Group.SERVERS,
        f"""
        group by (cluster, region, instance, datacenter) (
          {_LAST_LISTED} == on (cluster, region) group_left () max by (cluster, region) ({_LAST_LISTED})
        )
        unless on (cluster, region, instance) outrider:server_up
        """,
        why="It was a target when the region last had all its servers, within `windows.servers`.",
    ),
]

_LEADERSHIP = [
    Recorded(recorded.SERVER_UP, Group.QUORUM, 'max by (cluster, region, instance) (up{role="server"})'),
    Recorded(
        recorded.SERVERS_UP,
        Group.QUORUM,
        "sum by (cluster, region) (outrider:server_up) or 0 * outrider:servers_expected",
    ),
    Recorded(
        recorded.SERVER_LEADS,
        Group.QUORUM,
        _has_growing("nomad_raft_leader_lastContact_count", "nomad_nomad_eval_dequeue_count"),
        why="Only a leader measures its contact with followers, if it has any, and hands out evaluations."
        " `irate(x) > 0` means that the counter grew between its last two samples. `and x` drops a counter that the"
        " server no longer exports, whose last samples are still in the range. Without the 0, a restarted Prometheus"
        " would return an old 1 for five minutes.",
    ),
    Recorded(
        recorded.SERVER_FOLLOWS,
        Group.QUORUM,
        _has_growing("nomad_raft_rpc_processHeartbeat_count"),
        why="The counters stop within a second when the leader is lost. Nomad's gauges keep their values for a minute.",
    ),
    Recorded(recorded.LEADER, Group.QUORUM, "outrider:server_leads == 1"),
    Recorded(recorded.LEADER_HEARD, Group.QUORUM, "outrider:server_leads == 1 or outrider:server_follows == 1"),
    Recorded(
        recorded.LEADER_SIGNALS,
        Group.QUORUM,
        """
        count by (cluster, region) (
          outrider:server_leads == 1
          or outrider:server_follows == 1
          or (outrider:leader_heard unless on (cluster, region) count_over_time(up{role="server"}[$range]) > 2)
        )
        or 0 * outrider:servers_expected offset $range
        """,
        why="A restarted Prometheus still returns `outrider:leader_heard` from before, which counts only until the third"
        " scrape. The offset gives a new Prometheus time for its first scrapes.",
    ),
    Recorded(
        recorded.SERVERS_BLIND,
        Group.QUORUM,
        """
        count by (cluster, region) (
          outrider:server_up == 1
          unless on (cluster, region, instance) (
            nomad_raft_appliedIndex
            unless on (cluster, region, instance) (
              nomad_nomad_autopilot_healthy
              unless on (cluster, region, instance) (nomad_raft_leader_lastContact_count or nomad_nomad_eval_dequeue_count)
            )
          )
        )
        or 0 * outrider:servers_expected
        """,
        why="Every server exports `appliedIndex`. A leader's gauge without its counters means that a filter drops them.",
    ),
    Recorded(
        recorded.ELECTIONS,
        Group.ELECTIONS,
        f"sum by (cluster, region) ({counted('nomad_raft_state_leader', '$events')})",
        why="increase() misses the first event, because the series starts at 1. So the subquery adds up the growth of"
        " each step.",
    ),
    Recorded(
        recorded.LEASE_LOSSES,
        Group.ELECTIONS,
        f"sum by (cluster, region) ({counted('nomad_raft_transition_leader_lease_timeout', '$events')})",
    ),
]


def _of_the_leader_in_api(series: str) -> str:
    """Return PromQL for a value that `serve` or Outrider's agent has from the leader."""
    return f"max by (cluster, region) ({series} and on (cluster, region, server) outrider_server_is_leader == 1)"


_HEALTHY_VOTERS = lesser(
    _of_the_leader_in_api("outrider_raft_voters_healthy"),
    "1 + max by (cluster, region) "
    f"(count by (cluster, region, instance) {growing('nomad_raft_replication_heartbeat_count')})",
)

_TARGETS = 'last_over_time(up{role="server"}[$range])'
"""After a restart of Prometheus, a plain selector finds a removed target for five minutes."""

_VOTERS = [
    Recorded(
        recorded.VOTERS_HEALTHY,
        Group.VOTERS,
        _HEALTHY_VOTERS,
        why="A peer stops answering heartbeats at once when it dies. Autopilot calls it healthy for another 37 to 66 s.",
    ),
    Recorded(
        recorded.FAILURE_TOLERANCE,
        Group.VOTERS,
        lesser(
            f"max by (cluster, region) (nomad_nomad_autopilot_failure_tolerance {OF_THE_LEADER})",
            f"""
            clamp_min(
              outrider:voters_healthy
              - floor(({_of_the_leader_in_api("outrider_raft_voters")} or outrider:voters_healthy) / 2)
              - 1,
              0
            )
            """,
        ),
        why="The lower of two counts. Autopilot knows which servers lag or have no vote, and the healthy voters show a"
        " death sooner.",
    ),
    Recorded(
        recorded.VOTERS_QUORUM,
        Group.VOTERS,
        f"""
        floor({_of_the_leader_in_api("outrider_raft_voters")} / 2) + 1
        or outrider:voters_healthy - outrider:failure_tolerance
        """,
        why="Nomad does not export its number of voters. Their majority is the healthy voters minus the failures"
        " tolerated.",
    ),
    Recorded(
        recorded.AUTOPILOT_HEALTHY,
        Group.VOTERS,
        f"max by (cluster, region) (nomad_nomad_autopilot_healthy {OF_THE_LEADER})",
    ),
    Recorded(
        recorded.SERVERS_UNSCRAPED,
        Group.VOTERS,
        f"""
        (
          {_HEALTHY_VOTERS}
          or (floor(outrider:servers_expected / 2) + 1 and on (cluster, region) outrider:leader_heard)
          or (outrider:servers_expected unless on (cluster, region) {_TARGETS})
          or (
            outrider:servers_expected
            and on (cluster, region) (
              outrider_client_servers_connected > 0 or outrider_verdict_quorum_lost
            )
            unless on (cluster, region) up{{role="server"}} == 1
          )
        )
        - (sum by (cluster, region) ({_TARGETS}) or 0 * outrider:servers_expected)
        """,
        why="The leader knows how many servers work. If only followers are scraped, a majority must work. All servers"
        " count if none is a target, or if only others reach them.",
    ),
]

RAFT_BUSY = f"""
max by (cluster, region, instance) (
  label_replace({mean("nomad_raft_thread_main_saturation")}, "thread", "main", "", "")
  or {mean("nomad_raft_thread_fsm_saturation")}
)
"""

_RAFT = [
    Recorded(recorded.OWN_CONTACT, Group.RAFT, own("outrider_raft_last_contact_seconds")),
    Recorded(
        recorded.COMMIT_MILLISECONDS,
        Group.RAFT,
        f"max by (cluster, region) ({mean('nomad_raft_commitTime')} {OF_THE_LEADER})",
        why="Computed from sums and counts, because Nomad's quantiles are NaN after ten idle seconds.",
    ),
    Recorded(
        recorded.CONTACT_MILLISECONDS,
        Group.RAFT,
        f"max by (cluster, region) ({mean('nomad_raft_leader_lastContact')} {OF_THE_LEADER})",
    ),
    Recorded(recorded.RAFT_BUSY_RATIO, Group.RAFT, RAFT_BUSY),
    Recorded(
        recorded.RAFT_LAG_ENTRIES,
        Group.RAFT,
        """
        clamp_min(
          max by (cluster, region) (nomad_raft_lastIndex offset $index_age)
          - on (cluster, region) group_right ()
          max by (cluster, region, instance) (nomad_raft_appliedIndex),
          0
        )
        """,
        why="The offset is needed because Nomad refreshes both gauges every 10 s, and servers are scraped at"
        " different moments.",
    ),
]


def cut_off(lists: str) -> str:
    """Return PromQL for the regions that list only their own servers as alive. *lists* is the look-back range."""
    return f"""
    max by (cluster, region) (last_over_time({ALIVE}[{lists}])) <= sum by (cluster, region) (outrider:server_up)
    and on (cluster, region) max_over_time(outrider:federated_members[1d]) > 0
    and on (cluster) count by (cluster) (group by (cluster, region) (outrider:leader_heard)) > 1
    """


_GOSSIP = [
    Recorded(
        recorded.FEDERATED_MEMBERS,
        Group.REGIONS,
        f"""
        max by (cluster, region) (max_over_time({ALIVE}[$events]))
        - sum by (cluster, region) (max_over_time(up{{role="server"}}[$events]))
        and on (cluster, region) last_over_time(nomad_serf_member_failed[$events])
        """,
    ),
    Recorded(recorded.REGION_CUT_OFF, Group.REGIONS, cut_off("3m")),
    Recorded(
        recorded.SERVERS_GONE,
        Group.GOSSIP,
        'sum by (cluster, region) (resets(up{role="server"}[$events])) or 0 * outrider:servers_expected',
    ),
]

RULES = [*_LEADERSHIP, *_DISCOVERY, *_VOTERS, *_RAFT, *_GOSSIP]
