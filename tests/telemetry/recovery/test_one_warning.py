"""A fault stays one warning when Nomad collects its evidence."""

from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import World


def test_the_collected_allocation_of_a_failed_deployment_is_no_new_fault():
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
