"""Which source a recorded figure comes from, and for how long that source counts."""

from tests.alert_rules.case_table import GAP, fresh, given, of, row, since, table, until, window
from tests.alert_rules.cases.server_conditions import C1, S1, S2, invisible_leader

_UP, _LEADER, _LEADER2 = of("outrider:server_up"), of("outrider:leader"), of("outrider:leader", "s2")
_HAS, _IS = of("outrider:own_has_leader"), of("outrider:own_is_leader")
_CONTACT, _DEQUEUED = of("nomad_raft_leader_lastContact_count"), of("nomad_nomad_eval_dequeue_count")
_APPLIED, _SAYS = of("nomad_raft_appliedIndex"), of("outrider_server_has_leader")
_HEALTHY, _VOTERS, _PEERS = of("outrider:own_voters_healthy"), of("outrider:own_voters"), of("nomad_raft_peers")
_BEATS = [of("nomad_raft_replication_heartbeat_count", peer_id=peer) for peer in "abc"]
_LOG, _ANSWERED = of("outrider_raft_log_bytes"), of("nomad_raft_rpc_processHeartbeat_count")
_DEAD = of("outrider:client_target_down", "c1")
_DRAINED = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
_BLOCKED, _QUEUED = of("nomad_nomad_blocked_evals_total_blocked"), of("nomad_nomad_job_summary_queued")
_ALIVE = of("nomad_memberlist_node_instances", node_state="alive")
_OF_S1 = {"labels": {"instance": "s1"}}
_GROWS = "100+1x12"


def _on(server, series):
    return {selector.replace("s1", server): course for selector, course in series.items()}


def _growing(selector, results, *series):
    """Yield rows in which a counter grew until 10 s ago, and until 25 s ago."""
    for samples, result in zip((10, 7), results, strict=True):
        yield row(f"{selector} grew {samples} times", result, *series, {selector: f"100+1x{samples}"})


def _only_of_the_leader(name, series, value):
    """Yield rows in which *series* of s1 give *value*, but only while s1 leads."""
    for each in fresh(_LEADER, (value, None), series, {of("outrider:leader", "s9"): 1}):
        yield row(f"{name}, {each.name}", each.result, each.inputs)


def _evaluations(process, status):
    return of("outrider_evaluations", process, status=status)


