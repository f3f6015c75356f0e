"""The availability of a region's jobs in the last 30 days, read once for all visitors."""

import math
import threading
from concurrent.futures import Future, wait
from typing import NamedTuple

from telemetry.history.availability import AvailabilityState, JobAvailability
from telemetry.history.job_history import JobHistory
from telemetry.shared.clock import Clock

DAYS = 30
DAY_SECONDS = 86_400
REUSE = 20
REUSE_SECONDS_MAX = 30.0
"""A read of t seconds is reused for 20t, so that visitors take little of the time of a process with many jobs."""
TIMEOUT_SECONDS = 0.2
"""A visitor waits this long for a new read, and then gets the last one. 20,000 jobs take about a second."""
RENEW_SECONDS = 300.0
"""After the first visit, the last read is renewed this often."""
RANKS = {state: place for place, state in enumerate(AvailabilityState)}


class Month(NamedTuple):
    """The jobs at the time *at*, worst first. Each has one slice for each UTC day from *since* on."""

    at: float
    since: float
    jobs: list[JobAvailability]


def rank_of(job: JobAvailability) -> tuple[float, float]:
    """Sort by state, and then by availability."""
    return RANKS[job.state], 1.0 if job.availability is None else job.availability


class MonthReader:
    """Reads in a thread, and never twice at a time. Thread-safe."""

    def __init__(self, job_history: JobHistory, clock: Clock) -> None:
        self._job_history, self._clock = job_history, clock
        self._lock = threading.Lock()
        self._reading: Future[Month] | None = None
        self._last: Month | None = None
        self._reused_until = self._renew_at = math.inf

    def get(self) -> Month:
        """Return the last 30 days, today included. Raises StoreError."""
        reading, last = self._current(), self._last
        is_recent = last is not None and self._job_history.now() - last.at <= 2 * RENEW_SECONDS
        return last if last and is_recent and not wait([reading], TIMEOUT_SECONDS).done else reading.result()

    def renew(self) -> None:
        """Begin a read if the last one is old."""
        if self._clock.monotonic() >= self._renew_at:
            self._current()

    def _current(self) -> Future[Month]:
        with self._lock:
            if self._reading is None or self._clock.monotonic() >= self._reused_until:
                self._reading, self._reused_until = Future(), math.inf
                threading.Thread(target=self._read, args=(self._reading,), name="month", daemon=True).start()
            return self._reading

    def _read(self, reading: Future[Month]) -> None:
        began, now = self._clock.monotonic(), self._job_history.now()
        until = (now // DAY_SECONDS + 1) * DAY_SECONDS
        since = until - DAYS * DAY_SECONDS
        try:
            month = Month(now, since, sorted(self._job_history.availability(since, until, slices=DAYS), key=rank_of))
        except Exception as error:  # noqa: BLE001 - `get` raises it
            self._end(began, None)
            reading.set_exception(error)
        else:
            self._end(began, month)
            reading.set_result(month)

    def _end(self, began: float, month: Month | None) -> None:
        with self._lock:
            now = self._clock.monotonic()
            self._last, self._renew_at = month, now + RENEW_SECONDS
            self._reused_until = now + min(REUSE * (now - began), REUSE_SECONDS_MAX)
