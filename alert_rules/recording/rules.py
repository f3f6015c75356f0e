"""Recording rules: what the alerts and dashboards ask of the series, computed once, in the order it is needed.

They stand in one group with the alerts that use them, so that an alert sees values of its own evaluation.
Every region that is expected has a value even when nothing is scraped at all: a comparison with an empty set is never
true, and an alert that rests on one is silent when everything is gone.
"""

from alert_rules.recording import series as recorded
from alert_rules.recording.evidence import OF_THE_LEADER, UNCOUNTED_LEADER, current, nested
from alert_rules.recording.slow import OF_A_GROUP, SLOW_RULES
from alert_rules.rule_types import RecordingRule
from alert_rules.settings import RuleSettings
from alert_rules.spec import filled, standard
from telemetry.catalogue.metric import Metric


def recording_rules(settings: RuleSettings) -> list[RecordingRule]:
    """Return the rules in the order in which they must be evaluated."""
    words = standard(settings)
    return [
        *_sizes(settings),
        *(RecordingRule(record=record, expr=filled(expr, words, record.name)) for record, expr in _RULES),
        *(RecordingRule(record=record, expr=expr, is_slow=True) for record, expr in SLOW_RULES),
    ]


def _sizes(settings: RuleSettings) -> list[RecordingRule]:
    return [
        RecordingRule(
            record=recorded.SERVERS_EXPECTED,
            expr=f"vector({region.expected_servers})",
            labels=(("cluster", region.cluster or settings.cluster), ("region", region.name)),
        )
        for region in settings.regions
    ]


def events(
    series: str,
    over: str,
    labels: str = "cluster, region",
    aggregate: str = "sum",
    step: str = "$scrape",
    bridge: str = "$bridge",
    *,
    as_moments: bool = False,
) -> str:
    """Return PromQL that counts the events of a counter that lives for 60 s over a range, by *labels*.

    `increase()` cannot: the series is born at 1 by the event, and gone 60 s later. Each step of the subquery looks
    back exactly one step, so that each birth and each growth is counted once; what was there before a scrape that failed
    is not born again after it. What was gone for longer is: a server that started again may soon lead again. Servers
    count for themselves; *aggregate* says how their counts become one. The newest step is up to *step* old, and
    *bridge* reaches over a scrape that failed. A sample older than that is not born again at each step of a gap.
    *as_moments* counts the steps that had any, so that events at one time are one.
    """
    bounds, clamp = ("0, 1", "clamp") if as_moments else ("0", "clamp_min")
    return f"""
    {aggregate} by ({labels}) (
      sum_over_time(
        {clamp}(
          last_over_time({series}[{bridge}])
          - (last_over_time({series}[{bridge}] offset {step}) or 0 * {series}),
          {bounds}
        )[{over}:{step}]
      )
    )
    """


def own(series: str) -> str:
    """Return PromQL that gives what our agent and our exporter say of a server, once for each, by instance.

    The exporter speaks for several servers from one target, so the server's name becomes the instance. An exporter
    that cannot reach a server says nothing of it, as an agent that is gone does. Where both speak the greater value
    wins: the exporter's is up to a poll older.
    """
    return f"""
    max by (cluster, region, instance) (
      label_replace(
        max by (cluster, region, server) ({series}),
        "instance", "$1", "server", "(.+)"
      )
    )
    """


def lesser(one: str, other: str) -> str:
    """Return PromQL for the lesser of two values of each region; where one is missing, the other."""
    return f"""
    ({one}) <= ({other})
    or ({other})
    or ({one})
    """


_SIZES: list[tuple[Metric, str]] = [
    (recorded.SERVERS_QUORUM, "floor(outrider:servers_expected / 2) + 1"),
    # A target that was removed together with its whole job leaves no marker of staleness: its last `up` would stand for
    # five minutes.
    (
        recorded.SERVER_UP,
        """
        max by (cluster, region, instance) (
          up{role="server"} and present_over_time(up{role="server"}[$window])
        )
        """,
    ),
    (
        recorded.SERVERS_UP,
        f"""
          count by (cluster, region) ({current("outrider:server_up")} == 1)
        or
          0 * outrider:servers_expected
        """,
    ),
]

