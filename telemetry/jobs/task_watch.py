"""Confirms with a client's own measurements that the tasks of an allocation keep running. Pure.

On an overloaded cluster, task updates reach the servers late, and they list a task in a crash loop as running. The client
measures only the tasks that run, at an interval that no API tells. So a task has ended if others were measured twice since.

A new client also says whether any task of the allocation runs, so the other tasks of the allocation are enough. An older
one does not, so its host is used too. That can delay an end: a busy client measures its host more often than its tasks.
"""

import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

import msgspec

from telemetry.alerting.health import RECOVERED_SECONDS
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.nomad.job_bodies import NANOSECONDS
from telemetry.shared.nomad_version import ordered

WATCH_SECONDS = 20.0
"""Less than a recovery takes, so that the watch does not delay one that is reported in time."""
STEP_SECONDS_MAX = 10.0
"""A longer time between two answers counts only as this long."""
DOUBT_SECONDS = 360.0
"""After this long without a task that has ended, the servers are believed. A driver can stop measuring a task that runs."""
LATE_SECONDS = 2.0
"""A task's measurement can be this much later than its interval. Docker needs a second or two for one."""
_TELLS_ENDS_FROM = "1.11.3"
"""The oldest version on which `AllocationStats.Timestamp` is known to leave out the tasks that have ended."""


def tells_ends(version: str) -> bool:
    """Return whether the statistics of a client show that no task of an allocation runs. False for an unknown version."""
    return ordered(version) >= ordered(_TELLS_ENDS_FROM)


class RecoveringAllocation(NamedTuple):
    """An allocation that the servers list as running, and that is about to end a page."""

    id: str
    namespace: str
    node: str
    main_tasks: Collection[str]
    started_at: float
    failed_at: float

    @classmethod
    def of(cls, allocation: ObservedAllocation, namespace: str) -> RecoveringAllocation:
        """Return what the watch needs to know about *allocation*."""
        return cls(
            id=allocation.id,
            namespace=namespace,
            node=allocation.node,
            main_tasks=tuple(allocation.tasks.runs),
            started_at=allocation.started_at,
            failed_at=allocation.last_failure_at,
        )


class Measured(msgspec.Struct, frozen=True):
    """When a client last measured its host or a task."""

    Timestamp: int = 0


class AllocationStats(msgspec.Struct, frozen=True):
    """The body of /v1/client/allocation/ID/stats. *Tasks* keeps the last measurement of a task that has ended."""

    Timestamp: int = 0
    """The latest measurement of a task that runs, or 0 if none does. See `tells_ends`."""
    Tasks: Mapping[str, Measured] | None = None


@dataclass(slots=True)
class HostRounds:
    """When a client has measured its host, on its own clock. *asked_at* is in monotonic seconds."""

    asked_at: float = -math.inf
    last: float = 0.0
    longest_gap: float = 0.0

    @property
    def due_since(self) -> float:
        """A task that runs has been measured after this time; 0 if unknown. The factor covers a host without a quiet time."""
        return self.last - 2 * self.longest_gap if self.longest_gap else 0.0

    def record(self, measured_at: float, now: float) -> None:
        """Take the time of the host's latest measurement. After a pause between two answers, rounds may be missing."""
        if self.last and now - self.asked_at <= STEP_SECONDS_MAX:
            self.longest_gap = max(self.longest_gap, measured_at - self.last)
        self.asked_at, self.last = now, measured_at


class _Sign(Enum):
    RUNS = auto()
    """Nothing speaks against the servers. That includes a client that measures nothing."""
    OVERDUE = auto()
    ENDED = auto()


@dataclass(slots=True)
class TaskWatch:
    """The watch over one allocation since its last reported failure. Its times are monotonic seconds."""

    asked_at: float
    doubted_at: float
    """When the watch began, or a task was last seen to have ended."""
    left_seconds: float = WATCH_SECONDS
    is_running: bool = False
    is_measured: bool = False
    measured_at: dict[str, float] = field(default_factory=dict)
    """The last measurement of each task, on the client's clock."""
    due_since: float = 0.0
    """The latest measurement that another one of the same task has followed. Each task that runs was measured after it."""

    @property
    def is_confirmed(self) -> bool:
        """Whether the allocation may end a page."""
        return (self.is_running and self.left_seconds <= 0) or self.asked_at - self.doubted_at >= DOUBT_SECONDS

    def record(
        self, allocation: RecoveringAllocation, stats: AllocationStats | None, due_since: float, now: float
    ) -> None:
        """Take the client's answer, or None without one. *due_since* is that of its `HostRounds`, or 0 if it `tells_ends`."""
        if stats is not None:
            self._note_rounds(stats)
        sign = None if stats is None else self._sign(allocation, stats, max(due_since, self.due_since))
        if sign is _Sign.RUNS and self.is_running:
            self.left_seconds -= min(now - self.asked_at, STEP_SECONDS_MAX)
        if sign in {_Sign.OVERDUE, _Sign.ENDED}:
            self.left_seconds = RECOVERED_SECONDS
        if sign is _Sign.ENDED:
            self.doubted_at = now
        self.is_running = sign is _Sign.RUNS
        self.is_measured = self.is_measured or bool(stats and stats.Tasks)
        self.asked_at = now

    def _note_rounds(self, stats: AllocationStats) -> None:
        for name, measured in (stats.Tasks or {}).items():
            at, before = measured.Timestamp / NANOSECONDS, self.measured_at.get(name, 0.0)
            if at > before:
                self.due_since, self.measured_at[name] = max(self.due_since, before), at

    def _sign(self, allocation: RecoveringAllocation, stats: AllocationStats, due_since: float) -> _Sign:
        tasks = stats.Tasks or {}
        if not tasks:
            return _Sign.OVERDUE if self.is_measured else _Sign.RUNS
        if not stats.Timestamp:
            return _Sign.ENDED
        measured_at = (tasks[name].Timestamp / NANOSECONDS for name in allocation.main_tasks if name in tasks)
        is_overdue = any(max(at, allocation.started_at) < due_since - LATE_SECONDS for at in measured_at if at)
        return _Sign.OVERDUE if is_overdue else _Sign.RUNS
