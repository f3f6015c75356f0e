"""One fault is one warning, also if it interrupts the group or Nomad collects its evidence."""

import pytest

from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import World

pytestmark = pytest.mark.slow


def test_collecting_the_allocation_of_a_failed_deployment_opens_no_second_warning():
    world = World(1)
    with world.network.installed():
        world.first.start()
        job = Job(world.region, "web", count=3, restarts=0).submit()
        world.run(90)
        job.submit(crashes=lambda each: each.body["Name"].endswith("[0]"))
        world.run(20)
        [*world.region.deployments.values()][-1].write("failed", "Failed due to unhealthy allocations")
        world.run(60)
        world.region.collect(is_forced=True)
        world.run(900)

        assert ["NomadDeploymentFailed"] == [each.alert for each in world.records({})]

        job.live()[0].crash()
        world.run(200)

        assert world.records({"alert": "NomadJobAllocationsMissing"})


def test_an_oom_kill_of_the_only_task_warns_once_the_group_has_served_again_for_30_s():
    """Until then, the outage could still become a page."""
    world = World(1)
    with world.network.installed():
        world.first.start()
        job = Job(world.region, "web").submit()
        world.run(90)
        job.live()[0].crash(delay=15, is_oom=True)
        world.run(40)

        assert not world.records({})

        world.run(10)

        assert ["NomadJobOutOfMemory"] == [each.alert for each in world.records({})]


@pytest.mark.parametrize("seed", range(3))
def test_restarts_of_serve_do_not_hide_a_warning(seed):
    """No process runs for as long as the warning's `for`."""
    world = World(seed)
    with world.network.installed():
        world.first.start()
        job = Job(world.region, "shipper", "system", restarts=0).submit()
        world.run(90)
        job.live()[1].crash()

        for _ in range(2):
            world.run(30)
            world.first.stop()
            world.run(10)
            world.first.start()
        world.run(20)

        assert ["NomadSystemJobMissing"] == [each.alert for each in world.records({})]


@pytest.mark.parametrize("seed", range(3))
def test_restarts_of_serve_do_not_hide_a_warning_about_a_server(seed):
    world = World(seed)
    with world.network.installed():
        world.first.start()
        world.run(30)
        world.region.is_broker_paused = True
        world.region.follower().lags = True

        for _ in range(2):
            world.run(30)
            world.first.stop()
            world.run(10)
            world.first.start()
        world.run(20)

        assert {"NomadEvalBrokerPaused", "NomadServerUnhealthy"} <= {each.alert for each in world.records({})}
