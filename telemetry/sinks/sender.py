"""A sink that accepts values from any thread without blocking, and sends them from a background thread.

Values wait in a bounded queue for the next flush, at most 0.1 s. If the queue is full or the receiver is unreachable,
values are dropped and counted. After a failure, the sink waits 5 s, resolves the name again and retries. Each change in
reachability is logged once.

Source: go-metrics statsd.go and statsite.go (flushMetrics, pushMetric), which drop values silently.
"""

import logging
import threading
from collections import deque
from collections.abc import Callable
from typing import Protocol

from telemetry.sinks.channel import Channel, Connect
from telemetry.sinks.lines import Line, Series, can_be_said, packets

FLUSH_SECONDS = 0.1
"""Source: go-metrics flushInterval."""

RETRY_TURNS = 50
"""Flushes to skip after an error, 5 s in total. Source: the same wait in go-metrics."""

QUEUE_MAX = 65_536
"""A leader with 5,000 jobs sets 35,000 gauges in one collection.

go-metrics queues only 4,096, but its sender runs in parallel. Ours must wait for the recording threads to release the
GIL.
"""

PROOF_TURNS = 2
"""Successful flushes needed before a receiver counts as reachable again.

The kernel accepts a write to a closed port or connection, and reports the error only on the next write.
"""

CLOSE_SECONDS = 1.0
"""Time limit for the final flush when the agent stops."""


class Sink(Protocol):
    """Takes the values of series as they are recorded."""

    def line(self, series: Series) -> Line:
        """Return the line format for *series*."""

    def push(self, line: Line, value: float) -> None:
        """Accept one value without blocking."""


class Sender:
    """Sends to one receiver. `push` is thread-safe; only the thread from `start` may call `turn`."""

    def __init__(
        self, name: str, connect: Connect, line: Callable[[Series], Line], logger: logging.Logger | None = None
    ) -> None:
        self.name = name
        self._connect = connect
        self._line = line
        self._logger = logger or logging.getLogger(f"telemetry.{name}")
        self._queue: deque[tuple[Line, float]] = deque()
        self._channel: Channel | None = None
        self._pause = 0
        self._reachable = True
        self._turns_well = 0
        self._dropped = 0
        # Re-entrant, because a finalizer may record a value while the lock is held.
        self._counting = threading.RLock()
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None

    def line(self, series: Series) -> Line:
        """Return the line format for *series*."""
        return self._line(series)

    def push(self, line: Line, value: float) -> None:
        """Queue one value without blocking. If the queue is full, drop and count the value."""
        if len(self._queue) < QUEUE_MAX:
            self._queue.append((line, value))
        else:
            self._lose(1)

    def start(self) -> None:
        """Begin to send."""
        self._thread = threading.Thread(target=self._run, name=f"sink-{self.name}", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Flush the queue for at most a second, and stop."""
        self._stopping.set()
        if self._thread is not None:
            self._thread.join(CLOSE_SECONDS)

    @property
    def dropped(self) -> int:
        """How many values were lost."""
        return self._dropped

    def turn(self) -> None:
        """Send the queued values, or drop them while the receiver is unreachable."""
        waiting = [self._queue.popleft() for _ in range(len(self._queue))]
        if self._pause:
            self._pause -= 1
            self._lose(len(waiting))
            return
        unsent = len(waiting)
        try:
            if self._channel is None:
                self._channel = self._connect()
            texts = [line.text(value) for line, value in waiting if can_be_said(value)]
            unsent = len(texts)
            for packet, lines in packets(texts):
                self._channel.send(packet)
                unsent -= lines
        except OSError as error:
            self._lose(unsent)
            self._failed(error)
            return
        self._turns_well += bool(texts)
        if not self._reachable and self._turns_well >= PROOF_TURNS:
            self._reachable = True
            self._logger.info("telemetry is sent again: sink=%s", self.name)

    def _run(self) -> None:
        while not self._stopping.wait(FLUSH_SECONDS):
            self._turn_whatever_comes()
        self._turn_whatever_comes()
        if self._channel is not None:
            self._channel.close()

    def _turn_whatever_comes(self) -> None:
        try:
            self.turn()
        except Exception:  # keep the thread alive: a dead sink would look like an idle one
            self._logger.exception("sink failed, retrying in 5 s", extra={"sink": self.name})
            self._pause = RETRY_TURNS

    def _failed(self, error: OSError) -> None:
        if self._channel is not None:
            self._channel.close()
            self._channel = None
        self._pause = RETRY_TURNS
        self._turns_well = 0
        if self._reachable:
            self._reachable = False
            self._logger.warning(
                "cannot reach the sink, so metrics are dropped; retrying every 5 s: sink=%s reason=%s",
                self.name, error,
            )  # fmt: skip

    def _lose(self, many: int) -> None:
        if many:
            with self._counting:
                self._dropped += many
