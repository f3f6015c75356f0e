"""Ports for tests that run beside each other: each process of a run has a range of its own."""

from tests.workers import FOREGROUND_WORKERS, is_background, worker_number

_RANGE = 9_700


def lane(port: int) -> int:
    """Return the port that this process uses where the first of a run uses *port*, from 23,100 to 32,767.

    Background workers get ranges above 32,767, where an outgoing connection can take a port at any time.
    """
    if is_background():
        return port + _RANGE * (worker_number() - FOREGROUND_WORKERS + 1)
    return port - _RANGE * worker_number()
