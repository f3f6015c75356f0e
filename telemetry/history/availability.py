"""The availability of jobs, and the runs of batch jobs, as callers of `JobHistory` get them. Pure.

Only exceptions are stored. A job is up whenever its namespace was seen and no interval says otherwise. Time that was
not seen is unknown, so a crash of `serve` or a denied token can never count as up. It counts as down where task
events prove that afterwards. Times are Unix seconds.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from enum import Enum, IntEnum
from itertools import accumulate, pairwise
from typing import NamedTuple

import msgspec

from telemetry.jobs.intervals import Interval, union, without

KEPT_SECONDS = 30 * 86_400.0
SERVING_TYPES = frozenset({"service", "system", ""})
"""The types of job that have an availability. A job that Outrider could never read has no type."""


class AvailabilityState(Enum):
    """The present state of a job, worst first. The value is stored, and shown to people."""

    DOWN = "down"
    FAILED = "last run failed"
    MISSED = "missed a run"
    UNKNOWN = "unknown"
    STARTING = "has not served yet"
    UP = "up"
    OK = "ok"
    """A batch job that has neither failed its last run nor missed one."""
    OFF = "scaled to zero"
    GONE = "stopped"
    """Stopped, purged or collected."""


class IntervalKind(IntEnum):
    """Why a job was not up. Where intervals overlap, the lowest value counts. The value is stored."""

    DOWN = 1
    UNKNOWN = 2
    OFF = 3
    PROVEN_DOWN = 4
    """Task events show that the job was down. It counts as `DOWN`, also in time that was not seen."""


_DOWN, _OFF = IntervalKind.DOWN.value, IntervalKind.OFF.value
"""Plain numbers, because looking up a member of an enum would dominate the loop over all intervals."""


class Times(msgspec.Struct, frozen=True, gc=False):
    """How a period divides. Time that is off counts neither as up nor as down."""

    up_seconds: float = 0.0
    down_seconds: float = 0.0
    unknown_seconds: float = 0.0
    off_seconds: float = 0.0

    @property
    def availability(self) -> float | None:
        """The share of the time up or down in which the job was up, from 0 to 1; None if there was no such time."""
        counted = self.up_seconds + self.down_seconds
        return self.up_seconds / counted if counted else None


class JobAvailability(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One job in one period. A batch job is never up or down."""

    namespace: str
    job: str
    team: str
    type: str
    """service, system, batch, sysbatch, periodic or parameterized; "" if the job could never be read."""
    state: AvailabilityState
    up_seconds: float
    down_seconds: float
    unknown_seconds: float
    off_seconds: float
    availability: float | None
    planned_seconds: float = 0.0
    """The part of the up time in which a deployment or a drain replaced a group."""
    outages: int = 0
    slices: tuple[Times, ...] = ()
    """Equal parts of the period, the oldest first."""


class Outage(msgspec.Struct, frozen=True):
    """A time in which a group of a job was down."""

    start: float
    end: float | None
    """None while it lasts."""
    down_seconds: float
    """The part of it that Outrider saw or that task events prove, within the period that was asked for."""


class JobPeriod(NamedTuple):
    """One job in one period, with the times of its outages and of its planned interruptions."""

    job: JobAvailability
    down: list[Interval]
    planned: list[Interval]
    """A deployment or a drain has replaced a group successfully. That counts as up time."""


class Outcome(Enum):
    """The result of a run. The value is stored, and shown to people."""

    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    KILLED = "killed"
    MISSED = "missed"
    STOPPED = "stopped"
    """Stopped by a person, which is neither a success nor a failure."""


FAILURES = (Outcome.FAILED, Outcome.KILLED, Outcome.MISSED)


class StoredRun(msgspec.Struct, frozen=True):
    """A run of a batch job. A missed run has the time at which it was due, and no end."""

    launched_at: float
    ended_at: float | None
    result: Outcome
    reason: str = ""


class JobRuns(msgspec.Struct, frozen=True):
    """The last runs of a job, the newest first. *last_success* is when the last successful run ended."""

    runs: tuple[StoredRun, ...] = ()
    last_success: float | None = None
    next_launch: float | None = None


class FailedRuns(msgspec.Struct, frozen=True):
    """How many runs of a job failed, were killed or were missed in a period, and the last of them."""

    namespace: str
    job: str
    team: str
    count: int
    last: StoredRun


StoredInterval = tuple[int, float, float]
"""An `IntervalKind`, a start and an end."""


