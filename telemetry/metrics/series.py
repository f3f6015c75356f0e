"""The stored values of counters, gauges and samples, and their exposition lines.

Times are window indexes (see `telemetry.shared.windows`), except `updated`, which is monotonic seconds. Any thread may
record values. All other operations need the registry's lock.
"""

import math
from abc import ABC, abstractmethod
from bisect import bisect_left
from collections import deque
from functools import lru_cache
from itertools import accumulate

from telemetry.catalogue.metric import OPTIONAL_LABELS, Metric
from telemetry.metrics import exposition
from telemetry.metrics.exposition import COMMON, Row, float32, format_value
from telemetry.shared.windows import NOMADS_FRAME, QUANTILES, Frame, Sketch, Tally, quantiles

Labels = tuple[tuple[str, str], ...]


class Gauge:
    """The last value that was set."""

    __slots__ = ("_name", "_prefix", "_shown", "labels", "order", "updated", "value")

    def __init__(self, name: str, labels: Labels, now: float, _frame: Frame = NOMADS_FRAME) -> None:
        self.labels = labels
        self.order = _order(labels)
        self.updated = now
        self.value = 0.0
        self._name = name
        self._prefix = ""
        """Built at the first scrape, to keep that work out of the recording thread."""
        self._shown: tuple[float | None, Row] = (None, "")

    def row(self, _window: int) -> Row:
        """Return the gauge's line."""
        return self.row_of(self.value)

    def row_of(self, value: float) -> Row:
        """Return the line for *value*. Thread-safe. A `nomad_*` gauge is rounded to float32, as in Nomad."""
        shown, row = self._shown
        if value != shown:
            if not self._prefix:
                self._prefix = exposition.prefix(self._name, self.labels)
            # The common values are small integers and need no rounding.
            text = COMMON.get(value) or format_value(float32(value) if self._name.startswith("nomad_") else value)
            row = self._prefix + text
            self._shown = value, row
        return row


@lru_cache(maxsize=64)
def _order(labels: Labels) -> tuple[int | str, ...]:
    return len(labels), *(value for _, value in labels)


class _Windowed[T: Tally](ABC):
    """Lifetime totals and recent windows. With Nomad's settings, the windows cover the last 20 s.

    Recording appends to `tally.values` without a lock, and `settle` adds those values to the totals. If a thread stalls
    for less than 10 s between reading `tally` and appending, its value is still counted.
    """

    __slots__ = (
        "_open", "_pattern", "_quiet", "_rests_since", "_row", "_shown",
        "count", "labels", "order", "tallies", "tally", "total", "updated",
    )  # fmt: skip

    def __init__(self, make: type[T], prefixes: tuple[str, ...], labels: Labels, now: float, frame: Frame) -> None:
        self._pattern = exposition.pattern(prefixes)
        self._shown: tuple[float, ...] = ()
        self._row: Row = ""
        self._quiet = frame.quantile_windows
        self._rests_since = math.nan
        """The time of the last update, set once the series is idle and only a new update can change its lines."""
        self.labels = labels
        self.order = _order(labels)
        self.updated = now
        self.total = 0.0
        self.count = 0
        self.tally = make(-frame.kept_windows)
        self.tallies: deque[T] = deque((self.tally,), frame.kept_windows + 1)
        self._open = [self.tally]
        """The tallies that a stalled thread may still append to."""

    def row(self, window: int) -> Row:
        """Return the lines as they are in *window*."""
        updated = self.updated
        if updated != self._rests_since:
            self.settle()
            self._row = self._read(window)
            # Writers set `updated` before they append. Once the newest tally is old, all its values have arrived.
            if self.tally.index <= window - self._quiet and updated < self.tally.until:
                self._rests_since = updated
        return self._row

    @abstractmethod
    def _read(self, window: int) -> Row:
        """Return the lines for the settled values."""

    def settle(self) -> None:
        """Add newly appended values to the totals."""
        for tally in self._open:
            many = len(tally.values)
            if many > tally.settled:
                self._take(tally.values[tally.settled : many])
                tally.settled = many
        if self._open[0].index < self.tally.index - self._quiet:
            self._open = [tally for tally in self._open if tally.index >= self.tally.index - self._quiet]

    def _printed(self, *values: float) -> Row:
        """Return a line for each value. Reuse the previous lines if nothing changed, which is true of most series."""
        if values != self._shown:
            self._shown = values
            self._row = exposition.format_row(self._pattern, values)
        return self._row

    def _take(self, fresh: list[float]) -> None:
        self.total += sum(fresh)
        self.count += len(fresh)

    def turn(self, window: int, until: float) -> T:
        """Return the tally of *window*, which ends at *until*. Create it unless another thread already has."""
        if self.tally.index != window:
            self.settle()
            self.tally = type(self.tally)(window, until)
            self.tallies.append(self.tally)
            self._open.append(self.tally)
        return self.tally

    def fold(self, tally: Tally) -> None:
        """Shrink a tally that has grown long."""
        self.settle()
        tally.fold()


