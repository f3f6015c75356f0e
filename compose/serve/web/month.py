"""The availability of a region's jobs in the last 30 days, and how a page words it."""

import math
import threading
from datetime import UTC, datetime
from typing import NamedTuple
from weakref import WeakKeyDictionary

from compose.inspection.why.answer import span
from telemetry.history.availability import JobAvailability, Times
from telemetry.history.keeper import Keeper
from telemetry.shared.clock import Clock

DAYS = 30
DAY_SECONDS = 86_400
REUSE = 20
REUSE_SECONDS_MAX = 30.0
"""A read of t seconds is reused for 20t, so that visitors take little of the time of a process with many jobs."""
GAP_SECONDS = 60.0
"""A day with less unknown time, such as a restart of `serve`, is drawn as up. Its text still has that time."""


class Month(NamedTuple):
    """The jobs at the time *at*, each with one slice for each UTC day from *since* on."""

    at: float
    since: float
    jobs: list[JobAvailability]

    def days(self, job: JobAvailability) -> list[tuple[str, str]]:
        """Return the style and the text of each day."""
        dates = (datetime.fromtimestamp(self.since + day * DAY_SECONDS, UTC).date() for day in range(DAYS))
        return [(_style(times), f"{date}: {words(times)}") for date, times in zip(dates, job.slices, strict=True)]


class Months:
    """Reads one history at a time and shares the result, so that many visitors cannot slow a scrape. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._last: WeakKeyDictionary[Keeper, tuple[float, Month]] = WeakKeyDictionary()

    def of(self, keeper: Keeper) -> Month:
        """Return the last 30 days, today included. Raises StoreError."""
        with self._lock:
            began, now, last = self._clock.monotonic(), keeper.now(), self._last.get(keeper)
            if last is None or last[0] <= began:
                until = (now // DAY_SECONDS + 1) * DAY_SECONDS
                since = until - DAYS * DAY_SECONDS
                month = Month(now, since, keeper.availability(since, until, slices=DAYS))
                ended = self._clock.monotonic()
                last = self._last[keeper] = ended + min(REUSE * (ended - began), REUSE_SECONDS_MAX), month
            return last[1]


def percent(share: float) -> str:
    """Return *share* rounded down, so that a job with an outage never has 100 %."""
    return "100 %" if share >= 1 else f"{math.floor(share * 10_000) / 100:.2f} %"


def words(times: Times | JobAvailability) -> str:
    """Return how a period divides, such as "up 23h 58m, down 2m 0s"."""
    parts = (("up", times.up_seconds), ("down", times.down_seconds), ("unknown", times.unknown_seconds))
    return ", ".join(f"{name} {span(max(seconds, 1))}" for name, seconds in parts if seconds > 0.001) or "not running"


def _style(day: Times) -> str:
    if day.down_seconds:
        return "down"
    if not day.up_seconds:
        return "unknown" if day.unknown_seconds > 0.001 else "off"
    return "partly" if day.unknown_seconds >= GAP_SECONDS else "up"
