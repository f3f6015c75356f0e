"""Divides the seeds of a simulation between `make test` and `make test-slow`."""

import pytest


def quick_first(seeds, quick):
    """Return *seeds* as parameters, of which all but the first *quick* are slow."""
    return [pytest.param(seed, marks=() if place < quick else pytest.mark.slow) for place, seed in enumerate(seeds)]
