"""Set operations on time, using sorted lists of disjoint intervals. Pure."""

import math
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

OPEN = math.inf
"""The end value of an ongoing interval."""


class Interval(NamedTuple):
    """From *start* to *end*, in Unix seconds."""

    start: float
    end: float

    @property
    def seconds(self) -> float:
        """The length, which is infinite while the interval goes on."""
        return self.end - self.start


def union(intervals: Iterable[Interval]) -> list[Interval]:
    """Return the time that any of *intervals* covers."""
    found: list[Interval] = []
    for interval in sorted(intervals):
        if found and interval.start <= found[-1].end:
            if interval.end > found[-1].end:
                found[-1] = Interval(found[-1].start, interval.end)
        else:
            found.append(interval)
    return found


def at_least(number: int, owners: Iterable[Iterable[Interval]]) -> list[Interval]:
    """Return the time that *number* of the *owners* cover at once."""
    if number == 1:
        return union(chain.from_iterable(owners))
    intervals = [interval for owned in owners for interval in union(owned)]
    starts = sorted(interval.start for interval in intervals)
    ends = sorted(interval.end for interval in intervals)
    # After the kth end, *number* are left only once k + *number* have started.
    return union(Interval(start, end) for start, end in zip(starts[number - 1 :], ends, strict=False) if start < end)


def without(intervals: Iterable[Interval], holes: Sequence[Interval]) -> list[Interval]:
    """Return the time of *intervals* that *holes* do not cover."""
    found = []
    for start, end in intervals:
        rest = start
        for hole in holes:
            if hole.end > rest and hole.start < end:
                if hole.start > rest:
                    found.append(Interval(rest, hole.start))
                rest = hole.end
        if rest < end:
            found.append(Interval(rest, end))
    return found


def overlap(intervals: Sequence[Interval], others: Sequence[Interval]) -> list[Interval]:
    """Return the time that both cover."""
    return without(intervals, without(intervals, others))
