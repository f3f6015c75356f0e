"""Cases of the alerts about leadership and quorum."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import unexplained

S1 = 'role="server",instance="s1"'
S2 = 'role="server",instance="s2"'
S3 = 'role="server",instance="s3"'
SIGNALS = "outrider:leader_signals"

QUORUM_LOST = (
    Case(
        alert="NomadQuorumLost",
        name="fewer than the majority answer, none hears a leader",
        severity="critical",
        series={
            f"up{{{S1}}}": "1x60",
            "outrider:servers_up": "3x5 2x55",
            "outrider:servers_quorum": "3x60",
            SIGNALS: "3x9 0x10 1x40",
        },
        # The leader is back at 105 s, and the page keeps firing for 30 s.
        fires=(fires(55.0), fires(90.0), fires(130.0)),
        silent=(45.0, 50.0, 140.0),
    ),
    Case(
        alert="NomadQuorumLost",
        name="fewer than the majority answer, one hears a leader",
        severity="critical",
        series={
            f"up{{{S1}}}": "1x60",
            "outrider:servers_up": "3x5 1x55",
            "outrider:servers_quorum": "2x60",
            SIGNALS: "1x60",
        },
        silent=(90.0, 200.0),
    ),
    Case(
        alert="NomadQuorumLost",
        name="a majority answers, none hears a leader",
        severity="critical",
        series={
            f"up{{{S1}}}": "1x60",
            "outrider:servers_up": "2x60",
            "outrider:servers_quorum": "2x60",
            SIGNALS: "0x60",
        },
        silent=(90.0, 200.0),
    ),
    Case(
        alert="NomadQuorumLost",
        name="limit: no server is a target",
        severity="critical",
        series={
            'up{role="client",instance="c1"}': "1x60",
            "outrider:servers_up": "0x60",
            "outrider:servers_quorum": "2x60",
            SIGNALS: "0x60",
        },
        fires=(fires(90.0), fires(200.0)),
    ),
)


def no_leader(name: str, series: dict[str, str], **said: object) -> Case:
    """Return a case of NomadNoLeader in which three servers answer and have no leader. *series* override that."""
    usual = {
        f"up{{{S1}}}": "1x60",
        SIGNALS: "0x60",
        "outrider:servers_blind": "0x60",
        "outrider:servers_up": "3x60",
        **unexplained("NomadNoLeader"),
    }
    return Case(alert="NomadNoLeader", name=name, severity="critical", series=usual | series, **said)  # type: ignore[arg-type]


NO_LEADER = (
    no_leader(
        "none hears a leader for longer than a fail-over",
        {SIGNALS: "3x5 0x20 1x30"},
        # The leader is gone from 30 s until 135 s. The page waits for 20 s, and keeps firing for 10 s.
        fires=(fires(50.0), fires(120.0), fires(140.0)),
        silent=(35.0, 45.0, 150.0),
    ),
    no_leader(
        "some servers tell nothing, the others hear no leader",
        {"outrider:servers_blind": "1x60"},
        fires=(fires(55.0),),
    ),
    no_leader(
        "no server answers, and Alertmanager inhibits the page with NomadQuorumLost",
        {f"up{{{S1}}}": "0x60", "outrider:servers_up": "0x60"},
        fires=(fires(55.0),),
    ),
    no_leader("no server tells anything", {"outrider:servers_blind": "3x60"}, silent=(55.0, 200.0)),
    no_leader("one hears a leader", {SIGNALS: "1x60"}, silent=(55.0, 200.0)),
)


def at_risk(name: str, series: dict[str, str], **said: object) -> Case:
    """Return a case of NomadQuorumAtRisk in a cluster of three, of which two answer unless *series* says otherwise."""
    usual = {
        f"up{{{S1}}}": "1x60",
        "outrider:servers_up": "2x60",
        "outrider:servers_quorum": "2x60",
        "outrider:servers_expected": "3x60",
        "outrider:failure_tolerance": "_x60",
        **unexplained("NomadQuorumAtRisk"),
    }
    return Case(alert="NomadQuorumAtRisk", name=name, series=usual | series, **said)  # type: ignore[arg-type]


AT_RISK = (
    at_risk(
        "the live leader tolerates no loss",
        {"outrider:servers_up": "3x60", "outrider:failure_tolerance": "1x5 0x20 1x30"},
        # It waits for 40 s, and keeps firing for 5 s after 130 s.
        fires=(fires(75.0), fires(125.0), fires(135.0)),
        silent=(60.0, 65.0, 175.0),
    ),
    at_risk("the live leader tolerates a loss", {"outrider:failure_tolerance": "1x60"}, silent=(95.0, 200.0)),
    at_risk(
        "only the majority answers, and the leader says nothing of tolerance",
        {},
        fires=(fires(95.0),),
    ),
    at_risk("more than the majority answers", {"outrider:servers_up": "3x60"}, silent=(95.0, 200.0)),
    at_risk(
        "it goes on when the quorum is lost", {"outrider:servers_up": "2x20 1x40"}, fires=(fires(95.0), fires(200.0))
    ),
    at_risk(
        "three scrapes of another server fail in the wait",
        {"outrider:servers_up": "3x5 2x4 1x2 2x47"},
        fires=(fires(70.0),),
        silent=(65.0,),
    ),
    at_risk(
        "one and two servers can never lose one",
        {"outrider:servers_expected": "2x60", "outrider:failure_tolerance": "0x60"},
        silent=(95.0, 200.0),
    ),
    at_risk(
        "two servers restart for 30 s each, and one scrape between them sees all",
        {"outrider:servers_up": "3x5 2x5 3 2x5 3x40"},
        silent=(55.0, 70.0, 90.0),
    ),
    at_risk(
        "limit: two servers restart for 30 s each, and no scrape between them sees all",
        {"outrider:servers_up": "3x5 2x11 3x40"},
        fires=(fires(70.0),),
        silent=(65.0, 100.0),
    ),
)


def server_down(name: str, series: dict[str, str], **said: object) -> Case:
    """Return a case of NomadServerDown, of which nothing else is the cause."""
    usual = unexplained("NomadServerDown")
    return Case(alert="NomadServerDown", name=name, series=usual | series, **said)  # type: ignore[arg-type]


SERVER_DOWN = (
    server_down(
        "dead for 250 s",
        {f"up{{{S1}}}": "1x5 0x50 1x30", f"up{{{S2}}}": "1x90"},
        fires=(fires(160.0, instance="s1"), fires(280.0, instance="s1")),
        silent=(90.0, 155.0, 290.0),
    ),
    server_down(
        "limit: one that left gracefully is still a target",
        {f"up{{{S1}}}": "1x5 0x80", f"up{{{S2}}}": "1x90", f"nomad_serf_member_left{{{S2}}}": "_x5 1x12 stale"},
        fires=(fires(170.0, instance="s1"), fires(300.0, instance="s1")),
    ),
    server_down(
        "one of three leaves service discovery",
        {f"up{{{S1}}}": "1x5 stale", f"up{{{S2}}}": "1x90", f"up{{{S3}}}": "1x90"},
        fires=(fires(160.0, instance="s1"), fires(300.0, instance="s1")),
        silent=(155.0,),
    ),
    server_down("back before the hold is over", {f"up{{{S1}}}": "1x5 0x24 1x60"}, silent=(90.0, 170.0, 300.0)),
    server_down(
        "a client is down",
        {'up{role="client",instance="s1"}': "1x5 0x80", f"up{{{S2}}}": "1x90"},
        silent=(170.0, 300.0),
    ),
)

CASES = (*QUORUM_LOST, *NO_LEADER, *AT_RISK, *SERVER_DOWN)
