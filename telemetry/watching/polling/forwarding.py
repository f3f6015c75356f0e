"""Limits the connections that requests about clients occupy on a server.

A server accepts 100 connections from one host. It forwards some requests to a client, and keeps their connections until
that client answers or its session ends, even if the caller has given up. So a request that timed out still counts.
"""

import logging
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager

from telemetry.apis.nomad_api import ApiFailure, ApiNotAsked, ApiUnreachable
from telemetry.shared.clock import Clock

AT_ONCE = 25
ABANDONED_MAX = 20
"""With the requests under way, the probes occupy at most 45 connections, and the eight lanes of checks at most 28."""
HELD_SECONDS = 45.0
"""A server pings each client's session every 30 s, and ends it after 10 s without an answer."""
_PAUSE_SECONDS = 5.0

log = logging.getLogger(__name__)


class Forwarding:
    """The requests that each server still holds. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self.blocked: set[str] = set()
        """The servers for which a policy or a proxy has answered the last probe of a client."""
        self._clock = clock
        self._lock = threading.Lock()
        self._turns = defaultdict[str, threading.Semaphore](lambda: threading.Semaphore(AT_ONCE))
        self._abandoned = defaultdict[str, list[tuple[str, float]]](list)

    def turn(self, server: str) -> threading.Semaphore:
        """Return the semaphore to hold while a connection to *server* is open."""
        with self._lock:
            return self._turns[server]

    def block(self, server: str, error: ApiFailure) -> None:
        """Add *server* to `blocked`, and log *error* if it is new there."""
        with self._lock:
            if server in self.blocked:
                return
            self.blocked.add(server)
        log.warning("cannot probe clients through /v1/client/stats server=%s error=%r", server, str(error)[:200])

    def is_full(self, server: str) -> bool:
        """Return whether *server* must get no further request that may hang."""
        return len(self._held(server)) >= ABANDONED_MAX

    def is_frozen(self, server: str, client: str) -> bool:
        """Return whether *client* has just timed out again. The growing pause leaves room for the other clients."""
        times = [at for each, at in self._held(server) if each == client]
        return bool(times) and self._clock.monotonic() < times[-1] + _PAUSE_SECONDS * (len(times) - 1)

    @contextmanager
    def counting(self, server: str, client: str) -> Iterator[None]:
        """Count the block's request to *client* if it gets no answer."""
        try:
            yield
        except ApiUnreachable as error:
            if not (error.is_refused or isinstance(error, ApiNotAsked)):
                with self._lock:
                    self._abandoned[server].append((client, self._clock.monotonic()))
            raise

    def _held(self, server: str) -> list[tuple[str, float]]:
        oldest = self._clock.monotonic() - HELD_SECONDS
        with self._lock:
            self._abandoned[server] = [each for each in self._abandoned[server] if each[1] > oldest]
            return list(self._abandoned[server])
