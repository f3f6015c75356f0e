"""Nomad's "computed class ineligible" becomes the real constraint, or plain words."""

import pytest
from msgspec.structs import replace

from telemetry.jobs.attempts import Run
from telemetry.nomad import job_bodies as bodies
from tests.compose.why.bodies import unplaced, version
from tests.compose.why.test_causes import why
from tests.telemetry.watching.test_quotes import record_of
from tests.telemetry.watching.workload_life import START, Life

HIDDEN = {"computed class ineligible": 1}
NAMED = {"${meta.rack} = a": 1}


def evaluation(index, filtered):
    failure = bodies.PlacementFailure(1, ConstraintFiltered=filtered)
    return bodies.Evaluation(
        "default", "web", "complete", {"g": 1}, {"g": failure}, index, int((START + index) * 1e9), index
    )


def first_line(life):
    for now in range(10, 1_000, 20):
        life.workload.evaluate(START + now)
    return record_of(life).brief.cause


@pytest.mark.parametrize(
    ("evaluations", "expected"),
    [
        ([evaluation(5, HIDDEN)], "No client meets the job's constraints."),
        ([evaluation(5, HIDDEN | NAMED)], "No client fits: constraint ${meta.rack} = a."),
        ([evaluation(5, NAMED), evaluation(6, HIDDEN)], "No client fits: constraint ${meta.rack} = a."),
        ([evaluation(0, NAMED), evaluation(6, HIDDEN)], "No client meets the job's constraints."),
    ],
)
@pytest.mark.parametrize("is_listed", [False, True], ids=["events", "list"])
def test_a_message_names_the_constraint_of_any_evaluation_of_the_version(evaluations, expected, is_listed):
    life = Life()
    life.job()
    life.workload.take(bodies.telling_evaluations(evaluations, 1) if is_listed else evaluations, START + 7)

    assert expected == first_line(life)


def test_a_new_version_forgets_the_constraint():
    life = Life()
    life.job()
    life.workload.take([evaluation(1, NAMED)], START + 1)
    life.job(2)
    life.workload.take([evaluation(6, HIDDEN)], START + 7)

    assert "No client meets the job's constraints." == first_line(life)


def test_a_lack_of_room_comes_before_hidden_constraints():
    failure = replace(evaluation(1, HIDDEN).FailedTGAllocs["g"], DimensionExhausted={"memory": 1})

    assert "memory exhausted; the other clients do not meet the job's constraints" == failure.reason


@pytest.mark.parametrize(("submitted", "is_named"), [(0, True), (6, False)])
def test_a_run_keeps_the_constraint_until_it_is_submitted_again(submitted, is_named):
    run = Run("web", START)
    run.evaluation(evaluation(5, NAMED))
    run.started_at = START + submitted
    run.evaluation(evaluation(7, HIDDEN))

    [wait] = run.unplaced()

    assert is_named == ("meta.rack" in wait.reason)


@pytest.mark.parametrize(("named_ago", "words"), [(90, "${meta.rack} = a"), (200, "No client meets the job's")])
def test_why_names_the_same_constraint(named_ago, words):
    evaluations = (unplaced(named_ago, ConstraintFiltered=NAMED), unplaced(60, ConstraintFiltered=HIDDEN))

    assert words in why([version(0, 100)], evaluations=evaluations, queued={"g": 1}).cause
