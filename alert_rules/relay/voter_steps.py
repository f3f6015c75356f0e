"""Recording rules about the voters, as the live leader counts them. A deposed leader's gauges freeze for 60 s."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import lesser
from alert_rules.relay.evidence import OF_THE_LEADER, current

VOTER_RULES: list[Recorded] = [
    Recorded(
        recorded.VOTERS_STUCK,
        Group.VOTERS,
        """
          count by (cluster, region) (
            max by (cluster, region, instance) (nomad_raft_appliedIndex)
            < on (cluster, region) group_left ()
            max by (cluster, region) (nomad_raft_appliedIndex offset $index_age)
            and on (cluster, region, instance) changes(nomad_raft_appliedIndex[$window]) == 0
            and on (cluster, region, instance) outrider:leader_heard
            unless on (cluster, region, instance) (
              outrider_raft_log_bytes
              unless on (cluster, region, instance) irate(nomad_raft_rpc_processHeartbeat_count[$window]) > 0
              unless on (cluster, region, instance) outrider:leader
            )
          )
        or
          0 * outrider:servers_expected
        """,
        why="A Nomad server with a full disk still answers heartbeats. Autopilot calls it healthy until it is 250 entries"
        " behind. Outrider's agent, which alone exports the size of its log, stops answering. It is left out, or it"
        " would count as two lost voters.",
    ),
    Recorded(
        recorded.VOTERS_HEALTHY,
        Group.VOTERS,
        lesser(
            f"max by (cluster, region) ({current('outrider:own_voters_healthy')} {OF_THE_LEADER})",
            f"""
            1 + count by (cluster, region) (
              irate(nomad_raft_replication_heartbeat_count[$window]) > 0
              {OF_THE_LEADER}
            )
            - on (cluster, region) outrider:voters_stuck
            """,
        ),
        why="The lower of two counts. Answered heartbeats stop at once when a peer dies. Autopilot, which"
        " `serve` reads, calls that peer healthy for another 37 to 66 s.",
    ),
    Recorded(
        recorded.FAILURE_TOLERANCE,
        Group.VOTERS,
        lesser(
            f"""
            clamp_min(
              outrider:voters_healthy
              - floor(
                (
                    max by (cluster, region) (outrider:own_voters {OF_THE_LEADER})
                  or
                    max by (cluster, region) (nomad_raft_peers {OF_THE_LEADER})
                  or
                    1 + count by (cluster, region) (
                      nomad_raft_replication_heartbeat_count {OF_THE_LEADER}
                    )
                ) / 2
              )
              - 1,
              0
            )
            """,
            f"""
            max by (cluster, region) (
              nomad_nomad_autopilot_failure_tolerance {OF_THE_LEADER}
            )
            """,
        ),
        why="The lower of two counts: the healthy voters beyond a majority, and autopilot's own count. Autopilot"
        " knows which servers lag or have no vote.",
    ),
    Recorded(
        recorded.VOTERS_QUORUM,
        Group.VOTERS,
        f"""
          floor(
            max by (cluster, region) (
              outrider:own_voters {OF_THE_LEADER}
            ) / 2
          ) + 1
        or
          outrider:voters_healthy - outrider:failure_tolerance
        """,
        why="Nomad does not export its number of voters. Its majority is the healthy voters minus the failures"
        " tolerated.",
    ),
    Recorded(
        recorded.AUTOPILOT_HEALTHY,
        Group.VOTERS,
        f"""
        max by (cluster, region) (
          nomad_nomad_autopilot_healthy {OF_THE_LEADER}
        )
        """,
    ),
    Recorded(
        recorded.SERVER_LEFT,
        Group.SERVERS,
        """
        group by (cluster, region, instance) (
          (
            (outrider:server_up == 0)
            and on (cluster, region, instance) (max_over_time(outrider:server_up[1m]) == 1)
            and on (cluster, region) (nomad_serf_member_left > 0)
          )
          or on (cluster, region, instance) (
            (outrider:server_up == 0) and on (cluster, region, instance) outrider:server_left
          )
        )
        """,
        why="Nomad reports for 60 s that a member left, but not which one. The rule reads its own last value to"
        " remember the server. A server that dies in the same minute also counts as having left.",
    ),
]
