"""Which of the long stories CI plays. `make stories-fixed` plays the others."""

import zlib

import pytest

IN_CI_EVERY = 4


def sampled(names):
    """Return *names* as parameters of a test. The choice depends only on the name, so a new story moves no other."""
    return [
        pytest.param(name, marks=pytest.mark.proof if zlib.crc32(name.encode()) % IN_CI_EVERY else pytest.mark.slow)
        for name in names
    ]
