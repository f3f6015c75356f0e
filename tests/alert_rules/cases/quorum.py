"""Cases of the alerts about leadership and quorum that the modelled worlds do not reach, and of their edges."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, growing, led, then, up

_LONG = 900.0


def _tolerance(seconds: float, values: str) -> dict[str, str]:
    """Return three servers, a leader that the counters of a real Nomad prove, and its autopilot's tolerance."""
    return {
        **up(seconds),
        'nomad_raft_leader_lastContact_count{instance="s1"}': growing(20, seconds),
        'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': values,
    }


def _five_own(voters: str, healthy: str) -> dict[str, str]:
    """Return five of our servers with a leader that counts its voters."""
    return {
        **led(_LONG, "s1", "s1", "s2", "s3", "s4", "s5"),
        'outrider_raft_voters{instance="s1",server="s1"}': voters,
        'outrider_raft_voters_healthy{instance="s1",server="s1"}': healthy,
    }


_TWO = {
    'up{role="server",instance="s1"}': flat(1, 300),
    'up{role="server",instance="s2"}': flat(1, 300),
    'up{role="server",instance="s3"}': flat(1, 300),
    'nomad_raft_leader_lastContact_count{instance="s1"}': growing(20, 300),
}


def _unscraped(alert: str, overruled: str) -> dict[str, str]:
    """Return three servers of which none answers from 30 s on, and whether `serve` overrules *alert*."""
    return {
        **{f'up{{role="server",instance="{name}"}}': then((1, 6), (0, 30)) for name in ("s1", "s2", "s3")},
        **{f'nomad_raft_appliedIndex{{instance="{name}"}}': "9x5 stale" for name in ("s1", "s2", "s3")},
        'nomad_raft_leader_lastContact_count{instance="s1"}': "0+20x5 stale",
        f'outrider_alert_overruled{{instance="exporter",alert="{alert}"}}': overruled,
    }