_OWN: list[tuple[Metric, str]] = [
    # "No leader" overrules the counters, so it must expire before NomadNoLeader runs out of patience.
    (
        recorded.OWN_HAS_LEADER,
        own(current("outrider_server_has_leader", "$bridge")),
    ),
    (recorded.OWN_IS_LEADER, own(current("outrider_server_is_leader"))),
    (recorded.OWN_CONTACT, own("outrider_raft_last_contact_seconds")),
    (recorded.OWN_VOTERS, own("outrider_raft_voters")),
    (recorded.OWN_VOTERS_HEALTHY, own(current("outrider_raft_voters_healthy"))),
    # appliedIndex is on every server of a real Nomad, with and without a leader.
    (
        recorded.SERVERS_BLIND,
        f"""
          count by (cluster, region) (
            {current("outrider:server_up")} == 1
            unless on (cluster, region, instance) (
              ({current("nomad_raft_appliedIndex")} or {current("outrider_server_has_leader")})
              unless on (cluster, region, instance) (
                {nested(UNCOUNTED_LEADER, 16)}
              )
            )
          )
        or
          0 * outrider:servers_expected
        """,
    ),
]

# Signs of a live leader, taken from servers that answer now. A follower counts heartbeats, a leader counts contacts and
# evaluations handed out, all of them several times a second; all three freeze within a second of the loss, and freeze
# without vanishing. So two scrapes tell: irate() looks at the last two in its window. What our own agent says of
# itself goes before. Who leads, and was not seen to before, needs one scrape: the count is born with the lead.
# An exporter may hear a server that Prometheus does not reach, and its word counts: an agent's own is gone with its
# scrape. It is no older than a poll and a scrape; one that is cut off or hangs says nothing.
_LEADERSHIP: list[tuple[Metric, str]] = [
    (
        recorded.LEADER_HEARD,
        f"""
        group by (cluster, region, instance) (
          (
              irate(nomad_raft_rpc_processHeartbeat_count[$window]) > 0
            or on (cluster, region, instance)
              irate(nomad_raft_leader_lastContact_count[$window]) > 0
            or on (cluster, region, instance)
              irate(nomad_nomad_eval_dequeue_count[$window]) > 0
          )
          unless on (cluster, region, instance)
            {current("outrider:own_has_leader", "$bridge")} == 0
          and on (cluster, region, instance)
            outrider:server_up == 1
          or on (cluster, region, instance)
            ({current("outrider:own_has_leader")} == 1 and on (cluster, region, instance) outrider:server_up)
        )
        """,
    ),
    (
        recorded.LEADER,
        f"""
        group by (cluster, region, instance) (
          (
              irate(nomad_raft_leader_lastContact_count[$window]) > 0
            or on (cluster, region, instance)
              irate(nomad_nomad_eval_dequeue_count[$window]) > 0
            or on (cluster, region, instance)
              (
                {current("nomad_raft_leader_lastContact_count")}
                unless last_over_time(nomad_raft_leader_lastContact_count[$window] offset $scrape)
              )
            or on (cluster, region, instance)
              {current("outrider:own_is_leader")} == 1
          )
          unless on (cluster, region, instance)
            {current("outrider:own_is_leader")} == 0
          and on (cluster, region, instance)
            outrider:server_up == 1
        )
        """,
    ),
    (
        recorded.LEADER_SIGNALS,
        f"""
          count by (cluster, region) {current("outrider:leader_heard")}
        or
          0 * outrider:servers_expected
        """,
    ),
    # The hour is for a Prometheus that was away itself: the leader may have been lost meanwhile, and a gap two
    # minutes ago must not resolve an open page.
    (
        recorded.REGION_FORMS,
        """
        group by (cluster, region) (
          max_over_time(outrider:leader_signals[1h]) == 0
          unless present_over_time(outrider:leader_signals[1h] offset $forming)
        )
        """,
    ),
    (
        recorded.LEADERLESS_SECONDS,
        """
        min by (cluster, region) (
          outrider:own_contact_seconds
          and on (cluster, region, instance) outrider:own_has_leader == 0
          and on (cluster, region, instance) outrider:server_up == 1
        )
        """,
    ),
    (recorded.ELECTIONS, events("nomad_raft_state_leader", "$events")),
    (recorded.LEASE_LOSSES, events("nomad_raft_transition_leader_lease_timeout", "$events")),
]

