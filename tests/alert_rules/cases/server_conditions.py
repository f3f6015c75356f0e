"""The conditions on Nomad's metrics from which the fall-backs about servers start."""

from tests.alert_rules.case_table import GAP, fresh, given, of, row, since, table, until, window

S1, S2, S3 = (f'up{{role="server",instance="s{number}",datacenter="a"}}' for number in (1, 2, 3))
C1 = 'up{role="client",instance="c1",datacenter="a"}'

_UP, _UP2 = of("outrider:server_up"), of("outrider:server_up", "s2")
_AUTOPILOT = of("nomad_nomad_autopilot_healthy")
_LEADING = ("nomad_raft_leader_lastContact_count", "nomad_nomad_eval_dequeue_count", "outrider:own_has_leader")
_STARTED = 'process_start_time_seconds{role="server",instance="s2"}'
_UNKNOWN = of("outrider_verdict_unknown", "e")
_DEAD = 'outrider:client_target_down{role="client",instance="c1",datacenter="a"}'
_ZONE = 'outrider:zone_clients{datacenter="a"}'
_NO_ZONE = {of(name, agent, role="server"): 0 for name in ("up", "outrider:client_target_down") for agent in "xy"}

_LEADERLESS = given({S1: 0, C1: 1, _UP: 0}, servers_up=1, leader_signals=0, clients_connected=1)
_OF_BOTH_PAGES = (
    row("there is no leader", 1),
    row("there is a leader", 0, leader_signals=since(0, before=0)),
    row("no server is a target", 0, {_UP: None}),
    row("two recent scrapes", 0, {S1: until(15, 0)}),
    row("three recent scrapes", 1, {S1: until(10, 0)}),
    *fresh("outrider:region_forms", (0, 1)),
    row("only Prometheus cannot reach the servers", 0, servers_up=0),
    row("nobody reaches the servers", 1, servers_up=0, clients_connected=0),
)


def invisible_leader(yes, no):
    """Yield rows in which a server has autopilot's metrics. It is an invisible leader unless it has a sign of leading."""
    for name in (_AUTOPILOT, of("nomad_nomad_autopilot_failure_tolerance")):
        yield from window(f"only {name}", name, 22, (yes, no))
    for name in _LEADING:
        yield from window(f"also {name}", of(name), 22, (no, yes), {_AUTOPILOT: 1, of(name, "s2"): 1})


def _down(process, server="s1"):
    return of("outrider_verdict_server_down", process, server=server)


