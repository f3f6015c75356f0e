"""Which source a recorded figure comes from, and for how long that source counts."""

from tests.alert_rules.case_table import GAP, client, given, of, rising, row, server, since, table, until, window

_UP, _LEADER, _LEADER2 = of("outrider:server_up"), of("outrider:leader"), of("outrider:leader", "s2")
_CONTACT, _DEQUEUED = of("nomad_raft_leader_lastContact_count"), of("nomad_nomad_eval_dequeue_count")
_APPLIED, _AUTOPILOT = of("nomad_raft_appliedIndex"), of("nomad_nomad_autopilot_healthy")
_IS_LEADER, _HEALTHY, _VOTERS = (
    of(f"outrider_{name}") for name in ("server_is_leader", "raft_voters_healthy", "raft_voters")
)
_TOLERANCE = of("nomad_nomad_autopilot_failure_tolerance")
_BEATS = [of("nomad_raft_replication_heartbeat_count", peer_id=peer) for peer in "abc"]
_ANSWERED = of("nomad_raft_rpc_processHeartbeat_count")
_DRAINED = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
_REPLACED = of("outrider_verdict_client_replaced", "e", agent="c1")
_BLOCKED, _QUEUED = of("nomad_nomad_blocked_evals_total_blocked"), of("nomad_nomad_job_summary_queued")
_ALIVE = of("nomad_memberlist_node_instances", node_state="alive")
_GROWS = "100+1x12"


def _on(server, series):
    return {selector.replace("s1", server): course for selector, course in series.items()}


def _growing(counter, yes, no):
    """Yield rows whose result is *yes* only while the last two samples of *counter* are recent and differ."""
    yield row(f"{counter} grows", yes, {counter: rising})
    yield row(f"{counter} has just stopped", no, {counter: lambda ago: rising(max(ago, 5))})
    yield row(f"{counter} has one sample", no, {counter: since(0)})
    yield row(f"{counter} is stale", no, {counter: lambda ago: rising(ago) if ago else None})
    for seconds, result in ((15, yes), (35, no)):
        course = {counter: lambda ago, seconds=seconds: rising(ago) if ago >= seconds else GAP}
        yield row(f"{counter} has had no sample for {seconds} s", result, course)


def _role(rule, counters, others):
    """Return the table of *rule*, which is 1 while one of *counters* grows on a server, whatever the *others* do."""
    return table(
        rule,
        {server(): 1, server("s2"): 1} | _on("s2", dict.fromkeys(counters, rising)),
        *(each for counter in counters for each in _growing(counter, 1, 0)),
        row("the counters of the other role grow", 0, dict.fromkeys(others, rising)),
        row("the server is down, and its client answers", 0, {server(): 0, client("s1"): 1, counters[0]: rising}),
        labels={"instance": "s1"},
    )


def _evaluations(process, status):
    return of("outrider_evaluations", process, status=status)


