"""Cases of samples that nothing marked stale, as after a restart of Prometheus, and of series that a filter drops."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import NOT_NEW, flat, unexplained, up

CONTACTS = "nomad_raft_leader_lastContact_count"
DEQUEUED = "nomad_nomad_eval_dequeue_count"
HEARTBEATS = "nomad_raft_rpc_processHeartbeat_count"
HEALTHY = "nomad_nomad_autopilot_healthy"
TOLERANCE = "nomad_nomad_autopilot_failure_tolerance"
S1, S2, S3 = (f'{{instance="s{number}"}}' for number in (1, 2, 3))
ENDS = "1x12"
"""The last sample is at 60 s. The window of 22 s has it until 80 s."""


def _ends(name: str, record: str, series: dict[str, str], before: float | None, after: float | None) -> Case:
    """Return a case in which *record* is *before* while the last sample is current, and *after* from then on."""
    return Case(name=name, series=series, recorded=(recorded(record, 80.0, before), recorded(record, 85.0, after)))


def _no_leader(name: str, series: dict[str, str], *, begins: float | None) -> Case:
    """Return a case of servers without a sign of a leader, in which the page *begins* at that time or never."""
    return Case(
        alert="NomadNoLeader",
        name=name,
        severity="critical",
        series={
            **up(300),
            **NOT_NEW,
            **unexplained("NomadNoLeader"),
            "outrider:leader_signals": flat(0, 300),
            "outrider:servers_blind": flat(0, 300),
        }
        | series,
        fires=(fires(begins),) if begins else (),
        silent=(begins - 5,) if begins else (60.0, 200.0),
    )


OLD_SAMPLES = (
    Case(
        alert="NomadTwoLeaders",
        name="the leader restarts together with Prometheus",
        severity="critical",
        series={**up(300), CONTACTS + S1: "0+20x12", CONTACTS + S2: "_x14 20+20x45"},
        silent=(85.0, 90.0, 120.0, 290.0),
    ),
    Case(
        alert="NomadTwoLeaders",
        name="the former Prometheus recorded another leader",
        severity="critical",
        series={"outrider:leader" + S1: ENDS, "outrider:leader" + S2: flat(1, 300)},
        fires=(fires(80.0),),
        silent=(85.0, 290.0),
    ),
    Case(
        alert="NomadServerDown",
        name="a server that was down is no target any more",
        series={'up{role="server",instance="s1"}': "0x30", **NOT_NEW, **unexplained("NomadServerDown")},
        fires=(fires(180.0),),
        silent=(210.0,),
    ),
    Case(
        alert="NomadClientDown",
        name="a client that was down is no target any more",
        series={'up{role="client",instance="c1"}': "0x12", **unexplained("NomadClientDown")},
        fires=(fires(90.0),),
        silent=(110.0,),
    ),
    *(
        Case(
            alert=alert,
            name=name,
            severity="critical",
            series={
                'up{role="server",instance="s1"}': scrapes,
                "outrider:region_forms": forms,
                "outrider:servers_up": flat(answering, 300),
                "outrider:leader_signals": flat(0, 300),
                "outrider:servers_blind": flat(0, 300),
                **unexplained(alert),
            },
            fires=(fires(begins),),
            silent=(begins - 5,),
        )
        for alert, answering in (("NomadQuorumLost", 1), ("NomadNoLeader", 3))
        for name, scrapes, forms, begins in (
            ("the first scrape is at 60 s, and the third at 70 s", "_x12 1x48", "_x1", 75.0),
            ("the former Prometheus recorded that the region forms", flat(1, 300), ENDS, 90.0),
        )
    ),
    _ends("a server heard a leader", "outrider:leader_signals", {"outrider:leader_heard" + S1: ENDS}, 1, 0),
    _ends("a server answered", "outrider:servers_up", {"outrider:server_up" + S1: ENDS}, 1, 0),
    _ends("a server answered without metrics", "outrider:servers_blind", {"outrider:server_up" + S1: ENDS}, 1, 0),
    _ends(
        "a server had metrics", "outrider:servers_blind", {**up(300, "s1"), "nomad_raft_appliedIndex" + S1: ENDS}, 0, 1
    ),
    _ends(
        "an agent had metrics",
        "outrider:servers_blind",
        {**up(300, "s1"), "outrider_server_has_leader" + S1: ENDS},
        0,
        1,
    ),
    _ends("a server said that it leads", "outrider:own_is_leader", {"outrider_server_is_leader" + S1: ENDS}, 1, None),
    _ends(
        "a server counted voters", "outrider:own_voters_healthy", {"outrider_raft_voters_healthy" + S1: ENDS}, 1, None
    ),
    _ends("a server led", "outrider:leader", {**up(300), "outrider:own_is_leader" + S1: ENDS}, 1, None),
    _ends("a server had a leader", "outrider:leader_heard", {**up(300), "outrider:own_has_leader" + S1: ENDS}, 1, None),
    _ends("a client was down", "outrider:client_target_down", {'up{role="client",instance="c1"}': "0x12"}, 0, None),
    _ends("a client was recorded as down", "outrider:clients_down", {"outrider:client_target_down" + S1: "0x12"}, 1, 0),
    _ends(
        "the former leader judged its servers",
        "outrider:autopilot_healthy",
        {"outrider:leader" + S1: ENDS, HEALTHY + S1: flat(1, 300)},
        1,
        None,
    ),
    Case(
        name="the last sample of an election counts once",
        series={"nomad_raft_state_leader" + S1: "_x10 1x2"},
        recorded=(recorded("outrider:elections", 200.0, 1),),
    ),
    Case(
        name="a region without a leader does not form again after a gap of six minutes",
        series={"outrider:leader_signals": "0x40 _x72 0x40"},
        recorded=(recorded("outrider:region_forms", 570.0, None), recorded("outrider:region_forms", 660.0, None)),
    ),
)

DROPPED = (
    _no_leader("the leader's counters are dropped", {HEALTHY + S1: flat(1, 300)}, begins=None),
    *(
        _no_leader(f"the counters are dropped, and {gauge} expires", {gauge + S1: ENDS}, begins=90.0)
        for gauge in (HEALTHY, TOLERANCE)
    ),
    *(
        _no_leader(
            f"the gauges stay, and {sign} stands still", {HEALTHY + S1: flat(1, 300), sign: flat(0, 300)}, begins=15.0
        )
        for sign in (CONTACTS + S1, DEQUEUED + S1, HEARTBEATS + S2, "outrider_server_has_leader" + S1)
    ),
    *(
        _no_leader(
            f"the gauges stay, and another server has {sign}",
            {HEALTHY + S1: flat(1, 300), sign + S2: flat(0, 300)},
            begins=None,
        )
        for sign in (CONTACTS, DEQUEUED)
    ),
)

CASES = (*OLD_SAMPLES, *DROPPED)
