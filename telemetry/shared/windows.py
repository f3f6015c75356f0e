"""Recent observations: a tally for the JSON view and a sketch for the quantiles.

A window covers 2 s. Quantiles use the current window and the previous four, so the last 8 to 10 s. The JSON view reads
the five windows of one 10 s interval. Other intervals are also divided into whole windows: see `Frame`. Pure: the
caller passes the window index.

Recording only appends to a list, which is cheap. Values are aggregated when the list is full or is read. Quantiles are
exact below 128 values in 2 s, and within 1 % above that.

Source: client_golang summary.go (MaxAge 10 s in 5 age buckets), go-metrics inmem.go (AggregateSample). The sketch is
DDSketch's mapping (Masson, Rim, Lee, VLDB 2019): buckets whose bounds grow by a constant factor.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Self

WINDOW_SECONDS = 2.0
INTERVAL_WINDOWS = 5
"""Windows in the 10 s over which quantiles are read, and in one interval of the JSON view."""

VALUES_MAX = 128
"""Maximum raw values kept per window. That is 1 kB, and a quiet cluster records fewer than 64 a second."""

RELATIVE_ERROR = 0.01
_GAMMA = (1 + RELATIVE_ERROR) / (1 - RELATIVE_ERROR)
_SCALE = 1 / math.log(_GAMMA)
_MIDDLE = 2 / (1 + _GAMMA)
_NOT_POSITIVE = -(1 << 30)
"""The bucket for zero and negative values. It sorts below the bucket of the smallest positive float."""

QUANTILES = (0.5, 0.9, 0.99)
_NOTHING = (math.nan, math.nan, math.nan)

_QUANTILES_SECONDS = INTERVAL_WINDOWS * WINDOW_SECONDS


@dataclass(frozen=True, slots=True)
class Frame:
    """How time is divided into windows. The defaults are Nomad's.

    Quantiles cover `quantile_windows` windows, and one interval of the JSON view covers `interval_windows`.
    `intervals_kept` is the number of retained intervals, including the current one.
    """

    interval_seconds: float = INTERVAL_WINDOWS * WINDOW_SECONDS
    interval_windows: int = INTERVAL_WINDOWS
    quantile_windows: int = INTERVAL_WINDOWS
    intervals_kept: int = 6

    def __post_init__(self) -> None:
        if self.interval_seconds <= 0 or min(self.quantile_windows, self.interval_windows, self.intervals_kept) < 1:
            raise ValueError(f"{self}: windows must take time, and each view must read at least one")

    @classmethod
    def of(cls, interval_seconds: float, retention_seconds: float) -> Self:
        """Return the frame for this interval and retention, which must both be positive.

        Windows get the longest length up to 2 s that divides the interval evenly. Quantiles cover as many whole windows
        as fit into 10 s.
        """
        windows = math.ceil(interval_seconds / WINDOW_SECONDS)
        kept = max(1, int(retention_seconds / interval_seconds))
        return cls(interval_seconds, windows, max(1, int(_QUANTILES_SECONDS * windows / interval_seconds)), kept)

    def window(self, seconds: float) -> int:
        """Return the index of the window that contains the Unix time *seconds*."""
        # Multiply first, so that rounding errors cannot start an interval one window late.
        return int(seconds * self.interval_windows / self.interval_seconds)

    def begins(self, window: int) -> float:
        """Return the start of *window* in Unix seconds."""
        return window * self.interval_seconds / self.interval_windows

    @property
    def kept_windows(self) -> int:
        """How many windows before the current one are needed: the last finished interval began two intervals ago."""
        return 2 * max(self.interval_windows, self.quantile_windows)


NOMADS_FRAME = Frame()


class Tally:
    """One window's count, sum, sum of squares, minimum and maximum, plus the values not yet aggregated.

    *until* is the window's end in monotonic seconds. Any thread may append to `values`, because appends are atomic.
    Nothing else is thread-safe.
    """

    __slots__ = ("count", "high", "index", "low", "settled", "squares", "total", "until", "values")

    def __init__(self, index: int, until: float = -math.inf) -> None:
        self.index = index
        self.until = until
        self.values: list[float] = []
        self.settled = 0
        """How many of `values` are in the totals of the series already; see `telemetry.metrics.series`."""
        self.count = 0
        self.total = 0.0
        self.squares = 0.0
        self.low = math.inf
        self.high = -math.inf

    def fold(self) -> None:
        """Aggregate the settled values and remove them from the list.

        Values appended after the last `settle` stay, or they would never reach the series' totals.
        """
        values = self.values[: self.settled]
        if values:
            del self.values[: self.settled]
            self.settled = 0
            self.work_in(values)

    def work_in(self, values: list[float]) -> None:
        """Add *values*, which must not be empty, to the aggregates."""
        self.count += len(values)
        self.total += sum(values)
        self.squares += sum([value * value for value in values])
        self.low = min(self.low, *values)
        self.high = max(self.high, *values)

    @property
    def stddev(self) -> float:
        """The sample standard deviation of the aggregated values, or 0 for fewer than two."""
        if self.count < 2:
            return 0.0
        spread = self.count * self.squares - self.total * self.total
        return math.sqrt(max(0.0, spread) / (self.count * (self.count - 1)))


class Sketch(Tally):
    """A tally that folds its values into buckets as well, for quantiles with a relative error of 1 %."""

    __slots__ = ("buckets",)

    def __init__(self, index: int, until: float = -math.inf) -> None:
        super().__init__(index, until)
        self.buckets: dict[int, int] = {}

    def work_in(self, values: list[float]) -> None:
        """Add *values*, which must not be empty, to the aggregates and the buckets."""
        super().work_in(values)
        _count_into(self.buckets, values)


def _count_into(buckets: dict[int, int], values: Iterable[float]) -> None:
    log, ceil = math.log, math.ceil
    for value in values:
        bucket = ceil(log(value) * _SCALE) if value > 0 else _NOT_POSITIVE
        buckets[bucket] = buckets.get(bucket, 0) + 1


def merged(windows: Iterable[Tally], first: int, last: int) -> Tally | None:
    """Return the windows with an index from *first* to *last* as one tally, or None when they hold no value."""
    result = Tally(first)
    for window in windows:
        if first <= window.index <= last:
            result.values += window.values
            result.count += window.count
            result.total += window.total
            result.squares += window.squares
            result.low = min(result.low, window.low)
            result.high = max(result.high, window.high)
    if result.values:
        result.work_in(result.values)
    return result if result.count else None


def quantiles(windows: Sequence[Sketch], now_index: int, many: int = INTERVAL_WINDOWS) -> tuple[float, ...]:
    """Return the quantiles 0.5, 0.9 and 0.99 of the last *many* windows up to *now_index*; NaN when they are empty.

    Each is the value at its rank, never beyond the least and greatest value seen.
    """
    oldest = now_index - many
    values: list[float] = []
    folded = False
    for window in reversed(windows):
        if window.index <= oldest:
            break
        values += window.values
        if window.count:
            folded = True
    if folded:
        return _estimate([window for window in windows if window.index > oldest], values)
    if not values:
        return _NOTHING
    values.sort()
    median, ninety, ninety_nine = _places(len(values))
    return values[median], values[ninety], values[ninety_nine]


@cache
def _places(count: int) -> tuple[int, int, int]:
    """Return the quantiles' indexes in *count* sorted values. The cache stays small, because long lists are folded."""
    median, ninety, ninety_nine = (math.ceil(quantile * count) - 1 for quantile in QUANTILES)
    return median, ninety, ninety_nine


def _estimate(windows: Iterable[Sketch], values: list[float]) -> tuple[float, ...]:
    buckets: dict[int, int] = {}
    low, high, count = math.inf, -math.inf, len(values)
    for window in windows:
        low, high, count = min(low, window.low), max(high, window.high), count + window.count
        for bucket, weight in window.buckets.items():
            buckets[bucket] = buckets.get(bucket, 0) + weight
    if values:
        low, high = min(low, *values), max(high, *values)
        _count_into(buckets, values)
    found = []
    seen = 0
    ordered = iter(sorted(buckets.items()))
    value = low
    for quantile in QUANTILES:
        rank = math.ceil(quantile * count)
        while seen < rank:
            bucket, weight = next(ordered)
            seen += weight
            value = low if bucket == _NOT_POSITIVE else min(high, max(low, _MIDDLE * _GAMMA**bucket))
        found.append(value)
    return tuple(found)