CASES = (
    Case(
        alert="NomadTwoLeaders",
        name="two servers count contacts for half a minute and more",
        severity="critical",
        series={
            **_TWO,
            # It grows from 65 s to 165 s. The page waits for 35 s, and keeps firing for 30 s.
            'nomad_raft_leader_lastContact_count{instance="s2"}': "_x12 0+20x20 420x24",
        },
        fires=(fires(100.0), fires(195.0)),
        silent=(60.0, 95.0, 205.0, 290.0),
    ),
    Case(
        alert="NomadTwoLeaders",
        name="a leader takes over from another",
        severity="critical",
        series={
            'up{role="server",instance="s1"}': flat(1, 300),
            'up{role="server",instance="s2"}': flat(1, 300),
            'nomad_raft_leader_lastContact_count{instance="s1"}': "0+20x20 400x36",
            'nomad_raft_leader_lastContact_count{instance="s2"}': "_x20 0+20x39",
        },
        silent=(100.0, 110.0, 130.0, 250.0),
    ),
    Case(
        alert="NomadQuorumAtRisk",
        name="autopilot tolerates no loss for longer than a restart",
        series=_tolerance(300, then((1, 12), (0, 20), (1, 29))),
        fires=(fires(110.0), fires(155.0)),
        silent=(55.0, 95.0, 200.0),
    ),
    Case(
        alert="NomadQuorumAtRisk",
        name="autopilot tolerates no loss while a server that left comes back",
        series=_tolerance(300, then((1, 12), (0, 8), (1, 41))),
        silent=(95.0, 105.0, 150.0),
    ),
    Case(
        alert="NomadClusterShrunk",
        name="five servers of which the leader counts three as voters",
        expected_servers=5,
        series=_five_own(then((5, 20), (3, 161)), then((5, 20), (3, 161))),
        fires=(fires(155.0), fires(600.0)),
        silent=(95.0, 140.0),
    ),
    Case(
        alert="NomadClusterShrunk",
        name="five servers of which one left: four voters need the same majority",
        expected_servers=5,
        series=_five_own(then((5, 20), (4, 161)), then((5, 20), (4, 161))),
        silent=(95.0, 300.0, 600.0),
    ),
    Case(
        alert="NomadServerUnhealthy",
        name="all servers answer and the leader tolerates one loss less",
        expected_servers=5,
        series={
            **up(_LONG, "s1", "s2", "s3", "s4", "s5"),
            'nomad_raft_leader_lastContact_count{instance="s1"}': growing(40, _LONG),
            'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': then((2, 20), (1, 100), (2, 61)),
        },
        fires=(fires(330.0), fires(590.0)),
        silent=(95.0, 300.0, 640.0),
    ),
    Case(
        alert="NomadServerUnhealthy",
        name="autopilot calls a server unhealthy while a member is away",
        expected_servers=5,
        series={
            **up(_LONG, "s1", "s2", "s3", "s4"),
            'nomad_raft_leader_lastContact_count{instance="s1"}': growing(40, _LONG),
            'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': flat(1, _LONG),
            'nomad_nomad_autopilot_healthy{instance="s1"}': then((1, 20), (0, 100), (1, 61)),
        },
        fires=(fires(330.0), fires(590.0)),
        silent=(95.0, 300.0, 640.0),
    ),
    Case(
        alert="NomadServerUnhealthy",
        name="a server that joins has no vote for half a minute",
        expected_servers=5,
        series={
            **up(_LONG, "s1", "s2", "s3", "s4", "s5"),
            'nomad_raft_leader_lastContact_count{instance="s1"}': growing(40, _LONG),
            'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': then((2, 20), (1, 8), (2, 153)),
            'nomad_nomad_autopilot_healthy{instance="s1"}': flat(1, _LONG),
        },
        silent=(95.0, 140.0, 330.0, 800.0),
    ),
    Case(
        alert="NomadServerUnhealthy",
        name="a single server tolerates no loss for ever",
        expected_servers=1,
        series={
            'up{role="server",instance="s1"}': flat(1, _LONG),
            'nomad_nomad_eval_dequeue_count{instance="s1"}': growing(40, _LONG),
            'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': flat(0, _LONG),
            'nomad_nomad_autopilot_healthy{instance="s1"}': flat(1, _LONG),
        },
        silent=(300.0, 800.0),
    ),
    Case(
        alert="NomadExpectedServersOutdated",
        name="a fourth server for longer than ten minutes",
        series={**up(_LONG), 'up{role="server",instance="s4"}': then((0, 10), (1, 171))},
        fires=(fires(660.0, value=4), fires(890.0, value=4)),
        silent=(45.0, 640.0),
    ),
    Case(
        alert="NomadExpectedServersOutdated",
        name="a fourth server has no vote",
        series={
            **up(_LONG, "s1", "s2", "s3", "s4"),
            'outrider_raft_voters{role="exporter",server="s1"}': then((3, 181)),
        },
        silent=(660.0, 890.0),
    ),
    Case(
        alert="NomadExpectedServersOutdated",
        name="a replacement beside what it replaces",
        series={**up(_LONG), 'up{role="server",instance="s4"}': then((1, 100), (0, 81))},
        silent=(300.0, 610.0, 890.0),
    ),
    Case(
        alert="NomadServerCountUnwise",
        name="four servers are expected",
        severity="info",
        expected_servers=4,
        series=up(60, "s1", "s2", "s3", "s4"),
        fires=(fires(20.0, value=4),),
    ),
    Case(
        alert="NomadServerCountUnwise",
        name="nine servers are expected",
        severity="info",
        expected_servers=9,
        series=up(60, "s1"),
        fires=(fires(20.0, value=9),),
    ),
    Case(
        alert="NomadServerCountUnwise",
        name="seven servers are expected",
        severity="info",
        expected_servers=7,
        series=up(60, "s1"),
        silent=(20.0, 50.0),
    ),
    *(
        Case(
            alert=alert,
            name="no server answers Prometheus, and serve sees their leader",
            severity="critical",
            series=_unscraped(alert, "1x35"),
            silent=(45.0, 60.0, 150.0),
        )
        for alert in ("NomadQuorumLost", "NomadNoLeader")
    ),
    *(
        Case(
            alert="NomadQuorumLost",
            name=f"no server answers Prometheus, and {name}",
            severity="critical",
            series=_unscraped("NomadQuorumLost", overruled),
            fires=(fires(first), fires(150.0)),
            silent=(25.0, 30.0),
        )
        for name, overruled, first in (
            ("serve does not reach them either", "1x7 0x27", 45.0),
            ("serve has died with them", "1x5 stale", 45.0),
            ("the job that scrapes serve was removed, which leaves no staleness marker", "1x5 _x30", 45.0),
        )
    ),
    Case(
        alert="NomadQuorumLost",
        name="limit: no server answers Prometheus, although a client is connected to them",
        severity="critical",
        series={
            **_unscraped("NomadQuorumLost", "_x36"),
            'up{role="client",instance="c1"}': flat(1, 180),
            'outrider_client_servers_connected{instance="c1",node="c1"}': flat(1, 180),
        },
        fires=(fires(35.0), fires(150.0)),
        silent=(30.0,),
    ),
)

NUMBERS = {
    "NomadNoLeader": {"contact": 4.0, "patience": 12.0},
    "NomadServerCountUnwise": {"most": 7.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
