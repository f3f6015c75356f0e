"""The values behind one series: what a counter, a gauge and a sample hold, and how each becomes lines.

Times are indexes of windows, see `telemetry.shared.windows`, except `updated`, which is monotonic seconds. Values may
be recorded from any thread; everything else is for one thread at a time, which the registry's lock sees to.
"""

import math
from abc import ABC, abstractmethod
from bisect import bisect_left
from collections import deque
from functools import lru_cache
from itertools import accumulate
from typing import Generic, TypeVar

from telemetry.catalogue.metric import OPTIONAL_LABELS, Metric
from telemetry.metrics import exposition
from telemetry.metrics.exposition import COMMON, Row, float32, format_value
from telemetry.shared.windows import NOMADS_FRAME, QUANTILES, Frame, Sketch, Tally, quantiles

T = TypeVar("T", bound=Tally)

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
        """Made when it is first shown, which is not where it was first set."""
        self._shown: tuple[float | None, Row] = (None, "")

    def row(self, _window: int) -> Row:
        """Return the one line."""
        return self.row_of(self.value)

    def row_of(self, value: float) -> Row:
        """Return the line for *value*, in any thread; a gauge with Nomad's name is rounded to float32, as a Nomad does."""
        shown, row = self._shown
        if value != shown:
            if not self._prefix:
                self._prefix = exposition.prefix(self._name, self.labels)
            # The common ones are whole, and nothing to be rounded.
            text = COMMON.get(value) or format_value(float32(value) if self._name.startswith("nomad_") else value)
            row = self._prefix + text
            self._shown = value, row
        return row


@lru_cache(maxsize=64)
def _order(labels: Labels) -> tuple[int | str, ...]:
    return len(labels), *(value for _, value in labels)


class _Windowed(ABC, Generic[T]):
    """Totals since birth and the windows that anybody reads: Nomad's are those of the last 20 s.

    Recording appends to `tally.values` without a lock; `settle` brings the totals up to date with what was appended.
    A thread that was held up between looking at `tally` and appending finds its value settled all the same, as long as
    it was for less than 10 s.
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
        """The last update, once it is so old that nothing can change what is printed but another one."""
        self.labels = labels
        self.order = _order(labels)
        self.updated = now
        self.total = 0.0
        self.count = 0
        self.tally = make(-frame.kept_windows)
        self.tallies: deque[T] = deque((self.tally,), frame.kept_windows + 1)
        self._open = [self.tally]
        """Those to which a thread that was held up may still append."""

    def row(self, window: int) -> Row:
        """Return the lines as they are in *window*."""
        updated = self.updated
        if updated != self._rests_since:
            self.settle()
            self._row = self._read(window)
            # Whoever records says when before it appends. What belongs to the newest tally is there by now, if that is old.
            if self.tally.index <= window - self._quiet and updated < self.tally.until:
                self._rests_since = updated
        return self._row

    @abstractmethod
    def _read(self, window: int) -> Row:
        """Return the lines from what is settled."""

    def settle(self) -> None:
        """Add to the totals what was appended since the last time."""
        for tally in self._open:
            many = len(tally.values)
            if many > tally.settled:
                self._take(tally.values[tally.settled : many])
                tally.settled = many
        if self._open[0].index < self.tally.index - self._quiet:
            self._open = [tally for tally in self._open if tally.index >= self.tally.index - self._quiet]

    def _printed(self, *values: float) -> Row:
        """Return a line for each value: those of the last time while nothing changed, as is so with most series."""
        if values != self._shown:
            self._shown = values
            self._row = exposition.format_row(self._pattern, values)
        return self._row

    def _take(self, fresh: list[float]) -> None:
        self.total += sum(fresh)
        self.count += len(fresh)

    def turn(self, window: int, until: float) -> T:
        """Begin the tally of *window*, which is over at *until*, unless another thread has, and return it."""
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
    """A sum since its birth."""

    __slots__ = ()

    def __init__(self, name: str, labels: Labels, now: float, frame: Frame = NOMADS_FRAME) -> None:
        super().__init__(Tally, (exposition.prefix(name, labels),), labels, now, frame)

    def _read(self, _window: int) -> Row:
        return self._printed(self.total)


class Sample(_Windowed[Sketch]):
    """Sum and count since its birth, and quantiles of the last 10 s."""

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
    """Observations since its birth, counted by the first of the rising *bounds* that is not below them."""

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
    """Return the labels of a series by name, in the order they are printed; *host* is a label of its own when given.

    Optional labels without a value are left out, as a Nomad does; at the end they need not be given. A metric that is `labelled_by_job` may be given more:
    name and value in turn.

    Raises ValueError when there are not as many values as the metric has labels.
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
    """Remembered for a moment: the series of a new job, or of a new allocation, have the same labels."""
    own = len(names)
    more = values[own:]
    pairs = [
        (label, value) for label, value in zip(names, values, strict=False) if value or label not in OPTIONAL_LABELS
    ]
    pairs += zip(more[::2], more[1::2], strict=True)
    if host is not None:
        pairs.append(("host", host))
    return tuple(sorted(pairs))