class Period:
    """Divides the time between the first and the last of *edges*, of which *seen* was seen."""

    def __init__(self, seen: Iterable[Interval], edges: Sequence[float]) -> None:
        intervals = union(seen)
        self._edges = edges
        self._starts, self._ends = [each.start for each in intervals], [each.end for each in intervals]
        self._sums = [0.0, *accumulate(end - start for start, end in intervals)]
        self._marks = [self._seen_before(edge) for edge in edges]
        self._up = [self._without_intervals(*each) for each in pairwise(edges)]
        self._all = self._without_intervals(edges[0], edges[-1])

    def seen_seconds(self, start: float, end: float) -> float:
        """Return how much of the time from *start* to *end* was seen within the period."""
        return max(0.0, min(self._seen_before(end), self._marks[-1]) - max(self._seen_before(start), self._marks[0]))

    def up_seconds_in(self, parts: Sequence[Interval], intervals: Iterable[StoredInterval]) -> float:
        """Return how much of *parts* was up time for a job with these *intervals*."""
        if not parts:
            return 0.0
        not_up = union(Interval(start, end) for _, start, end in intervals)
        return sum(self.seen_seconds(*part) for part in without(union(parts), not_up))

    def existed_from(self, first_seen: float) -> float:
        """Return the earliest time in the period at which a job may have existed.

        A job that was there when the view began may have been submitted at any time after the previous view.
        """
        index = bisect_right(self._starts, first_seen) - 1
        if index >= 0 and self._starts[index] == first_seen:
            first_seen = self._ends[index - 1] if index else 0.0
        return max(first_seen, self._edges[0])

    def divided(
        self, intervals: Iterable[StoredInterval], existed_from: float = 0.0
    ) -> tuple[Times, tuple[Times, ...]]:
        """Return the times of the period and of each slice. *intervals* are disjoint.

        Before *existed_from*, the time that was not seen is off instead of unknown.
        """
        total, slices = self._with_intervals(intervals)
        if existed_from <= self._edges[0] or not self._all.unknown_seconds:
            return total, slices
        total = self._off_before(existed_from, total, self._edges[0], self._edges[-1])
        parts = zip(slices, pairwise(self._edges), strict=True)
        return total, tuple(self._off_before(existed_from, times, *edges) for times, edges in parts)

    def _off_before(self, moment: float, times: Times, start: float, end: float) -> Times:
        if moment <= start or not times.unknown_seconds:
            return times
        unseen = self._without_intervals(start, min(end, moment)).unknown_seconds
        unknown = max(0.0, round(times.unknown_seconds - unseen, 3))
        return Times(times.up_seconds, times.down_seconds, unknown, times.off_seconds + unseen)

    def _with_intervals(self, intervals: Iterable[StoredInterval]) -> tuple[Times, tuple[Times, ...]]:
        # Positions count only the seconds that were seen, so an interval takes nothing from unseen time.
        marks, slices, total = self._marks, self._up.copy(), self._all
        first, last, is_sliced = marks[0], marks[-1], len(slices) > 1
        for kind, start, end in intervals:
            at = first if start <= self._edges[0] else self._seen_before(start)
            until = last if end >= self._edges[-1] else self._seen_before(end)
            if at < until:
                total = _moved(total, kind, until - at)
            while is_sliced and at < until:
                index = bisect_right(marks, at)
                step = min(until, marks[index])
                slices[index - 1], at = _moved(slices[index - 1], kind, step - at), step
        return total, tuple(slices) if is_sliced else (total,)

    def _without_intervals(self, start: float, end: float) -> Times:
        seen = self.seen_seconds(start, end)
        return Times(seen, 0.0, max(0.0, round(end - start - seen, 3)))

    def _seen_before(self, moment: float) -> float:
        index = bisect_right(self._starts, moment)
        beyond = self._ends[index - 1] - moment if index else 0.0
        return self._sums[index] - beyond if beyond > 0 else self._sums[index]


def _moved(times: Times, kind: int, seconds: float) -> Times:
    """Return *times* with *seconds* of its up time moved to *kind*."""
    up = times.up_seconds - seconds
    if up < 0.001:
        up = 0.0  # A rounding error must not give an availability to a job that was never up.
    if kind == _DOWN:
        return Times(up, times.down_seconds + seconds, times.unknown_seconds, times.off_seconds)
    if kind == _OFF:
        return Times(up, times.down_seconds, times.unknown_seconds, times.off_seconds + seconds)
    return Times(up, times.down_seconds, times.unknown_seconds + seconds, times.off_seconds)


def disjoint(intervals: list[StoredInterval]) -> list[StoredInterval]:
    """Return *intervals* without overlaps. They are usually in order and disjoint already."""
    last = -1.0
    for _, start, end in intervals:
        if start <= last:
            break
        last = end
    else:
        return intervals
    found: list[StoredInterval] = []
    taken: list[Interval] = []
    for kind in IntervalKind:
        if of_kind := union(Interval(start, end) for each, start, end in intervals if each == kind):
            found += ((kind, *interval) for interval in without(of_kind, taken))
            taken = union((*taken, *of_kind))
    return found
