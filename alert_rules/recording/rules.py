"""Recording rules that compute shared values for alerts and dashboards, in dependency order.

Every configured region has a value even if nothing is scraped. A comparison with an empty vector is never true, so
alerts would otherwise stay silent when everything is down.
"""

from alert_rules.choices.settings import RuleSettings
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded, RecordingRule
from alert_rules.model.spec import standard, substitute
from alert_rules.model.unknown import NO_STEADY_LEADER
from alert_rules.queries import series as recorded
from alert_rules.recording.evidence import OF_THE_LEADER, UNCOUNTED_LEADER, current, nested
from alert_rules.recording.slow import OF_A_GROUP, SLOW_RULES
from alert_rules.recording.voters import VOTER_RULES
from telemetry.apis.certificate import SHORT_SECONDS


def recording_rules(settings: RuleSettings) -> list[RecordingRule]:
    """Return the rules in the order in which they must be evaluated."""
    words = standard(settings)
    return [
        *_sizes(settings),
        *(
            RecordingRule(
                record=each.record,
                group=each.group,
                expr=substitute(each.expr, words, each.record.name),
                why=each.why,
                is_slow=each.group is Group.USAGE,
            )
            for each in (*_RULES, *SLOW_RULES)
        ),
    ]


def _sizes(settings: RuleSettings) -> list[RecordingRule]:
    return [
        RecordingRule(
            record=recorded.SERVERS_EXPECTED,
            group=Group.EXPECTED,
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
    """Return PromQL that counts, by *labels*, the events of a short-lived counter within the range *over*.

    `increase()` does not work here: the series first appears at 1, and expires 60 s later. Each subquery step looks
    back exactly one *step*, so each appearance and each increase counts once. The newest step is up to *step* old.

    *bridge* spans one failed scrape, so a series that returns after it is not counted again. After a longer absence it
    counts as new, because a restarted server may soon be elected again. A sample older than *bridge* is not recounted
    at each step of a gap.

    *aggregate* combines the servers' counts. *as_moments* counts the steps with any event, so simultaneous events count
    once.
    """
    bounds, clamp = ("0, 1", "clamp") if as_moments else ("0", "clamp_min")
    # With a step longer than a scrape, a series can begin and end between two steps.
    new = series if step in {"$scrape", "$fine"} else f"last_over_time({series}[{bridge}])"
    return f"""
    {aggregate} by ({labels}) (
      sum_over_time(
        {clamp}(
          last_over_time({series}[{bridge}])
          - (last_over_time({series}[{bridge}] offset {step}) or 0 * {new}),
          {bounds}
        )[{over}:{step}]
      )
    )
    """


def own(series: str) -> str:
    """Return PromQL that merges *series* from our agent and our exporter into one series per server.

    One exporter target reports on several servers, so the `server` label becomes `instance`. An unreachable server has
    no series from the exporter, just as a dead agent has none. If both report, the greater value wins; the exporter's
    value is up to one poll older.
    """
    return f"""
    max by (cluster, region, instance) (
      label_replace(
        max by (cluster, region, server) ({series}),
        "instance", "$1", "server", "(.+)"
      )
    )
    """


_SIZES: list[Recorded] = [
    Recorded(recorded.SERVERS_QUORUM, Group.EXPECTED, "floor(outrider:servers_expected / 2) + 1"),
    Recorded(
        recorded.SERVER_UP,
        Group.QUORUM,
        f"""
        0 * ({own("outrider_verdict_server_down")} * $gap_seconds > 0)
        or max by (cluster, region, instance) {current('up{role="server"}')}
        """,
        why="When a scrape job is removed, the last `up` of its targets stays for five minutes. The range leaves"
        " those out. With remote write, the last `up` of a host that died with its scraper is 1, so `serve` overrules it."
        " Without remote write, `* 0 > 0` turns that off.",
    ),
    Recorded(
        recorded.SERVERS_UP,
        Group.QUORUM,
        f"""
          count by (cluster, region) ({current("outrider:server_up")} == 1)
        or
          0 * outrider:servers_expected
        """,
    ),
]

_OWN: list[Recorded] = [
    Recorded(
        recorded.OWN_HAS_LEADER,
        Group.QUORUM,
        own(current("outrider_server_has_leader", "$bridge")),
        why="A 0 overrules Nomad's counters, so it must expire before NomadNoLeader fires.",
    ),
    Recorded(recorded.OWN_IS_LEADER, Group.QUORUM, own(current("outrider_server_is_leader"))),
    Recorded(recorded.OWN_CONTACT, Group.RAFT, own("outrider_raft_last_contact_seconds")),
    Recorded(recorded.OWN_VOTERS, Group.VOTERS, own("outrider_raft_voters")),
    Recorded(recorded.OWN_VOTERS_HEALTHY, Group.VOTERS, own(current("outrider_raft_voters_healthy"))),
    Recorded(
        recorded.SERVERS_BLIND,
        Group.QUORUM,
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
        why="Every Nomad server exports `appliedIndex`, with and without a leader. A leader's gauges and counters"
        " expire together, so gauges alone mean that a filter drops the counters.",
    ),
]

_LEADERSHIP: list[Recorded] = [
    Recorded(
        recorded.LEADER_HEARD,
        Group.QUORUM,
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
        why="These counters grow several times a second, and stop within a second when the leader is lost. So two"
        " scrapes are enough for irate(). A report from Outrider's agent or `serve` overrules the counters.",
    ),
    Recorded(
        recorded.LEADER,
        Group.QUORUM,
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
        why="A new leader is detected in one scrape, because its counter first appears when it is elected.",
    ),
    Recorded(
        recorded.LEADER_SIGNALS,
        Group.QUORUM,
        f"""
          count by (cluster, region) {current("outrider:leader_heard")}
        or
          0 * outrider:servers_expected
        """,
    ),
    Recorded(
        recorded.REGION_FORMS,
        Group.QUORUM,
        """
        group by (cluster, region) (
          max_over_time(outrider:leader_signals[1h]) == 0
          unless present_over_time(outrider:leader_signals[1h] offset $forming)
        )
        or group by (cluster, region) (
          outrider:servers_expected == 1
          and present_over_time(outrider:leader_signals[1h] offset 90s)
          and present_over_time((
            present_over_time(outrider:leader_signals[$window])
            unless present_over_time(outrider:leader_signals[$window] offset $window)
          )[1m:5s])
        )
        """,
        why="The range of an hour covers an outage of Prometheus: a gap must not resolve an open page."
        " A single server gets time to start after such a gap, because Prometheus may have rebooted with it.",
    ),
    Recorded(
        recorded.LEADERLESS_SECONDS,
        Group.QUORUM,
        f"""
        min by (cluster, region) (
          {own("outrider_raft_last_contact_seconds")}
          and on (cluster, region, instance) outrider:own_has_leader == 0
          and on (cluster, region, instance) outrider:server_up == 1
        )
        """,
    ),
    Recorded(
        recorded.ELECTIONS,
        Group.ELECTIONS,
        events("nomad_raft_state_leader", "$events"),
        why="increase() misses the first event, because the series starts at 1. So the subquery adds up the growth of"
        " each step.",
    ),
    Recorded(recorded.LEASE_LOSSES, Group.ELECTIONS, events("nomad_raft_transition_leader_lease_timeout", "$events")),
]


def mean(summary: str) -> str:
    """Return PromQL for the mean of a *summary* on each server that has new observations."""
    return f"rate({summary}_sum[$mean]) / (rate({summary}_count[$mean]) > 0)"


RAFT_BUSY = f"""
max by (cluster, region, instance) (
  label_replace({mean("nomad_raft_thread_main_saturation")}, "thread", "main", "", "")
  or {mean("nomad_raft_thread_fsm_saturation")}
)
"""
RAFT_LAG = """
clamp_min(
  max by (cluster, region) (nomad_raft_lastIndex offset $index_age)
  - on (cluster, region) group_right ()
  max by (cluster, region, instance) (nomad_raft_appliedIndex),
  0
)
"""
_RAFT: list[Recorded] = [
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
    Recorded(
        recorded.RAFT_BUSY_RATIO,
        Group.RAFT,
        RAFT_BUSY,
    ),
    Recorded(
        recorded.RAFT_LAG_ENTRIES,
        Group.RAFT,
        RAFT_LAG,
        why="The offset is needed because Nomad refreshes both gauges every 10 s, and servers are scraped at"
        " different moments.",
    ),
]

ALIVE = 'nomad_memberlist_node_instances{node_state="alive"}'


def cut_off(lists: str) -> str:
    """Return PromQL for the regions that list only their own servers as alive. *lists* is the look-back range."""
    return f"""
    max by (cluster, region) (last_over_time({ALIVE}[{lists}])) <= outrider:servers_up
    and on (cluster, region) max_over_time(outrider:federated_members[1d]) > 0
    and on (cluster) count by (cluster) (outrider:leader_signals > 0) > 1
    """


_GOSSIP: list[Recorded] = [
    Recorded(
        recorded.FEDERATED_MEMBERS,
        Group.REGIONS,
        f"""
        max by (cluster, region) (max_over_time({ALIVE}[$events])) - max_over_time(outrider:servers_up[$events])
        and on (cluster, region) last_over_time(nomad_serf_member_failed[$events])
        """,
    ),
    Recorded(recorded.REGION_CUT_OFF, Group.REGIONS, cut_off("3m")),
    Recorded(
        recorded.SERVERS_GONE,
        Group.GOSSIP,
        """
          sum by (cluster, region) (resets(up{role="server"}[$events]))
        or
          0 * outrider:servers_expected
        """,
    ),
]

UNLESS_OUT_OF_SERVICE = """unless on (cluster, region, instance)
      last_over_time(nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}[$recent])"""
"""Excludes clients that were ineligible when they stopped. They were drained, so no work is lost."""

_CLIENTS: list[Recorded] = [
    Recorded(
        recorded.CLIENT_TARGET_DOWN,
        Group.CLIENTS,
        current('up{role="client"}') + " == 0",
        why="Prometheus loads every series that a selector matches. Other rules read these few series instead of `up`"
        " of all clients.",
    ),
    Recorded(recorded.ZONE_CLIENTS, Group.CLIENTS, 'count by (cluster, region, datacenter) (up{role="client"})'),
    Recorded(
        recorded.CLIENT_SILENT, Group.HEARTBEATS, "group by (cluster, region, instance) (outrider:client_target_down)"
    ),
    Recorded(
        recorded.CLIENTS_TARGETED,
        Group.CLIENTS,
        """
          sum by (cluster, region) (outrider:zone_clients)
        or
          0 * outrider:servers_expected
        """,
    ),
    Recorded(
        recorded.CLIENTS_DOWN,
        Group.CLIENTS,
        f"""
          count by (cluster, region) ({current("outrider:client_target_down")} {UNLESS_OUT_OF_SERVICE})
        or
          0 * outrider:servers_expected
        """,
    ),
    Recorded(
        recorded.CLIENTS_GONE,
        Group.HEARTBEATS,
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
        why="A client can miss a heartbeat each time it fails, so each failure counts.",
    ),
    Recorded(
        recorded.HEARTBEATS_ACTIVE,
        Group.CLIENTS,
        f"""
        max by (cluster, region) (
          nomad_nomad_heartbeat_active {OF_THE_LEADER}
        )
        """,
    ),
    Recorded(
        recorded.CLIENTS_UNHEARD,
        Group.HEARTBEATS,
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
        why="The series is never absent, because a range across an outage would then hold only its last sample.",
    ),
    Recorded(
        recorded.HEARTBEATS_MISSED,
        Group.CLIENTS,
        "sum by (cluster, region) ("
        + events(
            "nomad_nomad_heartbeat_invalidate_count", "$recent", "cluster, region, instance", step="$fine"
        ).rstrip()
        + f"""
          {OF_THE_LEADER}
          unless on (cluster, region, instance) min_over_time(outrider:server_up[$window]) == 0
        )
        """,
        why="A frozen leader finds all its timers expired when it continues. So only a leader that was scraped"
        " without a break counts.",
    ),
    Recorded(
        recorded.CLIENTS_CONNECTED,
        Group.QUORUM,
        """
          count by (cluster, region) (
            outrider_client_servers_connected > 0
            unless on (cluster, region, instance) up{role="client"} == 0
          )
        or
          0 * outrider:servers_expected
        """,
    ),
    Recorded(recorded.NODES_DRAINING, Group.NODES, "max by (cluster, region) (outrider_nodes_draining)"),
]


def _run_milliseconds(scheduler: str) -> str:
    series = f"nomad_nomad_worker_invoke_scheduler_{scheduler}"
    return f"""
        label_replace(
          sum by (cluster, region) (rate({series}_sum[$mean]))
          / (sum by (cluster, region) (rate({series}_count[$mean])) > 0),
          "scheduler", "{scheduler}", "", ""
        )"""


SCHEDULING = " or".join(_run_milliseconds(scheduler) for scheduler in ("service", "batch", "system", "sysbatch"))

_SCHEDULER: list[Recorded] = [
    Recorded(
        recorded.EVALUATIONS_READY,
        Group.SCHEDULER,
        "max by (cluster, region) (nomad_nomad_broker_total_ready)",
        why="Every server exports this gauge, and all but the leader report 0.",
    ),
    Recorded(
        recorded.EVALUATIONS_UNACKED, Group.SCHEDULER, "max by (cluster, region) (nomad_nomad_broker_total_unacked)"
    ),
    Recorded(
        recorded.EVALUATIONS_BLOCKED,
        Group.SCHEDULER,
        """
          max by (cluster, region) (outrider_evaluations{status="blocked"})
        or
          max by (cluster, region) (
            nomad_nomad_blocked_evals_total_blocked and on (cluster, region) outrider_jobs_without_series > 0
          )
        or
          sum by (cluster, region) (nomad_nomad_job_summary_queued > bool 0)
        or
          clamp_min(max by (cluster, region) (nomad_nomad_blocked_evals_total_blocked), 0)
        """,
        why="Nomad's gauge of blocked evaluations drifts, also below zero (Nomad issue 17722). It is read only where"
        " the series of single jobs are missing.",
    ),
    Recorded(
        recorded.JOB_WAITING,
        Group.SCHEDULER,
        """
        group by (cluster, region, namespace, exported_job) (
          nomad_nomad_job_summary_queued > 0
          or (
            label_replace(label_replace(outrider:evaluations_blocked, "namespace", "", "", ""), "exported_job", "", "", "")
            unless on (cluster, region) (nomad_nomad_job_summary_queued unless on (cluster, region) outrider_jobs_without_series > 0)
          )
        )
        and on (cluster, region) outrider:evaluations_blocked > 0
        """,
    ),
    Recorded(
        recorded.JOB_WAITING_SINCE,
        Group.SCHEDULER,
        f"""
        (outrider:job_waiting_since_seconds and present_over_time(outrider:job_waiting[$mean]))
        or (outrider:job_waiting_since_seconds {NO_STEADY_LEADER.clause})
        or timestamp({current("outrider:job_waiting")})
        """,
        why="The counts are 0 during a failover, so a short gap does not restart the wait.",
    ),
    Recorded(
        recorded.JOB_WAITED,
        Group.SCHEDULER,
        f"max by (cluster, region) (timestamp({current('outrider:job_waiting')}) - outrider:job_waiting_since_seconds)",
    ),
    Recorded(recorded.PLAN_QUEUE, Group.PLANS, "max by (cluster, region) (nomad_nomad_plan_queue_depth)"),
    Recorded(
        recorded.JOB_MISSING,
        Group.JOB_HEALTH,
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
        why="Dashboards read this series instead of those of all jobs.",
    ),
    Recorded(
        recorded.GROUP_OOM_KILLS,
        Group.JOB_WARNINGS,
        f"""
        sum by ({OF_A_GROUP}) (max_over_time(nomad_client_allocs_oom_killed{{parent_id=""}}[1h]))
        unless on (cluster, region) present_over_time(outrider_jobs_left_out[1h])
        """,
        why="Nomad's counter expires a minute after the last kill and restarts at 1. Runs of periodic and dispatched"
        " jobs are left out, because each run has a new name. Only `serve` knows which owners turned alerts"
        " off.",
    ),
    Recorded(recorded.SCHEDULING_MILLISECONDS, Group.PLANS, SCHEDULING),
]

_LEFT = "nomad_agent_tls_cert_expiration_seconds"
_OF_SERVERS = "on (cluster, region) group_left () outrider:server_certificate_lifetime_seconds"
_SERVER_LIFETIME = Recorded(
    recorded.SERVER_CERTIFICATE_LIFETIME, Group.AGENTS, "max by (cluster, region) (outrider_tls_cert_lifetime_seconds)"
)
_LIFETIME = Recorded(
    recorded.CERTIFICATE_LIFETIME,
    Group.AGENTS,
    f"""
    {own("outrider_tls_cert_lifetime_seconds")}
    or max by (cluster, region, instance) ({_LEFT} > {_LEFT} offset 5m)
    or (last_over_time(outrider:certificate_lifetime_seconds[15m]) and on (cluster, region, instance) up)
    or max by (cluster, region, instance) (({_LEFT} > {_OF_SERVERS}) + {SHORT_SECONDS:.0f} or 0 * {_LEFT} + {_OF_SERVERS})
    """,
    "`serve` reads it from the servers. For a client, it is what was left"
    " after the last renewal. Before that, it is the servers' lifetime, or counts as long if more than that is left.",
)

_RULES = [
    *_SIZES,
    *_OWN,
    *_LEADERSHIP,
    *VOTER_RULES,
    *_RAFT,
    *_GOSSIP,
    *_CLIENTS,
    *_SCHEDULER,
    _SERVER_LIFETIME,
    _LIFETIME,
]
