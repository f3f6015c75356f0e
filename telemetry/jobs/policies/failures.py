"""The recent failures of a group that the warnings count: crash loops, template loops and out-of-memory kills. Pure."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from telemetry.jobs.intervals import Interval, without
from telemetry.jobs.policies.durations import LOOP_GAP_SECONDS, OOM_SECONDS, WELL_SECONDS
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline
from telemetry.nomad.diagnosis import Failure


@dataclass(slots=True)
class Streak:
    """Consecutive failures in one slot of a group, across replacement allocations."""

    failed: int
    last: Failure


class Loop(NamedTuple):
    """Restarts of a task by its templates, each soon after the last."""

    first_at: float
    last_at: float
    task: str


class Failures(NamedTuple):
    """The failures that still count."""

    streaks: Mapping[str, Streak] = {}
    """By slot."""
    loops: Mapping[str, Loop] = {}
    """By allocation."""
    oom_kills: Sequence[float] = ()

    @property
    def worst_streak(self) -> Streak | None:
        """The longest streak."""
        return max(self.streaks.values(), key=lambda streak: (streak.failed, streak.last), default=None)

    @property
    def loop(self) -> Loop | None:
        """The loop that began first."""
        return min(self.loops.values(), default=None)


NO_FAILURES = Failures()


def failures_of(timeline: Timeline, last: Failures, *, reported_until: float, now: float) -> Failures:
    """Return the failures that count *now*. A page has reported those before *reported_until*."""
    if not any(each.faults.failures or each.faults.restarts for each in timeline.allocations):
        return NO_FAILURES
    loops = {}
    for allocation in timeline.wanted:
        if loop := _loop(allocation, last.loops.get(allocation.id), now):
            loops[allocation.id] = loop
    all_failures = (failure for allocation in timeline.allocations for failure in allocation.faults.failures)
    kills = (failure.seconds for failure in all_failures if failure.is_out_of_memory)
    return Failures(
        streaks=_streaks(timeline, reported_until, now) if timeline.spec.Count else {},
        loops=loops,
        oom_kills=tuple(at for at in kills if now - at < OOM_SECONDS),
    )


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
    runs = [Interval(run.start, min(run.end, now)) for allocation in slot for run in allocation.ran]
    # A sidecar may fail while the main tasks keep running, so every failure interrupts a run.
    failure_times = sorted(failure.seconds for allocation in slot for failure in allocation.faults.failures)
    unbroken = without(runs, [Interval(at, at) for at in failure_times])
    return max((run.start + WELL_SECONDS for run in unbroken if run.seconds >= WELL_SECONDS), default=0.0)


def _streak(slot: Sequence[ObservedAllocation], since: float) -> Streak | None:
    """Count each allocation's task that failed most often. Four tasks that each end once are one failure."""
    count = 0
    latest = []
    for allocation in slot:
        recent = [failure for failure in allocation.faults.failures if failure.seconds >= since]
        if recent:
            count += max(Counter(failure.task for failure in recent).values())
            latest.append(recent[-1])
    return Streak(count, max(latest)) if count else None


def _loop(allocation: ObservedAllocation, loop: Loop | None, now: float) -> Loop | None:
    """Continue the known *loop*, which may have begun before the oldest restart on the timeline."""
    for restart in allocation.faults.restarts:
        if not restart.is_by_template:
            continue
        if loop is None or restart.at - loop.last_at > LOOP_GAP_SECONDS:
            loop = Loop(restart.at, restart.at, restart.task)
        elif restart.at > loop.last_at:
            loop = Loop(loop.first_at, restart.at, restart.task)
    if loop is None or loop.first_at == loop.last_at or now - loop.last_at > LOOP_GAP_SECONDS:
        return None
    return loop
