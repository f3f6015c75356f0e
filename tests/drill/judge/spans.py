"""Sets of times, as sorted intervals that do not touch."""

import math
from collections.abc import Iterable, Iterator

Span = tuple[float, float]


class Spans:
    """An immutable set of times. Empty intervals are dropped, and overlapping ones are joined."""

    def __init__(self, spans: Iterable[Span] = ()) -> None:
        joined: list[Span] = []
        for start, end in sorted(span for span in spans if span[0] < span[1]):
            if joined and start <= joined[-1][1]:
                joined[-1] = joined[-1][0], max(end, joined[-1][1])
            else:
                joined.append((start, end))
        self._spans = tuple(joined)

    def __iter__(self) -> Iterator[Span]:
        return iter(self._spans)

    def __bool__(self) -> bool:
        return bool(self._spans)

    def __or__(self, other: Spans) -> Spans:
        return Spans((*self, *other))

    def __and__(self, other: Spans) -> Spans:
        return Spans((max(a, c), min(b, d)) for a, b in self for c, d in other)

    def __sub__(self, other: Spans) -> Spans:
        edges = [-math.inf, *(edge for span in other for edge in span), math.inf]
        return self & Spans(zip(edges[::2], edges[1::2], strict=True))

    @property
    def seconds(self) -> float:
        """The total length."""
        return sum(end - start for start, end in self)

    @property
    def end(self) -> float:
        """The latest time; minus infinity if there is none."""
        return self._spans[-1][1] if self._spans else -math.inf

    def within(self, start: float, end: float) -> Spans:
        """Return the part between *start* and *end*."""
        return self & Spans([(start, end)])

    def has(self, time: float) -> bool:
        """Return whether *time* is in the set."""
        return any(start <= time <= end for start, end in self)

    def moved(self, starts: float, ends: float) -> Spans:
        """Return the set with *starts* seconds added to each start, and *ends* to each end."""
        return Spans((start + starts, end + ends) for start, end in self)

    def after(self, time: float, seconds: float) -> float:
        """Return the time *seconds* after *time*, not counting time inside these spans."""
        for start, end in self:
            if end <= time:
                continue
            if start - time >= seconds:
                break
            seconds -= max(start - time, 0.0)
            time = end
        return time + seconds


def union(parts: Iterable[Spans]) -> Spans:
    """Return the times that are in any of *parts*."""
    return Spans(span for part in parts for span in part)
