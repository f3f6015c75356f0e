"""Tells a task that has begun to exit with code 0 after a change from a worker that does so by design. Pure."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from telemetry.jobs.intervals import OPEN, Interval
from telemetry.jobs.policies.durations import SKEW_SECONDS
from telemetry.jobs.timeline.model import ObservedAllocation


class _Exit(NamedTuple):
    at: float
    version: int
    ran_seconds: float


def exits_since_change(allocations: Sequence[ObservedAllocation], task: str) -> bool:
    """Return whether *task* had never exited until a new version or a template restarted it, and exits since then.

    The run before the change must have been longer than each run after it. Otherwise its exit may not have been due.
    """
    exits = [each for allocation in allocations for each in _exits(allocation, task)]
    if not exits or any(allocation.faults.may_lack_restarts for allocation in allocations):
        return False
    first = min(exits)
    longest = max(each.ran_seconds for each in exits)
    changed = (run for allocation in allocations for run in _ended_by_change(allocation, task, first.version))
    return any(run.start < first.at - first.ran_seconds and run.seconds > longest for run in changed)


def _exits(allocation: ObservedAllocation, task: str) -> Iterator[_Exit]:
    for restart in allocation.faults.restarts:
        if restart.task == task and restart.is_after_work:
            run = _run_until(allocation, task, restart.at)
            yield _Exit(restart.at, allocation.version, run.seconds if run else OPEN)


def _ended_by_change(allocation: ObservedAllocation, task: str, exiting_version: int) -> Iterator[Interval]:
    """Yield the runs that a template or an update has ended."""
    for restart in allocation.faults.restarts:
        if restart.task == task and restart.is_by_template and (run := _run_until(allocation, task, restart.at)):
            yield run
    runs = allocation.tasks.runs.get(task, ())
    if runs and runs[-1].end != OPEN and allocation.version < exiting_version:
        yield runs[-1]


def _run_until(allocation: ObservedAllocation, task: str, moment: float) -> Interval | None:
    runs = allocation.tasks.runs.get(task, ())
    return next((run for run in runs if abs(run.end - moment) <= SKEW_SECONDS), None)
