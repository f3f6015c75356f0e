"""Each warning about a job opens at its threshold with its cause, and one fault is one warning."""

import pytest
from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.alerting.records import FLAPPING, AlertEvidence, AlertRecord
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.alerts.cases import JobCase, Moment
from telemetry.jobs.alerts.run_warnings import OF_RUNS
from telemetry.jobs.jobs import JobState
from telemetry.jobs.owner import Owner
from telemetry.jobs.runs import Runs
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.watching.batch_life import HOURLY, HOURLY_ALONE, Batch
from tests.telemetry.watching.workload_life import START, Life

OOM = {"oom_killed": "true"}


def serving(count=2, groups="g", **job):
    """Return a job of the team "pay" whose allocations run."""
    life = Life()
    specs = [bodies.TaskGroup(name, count, job.pop("scaling", None)) for name in groups]
    life.job(meta={"outrider_team": "pay"}, TaskGroups=specs, **job)
    for group in groups:
        for slot in range(count):
            life.allocation(1.0, "running", name=f"{group}{slot}", slot=slot, group=group, NodeID=f"n{slot}")
    life.workload.evaluate(START + 50)
    return life


def warned(life, since, until, evidence=None):
    """Evaluate every five seconds, and return the open records by alert."""
    for now in (*range(since, until, 5), until):
        life.workload.evaluate(START + now, evidence=evidence)
    return {alerts.BY_NAME[each.alert]: each for each in life.workload.alert_store.records() if not each.ended_at}


def crash(life, at, times=3, name="g0", **more):
    life.allocation(at, "pending", name=name, failed=[at - each for each in range(times)][::-1], NodeID="n0", **more)


FAULTS = [
    (alerts.CRASH_LOOPING, {}, lambda life: crash(life, 100), 0, "task t: exit code 1."),
    (alerts.OUT_OF_MEMORY, {}, lambda life: crash(life, 100, 1, details=OOM), 0, "within an hour: 1."),
    (alerts.ALLOCATIONS_UNKNOWN, {}, lambda life: life.allocation(100, "unknown", name="g0"), 60, "clients: 1."),
    (
        alerts.DEPLOYMENT_FAILED,
        {},
        lambda life: life.deployment(100, "failed", description="rolling back to job version 3"),
        0,
        "version 3",
    ),
    (alerts.DEPLOYMENT_STUCK, {}, lambda life: life.deployment(100, "paused"), 905, "15 minutes. It is paused"),
    (
        alerts.DEPLOYMENT_STUCK,
        {},
        lambda life: life.deployment(100, "running", healthy=1, DesiredCanaries=1),
        3_605,
        "promoted",
    ),
    (
        alerts.NOT_STARTING,
        {},
        lambda life: life.allocation(100, "pending", name="b", slot=2, created=100),
        245,
        "4 minutes",
    ),
    (alerts.ALLOCATIONS_MISSING, {}, lambda life: life.allocation(100, "failed", name="g0"), 120, "allocations: 1."),
    (
        alerts.SYSTEM_MISSING,
        {"kind": "system"},
        lambda life: life.allocation(100, "failed", name="g0", NodeID="n0"),
        60,
        "allocations: 1.",
    ),
    (alerts.AT_MAXIMUM, {"scaling": bodies.Limits(2, Enabled=True)}, lambda _: None, 3_505, "60 minutes"),
]


@pytest.mark.parametrize(("alert", "job", "fault", "seconds", "fact"), FAULTS, ids=[each[0].name for each in FAULTS])
def test_a_warning_opens_at_its_threshold_and_goes_to_the_team(alert, job, fault, seconds, fact):
    life = serving(**job)
    fault(life)

    assert not (seconds and warned(life, 100, 95 + seconds))
    [(found, record)] = warned(life, 100 + seconds, 100 + seconds).items()
    assert (alert, "pay") == (found, record.owner[0])
    assert fact in record.cause


def test_two_failures_are_no_crash_loop():
    life = serving()
    crash(life, 100, 2)

    assert {} == warned(life, 100, 150)


