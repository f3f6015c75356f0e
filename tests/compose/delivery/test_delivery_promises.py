"""Seeded outages, while the processes restart and lose their state: no page is missed, doubled or falsely resolved."""

import os
import random

import pytest

from telemetry.alerting.causes import Cause, CauseKind
from tests.compose.delivery.world import START, TURN, World
from tests.seeds import quick_first

FIRST = int(os.environ.get("OUTRIDER_FIRST_SEED", "1"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("OUTRIDER_PROMISE_SEEDS", "12")))
JOBS = "abcdefgh"
OF_TEAM = "abc"


def disturb(world, chance):
    """One process at a time, because a record cannot outlive both its `serve` and Alertmanager."""
    serve = chance.choice(world.serves)
    match chance.choice(["restart", "lose state", "stop", "alertmanager", "nothing"]):
        case "restart":
            serve.start()
        case "lose state":
            serve.start(keeps_state=False)
        case "stop" if sum(each.is_running for each in world.serves) > 1:
            serve.is_running = False
        case "alertmanager":
            chance.choice(world.alertmanagers).restart()


def open_pages(world, receiver):
    last = {each.group: each for each in world.alertmanager.notifications if each.receiver == receiver}
    return [job for each in last.values() for job in each.firing]


@pytest.mark.parametrize("seed", quick_first(SEEDS, 2))
def test_each_receiver_knows_which_jobs_are_down(seed):
    chance = random.Random(seed)
    world = World(serves=chance.choice([1, 2]), alertmanagers=chance.choice([1, 2]))
    down_at, outages = {}, 0
    for _ in range(25):
        cause = chance.choice([None, Cause(CauseKind.CLIENTS, "c1", world.now)])
        for job in chance.sample(JOBS, chance.choice([1, 1, 4])):
            if down_at.pop(job, None) is None:
                down_at[job] = world.now - START
                outages += job in OF_TEAM
                world.down(job, team="shop" if job in OF_TEAM else "", cause=cause)
            else:
                world.up(job)
        read = len(world.alertmanager.notifications)
        disturb(world.wait(chance.choice([0, 1, 5])), chance)
        world.wait(chance.choice([TURN + 5, 70, 120]))

        for each in world.alertmanager.notifications[read:]:
            long_down = {job for job, at in down_at.items() if each.at - at > TURN + 5}
            assert not long_down.intersection(each.resolved), each
        assert down_at.keys() & set(OF_TEAM) <= set(open_pages(world, "shop"))
        assert {job for job, at in down_at.items() if world.now - START - at > 2 * TURN} <= set(
            open_pages(world, "operators")
        )

    world.up(*JOBS).wait(100)
    assert [] == open_pages(world, "shop") == open_pages(world, "operators")
    assert sum(not text.startswith("/") for text in world.got("shop")) <= outages
