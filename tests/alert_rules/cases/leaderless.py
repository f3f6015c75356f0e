"""Cases of how long a region without a leader, or without a majority, is waited for, and of one that never had any."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, unexplained, up


def _no_leader(name: str, series: dict[str, str], expected: int = 3, **said: object) -> Case:
    """Return a case in which the servers answer, and have no leader from 30 s on. *series* override that."""
    usual = {
        **up(400),
        "outrider:leader_signals": "3x5 0x70",
        "outrider:servers_blind": flat(0, 400),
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
    _no_leader("a region of three waits for a slow failover", {}, fires=(fires(50.0), fires(200.0)), silent=(45.0,)),
    _no_leader("one server still hears a leader", {"outrider:leader_signals": "3x5 1x70"}, silent=(60.0, 200.0)),
    _no_leader("a region of two also waits for a restart", {}, expected=2, fires=(fires(70.0),), silent=(65.0,)),
    _no_leader(
        "the only server of three that answers has just restarted, and exports nothing yet",
        {"outrider:servers_blind": flat(1, 400)},
        fires=(fires(50.0), fires(200.0)),
    ),
    _no_majority("one of three answers", {}, fires=(fires(35.0),), silent=(30.0,)),
    _no_majority(
        "one of two restarts", {"outrider:servers_up": "2x5 1x70"}, expected=2, fires=(fires(55.0),), silent=(50.0,)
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

YOUNG = (
    Case(
        alert="NomadQuorumLost",
        name="limit: a new region gets 30 s to start a majority of its servers",
        severity="critical",
        series=up(400, "s1"),
        fires=(fires(35.0), fires(200.0)),
        silent=(30.0,),
    ),
    Case(
        alert="NomadNoLeader",
        name="limit: a new region gets 45 s to elect its first leader",
        severity="critical",
        series=up(400) | {'nomad_raft_appliedIndex{instance="s1"}': flat(0, 400)},
        fires=(fires(50.0), fires(200.0)),
        silent=(45.0,),
    ),
)

CASES = (*PATIENCE, *YOUNG)
