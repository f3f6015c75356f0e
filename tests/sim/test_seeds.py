"""Simulated groups under faults, hundreds more by `make sim`: nothing that must hold is broken in any."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.sim.planted import PLANTED
from tests.sim.run import simulate

pytestmark = pytest.mark.slow

SEEDS = 64
AT_ONCE = 16


@pytest.mark.parametrize("first", range(0, SEEDS, AT_ONCE))
def test_nothing_is_broken_under_faults(first):
    """
    What a seed breaks is told with the command that replays it. On half of the seeds servers come, get votes and go.
    """
    runs = {seed: simulate(seed) for seed in range(first, first + AT_ONCE)}

    assert {} == {f"python -m tests.sim.run --seed {seed}": run.finding for seed, run in runs.items() if run.finding}
    assert sum(run.counts["writes"] for run in runs.values()) > AT_ONCE
    assert sum(run.counts["restarts"] for run in runs.values()) > AT_ONCE
    assert sum(run.counts["changes"] for run in runs.values()) >= 3


def test_the_seeds_find_every_planted_bug():
    """So few are enough: each bug in `PLANTED` breaks something on one of them."""
    assert {} == {name: bug.found_by for name, bug in PLANTED.items() if bug.found_by >= SEEDS}


def said(code, hashes):
    """Run *code* in another process, with other hashes of strings, and return the last line it prints."""
    environment = {**os.environ, "PYTHONHASHSEED": str(hashes)}
    command, root = [sys.executable, "-c", code], Path(__file__).parents[2]
    done = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True, check=True)
    return done.stdout.splitlines()[-1]


@pytest.mark.parametrize(
    "code",
    [
        "from tests.sim.run import simulate; print(simulate({}).digest)",
        "from tests.sim.gossip_run import simulate; print(simulate({}, steps=2).digest)",
        "from tests.sim.test_cluster_world import everything_exported; print(everything_exported({}))",
    ],
    ids=["a group", "gossip", "a cluster"],
)
def test_a_seed_decides_every_byte(code):
    """
    The same seed sends and exports the same in another process with another order of its sets; another seed does not.
    """
    first = said(code.format(4), 1)

    assert first == said(code.format(4), 2)
    assert first != said(code.format(5), 1)