CASES = (
    *table(
        "outrider:server_up",
        {S1: 1, _down("e"): 0, _down("e", "s2"): 1},
        row("serve reaches it", 1),
        row("its scraper died with it, and one process of serve has noticed", 0, {_down("f"): 1}),
        labels={"instance": "s1"},
        gap_seconds=60,
    ),
    *table("outrider:server_up", {S1: 1, _down("e"): 1}, row("a scrape overrules serve", 1)),
    *table(
        "outrider:quorum_lost_by_metrics",
        _LEADERLESS | given(servers_quorum=2, servers_and_exporter_gone=0),
        *_OF_BOTH_PAGES,
        row("a quorum is up", 0, servers_up=2),
        row("the quorum has just gone", 1, servers_up=until(5, 2, then=1)),
        *window("two of two were up", "outrider:servers_up", 37.5, (0, 1), value=2, then=1, servers_expected=2),
        row("the scrapers died too", 1, servers_up=3, servers_and_exporter_gone=1),
    ),
    *table(
        "outrider:no_leader_by_metrics",
        _LEADERLESS | given(servers_blind=0, leaderless_seconds=4),
        *_OF_BOTH_PAGES,
        row("every server that is up exports nothing", 0, servers_blind=1),
        row("one of two exports nothing", 1, servers_blind=1, servers_up=2),
        *invisible_leader(0, 1),
        *window("a follower", of("nomad_raft_rpc_processHeartbeat_count", "s2"), 22, (1, 0), {_AUTOPILOT: 1}),
        row("the servers report 4 s without a leader", 1, leader_signals=until(5, then=0)),
        *window("a leader", "outrider:leader_signals", 12, (0, 1), then=0, leaderless_seconds=3),
        *window("a leader of two", "outrider:leader_signals", 37.5, (0, 1), then=0, servers_expected=2),
    ),
    *table(
        "outrider:servers_and_exporter_gone",
        {_UNKNOWN: until(100, 0), S1: 1, S2: 0, C1: 1},
        row("serve and most servers are gone", 1),
        row("serve never ran", 0, {_UNKNOWN: None}),
        row("serve knows the region", 0, {_UNKNOWN: 0}),
        row("serve does not know the region", 1, {_UNKNOWN: 1}),
        row("one of two servers is up", 1, servers_expected=2),
        *window("a second server was up", S2, 82, (0, 1), then=0),
        row("the back end is new", 0, servers_expected=since(115, 3)),
        row("the back end is two minutes old", 1, servers_expected=since(125, 3)),
        row("the back end was away briefly", 1, servers_expected=lambda ago: GAP if 100 < ago < 180 else 3),
        row("the back end was away for long", 0, servers_expected=lambda ago: GAP if 100 < ago < 230 else 3),
        seconds=240,
        gap_seconds=60,
    ),
    *table("outrider:servers_and_exporter_gone", {_UNKNOWN: 1}, row("Prometheus scrapes", 0), seconds=150),
    *table(
        "outrider:two_leaders_by_metrics",
        {of("outrider:leader"): 1},
        *fresh(of("outrider:leader", "s2"), (1, 0)),
    ),
    *table(
        "outrider:servers_answering",
        {S1: 1, S3: 0, C1: 1},
        *fresh(S2, (2, 1)),
        row("a server has three targets", 1, {S1.replace('"a"', '"b"'): 1, S1.replace('"a"', '"c"'): 0}),
        row("no targets", 0, {S1: None, S3: None}),
    ),
    *table(
        "outrider:zone_down_by_metrics",
        given({S1: 0, S3.replace('"a"', '"b"'): 1, _DEAD: 0, _ZONE: 1}, servers_answering=2, servers_quorum=2),
        *fresh(_DEAD, (1, None), {S1: since(0, 0), S2: since(0, 0)}, value=0),
        row("one server and one client are dead", 1),
        row("two clients are dead", 1, {_DEAD.replace("c1", "c2"): 0, _ZONE: 2}),
        row("a server is up", None, {S2: 1}),
        row("a client is up", None, {_ZONE: 2}),
        row("the zone has no server", None, {S1: None, C1: 0, _DEAD.replace("c1", "c2"): 0, _ZONE: 2}),
        row("one agent has both roles", None, {_DEAD: None, S1.replace("up", "outrider:client_target_down"): 0, C1: 0}),
        row("the quorum is lost", None, servers_answering=1),
        row("agents without a zone are dead", None, {S1: 1}, _NO_ZONE, zone_clients=2),
        row("it ends", 0, {S1: since(0, before=0)}),
        row("it has ended", None, {S1: since(5, before=0)}),
        labels={"datacenter": "a"},
    ),
    *table(
        "outrider:no_failure_tolerated",
        given(failure_tolerance=None, voters_healthy=3, servers_up=2, servers_quorum=2),
        row("two healthy voters", 1, failure_tolerance=until(5, then=0), voters_healthy=2),
        row("autopilot tolerates a failure", 0, failure_tolerance=1, voters_healthy=2),
        *window("a failure was tolerated", "outrider:failure_tolerance", 75, (0, 1), then=0),
        row("exactly a quorum is up", 1),
        row("more are up", 0, servers_up=3),
        *window("a quorum was up", "outrider:servers_up", 12, (1, 0), value=2, then=1),
        seconds=110,
    ),
    *table(
        "outrider:rolling_restart",
        {_UP: until(5, then=0), _UP2: until(5, 0, then=1), _STARTED.replace("s2", "s3"): 1},
        *window("one server was up", _UP, 12.5, (1, 0), then=0),
        *window("another was down", _UP2, 22, (1, 0), value=0, then=1),
        *window("the other had its old start time", _STARTED, 60, (1, 0), then=2),
        row("no server is down", 0, {_UP: 1}),
        row("two go down together", 1, {of("outrider:server_up", "s3"): until(5, then=0)}),
        seconds=90,
    ),
    *table(
        "outrider:quorum_at_risk_by_metrics",
        given({_UP: 1}, servers_up=2, no_failure_tolerated=1, rolling_restart=0),
        row("no failure is tolerated", 1),
        row("a failure is tolerated", 0, no_failure_tolerated=0),
        row("two servers never tolerate one", 0, servers_expected=2),
        row("no server is a target", 0, {_UP: None}),
        row("a rolling restart", 0, rolling_restart=1),
        seconds=5,
    ),
    *table(
        "outrider:cluster_shrunk_by_metrics",
        given(voters_quorum=1, servers_quorum=2),
        row("a smaller quorum", 1),
        row("the expected quorum", 0, voters_quorum=2),
        row("no voters", 0, voters_quorum=0),
        row("two servers", 0, servers_expected=2),
        seconds=5,
    ),
    *table(
        "outrider:server_down_by_metrics",
        given({S1: since(0, 0), S2: 1, C1: 0}, servers_up=2, servers_quorum=2, leader_signals=1, clients_connected=1),
        *fresh(S1, (1, None), value=0, region_forms=until(5)),
        *fresh("outrider:region_forms", (None, 1)),
        row("it left", None, {of("outrider:server_left"): 1}),
        row("another server left", 1, {of("outrider:server_left", "s2"): 1}),
        *window("a voter was unhealthy", "outrider:voters_healthy", 22, (1, None), value=2, then=3),
        row("a leader exists, but is not scraped", None, servers_up=1),
        row("the leader is scraped", 1, servers_up=1, failure_tolerance=0),
        row("the quorum is lost", 1, servers_up=1, leader_signals=0),
        row("only Prometheus cannot reach the servers", None, servers_up=0, leader_signals=0),
        row("nobody reaches the servers", 1, servers_up=0, leader_signals=0, clients_connected=0),
        row("it ends", 0, {S1: since(0, before=0)}),
        row("it has ended", None, {S1: since(5, before=0)}),
        labels={"instance": "s1", "datacenter": "a"},
    ),
    *table(
        "outrider:server_unhealthy_by_metrics",
        given(failure_tolerance=1, autopilot_healthy=1, servers_up=3, servers_quorum=2),
        row("healthy", 0),
        row("five are healthy", 0, servers_expected=5, servers_up=5, servers_quorum=3, failure_tolerance=2),
        row("one of two is unhealthy", 1, autopilot_healthy=0, servers_expected=2),
        row("a single server", 0, autopilot_healthy=0, servers_expected=1),
        row("no leader", 0, autopilot_healthy=0, failure_tolerance=None),
        row("all are up, but no failure is tolerated", 1, failure_tolerance=0),
        row("a server is down", 0, failure_tolerance=0, servers_up=2),
        seconds=5,
    ),
)
