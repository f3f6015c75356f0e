"""The stories keep the promises, meet every situation, and can be cut down. `make stories SEED=7 MINUTES=0` plays one."""

import pytest

from tests.drill.judge.violations import Breach
from tests.stories import planted
from tests.stories.events import Event, Kind, Plan, Routes, Setup
from tests.stories.known_faults import new_findings
from tests.stories.plan import BUSY_EVERY, ROUND, draw
from tests.stories.run import Tally, failure_of
from tests.stories.story import tell


def test_a_busy_story_with_two_serve_processes_has_only_known_faults():
    verdict = tell(draw(2 * BUSY_EVERY))

    assert Setup.TWO_SERVES is verdict.plan.setup
    assert [] == [str(finding) for finding in new_findings(verdict)]
    assert len(verdict.duties()) >= 5


@pytest.mark.proof
@pytest.mark.timeout(3000)
def test_two_rounds_of_stories_meet_every_situation_and_find_only_the_known_faults():
    tally = Tally()
    for seed in range(2 * ROUND):
        tally.add(tell(draw(seed)))

    assert [] == list(tally.failures())
    assert [] == [name for name, number in tally.situations.items() if not number]


@pytest.mark.parametrize(("without_deadline", "fails"), [(2, False), (3, True)])
def test_a_run_fails_if_more_than_two_in_100_outages_had_no_deadline(without_deadline, fails):
    assert fails == any(Tally(duties=100, without_deadline=without_deadline).failures())


def test_the_busy_stories_have_every_set_up_and_every_kind_of_route():
    plans = [draw(number * BUSY_EVERY) for number in range(30)]

    assert set(Setup) == {plan.setup for plan in plans}
    assert set(Routes) == {plan.routes for plan in plans if plan.setup is not Setup.NOTIFY}


@pytest.mark.slow
def test_a_seed_replays_its_story():
    first, second = (tell(draw(2 * BUSY_EVERY).until(300)) for _ in range(2))

    assert first.texts
    assert first.texts == second.texts


@pytest.mark.slow
def test_the_fall_back_pages_for_a_lost_quorum_while_serve_is_away():
    events = (Event(5, Kind.SERVE_CRASHES, "first", 200), Event(30, Kind.QUORUM_LOST, "", 100))

    verdict = tell(Plan(1, Setup.ONE_SERVE, events))

    assert ["CRITICAL", "RESOLVED"] == [text.partition(":")[0] for _, text in verdict.texts if "quorum" in text]
    assert [] == verdict.findings


@pytest.mark.slow
def test_a_failing_story_is_cut_down_to_the_events_that_matter(monkeypatch):
    needed = (Event(30, Kind.SILENCE_JOB, "wiki", 60), Event(35, Kind.CRASH, "wiki", 80))
    others = (
        Event(10, Kind.DISPATCH, "fails", 5),
        Event(40, Kind.CRASH, "web", 60),
        Event(45, Kind.SERVER_DIES, "server-3", 9),
    )
    planted.silences_never_end(monkeypatch)
    verdict = tell(Plan(1, Setup.NOTIFY, tuple(sorted((*needed, *others), key=lambda event: event.at))))
    [finding] = verdict.findings

    printed = failure_of(verdict, finding)

    assert Breach.MISSED is finding.breach
    assert "   35.0  wiki crashes, for 80 s\n" in printed
    assert printed.endswith(f"Plan(1, Setup.NOTIFY, (\n    {needed[0]!r},\n    {needed[1]!r},\n), Routes.GENERATED)")
