"""Jobs fail and recover at random, with changing owners, while `serve` and Alertmanager restart."""

from random import Random

import pytest

from alert_rules.notifications.routes import TEAM
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, World, name_of
from tests.seeds import quick_first

JOBS = "abc"


def take_step(world, random):
    job = random.choice(JOBS)
    if random.random() < 0.15:
        random.choice([world.alertmanager.restart, *(serve.start for serve in world.serves)])()
    elif job in world.findings[JOB_DOWN]:
        world.up(job)
    else:
        world.findings[JOB_DOWN][job] = Finding(
            ("default", job, "g"),
            "It failed.",
            owner=(random.choice(["", "shop"]), random.choice(["", "", "warning"]), ""),
            cause=random.choice([None, LOST, LOST, LOST]),
            extra_for_seconds=random.choice([0, 0, 20]),
        )
    world.wait(random.choice([3, 8, 25, 70]))


@pytest.mark.parametrize("seed", quick_first(range(20), 4))
def test_every_outage_reaches_its_team_and_is_forgotten_after_its_end(seed):
    random = Random(seed)
    world = World(serves=1 + seed % 2).wait(10)
    for _ in range(20):
        take_step(world, random)

    firing = [alert.labels for alert in world.wait(330).alertmanager.firing()]
    of_teams = {name_of(labels) for labels in firing if labels.get(TEAM)}
    down = world.findings[JOB_DOWN]
    assert {job for job, finding in down.items() if finding.owner[0]} <= of_teams
    assert bool(down) == bool(firing)

    assert [] == world.up(*JOBS).wait(330).alertmanager.firing()
    assert not any(serve.table.incidents for serve in world.wait(900).serves)
