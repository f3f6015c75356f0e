"""The work of one evaluation is bounded, whatever its job asks for."""

import random

import msgspec
import pytest

from agent.model.command import DeregisterJob, RegisterJob
from agent.model.job import JobType, ReschedulePolicy
from agent.scheduler import process, reschedule
from agent.scheduler.job_diff import job_diff
from tests.agent.scheduler.test_process import SECOND, World, job


@pytest.fixture
def small_plans(monkeypatch):
    monkeypatch.setattr(process, "PLAN_BYTES_MAX", 4_000)


def rest_of(outcome):
    return next((each for each in outcome.evals if each.status_description == process.REST_DESCRIPTION), None)


def finish(world, outcome):
    """Run the evaluations that continue *outcome*; return the size of each plan."""
    sizes = [len(msgspec.msgpack.encode(outcome.plan))]
    while rest := rest_of(outcome):
        outcome = world.run(rest)
        sizes.append(len(msgspec.msgpack.encode(outcome.plan)))
    return sizes


def test_a_huge_count_fills_the_nodes_and_counts_the_rest():
    """Nothing is made for allocations without a node."""
    world = World()

    done = world.register(job(count=10**18, cpu=2000)).evals[-1]

    assert 4 == len(world.live())
    assert {"app": 10**18 - 4} == done.queued_allocations
    assert 10**18 - 5 == done.failed_tg_allocs["app"].coalesced_failures


def test_huge_canaries_fill_the_nodes_and_count_the_rest():
    """The same holds beside the count."""
    world = World()
    world.state = msgspec.structs.replace(world.state, upgraded=True)
    world.register(job(count=1, cpu=2000))

    done = world.register(job(count=1, cpu=2000, command="new", update={"Canary": 10**18})).evals[-1]

    assert ["web.app[0]", "web.app[1]", "web.app[2]"] == [alloc.name for alloc in world.live() if alloc.canary]
    assert {"app": 10**18 - 3} == done.queued_allocations


@pytest.mark.usefixtures("small_plans")
@pytest.mark.parametrize("kind", [JobType.SERVICE, JobType.SYSTEM])
def test_a_large_job_is_placed_updated_and_stopped_in_small_plans(kind):
    """Each plan fits into a message, and together they do all of the work."""
    world = World(nodes=20)
    count = 20 if kind == JobType.SERVICE else 1
    first = job(count=count, kind=kind)

    sizes = finish(world, world.register(first))
    placed = world.live()
    sizes += finish(world, world.register(msgspec.structs.replace(first, priority=60)))
    updated = world.live()
    world.commit(DeregisterJob, namespace="default", job_id="web")
    sizes += finish(world, world.run(world.evaluation(kind=kind)))

    assert 20 == len({(alloc.name, alloc.node_id) for alloc in placed})
    assert [(alloc.id, 1) for alloc in placed] == [(alloc.id, alloc.job.version) for alloc in updated]
    assert [] == world.live()
    assert max(sizes) < 6_000


@pytest.mark.usefixtures("small_plans")
def test_placing_ends_when_the_job_is_purged():
    """The next plan only stops what the first one placed."""
    world = World()
    first = world.register(job(count=10**9, cpu=1))
    placed = len(world.live())

    world.commit(DeregisterJob, namespace="default", job_id="web", purge=True)
    finish(world, first)

    assert 0 < placed == len(world.allocs()) < 10
    assert [] == world.live()


def test_placing_ends_when_nobody_wants_it():
    """The question is asked before each allocation."""
    world = World()
    world.commit(RegisterJob, job=job(count=50))
    answers = iter([True] * 3)

    outcome = process.process(
        world.evaluation(), world.state, world.now, random.Random(1), world.new_id,
        is_wanted=lambda: next(answers, False),
    )  # fmt: skip

    assert 3 == sum(map(len, outcome.plan.node_allocation.values()))


@pytest.mark.usefixtures("small_plans")
def test_a_dry_run_looks_at_all_allocations_and_keeps_none():
    """It says exactly what finds no room."""
    world = World()
    world.commit(RegisterJob, job=job(count=200))

    outcome = process.process(world.evaluation(), world.state, world.now, random.Random(1), world.new_id, dry_run=True)

    assert {"app": 200 - 2 * 92} == outcome.evals[-1].queued_allocations
    assert outcome.plan.empty


def test_a_job_beyond_a_limit_keeps_and_replaces_its_allocations_and_gets_no_more():
    """The evaluation says why."""
    world = World()
    world.register(job(count=2))
    kept, failed = world.live()
    world.report(failed.id, "failed")
    world.now += 60 * SECOND
    world.commit(RegisterJob, job=job(count=10**9))

    done = world.run(world.evaluation(quota_limit_reached="too many")).evals[-1]

    assert [kept.id, failed.id] == [alloc.previous_allocation or alloc.id for alloc in world.live()]
    assert ["too many"] == done.failed_tg_allocs["app"].quota_exhausted
    assert {"app": 10**9 - 2} == done.queued_allocations


def test_groups_that_ask_for_the_same_share_one_failed_search():
    """A group that asks for less is still placed."""
    world = World()
    groups = [job(cpu=cpu, count=1).task_groups[0] for cpu in (9000, 9000, 50)]
    named = [msgspec.structs.replace(group, name=name) for group, name in zip(groups, "abc", strict=True)]

    failed = world.register(msgspec.structs.replace(job(), task_groups=named)).evals[-1].failed_tg_allocs

    assert ["c"] == [alloc.task_group for alloc in world.live()]
    assert failed["a"].dimension_exhausted is failed["b"].dimension_exhausted is not None


@pytest.mark.parametrize("delay", [0, -1, 2**64 - 1])
def test_rescheduling_always_waits_and_remembers_few_attempts(delay):
    """A task that fails at once cannot fill the state."""
    world = World()
    world.register(job(count=1))
    (alloc,) = world.live()
    policy = ReschedulePolicy(attempts=10**9, interval=2**63, delay=delay, max_delay=0, unlimited=False)

    for _ in range(70):
        attempt = reschedule.next_attempt(alloc, policy)
        assert 5 * SECOND <= attempt.delay < 2**63
        alloc = msgspec.structs.replace(alloc, reschedule_tracker=reschedule.tracker_after(alloc, attempt, 0, policy))

    assert reschedule.EVENTS_KEPT == len(reschedule.past_events(alloc))


def test_a_diff_does_not_repeat_a_long_key():
    """Its size stays near the job's."""
    new = job()
    new.task_groups[0].tasks[0].config["k" * 10_000] = [1] * 1_000

    assert len(msgspec.json.encode(job_diff(None, new, {}))) < 50_000
