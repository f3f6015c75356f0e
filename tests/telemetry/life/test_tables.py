"""The life knows in which step to look for each exported name."""

from telemetry.catalogue import CATALOGUE, Presence
from tests.telemetry.life.seen import AFTER_EVENTS, ELSEWHERE, STEP_OF
from tests.telemetry.life.steps import STEPS

EXPORTED = [metric for metric in CATALOGUE if metric.exported]


def test_every_name_that_needs_an_event_has_one_step():
    """None is missing, none is too much, none stands twice."""
    needed = [name for each in EXPORTED if each.present is Presence.AFTER_FIRST_EVENT for name in each.exported_names]

    assert sorted(set(needed) - ELSEWHERE) == sorted(name for names in AFTER_EVENTS.values() for name in names)


def test_steps_have_names_of_their_own():
    """The table of what is seen names the steps that there are."""
    assert len({step.name for step in STEPS}) == len(STEPS)
    assert {step.name for step in STEPS} >= set(STEP_OF.values())
