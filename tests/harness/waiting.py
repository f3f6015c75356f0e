"""Waits for a condition, never for a time."""

import threading
import time

POLL_SECONDS = 0.05


def wait_until(condition, seconds, what):
    """Return how long it took until *condition* gave something true, and what; fails after *seconds*."""
    started = time.monotonic()
    pause = threading.Event().wait
    while True:
        found = condition()
        if found:
            return time.monotonic() - started, found
        if time.monotonic() - started > seconds:
            raise AssertionError(f"{what}: not within {seconds} s")
        pause(POLL_SECONDS)
