"""A clock synced to a region's servers, for comparison with Nomad's timestamps. It advances with the monotonic clock."""

import logging
import math
import threading
from statistics import median_low

from telemetry.shared.clock import Clock

log = logging.getLogger(__name__)

SKEW_SECONDS = 2.0
"""A smaller difference is ignored, because the header `Date` has whole seconds."""
ANSWER_SECONDS = 1.0
"""Slower responses are not used to set the clock."""
KEPT_SECONDS = 30.0
FIRST_SECONDS = 2.5
"""How long the judges wait at startup for every server to report its time."""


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

    def _step(self, theirs: float, hosts: float) -> None:
        if self.is_set:
            self._latest = max(self._latest, self.wall())
        self._offset = hosts if abs(theirs - hosts) <= 1.0 else theirs
        log.warning("using the time of the Nomad servers ahead_of_this_host=%.0fs", self._offset - hosts)
