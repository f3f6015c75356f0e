"""The intervals of a group, and what follows from comparing each allocation with its own job version."""

import pytest

from tests.telemetry.recovery.commands import why
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import living


@pytest.fixture
def world():
    with living(1) as world:
        yield world


def submitted(world, **options):
    job = Job(world.region, "web", **options).submit()
    world.run(60)
    return job


def drain_without_room(job):
    job.has_room = False
    job.live()[0].migrate()
    job.schedule()


@pytest.mark.parametrize(
    ("options", "action", "reasons"),
    [
        ({}, lambda job: job.live()[0].crash(), "TASK_FAILED RUNS"),
        ({}, lambda job: job.submit(), "UPDATE RUNS"),
        ({}, lambda job: job.submit(waits_for="a variable"), "UPDATE"),
        ({"restarts": 0}, lambda job: job.submit(crashes=always), "UPDATE RUNS TASK_FAILED"),
        ({}, drain_without_room, "NOT_PLACED"),
        ({}, lambda job: job.region.kill_client(job.live()[0].client), "CLIENT_LOST RUNS"),
        ({"disconnects": True}, lambda job: job.region.cut_client(job.live()[0].client), "DISCONNECTED"),
        ({"disconnects": True}, lambda job: job.region.kill_client(job.live()[0].client), "DISCONNECTED CLIENT_LOST"),
        ({"provider": "nomad"}, lambda job: setattr(job, "passes", never), "CHECKS_FAIL"),
        ({"provider": "nomad"}, lambda job: setattr(job, "is_registered", False), "UNREACHABLE"),
    ],
)
def test_each_interval_has_its_reason_regardless_of_deadlines(world, options, action, reasons):
    job = submitted(world, progress_seconds=60, **options)
    action(job)
    world.run(80)

    intervals = world.first.region_state.workload._jobs[job.key].groups["g"].timeline.intervals
    names = [interval.reason.name for interval in intervals if interval.end - interval.start > 0.01]
    assert f"NO_RECORD STARTING RUNS {reasons}" == " ".join(names)


@pytest.mark.parametrize("provider", ["nomad", "consul"])
@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_check_that_a_canary_adds_is_not_expected_of_the_old_allocations(world, provider, is_restarted, monkeypatch):
    monkeypatch.setattr("telemetry.jobs.observations.group._hides_canaries", never)
    job = submitted(world, count=2, provider=provider, has_check=False)
    job.live()[1].client = job.live()[0].client  # Consul must have listed a service of each client.
    job.live()[1].write(NodeID=job.live()[0].client.id)
    job.submit(canaries=1, has_check=True)
    world.run(30)
    job.live()[-1].crash(delay=1_000)
    if is_restarted:
        world.first.stop()
        world.first.start()
    world.run(150)

    assert not {"NomadJobDown", "OutriderJobsUnwatched"} & {each.alert for each in world.records({})}
    assert "Working allocations: 2 of 2." in why(job).state


@pytest.mark.parametrize("provider", ["nomad", "consul"])
def test_a_check_that_is_added_in_place_can_page(world, provider):
    job = submitted(world, provider=provider, has_check=False)
    job.has_check = job.live()[0].has_check = True
    job.scale(1)
    world.run(15)
    job.passes = never
    world.run(50)

    assert world.records({"alert": "NomadJobDown"})


@pytest.mark.parametrize("provider", ["nomad", "consul"])
@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_check_that_a_canary_removes_still_counts_on_the_old_allocations(world, provider, is_restarted):
    job = submitted(world, provider=provider)
    job.submit(canaries=1, has_check=False, waits_for="a variable")
    if is_restarted:
        world.first.stop()
        world.first.start()
    job.passes = never
    world.run(120)

    assert world.alerts({"alert": "NomadJobDown"})
    assert " down" in why(job).state


@pytest.mark.parametrize("provider", ["nomad", "consul"])
def test_a_failing_check_that_is_removed_in_place_ends_its_page(world, provider):
    job = submitted(world, provider=provider)
    job.passes = never
    world.run(60)
    job.has_check = job.live()[0].has_check = False
    job.scale(1)
    world.run(120)

    assert [("NomadJobDown", True)] == [(each.alert, each.ended_at > 0) for each in world.records({})]


def test_renaming_a_failing_service_does_not_resolve_its_page(world):
    job = submitted(world, provider="consul")
    job.passes = never
    world.run(60)
    job.submit(service="renamed")
    world.run(120)
    assert world.alerts({"alert": "NomadJobDown"})

    job.passes = always
    world.run(60)
    assert not world.alerts({"alert": "NomadJobDown"})


def test_a_canary_that_waits_for_its_promotion_is_no_replacement(world):
    job = submitted(world, provider="nomad")
    job.submit(canaries=1)
    world.run(60)
    drain_without_room(job)
    world.run(45)

    assert world.records({"alert": "NomadJobDown"})


def test_a_restart_does_not_turn_a_failed_check_of_a_replacement_into_a_slow_start(world):
    job = submitted(world, provider="consul", has_deployments=False)
    job.submit()
    world.run(15)
    job.passes = never
    world.run(10)
    world.first.stop()
    world.first.start()
    world.run(40)

    assert world.records({"alert": "NomadJobDown"})


@pytest.mark.parametrize(("rounds", "is_loop"), [(1, False), (3, True)])
def test_tasks_that_end_together_are_one_failure(world, rounds, is_loop):
    job = submitted(world, tasks=("main", "a", "b", "c"), restarts=1_000)
    for _ in range(rounds):
        for task in job.tasks:
            job.live()[0].crash(task, delay=2)
        world.run(50)
    world.run(60)

    warnings = world.records({"alert": "NomadJobCrashLooping"})
    assert ([True] if is_loop else []) == ["3 times in a row" in each.cause for each in warnings]


def test_why_calls_a_job_healthy_only_after_reading_its_consul_checks(world):
    job = submitted(world, provider="consul")
    job.passes = never

    assert ("failing check", False) == (why(job).kind, why(job).is_well)
    assert "is running, but its health checks were not read" in why(job, consul=None).state
