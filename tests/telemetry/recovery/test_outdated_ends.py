"""An update of a shared incident calls no job over that is down under another alert."""

import pytest

from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow


def break_job(job):
    job.crashes = always
    job.live()[0].crash()


def test_an_update_does_not_repeat_the_end_of_a_job_whose_other_group_is_down():
    with living(1, Delivery.DIRECT) as world:
        jobs = [Job(world.region, name, restarts=1_000).submit() for name in ("web", "wiki", "proxy", "mail")]
        web, wiki, *_ = jobs
        world.run(60)
        for job in jobs:
            break_job(job)
        world.run(70)
        web.crashes = never
        world.run(400)
        assert "Over: shop/web" in world.person.received[-1].text
        web.submit(group="renamed", crashes=always)
        world.run(90)
        assert "shop/web" in world.person.received[-1].text.partition("\n")[0]

        wiki.crashes = never
        world.run(120)

        assert "Over: shop/wiki\n" in world.person.received[-1].text
