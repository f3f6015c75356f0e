"""The tables of a life are complete: every exported name has its step, every exported metric its check or a reason."""

import re
from pathlib import Path

import pytest

from telemetry.catalogue import CATALOGUE, MODULES, Presence, metrics_of
from tests.telemetry.life.elsewhere import PROVEN, UNCHECKED
from tests.telemetry.life.seen import AFTER_EVENTS, ELSEWHERE, STEP_OF
from tests.telemetry.life.steps import STEPS
from tests.telemetry.life.values import CHECKS

ROOT = Path(__file__).parents[3]
EXPORTED = [metric for metric in CATALOGUE if metric.exported]
CONSTANTS = {metric: constant for module in MODULES for constant, metric in metrics_of(module).items()}


def test_every_name_that_needs_an_event_has_one_step():
    """None is missing, none is too much, none stands twice; what is seen elsewhere is proven there."""
    needed = [name for each in EXPORTED if each.present is Presence.AFTER_FIRST_EVENT for name in each.exported_names]

    assert sorted(set(needed) - ELSEWHERE) == sorted(name for names in AFTER_EVENTS.values() for name in names)
    assert {name for metric in PROVEN for name in metric.names} >= ELSEWHERE


def test_steps_have_names_of_their_own():
    """The table of what is seen names the steps that there are."""
    assert len({step.name for step in STEPS}) == len(STEPS)
    assert {step.name for step in STEPS} >= set(STEP_OF.values())


def test_every_exported_metric_is_checked_proven_or_excused_once():
    """A new metric of ours needs a check of its value, a test that has one, or a reason that can be followed."""
    listed = [metric.name for table in (CHECKS, PROVEN, UNCHECKED) for metric in table]

    assert sorted(metric.name for metric in EXPORTED) == sorted(listed)
    assert [] == [why for why in (*(each.why for each in PROVEN.values()), *UNCHECKED.values()) if len(why.split()) < 4]


@pytest.mark.parametrize("metric", PROVEN, ids=lambda metric: metric.name)
def test_a_test_that_is_referred_to_is_there_and_speaks_of_the_metric(metric):
    """The file has the test, and names the metric or its constant."""
    path, _, function = PROVEN[metric].test.partition("::")
    text = (ROOT / path).read_text(encoding="utf-8")

    assert re.search(rf"^(async )?def {function}\(", text, re.MULTILINE), f"{path} has no {function}"
    assert re.search(rf"\b({re.escape(metric.name)}|\w+\.{CONSTANTS[metric]})\b", text), (
        f"{path} does not speak of {metric.name}"
    )
