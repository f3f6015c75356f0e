"""Cases of the alerts that read the exporter's verdicts beside Nomad's metrics."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import born, flat, growing, led, then, unexplained


def _status(client: str, status: str) -> str:
    return f'nomad_client_allocations_running{{instance="{client}",node_id="id-{client}",node_status="{status}"}}'


def _listed_down(client: str) -> str:
    return f'outrider_verdict_client_down{{instance="e",client="other-name",node_id="id-{client}"}}'


_CLIENTS = {f'up{{role="client",instance="c{number}"}}': flat(1, 900) for number in (1, 2, 3)}
_MISSED = 'nomad_nomad_heartbeat_invalidate_count{instance="s1"}'
_ACTIVE = 'nomad_nomad_heartbeat_active{instance="s1"}'

_HEALTHY = {**led(400), **_CLIENTS, 'outrider_verdict_clients{instance="e"}': flat(3, 400)}
_NONE_DOWN = {'outrider_verdict_clients_down{instance="e"}': flat(0, 400)}
_C1_UNSCRAPED = {'up{role="client",instance="c1"}': "1x9 0x80"}
_S1_UNSCRAPED = {'up{role="server",instance="s1"}': "1x9 0x80"}
_VOTERS = 'outrider_raft_voters_healthy{role="exporter",instance="e",server="s1"}'

CASES = (
    *(
        Case(alert="NomadMetricsMissing", name=name, series=_HEALTHY | series, fires=(fires(160.0),))
        for name, series in {
            "a ready client cannot be scraped": _C1_UNSCRAPED | _NONE_DOWN,
            "a healthy leader cannot be scraped": _S1_UNSCRAPED | {_VOTERS: "3x80"},
        }.items()
    ),
    *(
        Case(alert="NomadMetricsMissing", name=name, series=_HEALTHY | series, silent=(110.0, 160.0, 380.0))
        for name, series in {
            "a client is dead": _C1_UNSCRAPED | {'outrider_verdict_clients_down{instance="e"}': "0x15 1x70"},
            "a client was drained": _C1_UNSCRAPED
            | _NONE_DOWN
            | {'outrider_verdict_clients{instance="e"}': "3x15 2x70"},
            "a client was replaced": _C1_UNSCRAPED | _NONE_DOWN | {'up{role="client",instance="c4"}': "_x15 1x70"},
            "autopilot calls a dead server healthy for a minute": _S1_UNSCRAPED | {_VOTERS: "3x23 2x60"},
        }.items()
    ),
    Case(
        alert="NomadHeartbeatsMissed",
        name="serve reports the client a little later",
        series={
            **led(600),
            **born(_MISSED, 600, (20, 1)),
            'outrider_alert_judged_seconds{alert="NomadClientDown"}': growing(5, 600, 1),
            'outrider_alert{alert="NomadClientDown",agent="c1"}': "_x26 131+5x9 stale",
        },
        silent=(110.0, 125.0, 200.0, 395.0),
    ),
    Case(
        alert="NomadClientNotReady",
        name="NomadClientDown reports a client that Nomad lists as down",
        series={
            **unexplained("NomadClientNotReady"),
            _status("c1", "initializing"): "0x60",
            _listed_down("c1"): "1x60",
        },
        silent=(200.0,),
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
            'outrider_alert{alert="NomadClientDown",agent="c1"}': flat(1, 300),
            **born(_MISSED, 300, (20, 1)),
        },
        silent=(115.0, 250.0),
    ),
)
