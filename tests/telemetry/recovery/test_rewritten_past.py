"""Down time stays true when a promotion or a garbage collection changes what Nomad says about the past."""

import pytest

from tests.telemetry.recovery.jobs import always, never
from tests.telemetry.recovery.test_availability import SLACK, near, recording
from tests.telemetry.recovery.world import TICK_SECONDS

pytestmark = pytest.mark.slow


@pytest.fixture
def past(tmp_path):
    with recording(tmp_path) as past:
        yield past


@pytest.mark.parametrize("recovers", [False, True], ids=["during the outage", "soon after it"])
def test_the_promotion_of_a_canary_does_not_erase_a_short_outage(past, recovers):
    job = past.job(provider="nomad")
    job.submit(canaries=1)
    past.run(30)
    job.passes = lambda allocation: allocation.is_canary
    past.run(25)
    job.passes = always
    if recovers:
        past.run(15)
    job.deployment.promote()
    past.run(60)

    assert (near(25, SLACK), 1) == (past.of(job).down_seconds, past.of(job).outages)


@pytest.mark.parametrize("seconds", [25, 90], ids=["short", "paged"])
def test_the_promotion_of_a_canary_that_began_during_an_outage_does_not_erase_it(past, seconds):
    job = past.job(provider="nomad")
    job.live()[0].crash(delay=1_000)
    past.run(10)
    job.submit(canaries=1)
    past.run(seconds - 10)
    job.deployment.promote()
    past.run(60)

    assert (near(seconds, SLACK), 1) == (past.of(job).down_seconds, past.of(job).outages)


@pytest.mark.parametrize("start_seconds", [0, 2, 12])
def test_a_replica_has_no_outage_for_the_time_in_which_a_collected_allocation_passed(past, start_seconds):
    """One allocation always fails its check. Nomad collects the other one while `serve` restarts."""
    job = past.job(provider="nomad", count=2)
    job.passes = lambda allocation: allocation.slot == 0
    past.run(120)
    job.passes, job.start_seconds = never, start_seconds
    next(each for each in job.live() if each.slot == 0).migrate()
    job.schedule()
    past.run(2 * TICK_SECONDS)
    past.world.first.stop()
    past.region.collect(is_forced=True)
    past.start()
    past.run(TICK_SECONDS)
    job.passes = lambda allocation: allocation.slot == 0
    past.run(120)

    assert past.of(job).down_seconds <= 3 * TICK_SECONDS + SLACK
    assert not past.world.records({"alert": "NomadJobDown"})


def test_a_promotion_without_an_outage_is_no_down_time(past):
    job = past.job(provider="nomad")
    job.submit(canaries=1)
    past.run(30)
    job.deployment.promote()
    past.run(60)

    assert 0 == past.of(job).down_seconds
