"""The interface through which agent components record metrics.

Labels are a tuple of values in the order of `Metric.labels`, which is cheap for the caller. The registry raises
immediately if the number of values is wrong.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Protocol

from telemetry.catalogue.metric import Metric
from telemetry.shared.clock import Clock


class Recorder(Protocol):
    """Takes observations from any thread; never blocks for longer than a dictionary update."""

    def add(self, metric: Metric, amount: float = 1.0, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Increase a counter by *amount*, which is not negative; the first call creates the series."""

    def set(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Set a gauge; it expires 60 s after the last call."""

    def observe(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Add one observation, in the unit of the metric, to a sample or a histogram."""


@contextmanager
def timed(recorder: Recorder, metric: Metric, clock: Clock, expansion: str = "") -> Iterator[None]:
    """Observe how many milliseconds the block takes, even if it raises."""
    began = clock.monotonic()
    try:
        yield
    finally:
        recorder.observe(metric, (clock.monotonic() - began) * 1000, expansion=expansion)


class NullRecorder:
    """Discards all values. For components used outside an agent."""

    __slots__ = ()

    def add(self, metric: Metric, amount: float = 1.0, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Discard an increment."""

    def set(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Discard a value."""

    def observe(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Discard an observation."""