@pytest.mark.parametrize(("is_enabled", "expected"), [(True, alerts.CRASH_LOOPING), (False, alerts.DEPLOYMENT_FAILED)])
def test_a_crash_loop_suppresses_the_warning_about_its_failed_deployment(is_enabled, expected):
    """It also covers the missing allocation. A warning that is turned off hides no other."""
    life = serving()
    life.workload.alert_store.thresholds = Thresholds({(alerts.CRASH_LOOPING.name, "enabled"): is_enabled})
    life.deployment(90, "running")
    crash(life, 100)
    warned(life, 100, 110)
    life.deployment(110, "failed")

    assert {expected, alerts.CRASH_LOOPING} == {*warned(life, 110, 900)}


@pytest.mark.parametrize(("renewed", "expected"), [(("new0", "new1"), set()), (("new0",), {alerts.DEPLOYMENT_FAILED})])
def test_a_failed_deployment_is_reported_after_its_crash_loop_only_if_the_rollout_is_halted(renewed, expected):
    life = serving()
    life.job(meta={"outrider_team": "pay"}, TaskGroups=[bodies.TaskGroup("g", 2)])
    life.deployment(90, "running")
    for slot, name in enumerate(renewed):
        life.allocation(91, "complete", name=f"g{slot}", slot=slot, desired="stop")
        life.allocation(92, "running", name=name, slot=slot)
    crash(life, 100, name="new0")
    assert {alerts.CRASH_LOOPING} == {*warned(life, 100, 110)}
    life.deployment(110, "failed")
    warned(life, 110, 120)
    life.allocation(120, "running", name="new0")

    assert expected == {*warned(life, 120, 900)}


def test_a_week_old_deployment_hides_no_new_crash_loop():
    life, week = serving(), 7 * 86_400
    life.deployment(100, "failed")
    warned(life, 100, 100)
    crash(life, week)

    assert {alerts.DEPLOYMENT_FAILED, alerts.CRASH_LOOPING} == {*warned(life, week, week + 300)}


def test_the_warning_about_one_group_hides_nothing_in_another():
    life = serving(groups="gh")
    crash(life, 100)
    life.allocation(100, "failed", name="h0", group="h")

    found = warned(life, 100, 300)

    assert {alerts.CRASH_LOOPING: "g", alerts.ALLOCATIONS_MISSING: "h"} == {a: e.subject[2] for a, e in found.items()}


def test_an_allocation_that_starts_ends_its_warning_although_another_is_missing():
    life = serving(3)
    life.allocation(100, "complete", name="g2", slot=2, desired="stop")
    life.allocation(100, "pending", name="new", slot=2, created=100)
    assert [alerts.NOT_STARTING] == [*warned(life, 100, 400)]
    life.allocation(400, "failed", name="g0")
    warned(life, 400, 600)
    life.allocation(600, "running", name="new", slot=2, created=100, started=600)

    assert [alerts.ALLOCATIONS_MISSING] == [*warned(life, 600, 660)]


def test_oom_kills_that_have_paged_open_no_warning_after_the_recovery():
    life = serving(1)
    crash(life, 100, 1, details=OOM)
    assert [alerts.JOB_DOWN] == [*warned(life, 100, 200)]
    life.allocation(200, "running", name="g0", started=200, failed=[100], details=OOM)

    assert {} == warned(life, 200, 400)


def test_a_new_version_that_replaces_every_allocation_ends_the_warning_about_memory():
    life = serving()
    life.allocation(100, "running", name="g0", started=101, failed=[100], details=OOM)
    life.job(150, count=2)
    assert [alerts.OUT_OF_MEMORY] == [*warned(life, 100, 200)]
    for slot in range(2):
        life.allocation(200, "complete", name=f"g{slot}", slot=slot, desired="stop")
        life.allocation(200, "running", name=f"new{slot}", slot=slot, created=200)

    assert {} == warned(life, 200, 240)


