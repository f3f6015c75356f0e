"""`why` says when Nomad tries again, what a job risks, and which deadline it missed."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from telemetry.nomad.job_bodies import AllocationHealth, Check, Evaluation, Schedule, Service, Strategy
from telemetry.nomad.retries import Rescheduling, Restarting
from tests.compose.why.bodies import NOW, NS, allocation, crash, diff, event, unplaced, version
from tests.compose.why.test_causes import OLD, why


def with_group(job, **fields):
    return replace(job, TaskGroups=[replace(job.TaskGroups[0], **fields)])


def running(slot, node="n1"):
    return allocation(1_000, [event("Started", 990)], "running", slot=slot, NodeID=node)


@pytest.mark.parametrize(
    ("wait", "status", "is_told"), [(1_800, "pending", True), (10, "pending", False), (1_800, "canceled", False)]
)
def test_a_long_reschedule_delay_gets_its_time_and_a_command(wait, status, is_told):
    followup = Evaluation("prod", "web", Status=status, ID="e1", WaitUntil=datetime.fromtimestamp(NOW + wait, UTC))

    answer = why([OLD], allocation(1_000, crash(990, 60), FollowupEvalID="e1"), evaluations=(followup,))

    assert is_told == any("Nomad tries again at 08:30:00 UTC, in 30m" in note for note in answer.notes)
    assert is_told == answer.next[-1].endswith("-force-reschedule -namespace prod web")


@pytest.mark.parametrize(("kind", "is_told"), [("service", True), ("batch", False)])
def test_only_a_service_is_advised_to_skip_its_restart_delay(kind, is_told):
    events = [*crash(990, 60)[:2], event("Restarting", 60, StartDelay=1_260 * NS)]

    answer = why([version(0, 90_000, kind=kind)], allocation(1_000, events, "pending"))

    assert is_told == any("tries again at 08:20:00 UTC" in note for note in answer.notes)
    assert is_told == any(command.startswith("nomad alloc stop") for command in answer.next)


@pytest.mark.parametrize(("nodes", "is_risk"), [(("n1", "n1"), True), (("n1", "n2"), False), (("n1",), False)])
def test_copies_on_one_client_are_a_note_and_no_fault(nodes, is_risk):
    job = version(0, 90_000, count=len(nodes))

    answer = why([job], *(running(slot, node) for slot, node in enumerate(nodes)))

    assert answer.is_well
    assert is_risk == any('are on client "client-1"' in note for note in answer.notes)


@pytest.mark.parametrize(
    ("mode", "policy", "is_risk"),
    [
        ("fail", Rescheduling(), True),
        ("delay", Rescheduling(), False),
        ("fail", Rescheduling(Unlimited=True), False),
        ("fail", Rescheduling(Attempts=3), False),
    ],
)
def test_a_copy_that_nomad_would_not_replace_is_a_note(mode, policy, is_risk):
    answer = why([with_group(OLD, RestartPolicy=Restarting(mode), ReschedulePolicy=policy)], running(0))

    assert answer.is_well
    assert is_risk == any("does not replace a failed allocation" in note for note in answer.notes)


@pytest.mark.parametrize(
    ("events", "unhealthy_after", "expected"),
    [
        ([event("Started", 195)], 120, ["the check of service shop had not passed steadily."]),
        ([event("Driver", 195, "Downloading image")], 120, ["its tasks had not started."]),
        ([event("Started", 195)], 30, []),
        (crash(195, 190), 120, []),
    ],
)
def test_a_missed_deadline_is_named_unless_something_else_made_it_unhealthy(events, unhealthy_after, expected):
    job = version(0, 200, services=[Service("shop", Checks=[Check()])])
    health = AllocationHealth(False, datetime.fromtimestamp(NOW - 199 + unhealthy_after, UTC))
    status = "running" if events[-1].Type == "Started" else "pending"

    answer = why(
        [with_group(job, Update=Strategy(HealthyDeadline=120 * NS))],
        allocation(199, events, status, DeploymentStatus=health),
    )

    assert expected == [note.split(": ")[1] for note in answer.notes if "healthy_deadline of 2 minutes" in note]


def memory(old, new):
    block = {"Name": "Resources", "Type": "Edited", "Fields": [{"Name": "MemoryMB", "Old": old, "New": new}]}
    task = {"Name": "app", "Type": "Edited", "Objects": [block]}
    return {"Type": "Edited", "TaskGroups": [{"Name": "g", "Type": "Edited", "Tasks": [task]}]}


@pytest.mark.parametrize(
    ("change", "is_blamed"), [(memory("64", "900"), True), (memory("900", "64"), False), (diff(), False)]
)
def test_a_lack_of_room_is_blamed_only_on_a_version_that_needs_more(change, is_blamed):
    failure = unplaced(99, NodesEvaluated=1, DimensionExhausted={"memory": 1})

    answer = why([version(1, 100), OLD], diffs=(change,), evaluations=(failure,), queued={"g": 1})

    assert "memory exhausted" in answer.cause
    assert is_blamed == any("revert" in command for command in answer.next)


@pytest.mark.parametrize(
    ("prohibits", "status", "is_told"), [(True, "running", True), (False, "running", False), (True, "complete", False)]
)
def test_a_run_that_holds_back_the_next_ones_is_noted(prohibits, status, is_told):
    job = version(0, 90_000, kind="batch", Periodic=Schedule(ProhibitOverlap=prohibits))
    run = allocation(600, [event("Started", 599)], status, job="web/periodic-1")

    answer = why([job], run, run="web/periodic-1")

    assert is_told == any("not finished after 10m" in note and "prohibit_overlap" in note for note in answer.notes)
