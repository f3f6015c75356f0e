"""An automatic revert that removes a group, scales it to zero or turns its alerts off is no person's decision."""

import pytest

from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow
IDLE = {"Name": "idle", "Count": 0, "Tasks": [{"Name": "main", "Driver": "docker"}]}
VERSIONS = {
    "scaled to zero": ({"count": 0}, {"count": 1}),
    "removed": ({"group": "idle", "count": 0, "other_groups": ()}, {"group": "g", "count": 1, "other_groups": (IDLE,)}),
    "alerts off": ({"meta": {"outrider_alerts": "off"}}, {"meta": {}}),
    "severity info": ({"meta": {"outrider_severity": "info"}}, {"meta": {}}),
}
"""The stable version, and the one whose deployment fails."""
each_revert = pytest.mark.parametrize("revert", VERSIONS)


def deployed(world, revert, **changes):
    stable, failing = VERSIONS[revert]
    job = Job(world.region, "web", **stable).submit()
    world.run(40)
    job.submit(**failing, **changes)
    world.run(40)
    return job


def crash(job):
    job.crashes = always
    job.live()[0].crash()


def words(world):
    messages = (message.text for message in world.person.received if "NomadJobDown" in message.text)
    return [text.partition(":")[0] for text in messages]


@each_revert
@pytest.mark.parametrize("delivery", [Delivery.DIRECT, Delivery.NOTIFY])
@pytest.mark.parametrize("is_watched", [True, False], ids=["watched", "while serve is away"])
def test_a_page_outlasts_the_revert_and_a_restart_until_the_job_works(revert, delivery, is_watched):
    with living(1, delivery) as world:
        job = deployed(world, revert)
        crash(job)
        world.run(60)
        assert ["CRITICAL"] == words(world)

        if is_watched:
            job.revert(0, **VERSIONS[revert][0])
            world.run(90)
            world.first.stop()
        else:
            world.first.stop()
            job.revert(0, **VERSIONS[revert][0])
        world.first.start()
        world.run(150)
        assert ["CRITICAL"] == words(world)

        job.submit(**VERSIONS[revert][1], crashes=never)
        world.run(120)
        assert ["CRITICAL", "RESOLVED"] == words(world)


@pytest.mark.parametrize("revert", ["scaled to zero", "removed"])
def test_a_group_that_served_until_the_revert_pages_and_a_person_can_end_that(revert):
    with living(1, Delivery.NOTIFY) as world:
        job = deployed(world, revert)

        job.revert(0, **VERSIONS[revert][0])
        world.run(45)
        assert ["CRITICAL"] == words(world)
        assert "Nomad automatically reverted the job" in world.person.received[-1].text

        job.submit()
        world.run(60)
        assert ["CRITICAL", "SCALED TO ZERO"] == words(world)


def test_a_person_can_turn_the_alerts_off_after_the_revert():
    with living(1, Delivery.NOTIFY) as world:
        job = deployed(world, "alerts off")
        crash(job)
        job.revert(0, **VERSIONS["alerts off"][0])
        world.run(60)

        job.submit()
        world.run(60)

        assert ["CRITICAL", "ALERTS OFF"] == words(world)


@pytest.mark.parametrize("revert", ["scaled to zero", "removed"])
def test_the_revert_of_a_group_that_has_never_served_does_not_page(revert):
    with living(1, Delivery.NOTIFY) as world:
        job = deployed(world, revert, crashes=always)

        job.revert(0, **VERSIONS[revert][0], crashes=never)
        world.run(120)

        assert [] == words(world)


def test_the_revert_of_a_renamed_group_does_not_page():
    with living(1, Delivery.NOTIFY) as world:
        job = Job(world.region, "web", group="old").submit()
        world.run(40)
        job.submit(group="new")
        world.run(40)

        job.revert(0, group="old")
        world.run(120)

        assert [] == words(world)
