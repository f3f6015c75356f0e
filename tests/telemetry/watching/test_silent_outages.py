"""Outages that leave no failed allocation behind. For each, `serve` alerts exactly if `why` calls the job broken."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from compose.inspection.why.job import explain
from telemetry.alerting.store import AlertStore
from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.diagnosis import Kind, diagnose
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.compose.why.bodies import NOW, NS, allocation, crash, event, task, unplaced, version
from tests.places import PLACE
from tests.telemetry.recovery.allocations import LOST

OLD = 9_000
RAN = [event("Started", OLD)]
KEY = ("prod", "web")


def job(count=1, kind="service", on_update=None, **more):
    found = version(0, OLD, stable=kind == "service", count=count, kind=kind, **more)
    checks = None if on_update is None else [bodies.Check(on_update)]
    templates = [bodies.Template("local/hosts"), bodies.Template("local/quiet", "noop")]
    tasks = [bodies.Task("app", Templates=templates), *found.TaskGroups[0].Tasks[1:]]
    return replace(
        found, TaskGroups=[replace(found.TaskGroups[0], Tasks=tasks, Services=[bodies.Service("api", "nomad", checks)])]
    )


def runs(slot=0, events=RAN):
    return allocation(OLD, events, "running", slot=slot)


def ended(*events, status="complete", **more):
    state = replace(task([*RAN, *events]), State="dead", FinishedAt=datetime.fromtimestamp(NOW - 900, UTC))
    return allocation(OLD, [], status, changed=900, TaskStates={"app": state}, **({"DesiredStatus": "stop"} | more))


def failed(*events):
    return ended(*events, status="failed", DesiredStatus="run")


def paused(*events, word="scheduled_pause", changed=900):
    state = replace(task([*RAN, event("Pausing", 901), event("Terminated", 900), *events]), Paused=word)
    return allocation(OLD, [], state.State, changed=changed, TaskStates={"app": state})


def restarted(*agos):
    steps = (
        ("Restart Signaled", "Template with change_mode restart re-rendered"),
        ("Terminated", ""),
        ("Restarting", ""),
    )
    return runs(
        0, RAN + [each for ago in agos for each in (*(event(a, ago, b) for a, b in steps), event("Started", ago - 1))]
    )


def scene(its_job, *allocations, failing=(), unregistered=(), **more):
    checks = {
        each.ID: (bodies.CheckResult("api", "failure" if at in failing else "success"),)
        for at, each in enumerate(allocations)
    }
    catalog = tuple(bodies.Registration(each.ID) for at, each in enumerate(allocations) if at not in unregistered)
    return JobEvidence(
        namespace="prod", name="web", now=NOW, versions=(its_job,), allocations=allocations, checks=checks, catalog=catalog, **more
    )  # fmt: skip


def waits(*allocations, kind="service", **failure):
    queued = {"g": int(kind == "service")}
    evaluation = replace(unplaced(890, NodesEvaluated=1, **failure), QueuedAllocations=queued)
    return scene(job(kind=kind), *allocations, evaluations=(evaluation,), queued=queued)


GAVE_UP = bodies.Evaluation("prod", "web", "failed", {"g": 1}, StatusDescription="maximum attempts reached (5)")


def loaded(evidence, workload):
    workload.load(evidence.versions, [bodies.JobStub("web", "prod")], evidence.allocations, [], NOW - 400)
    workload.take(evidence.evaluations, NOW - 400)
    return workload


def watched(evidence, pools=()):
    workload = Workload()
    workload.configure((), pools, has_consul=False)
    loaded(evidence, workload)
    for now in range(NOW - 400, NOW + 1, 5):
        for name, [result] in evidence.checks.items():
            workload.checked((*KEY, "g"), name, {"api": result.Status == "success"}, now)
        workload.registered(KEY, evidence.catalog, now)
        workload.evaluate(now)
    return workload


def alerts(workload):
    return " | ".join(f"{each.alert}: {each.cause}" for each in workload.alert_store.records() if not each.ended_at)


def after_restart(workload):
    saved_state = decoded(
        encoded(SavedState(workload.alert_store.records(), workload.stored(), vanished=workload.vanished()))
    )
    return Workload((), saved_state.groups, AlertStore(saved_state.records), saved_state.vanished)


THREE = (runs(0), runs(1), runs(2))
NO_GATEWAY = {"kind": "system", "ConstraintFiltered": {"${meta.gateway} = true": 1}}
DRAINED = ended(DesiredTransition=bodies.Transition(Migrate=True), DesiredDescription="alloc is being migrated")
PRESTART = bodies.Task("migrate", bodies.TaskLifecycle("prestart"))
HELD_UP = {"app": task([event("Received", OLD)]), "migrate": task(RAN)}
SIDECAR = bodies.Task("migrate", bodies.TaskLifecycle("prestart", Sidecar=True))
FINISHED = {"app": task(RAN), "migrate": replace(task([*RAN, event("Terminated", OLD)]), State="dead")}
SCENES = {
    "a new version makes a sidecar of a finished task": (scene(job(tasks=[SIDECAR]), allocation(OLD, [], "running", TaskStates=FINISHED)), ""),
    "healthy": (scene(job(3, on_update=""), *THREE), ""),
    "two fail their check": (scene(job(3, on_update=""), *THREE, failing={0, 1}), "Missing: Missing or unusable allocations: 2. The checks of service api"),
    "two are replicas": (scene(job(3, on_update="ignore"), *THREE, failing={0, 1}), ""),
    "not in the catalog": (scene(job(3), *THREE, unregistered={1}), "allocations: 1. A service is missing from Nomad's catalog"),
    "template loop": (scene(job(), restarted(*range(490, 30, -45))), "CrashLooping: Template local/hosts keeps restarting task app"),
    "rare restarts": (scene(job(), restarted(900, 600, 300, 60)), ""),
    "system job runs": (scene(job(kind="system"), runs()), ""),
    "system job never ran": (waits(**NO_GATEWAY), "SystemJobMissing: Missing allocations: 1. Nomad cannot place group g: constraint ${meta"),
    "system job without a client": (scene(job(kind="system"), nodes={}), "SystemJobMissing: Missing allocations: 1. Nomad cannot place group g: no ready"),
    "system job had served": (waits(ended(), **NO_GATEWAY), "JobDown: Nomad stopped it for an update. Nomad cannot place the group: constraint"),
    "system job is drained": (scene(job(kind="system"), DRAINED, nodes={}), "SystemJobMissing"),
    "paused": (scene(job(), paused()), ""),
    "paused system job": (scene(job(kind="system"), paused(word="force_pause")), ""),
    "resumed": (scene(job(), paused(event("Running", 20), event("Started", 15), word="", changed=15)), ""),
    "does not resume": (scene(job(), paused(event("Running", 500), word="", changed=500)), "JobDown"),
    "crash": (scene(job(), failed(*crash(OLD, 900))), "JobDown"),
    "memory": (scene(job(), failed(*crash(OLD, 900, Details={"oom_killed": "true"}))), "JobDown"),
    "pull": (scene(job(), failed(event("Driver Failure", 900, "Failed to pull `a`"))), "JobDown"),
    "start": (scene(job(), failed(event("Driver Failure", 900, "no such file"))), "JobDown"),
    "artifact": (scene(job(), failed(event("Failed Artifact Download", 900))), "JobDown"),
    "template": (scene(job(), failed(event("Killing", 900, "Template failed: x", FailsTask=True))), "JobDown"),
    "variable": (scene(job(), allocation(OLD, [event("Template", 900, "Missing: nomad.var.block(a)")], "pending")), "JobDown"),
    "prestart": (scene(job(tasks=[PRESTART]), allocation(OLD, [], "running", TaskStates=HELD_UP)), "JobDown"),
    "lost": (scene(job(), ended(status="lost")), "JobDown"),
    "preempted": (scene(job(), ended(DesiredStatus="evict")), "JobDown"),
    "no room": (waits(DimensionExhausted={"cpu": 1}), "cpu exhausted"),
    "failed evaluation": (scene(job(), evaluations=(GAVE_UP,), queued={"g": 1}), "The scheduler failed: maximum attempts"),
    "low count": (scene(job(3, Meta={"outrider_min_serving": "8"}), *THREE), "JobDown: prod/web has 3 of at least 8"),
}  # fmt: skip


@pytest.mark.parametrize("name", SCENES)
def test_serve_alerts_exactly_if_why_calls_the_job_broken(name):
    evidence, expected = SCENES[name]

    found, answer = alerts(watched(evidence)), explain(evidence, PLACE)

    assert (bool(expected), bool(expected)) == (bool(found), not answer.is_well), (found, answer)
    assert expected in found
    assert " | " not in found


def test_every_cause_of_why_has_a_scene():
    """A stop is no fault. A new version and a cause outside the job are task failures with a culprit."""
    named = {explain(evidence, PLACE).kind for evidence, expected in SCENES.values() if expected}

    assert {each.value for each in set(Kind) - {Kind.STOPPED, Kind.NEW_VERSION, Kind.OUTSIDE, Kind.UNKNOWN}} == named


@pytest.mark.parametrize("has_state", [False, True])
def test_a_stable_system_job_that_never_ran_does_not_page_after_a_restart(has_state):
    evidence = waits(**NO_GATEWAY)
    workload = loaded(evidence, after_restart(watched(evidence)) if has_state else Workload())
    workload.versions(KEY, [replace(evidence.versions[0], Stable=True)])

    for now in range(NOW, NOW + 100):
        workload.evaluate(now)

    assert ["NomadSystemJobMissing"] == [each.alert for each in workload.alert_store.records()]


@pytest.mark.parametrize("failed_ago", [46, 45, 44])
def test_a_replacement_that_fails_ends_the_grace_even_if_the_old_task_still_ran(failed_ago):
    """Nomad places the next replacement 30 s after the failure, which must not count as a new start."""
    events = [event("Setup Failure", failed_ago, "write state.db: input/output error", FailsTask=True)]
    first = allocation(50, events, changed=failed_ago, DesiredStatus="stop")
    second = allocation(failed_ago - 29, [], "pending", changed=failed_ago - 29)
    state = replace(task([*RAN, event("Killed", 45)]), State="dead", FinishedAt=datetime.fromtimestamp(NOW - 45, UTC))
    old = allocation(
        OLD, [], "complete", changed=45, TaskStates={"app": state}, DesiredStatus="stop", NextAllocation=first.ID
    )
    workload = Workload()
    workload.load([job()], [bodies.JobStub("web", "prod")], [old, first, second], [], NOW - 10)

    workload.evaluate(NOW - 10)

    assert alerts(workload).startswith("NomadJobDown: Task app failed: setup failure (write …: input/output error).")


@pytest.mark.parametrize("goes_on", [False, True])
def test_a_template_loop_that_has_paged_warns_only_if_it_continues(goes_on):
    def state(ago, events):
        status = "running" if events[-1].Type == "Started" else "pending"
        return allocation(OLD, events, status, changed=ago)

    def evaluate(first_ago, last_ago):
        for ago in range(first_ago, last_ago, -1):
            workload.evaluate(NOW - ago)

    loop = restarted(*range(505, 99, -45)).TaskStates["app"].Events[1:-1]
    slow_start = [*loop, event("Started", 55)]
    workload = Workload()
    workload.load([job()], [bodies.JobStub("web", "prod")], [state(100, loop)], [], NOW - 60)
    evaluate(60, 55)
    assert alerts(workload).startswith("NomadJobDown")

    workload.take([state(55, slow_start)], NOW - 55)
    evaluate(55, 20)
    if goes_on:
        workload.take([state(19, [*slow_start, *restarted(20).TaskStates["app"].Events[2:]])], NOW - 19)
    evaluate(19, -15)

    assert goes_on == any(record.alert == "NomadJobCrashLooping" for record in workload.alert_store.records())


@pytest.mark.parametrize("old", [ended(DesiredStatus="evict"), DRAINED, ended(DesiredDescription=LOST)])
def test_an_old_allocation_is_not_blamed_when_a_restarted_client_reports_it_again(old):
    old = replace(old, ModifyTime=(NOW - 60) * NS, NextAllocation="later")
    state = replace(task([event("Started", 800)]), State="dead", FinishedAt=datetime.fromtimestamp(NOW - 61, UTC))
    later = allocation(801, [], "complete", changed=61, TaskStates={"app": state}, DesiredStatus="stop")
    workload = Workload()
    workload.load([job()], [bodies.JobStub("web", "prod")], [old, later], [], NOW)

    workload.evaluate(NOW)

    assert [NOW - 900] == [fault.at for fault in diagnose(old)]
    assert "Cause:" not in alerts(workload)
    assert "priority" not in alerts(workload)


def test_a_system_job_may_run_nowhere_in_an_elastic_pool():
    assert "" == alerts(watched(scene(job(kind="system"), ended(status="lost")), ["default"]))


@pytest.mark.parametrize("name", ["two fail their check", "not in the catalog"])
def test_a_restart_keeps_the_warning_until_a_read_ends_it(name):
    evidence, expected = SCENES[name]
    workload = loaded(evidence, after_restart(watched(evidence)))

    workload.evaluate(NOW + 5)
    assert expected in alerts(workload)
    workload.registered(KEY, SCENES["healthy"][0].catalog, NOW + 6)
    for each in THREE:
        workload.checked((*KEY, "g"), each.ID, {"api": True}, NOW + 6)
    workload.evaluate(NOW + 6)
    assert "" == alerts(workload)


def emptied(workload, index, now):
    workload.indexed(index, [], now, lambda *_: index == NOW)
    workload.load([], [], [], [], now)
    for at in range(now, now + 35):
        workload.evaluate(at)
    return alerts(workload)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_job_that_vanishes_with_nomads_data_pages_until_it_serves_again(restarts):
    workload = watched(scene(job(), runs()))
    workload = after_restart(workload) if restarts else workload

    assert "JobDown: The job is gone from Nomad, which has no record of a purge" in emptied(workload, 1, NOW)
    workload = after_restart(workload)
    assert "JobDown" in emptied(workload, 7, NOW + 40)
    again = allocation(-100, [event("Started", -100)], "running", changed=-100)
    loaded(scene(replace(job(), JobModifyIndex=8), again), workload).evaluate(NOW + 110)
    assert "JobDown" in alerts(workload)
    workload.evaluate(NOW + 131)
    assert "" == alerts(workload)


@pytest.mark.parametrize(("index", "stays"), [(1, True), (NOW, False)], ids=["data is lost", "purged"])
def test_a_purge_ends_an_open_page_but_data_loss_does_not(index, stays):
    workload = watched(SCENES["crash"][0])
    before = alerts(workload)

    assert before * stays == emptied(workload, index, NOW)
