"""Each branch of the fall-backs, and how `serve` overrules them. test_plain_worlds.py has whole faults of servers."""

from tests.alert_rules.case_table import GAP, client, given, of, rising, row, server, since, table, until

_SERVE = of("up", "e", role="exporter")
_FAILING = of("outrider_delivery_failing_seconds", "e", alertmanager="a")
_JUDGED = of("outrider_alert_judged_seconds", "e", alert="NomadJob*")
_DRAINED = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
_LEADS, _LEADS_TOO = (
    of("nomad_nomad_eval_dequeue_count", name, role="server", datacenter="a") for name in ("s1", "s2")
)


def _overruled(alert, process="e"):
    return of("outrider_alert_overruled", process, alert=alert)


def _beside_serve(alert, value, wait, *, is_page=False):
    """Yield rows about a fault that lasts. The rule has a `for` of *wait* seconds, and a warning first waits for a restart."""
    series, patience = _overruled(alert), 10 if is_page else 60
    yield row("there is no serve", value)
    yield row("serve sees health", False, {series: 1})
    yield row("serve overrules only another alert", value, {_overruled("Other"): 1})
    yield row("serve cannot report the fault", value, {series: 0})
    yield row("one of two processes sees health", False, {series: 0, _overruled(alert, "f"): 1})
    yield row("serve may be restarting", False, {series: until(wait + patience - 5)})
    yield row("serve has died", value, {series: until(wait + patience + 5)})
    yield row("serve died while Prometheus restarted", value, {series: until(wait + patience + 5, then=GAP)})
    yield row("serve has just given up", value if is_page else False, {series: until(wait + 5, then=0)})


