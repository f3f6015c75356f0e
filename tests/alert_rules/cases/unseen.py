"""Cases of agents that work, but that Prometheus or the leader does not see."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_table import GAP, given, of, rising, row, since, table, until

S1, S2, S3 = (of("up", name, role="server") for name in ("s1", "s2", "s3"))
C1, C2 = (of("up", name, role="client") for name in ("c1", "c2"))
_TO_S2, _TO_S3 = (of("nomad_raft_replication_heartbeat_count", peer_id=name) for name in ("s2", "s3"))
_LEADER = {_TO_S2: rising, _TO_S3: rising}
_HEARD = {of("outrider:leader_heard", "s2"): 1}
_QUORUM_LOST = of("outrider_verdict_quorum_lost", "e")
_NO_SERVER = dict.fromkeys((S1, S2, S3), 0)
_LISTED = of("outrider_verdict_client_down", "e", client="c1")
_REPLACED = of("outrider_verdict_client_replaced", "e", agent="c1")
_READY, _DOWN = of("outrider_verdict_clients", "e"), of("outrider_verdict_clients_down", "e")
_ELECTED = of("nomad_raft_state_leader", "s2")
_MISSED, _TIMERS = of("nomad_nomad_heartbeat_invalidate_count"), of("nomad_nomad_heartbeat_active")
_DRAINED = of("nomad_client_allocations_running", "c1", node_scheduling_eligibility="ineligible")
_STARTING = of("nomad_client_allocations_running", "c1", node_status="initializing")


def _seen_by_serve(healthy, is_leader=1):
    return {
        of("outrider_raft_voters_healthy", "e", server="s1"): healthy,
        of("outrider_server_is_leader", "e", server="s1"): is_leader,
    }


CASES = (
    *table(
        "outrider:servers_unscraped",
        dict.fromkeys((S1, S2, S3), 1),
        row("all answer", 0, _LEADER, _HEARD),
        row("the leader hears a server whose scrapes fail", 1, _LEADER, {S3: 0}),
        row("a dead server is healthy for autopilot", 0, _LEADER, _seen_by_serve(3), {S3: 0, _TO_S3: 7}),
        row("only serve reaches the leader", 1, _seen_by_serve(3), _HEARD, {S1: 0}),
        row("serve has the count of a former leader", None, _seen_by_serve(3, is_leader=0), {S1: 0}),
        row("only a follower is scraped", 1, _HEARD, {S1: 0, S3: 0}),
        row("nobody reaches the servers", None, _NO_SERVER, {of("up", "e", role="exporter"): 1}),
        row("only serve reaches them", 3, _NO_SERVER, {_QUORUM_LOST: 0}),
        row("only the clients reach them", 3, _NO_SERVER, {of("outrider_client_servers_connected", "c1"): 1}),
        row("the clients have lost them too", None, _NO_SERVER, {of("outrider_client_servers_connected", "c1"): 0}),
        row("most are dead, and serve sees that", None, {S1: 0, S2: 0, _QUORUM_LOST: 1}),
        row("no server is a target", 3, dict.fromkeys((S1, S2, S3), until(35))),
        row("only a client is a target", 3, dict.fromkeys((S1, S2, S3), until(35)), {C1: 1}),
        row("the servers were targets lately", None, dict.fromkeys((S1, S2, S3), until(25))),
        row("one was a target lately", 0, _LEADER, {S3: until(25)}),
        row("one has just failed a scrape", 1, _LEADER, {S3: until(5, then=0)}),
        row("a follower of five is scraped", 2, _HEARD, {S1: 0, S3: 0}, servers_expected=5),
        row(
            "a client answers, and is connected",
            3,
            _NO_SERVER,
            {C1: 1, of("outrider_client_servers_connected", "c1"): 1},
        ),
        row(
            "a former leader counts more",
            0,
            _seen_by_serve(3),
            {of("outrider_raft_voters_healthy", "e", server="s2"): 5},
        ),
        row(
            "two leaders count voters",
            0,
            _seen_by_serve(3),
            {of("outrider_raft_voters_healthy", "s2"): 2, of("outrider_server_is_leader", "s2"): 1},
        ),
        row(
            "two leaders send heartbeats",
            0,
            _LEADER,
            {of("nomad_raft_replication_heartbeat_count", "s2", peer_id="s3"): rising},
        ),
        row(
            "the counter of a removed server is stale",
            0,
            _LEADER,
            {S3: 0, _TO_S3: lambda ago: rising(ago) if ago else None},
        ),
        row("its last sample is recent", 1, _LEADER, {S3: 0, _TO_S3: lambda ago: rising(ago) if ago >= 20 else GAP}),
        row("its last sample is old", 0, _LEADER, {S3: 0, _TO_S3: lambda ago: rising(ago) if ago >= 35 else GAP}),
    ),
    *table(
        "outrider:clients_unscraped",
        {C1: 0, C2: 1, S1: 1, _READY: 3, _DOWN: 1, _LISTED.replace("c1", "c3"): 1},
        row("a ready client is unscraped", 1),
        row("the same after an election", 1, {_ELECTED: until(60)}),
        row("the same after the leader died", None, {_ELECTED: until(60), S1: until(70, then=0)}),
        row("Nomad lists it as down", None, {_LISTED: 1}),
        row("Nomad lists it as down under another name", 0, {_DOWN: 2}),
        row("it failed lately", None, {C1: since(50, 0, before=1)}),
        row("it is back", None, {C1: since(5, before=0)}),
        seconds=120,
    ),
    *table(
        "outrider:client_stopped_drained",
        {C1: since(10, 0, before=1), C2: 1, _DRAINED.replace("c1", "c2"): 0},
        row("it has just stopped", 0),
        row("it was ineligible before", 1, {_DRAINED: until(15, 0)}),
        row("it stopped 20 s ago", 0, {C1: since(20, 0, before=1)}),
        row("it was ineligible a while before", 0, {_DRAINED: until(45, 0)}),
        row("it was ineligible, and stopped long ago", None, {_DRAINED: 0, C1: since(45, 0, before=1)}),
        row(
            "only the server of its name has stopped",
            None,
            {C1: 1, _DRAINED: 0, of("up", "c1", role="server"): since(10, 0, before=1)},
        ),
        row("it stopped long ago", None, {C1: since(45, 0, before=1)}),
        row("serve has just found its replacement", 1, {C1: 0, _REPLACED: since(25)}),
        row("serve found that long ago", None, {C1: 0, _REPLACED: since(35)}),
        labels={"instance": "c1"},
    ),
    *table(
        "NomadMetricsMissing",
        given(servers_blind=0, servers_unscraped=0, clients_unscraped=0),
        row("all is well", False),
        row("a server exports nothing", 1, servers_blind=since(45, before=0)),
        row("that has not lasted", False, servers_blind=since(40, before=0)),
        row("two servers are unscraped", 2, servers_unscraped=2),
        row("more servers answer than vote", False, servers_unscraped=-1),
        row("a client is unscraped", 1, clients_unscraped=1),
    ),
    *table(
        "outrider:clients_unheard",
        {C1: 1, C2: 1, _TIMERS: 2, of("outrider:leader"): 1, _TIMERS.replace("s1", "s2"): 9},
        row("the leader hears all", 0),
        row("it hears one fewer", 1, {_TIMERS: 1}),
        row("it still waits for a dead one", -1, {C1: 0}),
        row("no client answers", 0, {C1: 0, C2: 0}),
        row("there is no leader", 0, {_TIMERS: 0, of("outrider:leader"): None}),
        seconds=5,
    ),
    *table(
        "NomadHeartbeatsMissed",
        given({of("outrider:leader"): 1}, clients_gone=0, clients_unheard=0),
        row("none is missed", False),
        row("a heartbeat was missed, and the client is back", 1, {_MISSED: since(40)}),
        row("that has not lasted", False, {_MISSED: since(35)}),
        row("a dead client has missed it", False, {_MISSED: 1}, clients_gone=1),
        row("a former leader finds its timers expired", False, {_MISSED.replace("s1", "s2"): 5}),
        row("two running clients stay unheard", 2, clients_gone=1, clients_unheard=2),
        row("the unheard client is starting", False, {_STARTING: 0}, clients_unheard=1),
    ),
    Case(
        alert="NomadMetricsMissing",
        name="three servers answer without Raft's series",
        series=dict.fromkeys((S1, S2, S3), "1x60"),
        fires=(fires(60.0, value=3),),
        silent=(30.0,),
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="the leader has no timer for a client that answers",
        series={C1: "1x60", C2: "1x60", _TIMERS: "1x60", of("outrider:leader"): "1x60"},
        fires=(fires(90.0, value=1),),
        silent=(30.0,),
    ),
)
