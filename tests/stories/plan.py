"""Draws the events of a story from its seed."""

from random import Random

from tests.stories.busy import BusyCluster
from tests.stories.cluster import FLEET
from tests.stories.dice import Dice
from tests.stories.events import Kind, Plan, Routes, Setup
from tests.stories.scenes import SCENES

BUSY_EVERY = 7
"""A busy story costs as much as five scenes."""
FLEET_EVERY = 10
"""In these stories, a job also falls below its `min_serving`."""
ROUND = len(SCENES) * BUSY_EVERY // (BUSY_EVERY - 1) + 1
"""This many seeds in a row play every scene."""


def draw(seed):
    """Return the plan of *seed*. The scenes take turns, and so do the set-ups of the busy stories."""
    random = Random(seed)
    busy, place = divmod(seed, BUSY_EVERY)
    if place:
        scene = SCENES[(seed - busy - 1) % len(SCENES)]
        dice, routes = Dice(random, random.choice(scene.setups)), random.choice(scene.routes)
        scene.draw(dice)
    else:
        dice, routes = BusyCluster(random, list(Setup)[busy % len(Setup)]), random.choice(list(Routes))
        dice.normal_work()
        dice.outages()
    if seed % FLEET_EVERY == FLEET_EVERY - 1:
        kind = dice.one_of(Kind.HALF_CRASH, Kind.HALF_FAIL_CHECKS, Kind.TOO_LOW_A_COUNT)
        dice.add(dice.between((5, 150)), kind, FLEET, dice.between((15, 60), (60, 200)))
    return Plan(seed, dice.setup, tuple(sorted(dice.events, key=lambda event: event.at)), routes)