# The live leader's own count; a deposed leader's gauges freeze for 60 s at what they said when all was well.
_VOTERS: list[tuple[Metric, str]] = [
    # A server with a full disk still answers heartbeats. Autopilot calls it healthy until it is 250 entries behind.
    # What any server has applied is committed, unlike the end of a deposed leader's log.
    (
        recorded.VOTERS_STUCK,
        """
          count by (cluster, region) (
            max by (cluster, region, instance) (nomad_raft_appliedIndex)
            < on (cluster, region) group_left ()
            max by (cluster, region) (nomad_raft_appliedIndex offset $index_age)
            and on (cluster, region, instance) changes(nomad_raft_appliedIndex[$window]) == 0
            and on (cluster, region, instance) outrider:leader_heard
          )
        or
          0 * outrider:servers_expected
        """,
    ),
    # A leader counts each answered heartbeat by peer. That count stops with the peer, while autopilot, which an exporter
    # reads, goes on calling it healthy until gossip gives it up: 37 to 66 s on a real Nomad.
    (
        recorded.VOTERS_HEALTHY,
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
    ),
    # The voters that are heard beyond a majority, or fewer by autopilot's word: it knows who has no vote or lags. A real
    # Nomad says how many peers it has for a minute after each change. Later those that are heard are all.
    (
        recorded.FAILURE_TOLERANCE,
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
    ),
    # A real Nomad does not say how many voters it has. Those that may be lost are the healthy ones beyond its majority.
    (
        recorded.VOTERS_QUORUM,
        f"""
          floor(
            max by (cluster, region) (
              outrider:own_voters {OF_THE_LEADER}
            ) / 2
          ) + 1
        or
          outrider:voters_healthy - outrider:failure_tolerance
        """,
    ),
    (
        recorded.AUTOPILOT_HEALTHY,
        f"""
        max by (cluster, region) (
          nomad_nomad_autopilot_healthy {OF_THE_LEADER}
        )
        """,
    ),
    # Nomad says for 60 s that a member left, and not which. The rule remembers it for as long as the server is gone:
    # it reads its own last value. A server that dies in the minute in which another leaves is taken for one that left.
    (
        recorded.SERVER_LEFT,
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
    ),
]

_RAFT: list[tuple[Metric, str]] = [
    # Sums and counts, never quantiles: those are NaN after ten idle seconds, and a comparison with NaN is never true.
    (
        recorded.COMMIT_MILLISECONDS,
        f"""
        max by (cluster, region) (
          rate(nomad_raft_commitTime_sum[$mean]) / (rate(nomad_raft_commitTime_count[$mean]) > 0)
          {OF_THE_LEADER}
        )
        """,
    ),
    (
        recorded.CONTACT_MILLISECONDS,
        f"""
        max by (cluster, region) (
          rate(nomad_raft_leader_lastContact_sum[$mean]) / (rate(nomad_raft_leader_lastContact_count[$mean]) > 0)
          {OF_THE_LEADER}
        )
        """,
    ),
    (
        recorded.RAFT_BUSY_RATIO,
        """
        max by (cluster, region, instance) (
            label_replace(
              rate(nomad_raft_thread_main_saturation_sum[$mean])
              / (rate(nomad_raft_thread_main_saturation_count[$mean]) > 0),
              "thread", "main", "", ""
            )
          or
            label_replace(
              rate(nomad_raft_thread_fsm_saturation_sum[$mean])
              / (rate(nomad_raft_thread_fsm_saturation_count[$mean]) > 0),
              "thread", "fsm", "", ""
            )
        )
        """,
    ),
    # Against the log as it was a while ago: a real Nomad refreshes both gauges every 10 s, agents are not scraped at one
    # moment, and a busy cluster appends thousands of entries between two scrapes.
    (
        recorded.RAFT_LAG_ENTRIES,
        """
        clamp_min(
          max by (cluster, region) (nomad_raft_lastIndex offset $index_age)
          - on (cluster, region) group_right ()
          max by (cluster, region, instance) (nomad_raft_appliedIndex),
          0
        )
        """,
    ),
]

