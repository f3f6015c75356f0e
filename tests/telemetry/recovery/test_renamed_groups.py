"""A group that takes the place of a serving one inherits its right to page, and the grace period of a rollout."""

import pytest

from telemetry.alerting.records import Ending
from tests.telemetry.recovery.allocations import Allocation
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import EMPTY, Delivery, living

pytestmark = pytest.mark.slow

PAGE = {"alert": "NomadJobDown", "job": "web"}


@pytest.fixture(params=[Delivery.NOTIFY, Delivery.DIRECT], ids=lambda delivery: delivery.value)
def world(request):
    with living(0, request.param) as world:
        world.run(20)
        yield world


def serving(world, **options):
    job = Job(world.region, "web", **options).submit()
    world.run(60)
    return job


def titles(world):
    return [message.text.partition("\n")[0] for message in world.person.received]


def paged_groups(world):
    return sorted(record.subject[-1] for record in world.records(PAGE) if not record.ended_at)


def spec_of(job, name, **fields):
    return job._group(0) | {"Name": name, **fields}


def register(job, *specs):
    """Register a version with these further groups. Nothing is placed for them."""
    job.other_groups = specs
    job._register("JobRegistered", {})
    for allocation in job.live():
        allocation.version = job.body["Version"]


@pytest.mark.parametrize("kind", ["service", "system"])
def test_a_bad_version_that_renames_its_group_pages(world, kind):
    job = serving(world, kind=kind)

    job.submit(group="new", crashes=always)
    world.run(55)

    assert ["CRITICAL: shop/web is down"] == titles(world)


def test_a_renamed_group_keeps_the_checks_that_have_passed(world):
    job = serving(world, provider="nomad", progress_seconds=200)

    job.submit(group="new", passes=never)
    world.run(100)
    assert [] == paged_groups(world)

    world.run(50)
    assert ["new"] == paged_groups(world)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_good_rename_sends_nothing(world, restarts):
    job = serving(world, provider="nomad")

    job.submit(group="new", start_seconds=45)
    world.run(10)
    if restarts:
        world.first.stop()
        world.first.start()
    world.run(400)

    assert [] == titles(world)


def test_the_right_to_page_outlasts_a_restart(world):
    job = serving(world, has_deployments=False, progress_seconds=200)
    job.submit(group="new", waits_for="a template")
    world.run(20)

    world.first.stop()
    world.first.start()
    world.run(75)
    assert [] == paged_groups(world)

    world.run(50)
    assert ["new"] == paged_groups(world)


@pytest.mark.parametrize(("has_deployments", "state"), [(True, EMPTY), (False, None)], ids=["versions", "state"])
def test_a_rename_while_serve_is_stopped_pages(world, has_deployments, state):
    job = serving(world, has_deployments=has_deployments)
    world.first.stop()
    job.submit(group="new", crashes=always)
    world.run(100)

    world.first.start(state)
    world.run(30)

    assert ["new"] == paged_groups(world)


def test_a_job_that_was_stopped_before_the_rename_has_not_served(world):
    job = serving(world)
    world.first.stop()
    job.stop()
    job.submit(group="new", crashes=always)
    world.run(100)

    world.first.start()
    world.run(100)

    assert [] == world.records(PAGE)


def test_a_group_that_has_never_served_passes_nothing_on(world):
    job = serving(world, crashes=always)

    job.submit(group="new")
    world.run(100)

    assert [] == world.records(PAGE)


def test_a_group_that_is_only_added_has_not_served(world):
    job = serving(world)

    register(job, spec_of(job, "added"))
    world.run(100)
    world.first.stop()
    world.first.start(EMPTY)
    world.run(100)

    assert [] == world.records(PAGE)


def test_both_parts_of_a_split_page(world):
    job = serving(world)

    job.submit(group="one", crashes=always, other_groups=(spec_of(job, "two"),))
    world.run(55)

    assert ["one", "two"] == paged_groups(world)


def test_a_task_that_moves_to_a_group_of_its_own_pages(world):
    job = serving(world)

    moved = spec_of(job, "moved")
    job.tasks = ("other",)
    register(job, moved)
    world.run(55)

    assert ["moved"] == paged_groups(world)


def test_a_merged_group_pages(world):
    job = serving(world)
    register(job, spec_of(job, "second"))
    job.group = "second"
    Allocation(job, 0, job.live()[0].client)
    world.run(60)

    job.submit(group="both", crashes=always, other_groups=())
    world.run(55)

    assert ["both"] == paged_groups(world)


def test_a_group_that_gets_the_count_of_another_pages(world):
    job = serving(world)
    register(job, spec_of(job, "green", Count=0))
    world.run(10)

    job.submit(group="green", crashes=always, other_groups=(spec_of(job, "g", Count=0),))
    world.run(55)

    assert ["green"] == paged_groups(world)


def test_a_rename_gives_no_grace_to_an_outage_that_has_begun(world):
    job = serving(world, restarts=0)
    job.live()[0].crash()
    world.run(15)

    job.submit(group="new", waits_for="a template")
    world.run(25)

    assert ["new"] == paged_groups(world)


@pytest.mark.parametrize("restarts", [False, True])
def test_an_open_page_lasts_until_the_new_group_has_its_own(world, restarts):
    job = serving(world, restarts=0, progress_seconds=200)
    job.live()[0].crash()
    world.run(60)

    if restarts:
        world.first.stop()
    job.submit(group="new", waits_for="a template")
    if restarts:
        world.first.start()
    for _ in range(40):
        world.run(5)
        assert world.alerts(PAGE)

    assert ["new"] == paged_groups(world)
    assert [Ending.REPLACED] == [record.ending for record in world.records(PAGE) if record.ended_at]
    assert not any(title.startswith(("RESOLVED", "REPLACED", "REMOVED")) for title in titles(world))


def test_a_rename_that_repairs_the_job_resolves_its_page(world):
    job = serving(world, restarts=0)
    job.live()[0].crash()
    world.run(60)

    job.submit(group="new", start_seconds=40)
    world.run(65)
    assert ["CRITICAL: shop/web is down"] == titles(world)

    world.run(60)
    assert ["CRITICAL: shop/web is down", "RESOLVED: shop/web works again"] == titles(world)