@pytest.mark.parametrize(
    ("other", "missing", "warns"),
    [
        (alerts.MANY_CLIENTS_DOWN, {"n0"}, False),
        (alerts.MANY_CLIENTS_DOWN, {"n9"}, True),
        (alerts.BROKER_PAUSED, (), False),
    ],
)
def test_missing_allocations_that_another_alert_explains_are_not_reported(other, missing, warns):
    """Lost clients explain only the allocations that were lost with them."""
    life = serving()
    life.workload.alert_store = AlertStore([AlertRecord(other.name, (), START, 1)])
    life.allocation(100, "lost", name="g0", desired="stop", NodeID="n0")

    assert warns == (alerts.ALLOCATIONS_MISSING in warned(life, 100, 300, ClusterEvidence(missing=missing)))


def test_a_failed_set_up_is_one_failure_of_the_allocation():
    """Nomad writes the event into each task. The updates arrive one by one, with the tasks in any order."""
    life, states = serving(), {}
    for number, task in enumerate(("web", "proxy", "logs")):
        event = bodies.TaskEvent("Setup Failure", int((START + 100) * 1e9) + number, FailsTask=True)
        states = {task: bodies.TaskState("dead", Events=[event])} | states
        names = ("new", "default", "web", "g", "web.g[2]", "failed", "run")
        life.workload.take([bodies.Allocation(*names, ModifyIndex=50 + number, TaskStates=states)], START + 100)

    assert [1] == [*life.results(101)["failures"].values()]


def of_runs(batch, at, record=None, ended=None, **owner):
    """Return the cause of each finding about *batch*, by alert."""
    batch.runs.look(START + at)
    job = JobState(1, Owner(**owner), "batch", runs=batch.runs)
    case = JobCase(
        ("default", "job"), job, Moment(START + at, Thresholds(), ClusterEvidence(), last_ended=lambda *_: ended)
    )
    found = {
        rule.alert: rule.bad(case, record if record and record.alert == rule.alert.name else None) for rule in OF_RUNS
    }
    return {alert: each.text for alert, each in found.items() if each}


def test_each_warning_about_runs_has_its_threshold():
    late, waits, slow, blocks = Batch(Periodic=HOURLY), Batch(), Batch(), Batch(Periodic=HOURLY_ALONE)
    waits.evaluate("job", queued=1)
    slow.allocation(0, "job", "running", created=0.001)
    blocks.run(0, 1, "running")

    assert ({}, [alerts.RUN_MISSED]) == (of_runs(late, 3_720), [*of_runs(late, 3_721)])
    assert ({}, [alerts.RUN_NOT_STARTING]) == (of_runs(waits, 600), [*of_runs(waits, 601)])
    assert ({}, [alerts.RUN_BLOCKING]) == (of_runs(blocks, 7_200), [*of_runs(blocks, 7_201)])
    assert {} == of_runs(slow, 300, max_runtime_seconds=300) == of_runs(slow, 9_000)
    assert "outrider_max_runtime is 5 minutes" in of_runs(slow, 301, max_runtime_seconds=300)[alerts.RUN_SLOW]


def slow_brief(batch, at):
    batch.runs.look(START + at)
    job = JobState(1, Owner(max_runtime_seconds=300), "batch", runs=batch.runs)
    case = JobCase(("default", "job"), job, Moment(START + at, Thresholds(), ClusterEvidence()))
    [rule] = [rule for rule in OF_RUNS if rule.alert is alerts.RUN_SLOW]
    return rule.bad(case, None).brief


WAITS_FOR_KEY = {
    "main": bodies.TaskState("pending", Events=[bodies.TaskEvent("Template", 1, DisplayMessage="Missing: kv.block(a)")])
}


def test_a_slow_run_that_has_never_started_says_what_it_waits_for():
    batch = Batch(Periodic=HOURLY)
    batch.child(10, "job/1")
    batch.allocation(13, "job/1", "pending", created=10, states=WAITS_FOR_KEY)

    brief = slow_brief(batch, 311)

    assert ("Missing: kv.block(…).", START + 10) == (brief.cause, brief.since)
    assert "Read the run's placement failures, and the last event of its task." == brief.step
    assert "job cannot start its run" == brief.title


