"""Cases of the alerts that read the exporter's verdicts beside Nomad's metrics."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import growing, led, unexplained


def _status(client: str, status: str) -> str:
    return f'nomad_client_allocations_running{{instance="{client}",node_id="id-{client}",node_status="{status}"}}'


def _listed_down(client: str) -> str:
    return f'outrider_verdict_client_down{{instance="e",client="other-name",node_id="id-{client}"}}'


CASES = (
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
        series={**unexplained("NomadClientNotReady"), **led(900), _status("c1", "initializing"): growing(5, 900)},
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
)
