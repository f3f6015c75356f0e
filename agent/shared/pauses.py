"""Keeps Python's garbage collector and background work from holding up an agent.

No thread runs while the collector looks for cycles. Checking everything takes half a second on a server with 50,000
jobs, and a leader would lose its lease. The state has no cycles, so each object is checked once while it is young, and
then frozen. An object that becomes part of a cycle later, such as one of a refused request, stays in memory until the
process is much larger than its state explains. Only then is everything checked again.

Source: Python's documentation of `gc`, `set_threshold` and `freeze`.
"""

import gc
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from telemetry.metrics.process import memory_bytes
from telemetry.shared.clock import Clock

_THRESHOLDS = (2500, 0, 0)
"""A full collection follows about 7,500 new long-lived objects, and checks only those. Few young collections come in
between: every write copies parts of the tables, and most of these copies are gone after a few more writes."""

_GROWTH, _GROWTH_BYTES = 1.25, 64 * 1024 * 1024
"""How much the process must grow, as a factor and as a minimum in bytes, before everything is checked again."""

_ITEM_BYTES = 32 * 1024
"""Memory allowed for each item of the state. A small job needs about 10 kB, and a simulated client 13 kB."""

_WORK_SECONDS, _REST_SECONDS = 0.0003, 0.001
"""Background work runs in short turns, because every write waits for the interpreter many times."""


class Aside:
    """Freezes objects that survive a full collection, and unfreezes all of them after unexplained memory growth.

    `items` says how large the server's state is.
    """

    def __init__(self) -> None:
        self.items: Callable[[], int] = lambda: 0
        self._most_items = 0
        self._first_limit = self._limit = 0.0
        self._looks_at_all = True

    def __call__(self, phase: str, info: dict[str, int]) -> None:
        """Handle a collection; called by `gc.callbacks`."""
        if phase != "stop" or info["generation"] != 2:
            return
        try:
            resident, items = memory_bytes()[1], self.items()
        except RecursionError:
            return  # The collection interrupted a parser deep in nested input. The next one makes up for it.
        # Use the peak, because a process keeps its memory when its state shrinks.
        self._most_items = max(self._most_items, items)
        if self._looks_at_all:
            self._limit = _GROWTH * resident + _GROWTH_BYTES
            self._first_limit = self._first_limit or self._limit
            self._looks_at_all = False
        elif resident > max(self._limit, self._first_limit + _ITEM_BYTES * self._most_items):
            self._looks_at_all = True
            gc.unfreeze()
            return
        gc.freeze()


def keep_short() -> Aside:
    """Freeze all objects of this process, and from now on those that survive a full collection."""
    aside = Aside()
    gc.callbacks.append(aside)
    gc.set_threshold(*_THRESHOLDS)
    gc.freeze()
    return aside


@contextmanager
def unchecked() -> Iterator[None]:
    """Freeze the block's new objects (a loaded state, modules) without collecting. Does nothing before `keep_short`."""
    if not any(isinstance(callback, Aside) for callback in gc.callbacks):
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


class Rests:
    """Makes a background thread sleep for three quarters of the time. Call it between small steps."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._due = clock.monotonic() + _WORK_SECONDS
        self._never = threading.Event()

    def __call__(self) -> None:
        """Sleep if the thread has worked for long enough."""
        if self._clock.monotonic() >= self._due:
            self._never.wait(_REST_SECONDS)
            self._due = self._clock.monotonic() + _WORK_SECONDS


def forget_frames(error: BaseException) -> None:
    """Free the local variables of the functions that *error* passed through. Log it first: its traceback is lost.

    An error that one of those variables refers to is a cycle, and can keep megabytes of a refused request in memory.
    Causes can form a cycle too, if a stored error is raised again `from` a later one.
    """
    cause: BaseException | None = error
    seen: set[int] = set()
    while cause is not None and id(cause) not in seen:
        seen.add(id(cause))
        cause.__traceback__ = None
        cause = cause.__cause__ or cause.__context__
