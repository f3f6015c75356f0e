"""Cases of the alerts about clients and their heartbeats."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import born, flat, led, then, up


def _clients(seconds: float, count: int, **other: str) -> dict[str, str]:
    """Return *count* clients that answer, but for those in *other*."""
    names = [f"c{number + 1}" for number in range(count)]
    return up(seconds, "s1") | {
        f'up{{role="client",instance="{name}"}}': other.get(name, flat(1, seconds)) for name in names
    }


def _missed(seconds: float, *births: tuple[int, float]) -> dict[str, str]:
    """Return the leader's count of missed heartbeats: (from which sample, how many)."""
    return born('nomad_nomad_heartbeat_invalidate_count{instance="s1"}', seconds, *births)


_DEAD = then((1, 4), (0, 57))


def _last_said(instance: str, eligibility: str) -> dict[str, str]:
    """Return the running allocations of a client until it ended, with whether it took more."""
    labels = f'instance="{instance}",node_id="{instance}",node_scheduling_eligibility="{eligibility}"'
    return {f"nomad_client_allocations_running{{{labels}}}": "0x4 _x90"}


def _four(active: str, *missed: tuple[int, float], **scrapes: str) -> dict[str, str]:
    """Return four clients, and a leader that counts their heartbeats."""
    counts = {'nomad_nomad_heartbeat_active{instance="s1"}': active} | _missed(800, *missed)
    return led(800) | _clients(800, 4, **scrapes) | counts


_GONE, _BACK = "1x19 0x140", "1x19 0x119 1x20"
_TWO_LOST = then((4, 26), (2, 114), (4, 21))
"""Two clients stop at 100 s. The leader misses them at 125 s, and has four again at 700 s."""
_OVERRULED = 'outrider_alert_overruled{alert="NomadManyClientsDown"}'
_MANY = {"alert": "NomadManyClientsDown", "severity": "critical"}


def _replaced(**later: str) -> dict[str, str]:
    """Return four clients, of which two are replaced at 100 s. `serve` dies at 160 s, and the *later* clients at 250 s."""
    new = {f'up{{role="client",instance="{name}"}}': "_x20 1x140" for name in ("c5", "c6")}
    said = {f'outrider_verdict_client_replaced{{agent="{name}"}}': "_x25 1x6 stale" for name in ("c1", "c2")}
    said[_OVERRULED] = "1x31 stale"
    active = then((4, 20), (6, 6), (4, 30), (4 - len(later), 105))
    return _four(active, (25, 2), (55, len(later)), c1=_GONE, c2=_GONE, **later) | new | said


_LATER = "1x49 0x110"

