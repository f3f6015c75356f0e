"""Cases of how long a series counts after its last sample: 22 s if nothing marked it stale, and not at all otherwise."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import NOT_NEW, firing, flat, next_door, then, unexplained, up

_ALWAYS = flat(1, 600)
_UNTIL_95, _UNTIL_295 = flat(1, 95), flat(1, 295)

_OF_THE_LEADER = {
    'outrider:own_voters{instance="s1"}': flat(5, 200),
    "outrider:voters_healthy": flat(3, 200),
    "outrider:failure_tolerance": flat(1, 200),
    'nomad_nomad_autopilot_healthy{instance="s1"}': flat(1, 200),
    'nomad_nomad_heartbeat_active{instance="s1"}': flat(7, 200),
}
_FIGURES = {"autopilot_healthy": 1, "heartbeats_active": 7}

LEADER = tuple(
    Case(
        name=f"the figures of a leader end with it, {how}",
        series={
            **_OF_THE_LEADER,
            'outrider:leader{instance="s1"}': values,
            **next_door("outrider:leader", _ALWAYS, 'instance="s1"'),
        },
        recorded=(
            *(recorded(f"outrider:{name}", last, value) for name, value in _FIGURES.items()),
            *(recorded(f"outrider:{name}", last + 10, None) for name in _FIGURES),
            recorded("outrider:voters_quorum", last, 3),
            recorded("outrider:voters_quorum", last + 10, 2),
        ),
    )
    for how, values, last in (("unmarked", _UNTIL_95, 115.0), ("marked stale", f"{_UNTIL_95} stale", 95.0))
)

_LEADERLESS = {
    **NOT_NEW,
    firing("NomadQuorumLost"): "_x1",
    **up(600, "s1"),
    'outrider:server_up{instance="s1"}': _ALWAYS,
    'outrider:own_has_leader{instance="s1"}': "_x1",
    "outrider:leader_signals": flat(0, 600),
    "outrider:servers_up": flat(3, 600),
    "outrider:servers_blind": flat(0, 600),
}
_SCRAPES_END = {
    'up{role="server",instance="s1"}': _UNTIL_95,
    'up{role="client",instance="c1"}': _ALWAYS,
    **next_door("up", _ALWAYS, 'role="server",instance="s1"'),
}
_AUTOPILOT = {'nomad_nomad_autopilot_healthy{instance="s1"}': _ALWAYS}
_NO_LEADER = {"alert": "NomadNoLeader", "severity": "critical"}

CONSENSUS = (
    *(
        Case(
            **_NO_LEADER,
            name=f"autopilot's figures count as a leader once {sign.partition('{')[0]} is dropped",
            series={**_LEADERLESS, **_AUTOPILOT, sign: flat(0, 95), "outrider:servers_blind": "0x23 1x90"},
            fires=(fires(130.0),),
            silent=(145.0,),
        )
        for sign in (
            'nomad_raft_leader_lastContact_count{instance="s1"}',
            'nomad_nomad_eval_dequeue_count{instance="s1"}',
            'outrider:own_has_leader{instance="s1"}',
            'nomad_raft_rpc_processHeartbeat_count{instance="s2"}',
        )
    ),
    Case(
        **_NO_LEADER,
        name="autopilot's figures count although another server says that it has no leader",
        series={**_LEADERLESS, **_AUTOPILOT, 'outrider:own_has_leader{instance="s2"}': flat(0, 600)},
        silent=(100.0,),
    ),
    Case(
        name="the servers' metrics say nothing with fewer than three recent scrapes",
        series={**_LEADERLESS, **_SCRAPES_END, "outrider:servers_up": _ALWAYS},
        recorded=(
            recorded("outrider:no_leader_by_metrics", 105.0, 1),
            recorded("outrider:no_leader_by_metrics", 110.0, 0),
            recorded("outrider:quorum_lost_by_metrics", 105.0, 1),
            recorded("outrider:quorum_lost_by_metrics", 110.0, 0),
        ),
    ),
    Case(
        **_NO_LEADER,
        name="only the servers of other regions are targets",
        series={
            **_LEADERLESS,
            'outrider:server_up{instance="s1"}': "_x1",
            **next_door("outrider:server_up", _ALWAYS, 'instance="s1"'),
        },
        silent=(100.0,),
    ),
    Case(
        **_NO_LEADER,
        name="a single server finds itself as leader again",
        expected_servers=1,
        series={**_LEADERLESS, "outrider:leader_signals": then((0, 30), (1, 90))},
        fires=(fires(100.0),),
        silent=(200.0,),
    ),
    Case(
        alert="NomadQuorumLost",
        name="one evaluation without a quorum is no page",
        series={"outrider:quorum_lost_by_metrics": then((0, 20), (1, 1), (0, 20))},
        silent=(100.0, 110.0),
    ),
)

_ZONE = {"alert": "NomadZoneDown", "severity": "critical"}
_S1, _S2, _S3 = (f'up{{role="server",instance="s{n}",datacenter="{zone}"}}' for n, zone in enumerate("abc", 1))
_C1, _C2 = (f'outrider:client_target_down{{instance="{name}",datacenter="a"}}' for name in ("c1", "c2"))
_ZONE_DOWN = {
    _S1: flat(0, 600),
    _S2: _ALWAYS,
    _S3: _ALWAYS,
    _C1: _ALWAYS,
    _C2: _ALWAYS,
    'outrider:zone_clients{datacenter="a"}': flat(2, 600),
    'up{role="exporter",instance="e",datacenter="a"}': _ALWAYS,
}

ZONES = (
    Case(
        **_ZONE,
        name="a client of the zone is no target any more, which ends no page",
        series={**_ZONE_DOWN, _C2: _UNTIL_95},
        fires=(fires(120.0, datacenter="a"), fires(500.0, datacenter="a")),
    ),
    Case(
        **_ZONE,
        name="a client of the zone is back",
        series={**_ZONE_DOWN, _C2: f"{_UNTIL_95} stale", 'up{role="client",instance="c2",datacenter="a"}': "0x19 1x40"},
        fires=(fires(95.0, datacenter="a"),),
        silent=(165.0,),
    ),
    Case(
        **_ZONE,
        name="the last scrape of another server still shows a quorum at the end of the wait",
        series={**_ZONE_DOWN, _S2: _UNTIL_95, _C2: "_x20 1x100"},
        fires=(fires(115.0, datacenter="a"), fires(200.0, datacenter="a")),
    ),
    Case(
        **_ZONE,
        name="the last scrape of another server is too old to show a quorum at the end of the wait",
        series={**_ZONE_DOWN, _S2: _UNTIL_95, _C2: "_x21 1x100"},
        silent=(125.0, 200.0),
    ),
    Case(
        **_ZONE,
        name="no scrape of a server is recent, so no quorum is known",
        series={**_ZONE_DOWN, _S1: flat(0, 95), _S2: _UNTIL_95, _S3: _UNTIL_95, _C2: "_x30 1x90"},
        silent=(200.0,),
    ),
)


_OPEN, _LIMIT = (f'process_{name}_fds{{role="client",instance="c1"}}' for name in ("open", "max"))
_MALLOCS, _OBJECTS = (
    f'nomad_runtime_{name}{{role="server",instance="s1"}}' for name in ("malloc_count", "heap_objects")
)
_ANSWERS = {**unexplained("NomadMetricsFrozen"), **up(600, "s1")}

AGENTS = (
    *(
        Case(
            alert="NomadFileDescriptorsLow",
            name=name,
            series={_OPEN: opened, _LIMIT: limit},
            fires=(fires(loud, instance="c1"),),
            silent=(quiet,),
        )
        for name, opened, limit, loud, quiet in (
            ("a client's count of open files ends", flat(900, 295), flat(1_000, 600), 310.0, 575.0),
            ("a client's limit ends", flat(900, 600), flat(1_000, 295), 310.0, 575.0),
            ("a client closes files", then((900, 60), (100, 60)), flat(1_000, 600), 295.0, 545.0),
            ("a client's limit is lowered", flat(900, 600), then((2_000, 20), (1_000, 100)), 160.0, 155.0),
        )
    ),
    *(
        Case(
            alert="NomadMetricsFrozen",
            name=f"the wait begins when {last.partition('{')[0]} has stood still for 30 s too",
            series={**_ANSWERS, first: flat(7, 600), last: "0+5x19 95x100"},
            fires=(fires(215.0, instance="s1"),),
            silent=(195.0,),
        )
        for first, last in ((_MALLOCS, _OBJECTS), (_OBJECTS, _MALLOCS))
    ),
    Case(
        alert="NomadMetricsFrozen",
        name="a series that has vanished is missed for an hour",
        interval=60.0,
        series={**_ANSWERS, _MALLOCS: "0+5x4 stale", 'nomad_raft_appliedIndex{instance="s1"}': "7x120"},
        fires=(fires(3_000.0, instance="s1"),),
        silent=(4_200.0,),
    ),
    Case(
        alert="NomadNoSchedulerWorkers",
        name="the wait begins when most recent scrapes show no evaluation in work",
        series={
            'nomad_nomad_broker_total_ready{instance="s1"}': flat(5, 300),
            'nomad_nomad_broker_total_unacked{instance="s1"}': then((1, 20), (0, 41)),
        },
        fires=(fires(180.0, value=5),),
        silent=(170.0,),
    ),
    Case(
        alert="NomadEvaluationsBlocked",
        name="it ends a minute after the last blocked evaluation",
        series={**unexplained("NomadEvaluationsBlocked"), "outrider:evaluations_blocked": then((1, 200), (0, 40))},
        fires=(fires(1_045.0),),
        silent=(1_085.0,),
    ),
)

CASES = (*LEADER, *CONSENSUS, *ZONES, *AGENTS)
