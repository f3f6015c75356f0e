"""Cancellable waits, so that an interrupted drill does not wait for its alerts to resolve."""

import threading
from collections.abc import Callable

from telemetry.shared.clock import Clock

POLL_SECONDS = 0.2


class Stopped(Exception):
    """The drill was stopped. Handlers must clean up and re-raise."""


class Pause:
    """A sleep that any number of threads can share. `stop` makes every wait raise Stopped."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._stopped = threading.Event()

    def __call__(self, seconds: float) -> None:
        """Sleep for *seconds*; raise Stopped if the drill is stopped before or during the sleep."""
        if self._stopped.wait(max(seconds, 0.0)):
            raise Stopped

    def until[T](self, ask: Callable[[], T], seconds: float) -> T | None:
        """Poll *ask* and return its first truthy result; None after a timeout of *seconds*."""
        deadline = self._clock.monotonic() + seconds
        while not (answer := ask()):
            if self._clock.monotonic() >= deadline:
                return None
            self(POLL_SECONDS)
        return answer

    def stop(self) -> None:
        """End every wait, present and future."""
        self._stopped.set()

    @property
    def is_stopped(self) -> bool:
        """Whether `stop` was called."""
        return self._stopped.is_set()
