"""Plays many scripts side by side on the real program, and compares each recording with the model's transcript."""

import time
from concurrent.futures import ThreadPoolExecutor
from difflib import unified_diff
from typing import NamedTuple

from tests.harness.alertmanager_comparison.real import Recording, record
from tests.harness.alertmanager_comparison.script import Script
from tests.harness.alertmanager_comparison.simulated import simulate
from tests.harness.alertmanager_comparison.transcript import lines_before

SIDE_BY_SIDE = 30
STAGGER_SECONDS = 0.37
"""Between the beginnings of two scripts. It is no simple fraction, so the scripts act at different times of a second."""


class Comparison(NamedTuple):
    """*model* has the lines of the whole script. *race* is an earlier comparison whose difference did not come again."""

    script: Script
    model: list
    real: Recording
    race: Comparison | None = None

    @property
    def first_difference(self):
        """The first second in which the transcripts differ, or None."""
        for second in range(self.real.seconds):
            if lines_before(second + 1, self.model) != lines_before(second + 1, self.real.lines):
                return second
        return None

    def __str__(self):
        real = [str(line) for line in self.real.lines]
        model = [str(line) for line in lines_before(self.real.seconds, self.model)]
        difference = unified_diff(real, model, "real", "model", n=0, lineterm="")
        return "\n".join(
            ["Script:", str(self.script), "", "Real program:", *real, "", "Model:", *model, "", *difference]
        )


def compare_all(scripts, programs, folder):
    """Return a finished future `Comparison` for each key of *scripts*. *programs* has a program for each version."""
    models = {key: simulate(script) for key, script in scripts.items()}
    futures = {}
    with ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
        for number, (key, script) in enumerate(scripts.items()):
            program = programs[script.setup.version]
            futures[key] = pool.submit(_compare, program, script, models[key], folder / str(number))
            time.sleep(STAGGER_SECONDS)
    return futures


def _compare(program, script, model, folder):
    """A mistake of the model shows in every run. A stall of one thread, which no clock reveals, shows in only one."""
    first = Comparison(script, model, record(program, script, folder / "first"))
    if first.first_difference is None:
        return first
    second = Comparison(script, model, record(program, script, folder / "second"), race=first)
    if second.first_difference is None and second.real.seconds > first.first_difference:
        return second
    return first
