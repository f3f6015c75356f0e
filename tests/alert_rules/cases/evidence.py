"""Cases of samples that nothing marked stale, as after a restart of Prometheus, and of series that a filter drops."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import flat, growing, unexplained, up

CONTACTS = "nomad_raft_leader_lastContact_count"
DEQUEUED = "nomad_nomad_eval_dequeue_count"
HEARTBEATS = "nomad_raft_rpc_processHeartbeat_count"
HEALTHY = "nomad_nomad_autopilot_healthy"
S1, S2, S3 = (f'{{instance="s{number}"}}' for number in (1, 2, 3))
ENDS = "1x12"
"""The last sample is at 60 s. Prometheus returns it for five minutes, until 360 s."""
NO_LEADER = {"alert": "NomadNoLeader", "severity": "critical"}
WITH_RAFT = up(400) | {"nomad_raft_appliedIndex" + server: flat(7, 400) for server in (S1, S2, S3)}


def _until_the_restart(*servers: str) -> dict[str, str]:
    """Return *servers* of a healthy region that are no targets after a restart of Prometheus at 60 s."""
    return {f'up{{role="server",instance="{server}"}}': ENDS for server in servers} | {
        CONTACTS + S1: "0+20x12",
        HEARTBEATS + S2: "0+20x12",
    }


OLD_SAMPLES = (
    Case(
        alert="NomadTwoLeaders",
        name="the leader restarts together with Prometheus",
        severity="critical",
        series={**up(300), CONTACTS + S1: "0+20x12", CONTACTS + S2: "_x14 20+20x45"},
        silent=(85.0, 90.0, 120.0, 290.0),
    ),
    Case(
        alert="NomadServerDown",
        name="limit: a server that was down and is no target any more warns for five more minutes",
        series={'up{role="server",instance="s1"}': "0x30", **unexplained("NomadServerDown")},
        fires=(fires(180.0), fires(445.0)),
        silent=(455.0,),
    ),
    Case(
        alert="NomadClientDown",
        name="a client that was down is no target any more, and its last sample leaves the range of 30 s",
        series={'up{role="client",instance="c1"}': "0x12", **unexplained("NomadClientDown")},
        fires=(fires(85.0),),
        silent=(95.0, 355.0),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="two dead clients are no targets any more, and their last samples leave the range of 30 s",
        series={f'up{{role="client",instance="{name}"}}': "1x10 0x1" for name in ("c1", "c2")},
        severity="critical",
        fires=(fires(80.0),),
        silent=(110.0, 355.0),
    ),
    Case(
        **NO_LEADER,
        name="two of three servers die and leave service discovery while Prometheus restarts",
        series=WITH_RAFT | _until_the_restart("s1", "s2"),
        # Their counters leave the range of 30 s, and then the page waits for 20 s.
        fires=(fires(115.0), fires(390.0)),
        silent=(60.0,),
    ),
    Case(
        name="the last sample of an election counts once",
        series={"nomad_raft_state_leader" + S1: "_x10 1x2"},
        recorded=(recorded("outrider:elections", 200.0, 1),),
    ),
)

DROPPED = (
    Case(
        **NO_LEADER,
        name="a filter drops every series of Raft",
        series=up(400) | {HEALTHY + S1: flat(1, 400)},
        silent=(60.0, 200.0),
    ),
    *(
        Case(
            **NO_LEADER,
            name=f"a filter keeps only {kept}",
            series=WITH_RAFT | {kept: growing(20, 400)},
            silent=(60.0, 200.0),
        )
        for kept in (CONTACTS + S1, DEQUEUED + S1, HEARTBEATS + S2)
    ),
    *(
        Case(
            **NO_LEADER,
            name=f"the gauges stay, and {counter} stands still",
            series=WITH_RAFT | {HEALTHY + S1: flat(1, 400), counter: "0+20x12 240x67"},
            fires=(fires(85.0),),
            silent=(80.0,),
        )
        for counter in (CONTACTS + S1, DEQUEUED + S1, HEARTBEATS + S2)
    ),
    Case(
        **NO_LEADER,
        name="a filter drops all three counters, and the gauge of the leader expires at 200 s",
        series=WITH_RAFT | {HEALTHY + S1: "1x39 stale"},
        fires=(fires(220.0), fires(390.0)),
        silent=(60.0, 215.0),
    ),
)

CASES = (*OLD_SAMPLES, *DROPPED)
