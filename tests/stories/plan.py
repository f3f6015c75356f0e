"""Draws the events of a story from its seed."""

from random import Random

from tests.stories.busy import BusyCluster
from tests.stories.dice import Dice
from tests.stories.events import Plan, Routes, Setup
from tests.stories.scenes import SCENES

BUSY_EVERY = 7
"""A busy story costs as much as five scenes."""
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
    return Plan(seed, dice.setup, tuple(sorted(dice.events, key=lambda event: event.at)), routes)