CASES = (
    *table(
        "NomadQuorumLost",
        given(servers_up=1, servers_quorum=2, leader_signals=0),
        *_beside_serve("NomadQuorumLost", 1, 5, is_page=True),
        row("a server has a leader", False, leader_signals=1),
        row("a majority answers", False, servers_up=2),
        severity="critical",
    ),
    *table(
        "NomadNoLeader",
        given(leader_signals=0, servers_blind=0),
        *_beside_serve("NomadNoLeader", 0, 20, is_page=True),
        row("one server has just restarted", 0, servers_blind=1),
        row("a filter drops the metrics of all", False, servers_blind=3),
        severity="critical",
    ),
    *table(
        "NomadTwoLeaders",
        {server(): 1, server("s2"): 1, _LEADS: rising, _LEADS_TOO: rising},
        *_beside_serve("NomadTwoLeaders", 2, 35, is_page=True),
        row(
            "one led before a restart of Prometheus",
            False,
            {_LEADS: lambda ago: rising(max(ago, 90)), of("outrider:leader"): until(90, then=GAP)},
            {of("outrider:leader", "s2"): 1},
        ),
        seconds=120,
        severity="critical",
    ),
    *table(
        "NomadZoneDown",
        {server(): 0, client(): 0, server("s2", "b"): 1, client("c2", "b"): 0},
        *_beside_serve("NomadZoneDown", 0, 20, is_page=True),
        row("a client answers", False, {client("c3"): 1}),
        row("a server answers", False, {server("s3"): 1}),
        row("it has only a server", False, {client(): None}),
        row("it has only clients", False, {server(): None, client("c3"): 0}),
        row("it is restarting", False, {server(): since(15, 0, before=1)}),
        severity="critical",
        labels={"datacenter": "a"},
    ),
    *table(
        "NomadManyClientsDown",
        given(clients_down=2, clients_targeted=10),
        *_beside_serve("NomadManyClientsDown", 2, 25, is_page=True),
        row("fewer than a fifth are down", False, clients_targeted=11),
        row("one of two is down", False, clients_down=1, clients_targeted=2),
        row("they are restarting", False, clients_down=since(20, 2, before=0)),
        severity="critical",
    ),
    *table(
        "NomadQuorumAtRisk",
        given(failure_tolerance=0, servers_up=3, servers_quorum=2),
        *_beside_serve("NomadQuorumAtRisk", 0, 40),
        row("the leader hears a server that Prometheus does not", False, failure_tolerance=1, servers_up=2),
        seconds=120,
    ),
    *table(
        "NomadClusterShrunk",
        given(voters_healthy=3, failure_tolerance=1, servers_quorum=3, servers_expected=5),
        *_beside_serve("NomadClusterShrunk", 2, 45),
        row("two of five are dead, and still vote", False, failure_tolerance=0),
        seconds=120,
    ),
    *table(
        "NomadServerDown",
        {server(): 0, server("s2"): 1, client("s1"): 1},
        *_beside_serve("NomadServerDown", 0, 130),
        seconds=210,
        labels={"instance": "s1", "datacenter": "a"},
    ),
    *table(
        "NomadServerUnhealthy",
        given(autopilot_healthy=0, failure_tolerance=1, servers_up=3, servers_quorum=2),
        *_beside_serve("NomadServerUnhealthy", 0, 215),
        row("all are healthy", False, autopilot_healthy=1),
        row("all answer, but no failure is tolerated", 0, autopilot_healthy=1, failure_tolerance=0),
        row("a server is down", False, autopilot_healthy=1, failure_tolerance=0, servers_up=2),
        seconds=300,
    ),
    *table(
        "NomadClientDown",
        {client(): 0, client("c2"): 1},
        *_beside_serve("NomadClientDown", 0, 35),
        row("the client may be restarting", False, {client(): since(30, 0, before=1)}),
        row("the client was drained", False, {_DRAINED: until(125), client(): since(120, 0, before=1)}),
        row(
            "it was drained, came back and died",
            0,
            {_DRAINED: until(125), client(): lambda ago: int(ago > 120 or 45 < ago < 90)},
        ),
        seconds=150,
        labels={"instance": "c1", "datacenter": "a"},
    ),
    *table(
        "NomadDrainStuck",
        given(nodes_draining=2),
        row("there is no serve", 2),
        row("serve names the client", False, {_overruled("NomadDrainStuck"): 1}),
        row("serve cannot report it", 2, {_overruled("NomadDrainStuck"): 0, _overruled("Other"): 1}),
        seconds=3_660,
        interval=20,
    ),
    *table(
        "NomadJobOutOfMemory",
        {'outrider:group_oom_kills{namespace="n",exported_job="j",task_group="g"}': 2},
        *_beside_serve("NomadJobOutOfMemory", 2, 0),
        seconds=80,
        labels={"exported_job": "j"},
    ),
    *table(
        "OutriderJobsUnwatched",
        {_SERVE: 1, _overruled("OutriderJobsUnwatched"): 1},
        row("serve delivers", False),
        row("serve is cut off from Alertmanager", 1, {_overruled("OutriderJobsUnwatched"): since(60, 0, before=1)}),
        row("the cut is too short", False, {_overruled("OutriderJobsUnwatched"): since(55, 0, before=1)}),
        row("serve is older than the rules", 1, {_overruled("OutriderJobsUnwatched"): None, _overruled("Other"): 1}),
        row(
            "serve keeps restarting",
            1,
            {_SERVE: lambda ago: int(ago % 20 == 0), _overruled("OutriderJobsUnwatched"): None},
        ),
        row("serve is dead", False, {_SERVE: until(70, then=0), _overruled("OutriderJobsUnwatched"): until(70)}),
        seconds=120,
    ),
    *table(
        "OutriderBlind",
        {_SERVE: 1, of("outrider_jobs_left_out", "e"): 0, _JUDGED: 1, _FAILING: 0},
        row("serve delivers", False),
        row("serve is cut off", 1, {_JUDGED: until(905)}),
        row("the cut is too short", False, {_JUDGED: until(900)}),
        row("an older serve sends no alerts", 1, {_FAILING: None}),
        seconds=940,
        severity="critical",
    ),
    *table(
        "OutriderExporterDown",
        {_SERVE: until(100, then=GAP)},
        row("serve is no target any more", 0),
        row("Prometheus stores nothing", False, servers_expected=until(100, then=GAP)),
        seconds=120,
    ),
)