CASES = (
    *table(
        "outrider:server_up",
        {server(): 1, client("s1"): 1},
        row("it answers", 1),
        row("only its client answers", 0, {server(): 0}),
        row("one of its two targets answers", 1, {server(zone="b"): 0}),
        row("both of its targets answer", 1, {server(zone="b"): 1}),
        row("it is no target any more", None, {server(): until(5)}),
        seconds=10,
        labels={"instance": "s1"},
    ),
    *_role("outrider:server_leads", (_CONTACT, _DEQUEUED), (_ANSWERED,)),
    *_role("outrider:server_follows", (_ANSWERED,), (_CONTACT, _DEQUEUED)),
    *table(
        "outrider:servers_blind",
        {_UP: 1, _APPLIED: 1, _AUTOPILOT.replace("s1", "s3"): 1, _CONTACT.replace("s1", "s3"): 1},
        row("a follower", 0),
        row("only another server has Raft's series", 1, {_APPLIED: None}, _on("s2", {_APPLIED: 1})),
        row("a server that is down", 0, {_UP: 0, _APPLIED: None}),
        row("a leader without its counters", 1, {_AUTOPILOT: 1}),
        *(row(f"a leader with {counter}", 0, {_AUTOPILOT: 1, counter: 1}) for counter in (_CONTACT, _DEQUEUED)),
        seconds=5,
    ),
    # Prometheus stopped 20 s ago, and has marked none of its series stale.
    *table(
        "outrider:leader_signals",
        {server(): 1, _ANSWERED: rising, of("outrider:leader_heard"): until(20, then=GAP)},
        row("the server still hears a leader", 1),
        row("it hears none any more", 0, {_ANSWERED: lambda ago: rising(max(ago, 20))}),
        row(
            "it has died",
            0,
            {server(): since(15, 0, before=1), _ANSWERED: lambda ago: rising(ago) if ago >= 20 else GAP},
        ),
        row(
            "it has been scraped only once after a minute",
            1,
            {
                server(): lambda ago: GAP if 0 < ago < 60 else 1,
                _ANSWERED: lambda ago: GAP if 0 < ago < 60 else rising(ago),
                of("outrider:leader_heard"): until(60, then=GAP),
            },
        ),
        *(
            row(
                f"it has failed {name} scrapes after a minute, beside a client that answers",
                result,
                {
                    server(): lambda ago, first=first: 0 if ago <= first else GAP if ago < 60 else 1,
                    client(): 1,
                    _ANSWERED: None,
                    of("outrider:leader_heard"): until(60, then=GAP),
                },
            )
            for name, first, result in (("two", 5, 1), ("three", 10, 0))
        ),
        seconds=120,
    ),
    *table(
        "outrider:server_vanished",
        {server(): 1, server("s2"): 1},
        *window("the third server was a target", server("s3"), 86_400, (1, None)),
        seconds=129_600,
        interval=4_320,
    ),
    *table(
        "outrider:voters_healthy",
        {_IS_LEADER: 1},
        row("the leader's own count", 3, {_HEALTHY: 3}),
        row("the count of a former leader", None, {_HEALTHY: 3, _IS_LEADER: 0}, _on("s2", {_IS_LEADER: 1})),
        *_growing(_BEATS[0], 2, None),
        row("the heartbeats show fewer", 2, {_HEALTHY: 3, _BEATS[0]: rising, _BEATS[1]: 5}),
        row("its own count shows fewer", 2, {_HEALTHY: 2}, dict.fromkeys(_BEATS, rising)),
        row("two leaders", 4, dict.fromkeys(_BEATS, rising), _on("s2", {_BEATS[0]: rising})),
    ),
    *table(
        "outrider:failure_tolerance",
        given({_LEADER: 1, _IS_LEADER: 1}, voters_healthy=5),
        row("five voters answer, and their number is unknown", 2),
        row("four answer", 1, voters_healthy=4),
        row("five of seven answer", 1, {_VOTERS: 7}),
        row("the voters of a former leader", 2, {_VOTERS: 7, _IS_LEADER: 0}, _on("s2", {_IS_LEADER: 1})),
        row("autopilot tolerates fewer", 1, {_TOLERANCE: 1}),
        row("autopilot has not noticed a loss", 1, {_TOLERANCE: 2}, voters_healthy=4),
        row("autopilot of a former leader", 2, _on("s2", {_TOLERANCE: 0})),
        seconds=5,
    ),
    *table(
        "outrider:voters_quorum",
        given({_IS_LEADER: 1}, voters_healthy=3, failure_tolerance=1),
        row("the healthy voters minus the tolerated failures", 2),
        row("the leader's own count", 3, {_VOTERS: 5}),
        row("the count of a former leader", 2, {_VOTERS: 5, _IS_LEADER: 0}, _on("s2", {_IS_LEADER: 1})),
        seconds=5,
    ),
    *table(
        "outrider:heartbeats_missed",
        {_LEADER: 1, _LEADER2: 1, of("nomad_nomad_heartbeat_invalidate_count"): since(10, 2)},
        row("the leader has missed two", 2),
        row("a former leader has missed them", None, {_LEADER: until(5)}),
        seconds=40,
    ),
    *table(
        "outrider:raft_lag_entries",
        {of("nomad_raft_lastIndex", "s2"): _GROWS},
        row("it lacks entries of 20 s ago", 8, {_APPLIED: 100}),
        row("it has them", 0, {_APPLIED: 110}),
    ),
    *table(
        "outrider:servers_gone", {server(): until(20, then=0)}, row("two went", 2, {server("s2"): until(20, then=0)})
    ),
    *table(
        "outrider:clients_down",
        {client(): since(900, 0, before=1), client("c2"): 1},
        row("the client died", 1),
        row("it is back", 0, {client(): until(10, 0, then=1)}),
        row("it was drained first", 0, {_DRAINED: until(905)}),
        row("it was drained, and then eligible again", 1, {_DRAINED: until(960)}),
        row("serve has seen its replacement, and has died", 0, {_REPLACED: lambda ago: 1 if 600 < ago < 860 else None}),
        row(
            "it was replaced, came back and died",
            1,
            {
                _REPLACED: lambda ago: 1 if 600 < ago < 860 else None,
                client(): lambda ago: int(ago > 900 or 300 < ago < 600),
            },
        ),
        seconds=1_000,
    ),
    *table(
        "outrider:clients_down",
        {client(): 0},
        *window("it was drained", of("outrider:client_stopped_drained", "c1"), 7 * 86_400, (0, 1)),
        seconds=10 * 86_400,
        interval=43_200,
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
        for timed in [{of(f"{summary}_sum"): "300+3x12", of(f"{summary}_count"): _GROWS}]
        for case in table("outrider:scheduling_milliseconds", timed, row(f"{kind} on two servers", 3, _on("s2", timed)))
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
)