class Counter(_Windowed[Tally]):
    """A cumulative sum."""

    __slots__ = ()

    def __init__(self, name: str, labels: Labels, now: float, frame: Frame = NOMADS_FRAME) -> None:
        super().__init__(Tally, (exposition.prefix(name, labels),), labels, now, frame)

    def _read(self, _window: int) -> Row:
        return self._printed(self.total)


class Sample(_Windowed[Sketch]):
    """A cumulative sum and count, with the quantiles of the last 10 s."""

    __slots__ = ()

    def __init__(self, name: str, labels: Labels, now: float, frame: Frame = NOMADS_FRAME) -> None:
        prefixes = (
            *(exposition.prefix(name, (*labels, ("quantile", str(q)))) for q in QUANTILES),
            exposition.prefix(f"{name}_sum", labels),
            exposition.prefix(f"{name}_count", labels),
        )
        super().__init__(Sketch, prefixes, labels, now, frame)

    def _read(self, window: int) -> Row:
        """Return three quantiles, NaN without observations, then sum and count."""
        return self._printed(*quantiles(self.tallies, window, self._quiet), self.total, self.count)


class Histogram(_Windowed[Tally]):
    """Cumulative observation counts in buckets. *bounds* are the inclusive upper bounds, ascending."""

    __slots__ = ("_bounds", "_counts")

    def __init__(
        self, name: str, labels: Labels, now: float, frame: Frame = NOMADS_FRAME, *, bounds: tuple[float, ...]
    ) -> None:
        printed = [*(format_value(bound).rstrip() for bound in bounds), "+Inf"]
        prefixes = (
            *(exposition.prefix(f"{name}_bucket", (*labels, ("le", bound))) for bound in printed),
            exposition.prefix(f"{name}_sum", labels),
            exposition.prefix(f"{name}_count", labels),
        )
        super().__init__(Tally, prefixes, labels, now, frame)
        self._bounds = bounds
        self._counts = [0] * (len(bounds) + 1)

    def _read(self, _window: int) -> Row:
        """Return how many observations were at most each bound, then sum and count."""
        return self._printed(*accumulate(self._counts), self.total, self.count)

    def _take(self, fresh: list[float]) -> None:
        super()._take(fresh)
        for value in fresh:
            self._counts[bisect_left(self._bounds, value)] += 1


Series = Gauge | Counter | Sample | Histogram


def named_labels(metric: Metric, values: tuple[str, ...], host: str | None) -> Labels:
    """Return a series' labels as sorted (name, value) pairs. *host*, if given, adds the label `host`.

    Empty optional labels are omitted, as in Nomad, and trailing ones need not be passed. A `labelled_by_job` metric
    accepts extra labels as alternating names and values.

    Raises ValueError if the number of values does not match the metric's labels.
    """
    own = len(metric.labels)
    more = values[own:]
    if not OPTIONAL_LABELS.issuperset(metric.labels[len(values) :]) or (
        more and (not metric.labelled_by_job or len(more) % 2)
    ):
        raise ValueError(f"metric {metric.name!r} has the labels {metric.labels}, but was given the values {values}")
    return _named(metric.labels, values, host)


@lru_cache(maxsize=64)
def _named(names: tuple[str, ...], values: tuple[str, ...], host: str | None) -> Labels:
    """Pair names with values. Cached, because the series of a new job or allocation share their labels."""
    own = len(names)
    more = values[own:]
    pairs = [
        (label, value) for label, value in zip(names, values, strict=False) if value or label not in OPTIONAL_LABELS
    ]
    pairs += zip(more[::2], more[1::2], strict=True)
    if host is not None:
        pairs.append(("host", host))
    return tuple(sorted(pairs))
