"""The loop in which every part of an agent records its gauges, every `telemetry.collection_interval`."""

import asyncio
from collections.abc import Awaitable, Callable

from telemetry.metrics.registry import Registry
from telemetry.shared.clock import Clock

RESTS = 3.0
"""After a collection of t seconds, pause for 3t, so that metrics use at most a quarter of the time."""

REST_SECONDS_MAX = 15.0
"""The longest such pause. A series that is not set for 60 s disappears."""

PURGE_SECONDS = 10.0
"""How often expired series are dropped, whether or not anybody scrapes."""


class Collection:
    """Calls the *parts* in turn, and awaits what they return."""

    def __init__(self, registry: Registry, clock: Clock, interval_seconds: float) -> None:
        self.parts: list[Callable[[], Awaitable[None] | None]] = []
        self._registry = registry
        self._clock = clock
        self._interval = interval_seconds

    async def run(self) -> None:
        """Collect until cancelled. An exception from a part ends the loop."""
        due = purge_due = self._clock.monotonic()
        while True:
            began = self._clock.monotonic()
            for collect in self.parts:
                pending = collect()
                if pending is not None:
                    await pending
            if began >= purge_due:
                self._registry.purge()
                purge_due = began + PURGE_SECONDS
            due = next_collection(due + self._interval, began, self._clock.monotonic())
            await asyncio.sleep(due - self._clock.monotonic())


def next_collection(due: float, began: float, ended: float) -> float:
    """Return the time of the next collection: when it is *due*, or later if the last one took long.

    With ten thousand jobs a collection can take longer than its interval, and requests wait during it.
    """
    return max(due, ended + min(RESTS * (ended - began), REST_SECONDS_MAX))
