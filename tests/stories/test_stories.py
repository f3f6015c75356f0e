"""The stories keep the promises, meet every situation, and can be cut down. `make stories SEED=7 MINUTES=0` plays one."""

from collections import Counter

import pytest

from tests.drill.judge.violations import Breach
from tests.stories import planted
from tests.stories.events import Event, Kind, Plan, Setup
from tests.stories.known_faults import new_violations
from tests.stories.plan import draw
from tests.stories.run import failure_of
from tests.stories.situations import situations_of
from tests.stories.story import tell

SEEDS = (*range(3, 16), 20, 120_014)


def test_a_story_with_two_serve_processes_has_only_known_faults():
    told = tell(draw(2))

    assert [] == [str(violation) for violation in new_violations(told)]
    assert situations_of(told)["outage that had to be reported"] >= 5


@pytest.mark.slow
def test_the_stories_meet_every_situation_and_have_only_known_faults():
    situations, failures = Counter(), []
    for seed in SEEDS:
        told = tell(draw(seed))
        situations.update(situations_of(told))
        failures += [f"seed {seed}: {violation}" for violation in new_violations(told)]

    assert [] == failures
    assert [] == [name for name, number in situations.items() if not number]


def test_a_third_of_the_stories_have_two_serve_processes():
    assert dict.fromkeys(Setup, 10) == Counter(draw(seed).setup for seed in range(30))


@pytest.mark.slow
def test_a_seed_replays_its_story():
    first, second = (tell(draw(5), until=300) for _ in range(2))

    assert first.texts
    assert first.texts == second.texts


@pytest.mark.slow
def test_a_failing_story_is_cut_down_to_the_events_that_matter(monkeypatch):
    needed = (Event(30, Kind.SILENCE_JOB, "wiki", 60), Event(35, Kind.CRASH, "wiki", 300))
    others = (
        Event(10, Kind.DISPATCH, "fails", 5),
        Event(40, Kind.CRASH, "web", 60),
        Event(45, Kind.SERVER_DIES, "server-3", 9),
    )
    planted.silences_never_end(monkeypatch)
    told = tell(Plan(1, Setup.NOTIFY, tuple(sorted((*needed, *others), key=lambda event: event.at))), until=200)
    [violation] = told.violations

    printed = failure_of(told, violation)

    assert Breach.MISSED is violation.breach
    assert "   35.0  wiki crashes, for 300 s\n" in printed
    assert printed.endswith(f"Plan(1, Setup.NOTIFY, (\n    {needed[0]!r},\n    {needed[1]!r},\n))")
