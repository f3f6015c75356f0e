"""Cases of how long a region without a leader, or without a majority, is waited for, and of one that never had any."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import flat, unexplained, up


def _no_leader(name: str, series: dict[str, str], expected: int = 3, **said: object) -> Case:
    """Return a case of servers that answer, of which none hears a leader from 30 s on, but for *series*."""
    usual = {
        **up(400),
        "outrider:leader_signals": "3x5 0x70",
        "outrider:servers_blind": flat(0, 400),
        "outrider:servers_up": flat(3, 400),
        "outrider:clients_connected": flat(0, 400),
        "outrider:leaderless_seconds": "_x75",
        **unexplained("NomadNoLeader"),
    }
    return Case(
        alert="NomadNoLeader",
        name=name,
        severity="critical",
        expected_servers=expected,
        series=usual | series,
        **said,  # type: ignore[arg-type]
    )


def _no_majority(name: str, series: dict[str, str], expected: int = 3, **said: object) -> Case:
    """Return a case of which one server answers from 30 s on, without a leader, but for *series*."""
    usual = {
        **up(400, "s1"),
        "outrider:servers_up": "3x5 1x70",
        "outrider:servers_quorum": flat(2, 400),
        "outrider:leader_signals": "3x5 0x70",
        "outrider:clients_connected": flat(0, 400),
    }
    return Case(
        alert="NomadQuorumLost",
        name=name,
        severity="critical",
        expected_servers=expected,
        series=usual | series,
        **said,  # type: ignore[arg-type]
    )


PATIENCE: tuple[Case, ...] = (
    _no_leader(
        "an agent has been without one for as long as a fail-over takes",
        {"outrider:leaderless_seconds": "0x5 4x70"},
        fires=(fires(40.0), fires(200.0)),
        silent=(25.0, 30.0),
    ),
    _no_leader(
        "no agent has been without one for as long as a fail-over takes",
        {"outrider:leaderless_seconds": "0x5 3.5x70"},
        fires=(fires(50.0),),
        silent=(40.0,),
    ),
    _no_leader(
        "an agent has been without one, and another hears one",
        {"outrider:leaderless_seconds": "0x5 9x70", "outrider:leader_signals": "3x5 1x70"},
        silent=(40.0, 60.0, 200.0),
    ),
    _no_leader(
        "one server of two restarts",
        {"outrider:leaderless_seconds": "0x5 9x70"},
        expected=2,
        # The last sign of 25 s is out of sight of 37.5 s at 65 s.
        fires=(fires(75.0),),
        silent=(40.0, 60.0, 65.0),
    ),
    _no_leader(
        "a new region has had none yet",
        {"outrider:leader_signals": flat(0, 400), "outrider:leaderless_seconds": "0+5x75"},
        fires=(fires(130.0), fires(200.0)),
        silent=(40.0, 60.0, 120.0),
    ),
    _no_leader(
        "no server answers, and a client is connected to them",
        {"outrider:servers_up": flat(0, 400), "outrider:clients_connected": flat(1, 400)},
        silent=(60.0, 200.0),
    ),
    _no_leader(
        "servers answer, and clients are connected to them",
        {"outrider:clients_connected": flat(5, 400)},
        fires=(fires(60.0),),
        silent=(25.0,),
    ),
    _no_leader(
        "the only server that answers tells nothing",
        {"outrider:servers_up": flat(1, 400), "outrider:servers_blind": flat(1, 400)},
        silent=(60.0, 200.0),
    ),
    _no_majority(
        "one of three answers, and clients are connected to it",
        {"outrider:clients_connected": flat(5, 400)},
        fires=(fires(40.0),),
        silent=(25.0,),
    ),
    _no_majority(
        "the first server of a new region answers, and the others never do",
        {"outrider:servers_up": flat(1, 400), "outrider:leader_signals": flat(0, 400)},
        fires=(fires(130.0), fires(200.0)),
        silent=(40.0, 60.0, 120.0),
    ),
    _no_majority(
        "one of two restarts",
        {"outrider:servers_up": "2x5 1x70", "outrider:clients_connected": flat(5, 400)},
        expected=2,
        fires=(fires(75.0),),
        silent=(40.0, 60.0, 65.0),
    ),
    _no_majority(
        "Prometheus reboots with the only server, which does not come back",
        {"outrider:servers_up": "1x30 _x8 0x40", "outrider:leader_signals": "1x30 _x8 0x40"},
        expected=1,
        fires=(fires(295.0),),
        silent=(210.0, 240.0, 270.0),
    ),
    _no_majority(
        "the same in the first two minutes of a new Prometheus",
        {"outrider:servers_up": "1x8 _x10 0x40", "outrider:leader_signals": "1x8 _x10 0x40"},
        expected=1,
        fires=(fires(195.0),),
        silent=(110.0, 130.0, 170.0),
    ),
    _no_majority(
        "the page about the only server outlasts a reboot of Prometheus",
        {"outrider:servers_up": "1x5 0x24 _x8 0x40", "outrider:leader_signals": "1x5 0x24 _x8 0x40"},
        expected=1,
        fires=(fires(100.0), fires(210.0), fires(270.0)),
    ),
    *(
        Case(
            alert="NomadLeaderFlapping",
            name=f"four elections of {expected}",
            expected_servers=expected,
            series={**up(400), "outrider:elections": flat(4, 400), **unexplained("NomadLeaderFlapping")},
            silent=(150.0, 300.0),
        )
        for expected in (1, 3)
    ),
)

FORMS = "outrider:region_forms"
YOUNG = (
    Case(
        name="a new region forms for two minutes at most",
        series={"outrider:leader_signals": flat(0, 400)},
        recorded=(recorded(FORMS, 5.0, 1), recorded(FORMS, 115.0, 1), recorded(FORMS, 125.0, None)),
    ),
    Case(
        name="a region whose leader was heard once forms no more",
        series={"outrider:leader_signals": "0x5 1 0x70"},
        recorded=(recorded(FORMS, 25.0, 1), recorded(FORMS, 30.0, None), recorded(FORMS, 60.0, None)),
    ),
    Case(
        name="a region had a leader when Prometheus went, and has none when it is back after 50 minutes",
        series={"outrider:leader_signals": "3x5 _x50 0x10"},
        interval=60.0,
        recorded=(recorded(FORMS, 3_360.0, None), recorded(FORMS, 3_420.0, None), recorded(FORMS, 3_540.0, None)),
    ),
    Case(
        name="a region had a leader when Prometheus went, and has none when it is back after more than an hour",
        series={"outrider:leader_signals": "3x5 _x62 0x10"},
        interval=60.0,
        recorded=(recorded(FORMS, 4_080.0, 1), recorded(FORMS, 4_140.0, 1), recorded(FORMS, 4_260.0, None)),
    ),
)

CASES = (*PATIENCE, *YOUNG)
