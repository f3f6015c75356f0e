"""The recent failures of a group that the warnings count: crash loops, restart loops and out-of-memory kills. Pure."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

from telemetry.jobs.intervals import OPEN, Interval, union, without
from telemetry.jobs.policies.durations import (
    FOLLOW_SECONDS,
    LOOP_GAP_SECONDS,
    LOOP_RESTARTS,
    OOM_SECONDS,
    SLOW_TEMPLATE_LOOP_SECONDS,
    TEMPLATE_LOOP_SECONDS,
    WELL_SECONDS,
)
from telemetry.jobs.policies.new_exits import exits_since_change
from telemetry.jobs.timeline.model import ObservedAllocation, Restart, Timeline
from telemetry.nomad.diagnosis import AFTER_WORK, BY_TEMPLATE, Failure
from telemetry.nomad.job_bodies import TaskGroup

NEW_EXITS = 3
"""A task that had never exited before a change warns at this many exits with code 0."""


@dataclass(slots=True)
class Streak:
    """Consecutive failures in one slot of a group, across replacement allocations."""

    failed: int
    last: Failure
    first_at: float = 0.0


class Loop(NamedTuple):
    """Restarts of a task that no person requested, each soon after the last."""

    first_at: float
    last_at: float
    task: str
    reason: str = BY_TEMPLATE
    restarts: int = 1

    @property
    def seconds(self) -> float:
        """The time from its first to its last restart."""
        return self.last_at - self.first_at

    @property
    def is_by_template(self) -> bool:
        """Whether templates requested the restarts."""
        return self.reason == BY_TEMPLATE

    @property
    def is_of_exits(self) -> bool:
        """Whether the task has exited with code 0 each time."""
        return self.reason == AFTER_WORK


class LoopKey(NamedTuple):
    """Tasks that each restart once, or a token and the template that follows it, make no loop."""

    allocation: str
    task: str
    reason: str


class Failures(NamedTuple):
    """The failures that still count."""

    streaks: Mapping[str, Streak] = {}
    """By slot."""
    loops: Mapping[str, Loop] = {}
    """The restarts by templates that are up to `LOOP_GAP_SECONDS` apart, by allocation."""
    oom_kills: Sequence[float] = ()
    slow_loops: Mapping[LoopKey, Loop] = {}
    """The restarts that are up to `WELL_SECONDS` apart. Neither kind of loop has restarts that are normal work."""
    repeated: Mapping[LoopKey, Loop] = {}
    """The same as *slow_loops*, with the restarts that are normal work."""

    @property
    def worst_streak(self) -> Streak | None:
        """The longest streak."""
        return max(self.streaks.values(), key=lambda streak: (streak.failed, streak.last), default=None)

    @property
    def loop(self) -> Loop | None:
        """The loop that began first. A few slow restarts by a template are normal, and do not count."""
        slow = (loop for loop in self.slow_loops.values() if not loop.is_by_template or _is_lasting(loop))
        return min((*self.loops.values(), *slow), default=None)

    @property
    def lasting_loop(self) -> Loop | None:
        """The first loop that is long enough for a warning."""
        fast = (loop for loop in self.loops.values() if loop.seconds >= TEMPLATE_LOOP_SECONDS)
        return min((*fast, *filter(_is_lasting, self.slow_loops.values())), default=None)


def _is_lasting(slow: Loop) -> bool:
    if slow.is_by_template:
        return slow.seconds >= SLOW_TEMPLATE_LOOP_SECONDS
    return slow.restarts >= (NEW_EXITS if slow.is_of_exits else LOOP_RESTARTS)


NO_FAILURES = Failures()


def failures_of(
    timeline: Timeline, last: Failures, *, reported_until: float, now: float, upstream_changed_at: float = 0.0
) -> Failures:
    """Return the failures that count *now*. An alert that has ended has reported those before *reported_until*.

    *upstream_changed_at* is when a service that the templates read was last deployed, scaled or moved.
    """
    if not any(each.faults.failures or each.faults.restarts for each in timeline.allocations):
        return NO_FAILURES
    loops = {}
    slow_loops = {}
    repeated = {}
    followed_until = upstream_changed_at + FOLLOW_SECONDS
    for allocation in timeline.wanted:
        by_template = [restart for restart in allocation.faults.restarts if restart.is_by_template]
        if loop := _loop(by_template, last.loops.get(allocation.id), LOOP_GAP_SECONDS, now, after=followed_until):
            loops[allocation.id] = loop
        for key, restarts in _automatic_restarts(allocation).items():
            if loop := _loop(restarts, last.repeated.get(key), WELL_SECONDS, now):
                repeated[key] = loop
            if restarts[-1].is_after_work:
                is_fault = key in last.slow_loops or exits_since_change(timeline.allocations, key.task)
                normal_until = 0.0 if is_fault else OPEN
            else:
                normal_until = _normal_until(restarts[-1], timeline.spec, followed_until)
            if loop := _loop(restarts, last.slow_loops.get(key), WELL_SECONDS, now, after=normal_until):
                slow_loops[key] = loop
    all_failures = (failure for allocation in timeline.allocations for failure in allocation.faults.failures)
    kills = (failure.seconds for failure in all_failures if failure.is_out_of_memory)
    return Failures(
        streaks=_streaks(timeline, reported_until, now) if timeline.spec.Count else {},
        loops=loops,
        slow_loops=slow_loops,
        repeated=repeated,
        oom_kills=tuple(at for at in kills if now - at < OOM_SECONDS),
    )


def _normal_until(restart: Restart, spec: TaskGroup, followed_until: float) -> float:
    """Return until when occasional restarts like this one are normal work."""
    if not restart.is_by_template:
        return 0.0
    task = spec.task(restart.task)
    templates = [each for each in (task.Templates if task else None) or () if each.ChangeMode == "restart"]
    return OPEN if templates and all(each.reads_only_variables for each in templates) else followed_until


def unbroken_runs(allocation: ObservedAllocation) -> list[Interval]:
    """Return the runs of an allocation. A planned restart does not interrupt one."""
    gaps = (Interval(run.end, later.start) for run, later in pairwise(allocation.ran))
    return union([*allocation.ran, *(gap for gap in gaps if allocation.was_restarted_at(gap.start))])


def _streaks(timeline: Timeline, reported_until: float, now: float) -> dict[str, Streak]:
    slots: dict[str, list[ObservedAllocation]] = defaultdict(list)
    for allocation in timeline.allocations:
        slots[allocation.slot].append(allocation)
    streaks = {}
    for slot, allocations in slots.items():
        if _is_filled(allocations):
            since = max(reported_until, _last_well_at(allocations, now))
            if streak := _streak(allocations, since):
                streaks[slot] = streak
    return streaks


def _is_filled(slot: Sequence[ObservedAllocation]) -> bool:
    """Return whether Nomad still wants an allocation in the slot."""
    newest = max(slot, key=lambda allocation: allocation.created_at)
    return bool(newest.replacement) or any(each.desired == "run" and not each.end.is_collected for each in slot)


def _last_well_at(slot: Sequence[ObservedAllocation], now: float) -> float:
    """Return when the slot had last run long enough to reset its count, or 0."""
    runs = [Interval(run.start, min(run.end, now)) for allocation in slot for run in unbroken_runs(allocation)]
    # A sidecar may fail while the main tasks keep running, so every failure interrupts a run.
    failure_times = sorted(failure.seconds for allocation in slot for failure in allocation.faults.failures)
    unbroken = without(runs, [Interval(at, at) for at in failure_times])
    return max((run.start + WELL_SECONDS for run in unbroken if run.seconds >= WELL_SECONDS), default=0.0)


def _streak(slot: Sequence[ObservedAllocation], since: float) -> Streak | None:
    """Count each allocation's task that failed most often. Four tasks that each end once are one failure."""
    count = 0
    earliest = []
    latest = []
    for allocation in slot:
        recent = [failure for failure in allocation.faults.failures if failure.seconds >= since]
        if recent:
            count += max(Counter(failure.task for failure in recent).values())
            earliest.append(recent[0].seconds)
            latest.append(recent[-1])
    return Streak(count, max(latest), min(earliest)) if count else None


def _automatic_restarts(allocation: ObservedAllocation) -> dict[LoopKey, list[Restart]]:
    found = defaultdict(list)
    for restart in allocation.faults.restarts:
        if not restart.is_by_person:
            found[LoopKey(allocation.id, restart.task, restart.reason)].append(restart)
    return found


def _loop(
    restarts: Sequence[Restart], loop: Loop | None, gap_seconds: float, now: float, *, after: float = 0.0
) -> Loop | None:
    """Continue the known *loop*, which may have begun before the oldest restart on the timeline. It begins *after* a time."""
    if loop is not None and loop.first_at <= after:
        loop = None
    for restart in restarts:
        if restart.at <= after:
            continue
        if loop is None or restart.at - loop.last_at > gap_seconds:
            loop = Loop(restart.at, restart.at, restart.task, restart.reason)
        elif restart.at > loop.last_at:
            loop = Loop(loop.first_at, restart.at, restart.task, restart.reason, loop.restarts + 1)
    if loop is None or loop.first_at == loop.last_at or now - loop.last_at > gap_seconds:
        return None
    return loop
