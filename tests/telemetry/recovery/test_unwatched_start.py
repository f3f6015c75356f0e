"""A replacement starts slowly, and `serve` cannot read its checks for a part of that time."""

from contextlib import contextmanager

import pytest

from telemetry.history.availability import AvailabilityState
from tests.telemetry.recovery.jobs import always, never
from tests.telemetry.recovery.test_availability import SLACK, near, recording

pytestmark = pytest.mark.slow


@pytest.fixture
def past(tmp_path):
    with recording(tmp_path) as past:
        yield past


@contextmanager
def denied(past):
    past.world.network.deny("token")
    yield
    past.world.network.allow("token")


@contextmanager
def stopped(past):
    past.world.first.stop()
    yield
    past.start()


@pytest.mark.parametrize("provider", ["nomad", "consul"])
@pytest.mark.parametrize("blind", [denied, stopped])
class TestASlowStartThatWasNotWatchedThroughout:
    def deploy(self, past, provider):
        job = past.job(provider=provider)
        job.submit()
        job.passes = never
        past.run(60)
        return job

    def test_the_time_before_a_crash_is_unknown_if_the_start_may_have_succeeded(self, past, provider, blind):
        job = self.deploy(past, provider)
        with blind(past):
            past.run(60)
        past.run(40)
        job.live()[0].crash(delay=100)
        past.run(50)

        assert near(90, 2 * SLACK) == past.of(job).down_seconds
        assert near(120, 2 * SLACK) == past.of(job).unknown_seconds

    @pytest.mark.parametrize(("passes", "state"), [(always, AvailabilityState.DOWN), (never, AvailabilityState.UP)])
    def test_the_grace_ends_if_nomad_has_marked_the_allocation_healthy(self, past, provider, blind, passes, state):
        job = self.deploy(past, provider)
        with blind(past):
            past.run(30)
            job.passes = passes
            past.run(15)
            job.live()[0]._evaluate_health()
            job.passes = never
            past.run(15)
        past.run(60)

        assert state is past.of(job).state
