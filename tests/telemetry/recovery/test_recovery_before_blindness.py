"""A job that has just recovered when `serve` loses its view. Nomad collects the allocation before `serve` sees again."""

import pytest

from tests.telemetry.recovery.test_availability import SLACK, near, recording

pytestmark = pytest.mark.slow


def lose_client(past, job):
    past.region.kill_client(job.live()[0].client)


def deploy(past, job):
    job.submit()


@pytest.mark.parametrize("end_allocation", [lose_client, deploy])
@pytest.mark.parametrize("seconds_before_view", [10, 60])
def test_the_run_that_was_seen_stays_up_time(tmp_path, end_allocation, seconds_before_view):
    with recording(tmp_path) as past:
        job = past.job()
        job.live()[0].crash(delay=60)
        past.run(60 + 20)
        past.world.network.deny("namespace")
        past.run(60)
        end_allocation(past, job)
        past.run(seconds_before_view + 25)
        past.region.collect(is_forced=True)
        past.world.network.allow("namespace")
        past.run(120)

        assert near(60, SLACK) == past.of(job).down_seconds
