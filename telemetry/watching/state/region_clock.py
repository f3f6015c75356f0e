"""A clock synced to a region's servers, for comparison with Nomad's timestamps. It advances with the monotonic clock."""

import logging
import math
import threading
from statistics import median_low
from typing import NamedTuple

from telemetry.shared.clock import Clock

log = logging.getLogger(__name__)

SKEW_SECONDS = 2.0
"""A smaller difference is ignored, because the header `Date` has whole seconds."""
ANSWER_SECONDS = 1.0
"""Slower responses are not used to set the clock."""
KEPT_SECONDS = 30.0
FIRST_SECONDS = 2.5
"""How long the evaluators wait at startup for every server to report its time."""
DOUBT_SECONDS_MAX = 86_400.0
"""Every expiry is due within a day, so after that long a wrong clock cannot cause an early one."""


class _Leap(NamedTuple):
    """The last step of the clock, and the offset before it."""

    at: float
    from_offset: float


class RegionClock:
    """Starts with the time of *host*. A later step of the host's clock has no effect. Thread-safe.

    Without *servers*, it is never set.
    """

    def __init__(self, host: Clock, servers: int = 0) -> None:
        self._host = host
        self._servers = servers
        self._lock = threading.Lock()
        self._offset = host.wall() - host.monotonic()
        self._offsets: dict[str, tuple[float, float]] = {}
        self._set_at = host.monotonic() + FIRST_SECONDS * bool(servers)
        self._latest = -math.inf
        self._started_at = host.monotonic()
        self._leap = _Leap(at=-math.inf, from_offset=self._offset)

    def monotonic(self) -> float:
        """Return the host's monotonic seconds."""
        return self._host.monotonic()

    def wall(self) -> float:
        """Return the Unix seconds of the servers."""
        return self._host.monotonic() + self._offset

    @property
    def is_set(self) -> bool:
        """Whether the initial sync has finished or timed out."""
        return self._host.monotonic() >= self._set_at

    @property
    def repeats_the_past(self) -> bool:
        """Whether the clock stepped back and has not caught up yet. Running timers take longer meanwhile."""
        return self.wall() < self._latest

    @property
    def may_be_ahead(self) -> bool:
        """Whether the time is unconfirmed, or has leapt ahead. That lasts as long as the leap, and at most a day."""
        if self._servers and not self._offsets:
            return self._host.monotonic() - self._started_at < DOUBT_SECONDS_MAX
        return self._has_leapt()

    def heard(self, server: str, served_at: float | None, took_seconds: float) -> None:
        """Update the clock from the `Date` header of a response that has just arrived."""
        if not self._servers or served_at is None or took_seconds > ANSWER_SECONDS:
            return
        with self._lock:
            now = self._host.monotonic()
            self._offsets[server] = served_at + 0.5 - now + took_seconds / 2, now
            offsets = [offset for offset, at in self._offsets.values() if now - at <= KEPT_SECONDS]
            if 2 * sum(abs(each - self._offset) > SKEW_SECONDS for each in offsets) > len(offsets):
                self._step(median_low(offsets), self._host.wall() - now)
            if len(offsets) >= self._servers:
                self._set_at = min(self._set_at, now)

    def _has_leapt(self) -> bool:
        leap_seconds = self._offset - self._leap.from_offset
        return self._host.monotonic() - self._leap.at < min(leap_seconds, DOUBT_SECONDS_MAX)

    def _step(self, theirs: float, hosts: float) -> None:
        if self.is_set:
            self._latest = max(self._latest, self.wall())
            from_offset = self._leap.from_offset if self._has_leapt() else self._offset
            self._leap = _Leap(self._host.monotonic(), from_offset)
        self._offset = hosts if abs(theirs - hosts) <= 1.0 else theirs
        log.warning("using the time of the Nomad servers ahead_of_this_host=%.0fs", self._offset - hosts)