_GOSSIP: list[tuple[Metric, str]] = [
    (
        recorded.SERVERS_GONE,
        """
          sum by (cluster, region) (resets(up{role="server"}[$events]))
        or
          0 * outrider:servers_expected
        """,
    ),
]

UNLESS_OUT_OF_SERVICE = """unless on (cluster, region, instance)
      last_over_time(nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}[$recent])"""
"""Leaves out clients that took no work any more when they ended: somebody had drained them, and nothing is lost."""

_CLIENTS: list[tuple[Metric, str]] = [
    # Prometheus loads every series that a selector matches, even if a filter drops it. So rules and panels read the
    # next three series, which are few, instead of `up` of all clients.
    (recorded.CLIENT_TARGET_DOWN, current('up{role="client"}') + " == 0"),
    (recorded.ZONE_CLIENTS, 'count by (cluster, region, datacenter) (up{role="client"})'),
    (recorded.CLIENT_SILENT, "group by (cluster, region, instance) (outrider:client_target_down)"),
    (
        recorded.CLIENTS_TARGETED,
        """
          sum by (cluster, region) (outrider:zone_clients)
        or
          0 * outrider:servers_expected
        """,
    ),
    (
        recorded.CLIENTS_DOWN,
        f"""
          count by (cluster, region) ({current("outrider:client_target_down")} {UNLESS_OUT_OF_SERVICE})
        or
          0 * outrider:servers_expected
        """,
    ),
    # A client may miss a heartbeat each time it fails, so each failure counts. The window is longer than that of missed
    # heartbeats, because the failure comes first. A removed target counts too, although none of its scrapes failed.
    (
        recorded.CLIENTS_GONE,
        """
          sum by (cluster, region) (
              resets(up{role="client"}[$events]) > 0
            or on (cluster, region, instance)
              outrider:client_silent
            or
              count by (cluster, region) (
                last_over_time(up{role="client"}[$events]) == 1
                unless timestamp(up{role="client"}) > time() - $window_seconds
              )
          )
        or
          0 * outrider:servers_expected
        """,
    ),
    (
        recorded.HEARTBEATS_ACTIVE,
        f"""
        max by (cluster, region) (
          nomad_nomad_heartbeat_active {OF_THE_LEADER}
        )
        """,
    ),
    # 0 without a leader, and not absent: a window that reaches back over an outage would hold its last sample alone.
    (
        recorded.CLIENTS_UNHEARD,
        """
          (
            (
                outrider:clients_targeted - count by (cluster, region) (outrider:client_target_down)
              or
                outrider:clients_targeted
            ) > 0
          ) - outrider:heartbeats_active
        or
          0 * outrider:servers_expected
        """,
    ),
    # A leader that was frozen finds all its timers expired when it continues. Its clients were heard by its successor, so
    # that only the leader's own count is taken, once it has been scraped without a break.
    (
        recorded.HEARTBEATS_MISSED,
        "sum by (cluster, region) ("
        + events(
            "nomad_nomad_heartbeat_invalidate_count", "$recent", "cluster, region, instance", step="$fine"
        ).rstrip()
        + f"""
          {OF_THE_LEADER}
          unless on (cluster, region, instance) min_over_time(outrider:server_up[$window]) == 0
        )
        """,
    ),
    (
        recorded.CLIENTS_CONNECTED,
        """
          count by (cluster, region) (
            outrider_client_servers_connected > 0
            unless on (cluster, region, instance) outrider:client_silent
          )
        or
          0 * outrider:servers_expected
        """,
    ),
    (recorded.NODES_DRAINING, "max by (cluster, region) (outrider_nodes_draining)"),
]


