"""A client that is back is no longer the cause of what stays broken."""

import pytest

from telemetry.alerting.alerts import JOB_DOWN, NOT_STARTING
from telemetry.watching.present import Present
from tests.telemetry.recovery.jobs import Job, always
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow
BLAME = "Client store-1 is lost."


def present_cause(world, alert, job):
    region_state = world.first.region_state
    record = region_state.alert_store.open(alert)[*job.key, job.group]
    return Present(region_state, world.region.now).restated(record).brief.cause


@pytest.mark.parametrize("alert", [JOB_DOWN, NOT_STARTING], ids=lambda alert: alert.name)
def test_a_job_is_not_blamed_on_the_returned_client_of_a_job_that_it_needs(alert):
    with living(1, Delivery.NOTIFY) as world:
        client = world.region.join("store-1", "store")
        database = Job(world.region, "db", pool="store", provider="nomad").submit()
        user = Job(world.region, "api", needs="db").submit()
        world.run(60)
        world.region.kill_client(client)
        world.run(25)
        if alert is JOB_DOWN:
            user.crashes = always
            user.live()[0].crash()
        else:
            user.submit(start_seconds=1_000)
        world.run(100)
        assert BLAME in present_cause(world, alert, user)

        database.crashes = always
        world.region.start_client(client)
        world.run(30)

        assert BLAME not in present_cause(world, alert, user)
