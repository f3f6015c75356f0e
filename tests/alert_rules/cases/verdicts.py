"""Cases of the alerts that read the exporter's verdicts beside Nomad's metrics."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import NOT_NEW, born, flat, growing, led, next_door, then, unexplained

LOST, NO_LEADER = 'outrider_verdict_quorum_lost{instance="e"}', 'outrider_verdict_no_leader{instance="e"}'
_CONTACTS = 'nomad_raft_leader_lastContact_count{instance="s1"}'
_TWO_DIE = {
    **NOT_NEW,
    'up{role="server",instance="s1"}': flat(1, 600),
    'up{role="server",instance="s2"}': then((1, 20), (0, 101)),
    'up{role="server",instance="s3"}': then((1, 20), (0, 101)),
    _CONTACTS: "0+20x19 380x100",
}
"""The quorum is lost at 100 s."""
_UP_VANISHES = {
    **NOT_NEW,
    **{f'up{{role="server",instance="{name}"}}': "1x19 stale _x58 1x40" for name in ("s1", "s2", "s3")},
    _CONTACTS: "0+20x19 stale _x58 0+20x40",
}
"""The servers are no targets from 100 s to 395 s."""
_TOLERATED = 'outrider_verdict_failures_tolerated{instance="e"}'


def _pages(alert: str, verdict: str, first: float, kept: float) -> tuple[Case, ...]:
    """Return the cases that both pages share. *first* is when a verdict of 100 s fires, *kept* how long a page lingers."""
    page, second = {"alert": alert, "severity": "critical"}, verdict.replace('"e"', '"f"')
    return (
        *(
            Case(
                **page,
                name=f"one page from two exporters that {how}, also after both have died",
                series={**_UP_VANISHES, verdict: "0x19 1x9 stale", second: values},
                fires=(fires(first), fires(390.0)),
            )
            for how, values in (("agree", "0x19 1x9 stale"), ("disagree", "0x29 stale"))
        ),
        Case(
            **page,
            name="the page ends when the exporter withdraws its verdict",
            series={**_UP_VANISHES, verdict: "0x19 1x9 0x60"},
            fires=(fires(145.0 + kept),),
            silent=(155.0 + kept,),
        ),
        Case(
            **page,
            name="a single scrape of the verdict counts for 22 s, although Nomad's metrics show a leader",
            series={**NOT_NEW, **led(400), verdict: "0x19 1 stale"},
            fires=(fires(115.0 + kept),),
            silent=(130.0 + kept,),
        ),
        Case(
            **page,
            name="the exporter's last sight of a leader counts for 12 s, and that of other regions not at all",
            series={
                **NOT_NEW,
                verdict: "0x19 1x40",
                _TOLERATED: flat(1, 95),
                **next_door("outrider_verdict_failures_tolerated", flat(1, 300), 'instance="e"'),
            },
            fires=(fires(first + 10),),
            silent=(first + 5,),
        ),
        Case(
            **page,
            name="the page outlasts its exporter by a day",
            interval=240.0,
            series={**NOT_NEW, verdict: "0 1 1 stale"},
            fires=(fires(84_000.0),),
            silent=(88_800.0,),
        ),
        Case(
            **page,
            name="the verdict pages where `up` vanishes, and outlasts an exporter that dies",
            series={**_UP_VANISHES, verdict: "0x19 1x9 stale"},
            fires=(fires(first), fires(250.0), fires(390.0)),
            silent=(95.0, 480.0),
        ),
        Case(
            **page,
            name="the page ends when the exporter sees a leader, although the verdict stays for slow scrapes",
            series={
                **NOT_NEW,
                verdict: then((0, 20), (1, 35), (0, 26)),
                _TOLERATED: "1x19 stale _x19 1x40",
            },
            fires=(fires(first), fires(195.0)),
            silent=(95.0, 280.0),
        ),
        Case(
            **page,
            name="a verdict that only stayed for slow scrapes does not count again when its exporter dies",
            series={
                **NOT_NEW,
                **{f'up{{role="server",instance="{name}"}}': flat(1, 400) for name in ("s1", "s2", "s3")},
                _CONTACTS: "0+20x19 380x3 400+20x56",
                verdict: "0x19 1x14 stale",
                _TOLERATED: "0x19 stale _x3 0x10 stale",
            },
            fires=(fires(first),),
            silent=(95.0, 190.0, 200.0, 240.0),
        ),
        Case(
            **page,
            name="the last verdict of a dead exporter makes no page of a later failover",
            series={
                **NOT_NEW,
                **{f'up{{role="server",instance="{name}"}}': flat(1, 400) for name in ("s1", "s2", "s3")},
                _CONTACTS: "0+20x50 1000x1 1020+20x27",
                verdict: "1x3 stale",
            },
            silent=(200.0, 260.0, 265.0, 275.0),
        ),
    )


def _status(client: str, status: str) -> str:
    return f'nomad_client_allocations_running{{instance="{client}",node_id="id-{client}",node_status="{status}"}}'


def _listed_down(client: str) -> str:
    return f'outrider_verdict_client_down{{instance="e",client="other-name",node_id="id-{client}"}}'


_CLIENTS = {f'up{{role="client",instance="c{number}"}}': flat(1, 900) for number in (1, 2, 3)}
_MISSED = 'nomad_nomad_heartbeat_invalidate_count{instance="s1"}'
_ACTIVE = 'nomad_nomad_heartbeat_active{instance="s1"}'

CASES = (
    *_pages("NomadQuorumLost", LOST, 100.0, 60.0),
    *_pages("NomadNoLeader", NO_LEADER, 105.0, 20.0),
    Case(
        alert="NomadQuorumLost",
        name="one page while the exporter comes and goes",
        severity="critical",
        series={**_TWO_DIE, LOST: "0x19 1x9 stale _x29 1x9 stale"},
        fires=tuple(fires(at) for at in (100.0, 180.0, 290.0, 320.0, 500.0)),
        silent=(95.0,),
        recorded=(
            recorded("outrider:quorum_lost_by_metrics", 95.0, 0),
            recorded("outrider:quorum_lost_by_metrics", 100.0, 1),
        ),
    ),
    Case(
        alert="NomadQuorumLost",
        name="Nomad's metrics page although the exporter says no",
        severity="critical",
        series={**_TWO_DIE, LOST: flat(0, 600)},
        fires=(fires(105.0),),
        silent=(100.0,),
    ),
    Case(
        alert="NomadClientNotReady",
        name="an agent runs and never registers",
        series={**unexplained("NomadClientNotReady"), _status("c1", "initializing"): growing(5, 900)},
        fires=(fires(125.0, value=1, instance="c1"), fires(890.0, instance="c1")),
        silent=(115.0,),
    ),
    Case(
        alert="NomadClientNotReady",
        name="Nomad lists a client as down whose agent runs, also while the exporter is dead",
        series={
            **unexplained("NomadClientNotReady"),
            _status("c1", "ready"): growing(5, 1_200),
            _status("c2", "ready"): growing(5, 1_200),
            _listed_down("c1"): "_x20 1x39 stale _x139 0x20",
        },
        fires=(fires(225.0, instance="c1"), fires(990.0, instance="c1")),
        silent=(215.0, 1_075.0),
    ),
    Case(
        alert="NomadClientNotReady",
        name="a client is dead, and registers when it is back",
        series={
            **unexplained("NomadClientNotReady"),
            _status("c1", "ready"): "0+5x19 stale _x61 0+5x40",
            _status("c1", "initializing"): "_x80 0x13 stale",
            _listed_down("c1"): "_x26 1x61 0x30",
        },
        silent=(260.0, 390.0, 470.0, 525.0),
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="a dead client is counted again and again",
        series={
            **led(900),
            **_CLIENTS,
            'up{role="client",instance="c1"}': then((1, 14), (0, 167)),
            **born(_MISSED, 900, (20, 1), (26, 2), (60, 1)),
        },
        silent=(115.0, 140.0, 310.0, 500.0),
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="a client dies beside one that never registered",
        series={
            **led(900),
            **_CLIENTS,
            'up{role="client",instance="c1"}': then((1, 54), (0, 127)),
            _status("c3", "initializing"): growing(5, 900),
            _ACTIVE: then((2, 60), (1, 121)),
            **born(_MISSED, 900, (60, 1)),
        },
        silent=(310.0, 360.0, 500.0),
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="Prometheus has lost the target of a client that NomadClientDown still reports",
        series={
            **led(300),
            'ALERTS{alertname="NomadClientDown",alertstate="firing",instance="c1"}': flat(1, 300),
            **born(_MISSED, 300, (20, 1)),
        },
        silent=(115.0, 250.0),
    ),
)
