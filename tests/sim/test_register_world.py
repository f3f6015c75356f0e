"""Groups whose disks lose power and whose clients keep a history; hundreds of seeds by `make sim`."""

import sys

import pytest

from tests.sim.planted import PLANTED
from tests.sim.run import main, simulate

pytestmark = pytest.mark.slow


def test_a_bug_that_is_not_known_is_named(monkeypatch):
    """The command says which there are."""
    monkeypatch.setattr(sys, "argv", ["run", "--planted", "none"])

    with pytest.raises(SystemExit, match="--planted none: there is no such bug; known are answer-before-fsync"):
        main()


OTHERS = range(100)
"""A new fault makes other histories of every seed: a bug may then be found by another one."""


@pytest.mark.parametrize("name", PLANTED)
def test_a_planted_bug_is_found(name):
    """The seed that is known to find it does, or else one of the first."""
    bug = PLANTED[name]
    with bug.plant():
        found = next((seed for seed in (bug.found_by, *OTHERS) if simulate(seed).finding), None)

    print(f"python -m tests.sim.run --planted {name} --seed {found}")
    assert found is not None
