"""Set operations on time, using sorted lists of disjoint spans. Pure."""

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

OPEN = math.inf
"""The end value of an ongoing span."""


class Span(NamedTuple):
    """From *start* to *end*, in Unix seconds."""

    start: float
    end: float

    @property
    def seconds(self) -> float:
        """The length, which is infinite while the span goes on."""
        return self.end - self.start


def union(spans: Iterable[Span]) -> list[Span]:
    """Return the time that any of *spans* covers."""
    found: list[Span] = []
    for span in sorted(spans):
        if found and span.start <= found[-1].end:
            found[-1] = Span(found[-1].start, max(found[-1].end, span.end))
        else:
            found.append(span)
    return found


def without(spans: Iterable[Span], holes: Sequence[Span]) -> list[Span]:
    """Return the time of *spans* that *holes* do not cover."""
    found = []
    for start, end in spans:
        rest = start
        for hole in holes:
            if hole.end > rest and hole.start < end:
                if hole.start > rest:
                    found.append(Span(rest, hole.start))
                rest = hole.end
        if rest < end:
            found.append(Span(rest, end))
    return found


def overlap(spans: Sequence[Span], others: Sequence[Span]) -> list[Span]:
    """Return the time that both cover."""
    return without(spans, without(spans, others))
