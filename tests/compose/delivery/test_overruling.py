"""Which fall-backs a running `serve` overrules."""

import pytest

from compose.serve.alertmanager.overruling import overruled

LOST, NO_LEADER, AT_RISK, CLIENT = "NomadQuorumLost", "NomadNoLeader", "NomadQuorumAtRisk", "NomadClientDown"
EVALUATED = (LOST, NO_LEADER, AT_RISK, CLIENT, "NomadJobDown")


@pytest.mark.parametrize(
    ("evaluated", "reported", "silent"),
    [
        (EVALUATED, (), {LOST, NO_LEADER, AT_RISK, CLIENT}),
        (EVALUATED, (NO_LEADER,), {AT_RISK, CLIENT}),
        (EVALUATED, (AT_RISK, CLIENT), {LOST, NO_LEADER, CLIENT}),
        ((CLIENT,), (), {CLIENT}),
        ((), (), set()),
    ],
)
def test_a_fallback_is_silent_only_while_serve_evaluates_its_alert(evaluated, reported, silent):
    assert silent == {name for name, is_overruled in overruled(evaluated, reported).items() if is_overruled}