CASES = (
    *table("outrider:server_up", {}, *fresh(S1, (1, None)), seconds=40),
    *table(
        "outrider:own_has_leader",
        {of("outrider_server_has_leader", "e", server="s1"): 0},
        *fresh(_SAYS, (1, 0), seconds=12),
    ),
    *table(
        "outrider:servers_blind",
        {_UP: 1, _APPLIED: 1, of("nomad_nomad_autopilot_healthy", "s3"): 1},
        *invisible_leader(1, 0),
        *(each for source in (_APPLIED, _SAYS) for each in fresh(source, (0, 1), {_APPLIED: None})),
    ),
    *table(
        "outrider:leader_heard",
        {_UP: 1},
        *_growing(of("nomad_raft_rpc_processHeartbeat_count"), (1, None)),
        *_growing(_CONTACT, (1, None)),
        *_growing(_DEQUEUED, (1, None)),
        *fresh(_HAS, (None, 1), {_CONTACT: _GROWS}, value=0, seconds=12),
        row("it is no target", None, {_HAS: 1, _UP: None}),
        **_OF_S1,
    ),
    *table(
        "outrider:leader",
        {_UP: 1, of("nomad_nomad_eval_dequeue_count", "s2"): _GROWS},
        *_growing(_CONTACT, (1, None)),
        *_growing(_DEQUEUED, (1, None)),
        *fresh(_IS, (None, 1), {_CONTACT: _GROWS}, value=0),
        row("it no longer says that it leads", None, {_IS: until(5)}),
        row("its counter is new", 1, {_CONTACT: since(0)}),
        row("its counter was new, and does not grow", None, {_CONTACT: since(5)}),
        row("its counter is back", 1, {_CONTACT: lambda ago: None if 0 < ago < 35 else 1}),
        row("its counter has no samples", None, {_CONTACT: until(35, then=GAP)}),
        **_OF_S1,
    ),
    *table("outrider:leader_signals", {}, *fresh(of("outrider:leader_heard"), (1, 0))),
    *table(
        "outrider:voters_stuck",
        {of("outrider:leader_heard", each): 1 for each in ("s1", "s2")}
        | _on("s2", {_APPLIED: 1})
        | _on("s3", {_APPLIED: 9}),
        *window("a second server had an older index", _APPLIED, 22, (1, 2), then=2),
    ),
    *table(
        "outrider:voters_stuck",
        {of("outrider:leader_heard"): 1, _LOG: 9, _APPLIED: 1, _LEADER2: 1}
        | _on("s3", {_APPLIED: 9, _ANSWERED: _GROWS})
        | _on("s4", {_LOG: 9}),
        row("our agent stopped answering heartbeats, so it is missed already", 0, {_ANSWERED: 5}),
        row("our agent led until its disk was full", 0),
        row("our agent leads", 1, {_LEADER: 1}),
        *_growing(_ANSWERED, (1, 0)),
    ),
    *table(
        "outrider:voters_healthy",
        given({_LEADER: 1}, voters_stuck=0),
        *fresh(_HEALTHY, (3, None), value=3),
        *_only_of_the_leader("its own count", {_HEALTHY: 3}, 3),
        *_only_of_the_leader("heartbeats", {_BEATS[0]: _GROWS}, 2),
        *_growing(_BEATS[0], (2, None)),
        row("the lower count wins", 2, {_HEALTHY: 3, _BEATS[0]: _GROWS, _BEATS[1]: 5}),
    ),
    *table(
        "outrider:failure_tolerance",
        given({_LEADER: 1}, voters_healthy=4),
        *_only_of_the_leader("its voters", {_VOTERS: 5}, 1),
        *_only_of_the_leader("its peers", {_PEERS: 5}, 1),
        *_only_of_the_leader("heartbeats", dict.fromkeys(_BEATS, 9), 1),
        *_only_of_the_leader("autopilot", {of("nomad_nomad_autopilot_failure_tolerance"): 1}, 1),
        row("three voters", 2, dict.fromkeys(_BEATS[:2], 9)),
        row("voters count before peers and heartbeats", 1, {_VOTERS: 5, _PEERS: 7, _BEATS[0]: 9}),
        row("two leaders", 1, {_PEERS: 5, _LEADER2: 1}, _on("s2", {_PEERS: 3})),
    ),
    *table(
        "outrider:heartbeats_missed",
        {
            _LEADER: 1,
            _LEADER2: 1,
            of("outrider:server_up", "s3"): 0,
            of("nomad_nomad_heartbeat_invalidate_count"): since(10, 2),
        },
        *fresh(_LEADER, (2, None)),
        *window("the leader was down", _UP, 22, (None, 2), value=0, then=1),
        seconds=40,
    ),
    *table(
        "outrider:raft_lag_entries",
        {of("nomad_raft_lastIndex", "s2"): _GROWS},
        row("it lacks entries of 20 s ago", 8, {_APPLIED: 100}),
        row("it has them", 0, {_APPLIED: 110}),
    ),
    *table("outrider:servers_gone", {S1: until(20, then=0)}, row("two went", 2, {S2: until(20, then=0)})),
    *table("outrider:zone_clients", {C1: 1}, row("one", 1), labels={"datacenter": "a"}, seconds=5),
    *table(
        "outrider:clients_connected",
        {of("outrider_client_servers_connected", "c1"): 1},
        row("it answers", 1, {C1: 1}),
        row("it is dead", 0, {C1: 0}),
        seconds=5,
    ),
    *table(
        "outrider:clients_down",
        {_DEAD: 0, _DEAD.replace("c1", "c2"): 0, _DRAINED.replace("ineligible", "eligible"): 1},
        *window("one was drained", _DRAINED, 300, (1, 2)),
        row("one is back", 1, {_DEAD: until(10, 0)}),
        seconds=400,
        interval=10,
    ),
    *table(
        "outrider:evaluations_blocked",
        {_BLOCKED: 7, _QUEUED: 1} | _on("s2", {_BLOCKED: 6, _QUEUED: 1}),
        row("groups with queued allocations", 2),
        row("some jobs have no series", 7, {of("outrider_jobs_without_series"): 1}),
        row(
            "serve counts them",
            4,
            {of("outrider_jobs_without_series"): 1, _evaluations("e", "pending"): 9},
            {_evaluations("e", "blocked"): 4, _evaluations("f", "blocked"): 3},
        ),
        seconds=5,
    ),
    *(
        case
        for kind in ("service", "batch", "system", "sysbatch")
        for summary in [f"nomad_nomad_worker_invoke_scheduler_{kind}"]
        for server in [{of(f"{summary}_sum"): "300+3x12", of(f"{summary}_count"): _GROWS}]
        for case in table(
            "outrider:scheduling_milliseconds", server, row(f"{kind} on two servers", 3, _on("s2", server))
        )
    ),
    *table(
        "outrider:federated_members",
        {_ALIVE: 6, of("nomad_serf_member_failed"): 1}
        | {of("up", name, role="server"): 1 for name in ("s1", "s2", "s3")},
        *window("six members", _ALIVE, 600, (3, 0), value=6, then=3),
        *window("a member failed", of("nomad_serf_member_failed"), 600, (3, None)),
        seconds=900,
        interval=60,
    ),
    *table(
        "outrider:region_forms",
        {},
        row("it is new", 1, leader_signals=since(0, 0)),
        row("Prometheus was away for 40 minutes", None, leader_signals=lambda ago: GAP if 0 < ago < 2_400 else 0),
        seconds=4_800,
        interval=600,
    ),
)
