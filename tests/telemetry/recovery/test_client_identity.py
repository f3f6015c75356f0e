"""A client's ID can change, and two machines can have the same one."""

import pytest

from tests.telemetry.recovery.jobs import Job, always
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow


def texts(world):
    return [message.text for message in world.person.received]


def test_the_page_says_that_a_client_has_a_new_id_and_that_its_old_tasks_may_run():
    with living(1, Delivery.NOTIFY) as world:
        old = world.region.join("cache-1", "cache")
        job = Job(world.region, "cache", pool="cache").submit()
        world.run(60)

        job.crashes = always
        world.region.kill_client(old)
        world.region.join("cache-1", "cache")
        world.run(120)

        [page] = texts(world)
        assert page.startswith("CRITICAL: shop/cache is down\nClient cache-1 is back under a new ID. Exit code 1.")
        assert "Its old tasks may still run" in page