def test_a_run_that_waits_gets_one_warning_if_both_limits_pass_together():
    batch = Batch(Periodic=HOURLY)
    batch.child(10, "job/1")
    batch.allocation(13, "job/1", "pending", created=10, states=WAITS_FOR_KEY)

    assert {} == of_runs(batch, 605, max_runtime_seconds=590)
    assert [alerts.RUN_NOT_STARTING] == [*of_runs(batch, 615, max_runtime_seconds=590)]


@pytest.mark.parametrize(("waiting_run", "created"), [("job/periodic-10", 300), ("job/2", 20)])
def test_a_short_wait_or_that_of_another_run_does_not_explain_a_slow_run(waiting_run, created):
    batch = Batch(Periodic=HOURLY)
    batch.run(10, 11, "running")
    batch.child(20, "job/2")
    batch.allocation(created, waiting_run, "pending", created=created, name="late", states=WAITS_FOR_KEY)

    assert slow_brief(batch, 311).cause.startswith("This run has taken")


@pytest.mark.parametrize(("usual", "limit"), [(300, 900), (5, 600)])
def test_a_run_is_slow_at_a_multiple_of_the_usual_duration(usual, limit):
    batch = Batch(Periodic=HOURLY)
    for began in (3_600, 7_200, 10_800):
        batch.run(began, began + usual)
    batch.run(14_400, 14_401, "running")

    assert ({}, [alerts.RUN_SLOW]) == (of_runs(batch, 14_400 + limit), [*of_runs(batch, 14_401 + limit)])


@pytest.mark.parametrize(
    ("outcomes", "states"),
    [("sFss", ".F.."), ("FFs", "FF."), ("FsFsFsssF", "F.!!!!!.F"), ("FssFs", "F..!!")],
)
@pytest.mark.parametrize("forgets", [False, True], ids=["running", "collected and restarted"])
def test_a_periodic_job_is_bad_until_its_next_success_and_longer_after_a_relapse(outcomes, states, forgets):
    """`F` is the warning, and `!` the warning that says "flapping"."""
    batch, seen, record, ended = Batch(Periodic=HOURLY), "", None, None
    for number, outcome in enumerate(outcomes, 1):
        at = 3_600 * number
        name = batch.run(at, at + 5, "failed" if outcome == "F" else "complete")
        batch.runs.look(START + at + 20)
        if forgets:
            stored = batch.runs.stored(("default", "job"), Owner())
            batch.collect(name)
            batch.runs = Runs()
            batch.runs.restore(stored, START + at + 30)
            batch.merge(batch.runs, at + 30)
        cause = of_runs(batch, at + 60, record, ended).get(alerts.RUN_FAILED)
        if record and cause is None:
            ended = replace(record, ended_at=START + at + 60, evidence=AlertEvidence(named_until=batch.runs.failed_at))
        record = (
            None
            if cause is None
            else record or AlertRecord(alerts.RUN_FAILED.name, ("default", "job"), START + at + 60, 1)
        )
        seen += "." if cause is None else "!" if cause.startswith(FLAPPING) else "F"

    assert states == seen


def test_a_run_that_a_drain_kills_counts_as_failed():
    """Nomad marks it as complete."""
    batch = Batch(Periodic=HOURLY)
    killed = {"main": bodies.TaskState("dead", Events=[bodies.TaskEvent("Killing"), bodies.TaskEvent("Killed")])}
    batch.run(3_600, 3_700, desired="stop", DesiredTransition=bodies.Transition(Migrate=True), states=killed)

    assert "killed by a drain" in of_runs(batch, 3_720)[alerts.RUN_FAILED]


def test_a_run_that_was_collected_unseen_does_not_count_as_missed():
    """The job's summary counts one child more than the state does."""
    batch = Batch(Periodic=HOURLY)
    first = batch.run(3_600, 3_605)
    batch.merge(batch.runs, 3_700).look(START + 3_700)
    stored = batch.runs.stored(("default", "job"), Owner())
    batch.collect(first, batch.run(7_200, 7_205))
    batch.runs = Runs()
    batch.runs.restore(stored, START + 8_000)
    batch.merge(batch.runs, 8_000)

    assert ({}, [alerts.RUN_MISSED]) == (of_runs(batch, 8_000), [*of_runs(batch, 10_930)])