def _run_milliseconds(scheduler: str) -> str:
    series = f"nomad_nomad_worker_invoke_scheduler_{scheduler}"
    return f"""
        label_replace(
          sum by (cluster, region) (rate({series}_sum[$mean]))
          / (sum by (cluster, region) (rate({series}_count[$mean])) > 0),
          "scheduler", "{scheduler}", "", ""
        )"""


# Every server exports the gauges; all but the leader say 0. Workers run on every server.
_SCHEDULER: list[tuple[Metric, str]] = [
    (recorded.EVALUATIONS_READY, "max by (cluster, region) (nomad_nomad_broker_total_ready)"),
    (recorded.EVALUATIONS_UNACKED, "max by (cluster, region) (nomad_nomad_broker_total_unacked)"),
    # Nomad's gauge of blocked evaluations drifts, also below zero (Nomad issue 17722). It is read only where series of
    # single jobs are dropped, or left out by our agent, whose gauge is exact.
    (
        recorded.EVALUATIONS_BLOCKED,
        """
          max by (cluster, region) (outrider_evaluations{status="blocked"})
        or
          max by (cluster, region) (nomad_nomad_blocked_evals_total_blocked)
          and on (cluster, region) outrider_jobs_without_series > 0
        or
          sum by (cluster, region) (nomad_nomad_job_summary_queued > bool 0)
        or
          clamp_min(max by (cluster, region) (nomad_nomad_blocked_evals_total_blocked), 0)
        """,
    ),
    (recorded.PLAN_QUEUE, "max by (cluster, region) (nomad_nomad_plan_queue_depth)"),
    # For dashboards: of thousands of jobs they ask only for those that lack something.
    # Every run of a periodic or parameterized job is starting for a moment, so only queued runs count.
    (
        recorded.JOB_MISSING,
        f"""
        sum by (cluster, region, namespace, exported_job) (
          (
            max by ({OF_A_GROUP}) (outrider_job_wanted - outrider_job_running)
            or
            max by ({OF_A_GROUP}) (nomad_nomad_job_summary_queued + nomad_nomad_job_summary_starting{{parent_id=""}})
            or
            max by ({OF_A_GROUP}) (nomad_nomad_job_summary_queued{{parent_id!=""}})
          ) > 0
        )
        """,
    ),
    # The counter expires a minute after the last kill and restarts at 1, so its highest value is a lower bound.
    # Runs of periodic and dispatched jobs are left out: each run has a new name, and would be another alert.
    # Only the exporter knows which owners turned alerts off. So a region that had one within the hour has no series.
    (
        recorded.GROUP_OOM_KILLS,
        f"""
        sum by ({OF_A_GROUP}) (max_over_time(nomad_client_allocs_oom_killed{{parent_id=""}}[1h]))
        unless on (cluster, region) present_over_time(outrider_jobs_left_out[1h])
        """,
    ),
    (
        recorded.SCHEDULING_MILLISECONDS,
        "\n        or".join(_run_milliseconds(scheduler) for scheduler in ("service", "batch", "system", "sysbatch")),
    ),
]


_RULES = [*_SIZES, *_OWN, *_LEADERSHIP, *_VOTERS, *_RAFT, *_GOSSIP, *_CLIENTS, *_SCHEDULER]
