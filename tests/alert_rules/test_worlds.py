"""The notifications of a world are compared with the expected ones."""

import pytest

from tests.alert_rules.nomad_series import World
from tests.alert_rules.timeline import Timeline
from tests.alert_rules.world_cases import WorldCase
from tests.alert_rules.worlds import wrong


def told(*notified, **later):
    """Return a world of which alerts should be heard, whose conditions come about so long after 150 s."""
    return WorldCase("told", World(), notified, later)


def course(**spans):
    """Return a timeline in which alerts fire from one time to another."""
    moments = [5.0 * number for number in range(300)]
    return Timeline({at: frozenset(a for a, (start, end) in spans.items() if start <= at <= end) for at in moments})


@pytest.mark.parametrize(
    ("spans", "problem"),
    [
        ({"NomadQuorumLost": (165.0, 250.0)}, None),
        ({}, "heard of []"),
        ({"NomadQuorumLost": (165.0, 250.0), "NomadClientDown": (300.0, 310.0)}, "heard of ['NomadClientDown', "),
        ({"NomadQuorumLost": (230.0, 350.0)}, "heard of NomadQuorumLost after 80 s, promised within 26 s"),
        ({"NomadQuorumLost": (140.0, 350.0)}, "heard of NomadQuorumLost after -10 s"),
    ],
)
def test_a_missing_or_mistimed_notification_fails_its_case(spans, problem):
    """Another set of alerts, or a time outside the promise, is wrong."""
    said = wrong(told("NomadQuorumLost"), course(**spans))

    assert problem is said if problem is None else problem in said


@pytest.mark.parametrize(("end", "problem"), [(350.0, None), (290.0, "ends at 290 s, long before its cause")])
def test_a_notified_consequence_must_not_end_long_before_its_cause(end, problem):
    """Alertmanager drops an inhibited end, and Prometheus repeats it for only 15 minutes."""
    case = told("NomadQuorumAtRisk", "NomadQuorumLost", NomadQuorumLost=100.0)
    spans = {"NomadQuorumAtRisk": (195.0, end), "NomadQuorumLost": (265.0, 1_200.0)}

    said = wrong(case, course(**spans))

    assert problem is said if problem is None else problem in said