CASES = (
    Case(
        **_MANY,
        name="two are replaced, then serve and one more die",
        series=_replaced(c3=_LATER),
        silent=(280.0, 310.0, 400.0, 440.0, 500.0),
    ),
    Case(
        **_MANY,
        name="two are replaced, then serve and two more die",
        series=_replaced(c3=_LATER, c4=_LATER),
        fires=(fires(290.0),),
    ),
    Case(
        **_MANY,
        name="they stay away for ten minutes",
        series=_four(_TWO_LOST, (25, 2), c1=_BACK, c2=_BACK),
        fires=(fires(125.0), fires(690.0)),
        silent=(120.0, 740.0),
    ),
    Case(
        **_MANY,
        name="limit: the page ends when service discovery drops the dead clients",
        series=_four(_TWO_LOST, (25, 2), c1="1x19 0x9 stale", c2="1x19 0x9 stale"),
        fires=(fires(125.0), fires(145.0)),
        silent=(120.0, 170.0, 690.0),
    ),
    Case(
        **_MANY,
        name="limit: Nomad loses clients whose scrapes work, which only NomadHeartbeatsMissed reports",
        series=_four(_TWO_LOST, (25, 2)),
        silent=(160.0, 690.0),
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="Nomad loses half of the clients for ten minutes, and their scrapes work",
        series=_four(_TWO_LOST, (25, 2)),
        fires=(fires(175.0, value=2), fires(690.0)),
        silent=(120.0, 740.0),
    ),
    Case(
        **_MANY,
        name="they die with the leader, and the new one waits five minutes for them",
        series=_four("4x19 stale", c1=_GONE, c2=_GONE)
        | {
            'up{role="server",instance="s1"}': _GONE,
            'up{role="server",instance="s2"}': flat(1, 800),
            'nomad_nomad_eval_dequeue_count{instance="s2"}': "_x21 1+50x140",
            'nomad_nomad_heartbeat_active{instance="s2"}': "0x20 4x62 2x80",
        },
        fires=(fires(125.0), fires(450.0), fires(690.0)),
    ),
    *(
        Case(**_MANY, name=f"limit: {name}", series=series, fires=(fires(125.0), fires(740.0)), silent=(120.0,))
        for name, series in {
            "other clients replace them without a drain": _four(_TWO_LOST, (25, 2), c1=_GONE, c2=_GONE),
            "a firewall stops the scrapes of healthy clients": _four("4x160", c1=_GONE, c2=_GONE),
            "one dies beside an old dead one": _four("3x25 2x140", (25, 2), c1="0x160", c2=_GONE),
        }.items()
    ),
    Case(
        **_MANY,
        name="a firewall stops the scrapes, and serve restarts within 30 s",
        series=_four("4x160", c1=_GONE, c2=_GONE) | {_OVERRULED: "1x27 stale _x4 1x130"},
        silent=(130.0, 160.0, 165.0, 170.0, 690.0),
    ),
    Case(
        alert="NomadClientDown",
        name="dead for longer than a restart",
        series=_clients(300, 12, c1=_DEAD) | {'up{role="server",instance="s1"}': _DEAD},
        fires=(fires(55.0, instance="c1"), fires(290.0, instance="c1")),
        silent=(15.0, 40.0),
    ),
    Case(
        alert="NomadClientDown",
        name="back after a restart",
        series=_clients(300, 12, c1=then((1, 4), (0, 4), (1, 53))),
        silent=(30.0, 40.0, 50.0, 140.0),
    ),
    Case(
        alert="NomadClientDown",
        name="drained and ended, and another that was not drained",
        series={
            **_clients(470, 12, c1=then((1, 4), (0, 91)), c2=then((1, 4), (0, 91))),
            **_last_said("c1", "ineligible"),
            **_last_said("c2", "eligible"),
        },
        fires=(fires(55.0, instance="c2"), fires(290.0, instance="c2"), fires(400.0, instance="c2")),
        silent=(15.0,),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="a fifth of ten drained and ended",
        severity="critical",
        series={
            **_clients(300, 10, c1=_DEAD, c2=_DEAD),
            **_last_said("c1", "ineligible"),
            **_last_said("c2", "ineligible"),
        },
        silent=(50.0, 200.0),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="a fifth of ten at once",
        severity="critical",
        series=_clients(300, 10, c1=then((1, 4), (0, 30), (1, 27)), c2=then((1, 4), (0, 30), (1, 27))),
        fires=(fires(50.0), fires(160.0)),
        silent=(15.0, 35.0, 200.0),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="two of eleven are no fifth",
        severity="critical",
        series=_clients(300, 11, c1=_DEAD, c2=_DEAD),
        silent=(50.0, 200.0),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="one of three is one",
        severity="critical",
        series=_clients(300, 3, c1=_DEAD),
        silent=(50.0, 200.0),
    ),
    Case(
        alert="NomadManyClientsDown",
        name="all restart at once",
        severity="critical",
        series=_clients(300, 3, **{name: then((1, 4), (0, 3), (1, 54)) for name in ("c1", "c2", "c3")}),
        silent=(25.0, 35.0, 45.0, 200.0),
    ),
    Case(
        alert="NomadHeartbeatsStretched",
        name="more than three thousand clients share fifty heartbeats a second",
        series={**led(900), 'nomad_nomad_heartbeat_active{instance="s1"}': then((3_000, 10), (3_050, 171))},
        fires=(fires(670.0, value=61),),
        silent=(45.0, 640.0),
    ),
    Case(
        alert="NomadHeartbeatsStretched",
        name="three thousand clients, and more on a server that leads no more",
        series={
            **led(900),
            'nomad_nomad_heartbeat_active{instance="s1"}': flat(3_000, 900),
            'nomad_nomad_heartbeat_active{instance="s2"}': flat(4_000, 900),
        },
        silent=(670.0, 800.0),
    ),
    Case(
        alert="NomadClientIneligible",
        name="ineligible for more than an hour",
        interval=60.0,
        series={
            **dict.fromkeys(('up{role="client",instance="c1"}',), "1x120"),
            'nomad_client_allocations_running{instance="c1",node_id="n1",node_scheduling_eligibility="eligible"}': "3x9 _x110",
            'nomad_client_allocations_running{instance="c1",node_id="n1",node_scheduling_eligibility="ineligible"}': "_x10 2x109",
            'nomad_client_allocations_running{instance="c2",node_id="n2",node_scheduling_eligibility="eligible"}': "5x119",
        },
        fires=(fires(4_380.0, value=2, instance="c1"),),
        silent=(540.0, 4_140.0),
    ),
    Case(
        alert="NomadClientIneligible",
        name="maintenance of half an hour",
        interval=60.0,
        series={
            'nomad_client_allocations_running{instance="c1",node_id="n1",node_scheduling_eligibility="ineligible"}': "0x30 _x90",
        },
        silent=(1_500.0, 4_380.0, 6_000.0),
    ),
    Case(
        alert="NomadDrainStuck",
        name="a drain of more than an hour",
        interval=60.0,
        series={
            'outrider_nodes_draining{instance="s1",server="s1"}': "0x9 1x100",
            'outrider_nodes_draining{instance="s2",server="s2"}': "0x11 1x98",
        },
        fires=(fires(4_380.0),),
        silent=(540.0, 4_140.0),
    ),
    Case(
        alert="NomadDrainStuck",
        name="a drain of half an hour",
        interval=60.0,
        series={'outrider_nodes_draining{instance="s1",server="s1"}': "0x9 1x30 0x80"},
        silent=(1_500.0, 4_380.0, 6_000.0),
    ),
)

NUMBERS = {
    "NomadManyClientsDown": {"clients": 2.0, "share": 0.2},
    "NomadHeartbeatsStretched": {"rate": 50.0, "limit": 60.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
