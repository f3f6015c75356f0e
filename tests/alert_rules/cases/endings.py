"""Cases of what an alert or a recorded series does when one of its inputs ends."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import flat, next_door, then, unexplained, up

_ALWAYS = flat(1, 600)
_UNTIL_95 = f"{flat(1, 95)} stale"

_FIGURES = {"outrider:autopilot_healthy": 1, "outrider:heartbeats_active": 7, "outrider:failure_tolerance": 2}

LEADER = (
    Case(
        name="the figures of a leader end with it",
        series={
            'nomad_nomad_autopilot_healthy{instance="s1"}': flat(1, 200),
            'nomad_nomad_heartbeat_active{instance="s1"}': flat(7, 200),
            'nomad_nomad_autopilot_failure_tolerance{instance="s1"}': flat(2, 200),
            'outrider:leader{instance="s1"}': _UNTIL_95,
            **next_door("outrider:leader", _ALWAYS, 'instance="s1"'),
        },
        recorded=(
            *(recorded(name, 95.0, value) for name, value in _FIGURES.items()),
            *(recorded(name, 105.0, None) for name in _FIGURES),
        ),
    ),
)

CONSENSUS = (
    Case(
        alert="NomadNoLeader",
        name="a single server finds itself as leader again",
        severity="critical",
        expected_servers=1,
        series={"outrider:servers_blind": flat(0, 600), "outrider:leader_signals": then((0, 30), (1, 90))},
        fires=(fires(100.0),),
        silent=(200.0,),
    ),
    Case(
        alert="NomadQuorumLost",
        name="one evaluation without a quorum is no page",
        series={
            "outrider:servers_up": then((3, 20), (1, 1), (3, 20)),
            "outrider:leader_signals": then((3, 20), (0, 1), (3, 20)),
        },
        silent=(100.0, 105.0, 110.0),
    ),
)

_ZONE = {"alert": "NomadZoneDown", "severity": "critical"}
_S1, _S2, _S3 = (f'up{{role="server",instance="s{n}",datacenter="{zone}"}}' for n, zone in enumerate("abc", 1))
_C1, _C2 = (f'up{{role="client",instance="{name}",datacenter="a"}}' for name in ("c1", "c2"))
_DEAD, _DROPPED = flat(0, 600), f"{flat(0, 95)} stale"
_ZONE_DOWN = {
    _S1: _DEAD,
    _S2: _ALWAYS,
    _S3: _ALWAYS,
    _C1: _DEAD,
    _C2: _DEAD,
    'up{role="exporter",instance="e",datacenter="a"}': _ALWAYS,
}

ZONES = (
    Case(
        **_ZONE,
        name="a client of the zone is no target any more, which ends no page",
        series={**_ZONE_DOWN, _C2: _DROPPED},
        fires=(fires(130.0, datacenter="a"), fires(500.0, datacenter="a")),
    ),
    Case(
        **_ZONE,
        name="limit: the page ends when service discovery drops every client of the zone",
        series={**_ZONE_DOWN, _C1: _DROPPED, _C2: _DROPPED},
        fires=(fires(95.0, datacenter="a"),),
        silent=(130.0,),
    ),
    Case(
        **_ZONE,
        name="a client of the zone is back",
        series={**_ZONE_DOWN, _C2: "0x19 1x40"},
        fires=(fires(95.0, datacenter="a"), fires(115.0, datacenter="a")),
        silent=(125.0,),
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
