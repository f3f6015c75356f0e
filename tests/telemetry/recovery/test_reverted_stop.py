"""A job that `auto_revert` has stopped is down by accident, also after Nomad has collected it."""

import pytest

from telemetry.history.availability import AvailabilityState
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.test_availability import SLACK, near, recording
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow
each_delivery = pytest.mark.parametrize("delivery", [Delivery.DIRECT, Delivery.NOTIFY])


def paged_and_reverted(world, *, is_paged_first=True):
    job = Job(world.region, "web").submit()
    world.run(40)
    job.stop()
    world.run(10)
    job.submit()
    world.run(60)
    if is_paged_first:
        job.submit(crashes=always)
        world.run(90)
    job.revert_to_stopped()
    world.run(90)
    assert ["CRITICAL: shop/web is down"] == titles(world)
    return job


def titles(world):
    return [message.text.splitlines()[0] for message in world.person.received if "NomadJobDown" in message.text]


@each_delivery
@pytest.mark.parametrize("is_announced", [True, False], ids=["with an event", "without"])
@pytest.mark.parametrize("is_paged_first", [True, False], ids=["paged before the revert", "paged for it"])
def test_its_page_outlasts_the_collection_until_it_runs_again(delivery, is_paged_first, is_announced):
    with living(1, delivery) as world:
        job = paged_and_reverted(world, is_paged_first=is_paged_first)
        world.region.announces_collection = is_announced

        world.region.collect(is_forced=True)
        assert not job.is_listed
        world.run(200)
        world.first.stop()
        world.first.start()
        world.run(200)
        assert ["CRITICAL: shop/web is down"] == titles(world)

        job.submit(crashes=never)
        world.run(120)
        assert ["RESOLVED: shop/web works again"] == titles(world)[1:]


@each_delivery
@pytest.mark.parametrize("action", ["stop", "purge"])
def test_a_person_can_end_its_page(delivery, action):
    with living(1, delivery) as world:
        job = paged_and_reverted(world)

        getattr(job, action)()
        world.run(60)

        assert ["STOPPED: shop/web was stopped, not fixed"] == titles(world)[1:]


def test_the_history_counts_it_as_down_after_the_collection(tmp_path):
    with recording(tmp_path) as past:
        job = past.job()
        job.stop()
        past.run(10)
        job.submit()
        past.run(60)
        job.revert_to_stopped()
        past.run(60)
        past.region.announces_collection = True

        past.region.collect(is_forced=True)
        past.run(100)
        assert (AvailabilityState.DOWN, near(160)) == (past.of(job).state, past.of(job).down_seconds)

        job.submit()
        past.run(60)
        assert (1, near(160, SLACK)) == (len(past.outages(job)), past.of(job).down_seconds)
