"""Gives a reason to each part of the time between two runs of a group. Pure."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from telemetry.jobs.intervals import OPEN, Interval, at_least, overlap, without
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.group import Minimum
from telemetry.jobs.timeline.model import Reason, StatusInterval
from telemetry.jobs.timeline.replacements import FailedReplacement, Replacements
from telemetry.nomad.defaults import STEADY_SECONDS


def labelled(periods: Iterable[Interval], reason: Reason) -> list[StatusInterval]:
    """Return an interval for each period that is not empty."""
    return [StatusInterval(start, end, reason) for start, end in periods if start < end]


class _Stop(NamedTuple):
    """Nomad stopped the last serving allocations on purpose."""

    at: float
    allocations: Sequence[ObservedAllocation]


class Gaps:
    """Explains the gaps of one group, oldest first. *broken_at* are the times at which a passing check began to fail."""

    def __init__(
        self,
        allocations: Sequence[ObservedAllocation],
        broken_at: Sequence[float],
        replacements: Replacements,
        minimum: Minimum,
    ) -> None:
        self.failed_replacements: dict[float, FailedReplacement] = {}
        """For the start of each explained gap, the first replacement of its rollout or drain that failed."""
        self._allocations = allocations
        self._broken_at = broken_at
        self._replacements = replacements
        self._minimum = minimum
        self._last_stop: _Stop | None = None
        self._served_until: dict[float, list[ObservedAllocation]] = defaultdict(list)
        for allocation in allocations:
            for run in allocation.served:
                self._served_until[run.end].append(allocation)

    def after_unknown_end(self, gap: Interval) -> list[StatusInterval]:
        """Explain the time before the first run, or after a run whose end Nomad has forgotten."""
        # Nomad reschedules only an allocation that has failed.
        recent = (each for each in self._allocations if each.created_at >= self._minimum.since)
        if any(each.is_rescheduled and not each.end.has_vanished for each in recent):
            return labelled([gap], Reason.TASK_FAILED)
        return self._until_failure(gap, Reason.STARTING, self._served_until[gap.start])

    def after_run(self, gap: Interval) -> list[StatusInterval]:
        """Explain a gap by what ended the run before it."""
        ended = self._served_until[gap.start]
        if any(each.end.has_vanished and each.changed_at == gap.start for each in ended):
            return self.after_unknown_end(gap)
        stopped = [allocation for allocation in ended if allocation.was_stopped_at(gap.start)]
        if stopped:
            self._last_stop = _Stop(gap.start, stopped)
            return self._after_stop(gap, stopped)
        if self._last_stop and self._is_old_crash_loop(self._last_stop, gap.start):
            intervals = self._after_stop(Interval(self._last_stop.at, gap.end), self._last_stop.allocations)
            return [
                interval._replace(start=max(interval.start, gap.start))
                for interval in intervals
                if interval.end > gap.start
            ]
        self._last_stop = None
        return labelled([gap], _failure_reason(ended, gap))

    def after_last_stop(self, among: Collection[str]) -> list[StatusInterval]:
        """Explain the time since Nomad last stopped one of these allocations on purpose, as if it had served."""
        ran = [each for each in self._allocations if each.id in among and each.ran]
        stopped = [each for each in ran if each.was_stopped_at(each.ran[-1].end)]
        if not stopped:
            return []
        last = max(stopped, key=lambda each: each.ran[-1].end)
        return sorted(self._after_stop(Interval(last.ran[-1].end, OPEN), [last]))

    def _is_old_crash_loop(self, stop: _Stop, until: float) -> bool:
        """Return whether the run that ended at *until* was only a short attempt in a slot that was broken at *stop*."""
        ignored = _broken_slots(self._allocations, stop.at) - {each.slot for each in stop.allocations}
        runs = [(each.slot, run) for each in self._allocations for run in each.served if run.start < until <= run.end]
        return bool(runs) and all(slot in ignored and run.seconds < STEADY_SECONDS for slot, run in runs)

    def _after_stop(self, gap: Interval, stopped: Sequence[ObservedAllocation]) -> list[StatusInterval]:
        is_migrated = any(allocation.is_migrated for allocation in stopped)
        return self._until_failure(gap, Reason.DRAIN if is_migrated else Reason.UPDATE, stopped)

    def _until_failure(
        self, gap: Interval, reason: Reason, stopped: Sequence[ObservedAllocation]
    ) -> list[StatusInterval]:
        """Give *reason* to the time in which a new allocation was placed and may still have worked."""
        slots = {allocation.slot for allocation in stopped}
        new = [allocation for allocation in self._allocations if _is_new(allocation, gap.start, slots)]
        failed_at = min(self._replacement_failed_at(gap, stopped), self._group_failed_at(gap, new, slots))
        failed_at = min(max(gap.start, failed_at), gap.end)
        until_failure = [Interval(gap.start, failed_at)]
        placed = self._enough_placed(new)
        return [
            *labelled(overlap(until_failure, placed), reason),
            *labelled(without(until_failure, placed), Reason.NOT_PLACED),
            *labelled([Interval(failed_at, gap.end)], Reason.START_FAILED),
        ]

    def _enough_placed(self, new: Sequence[ObservedAllocation]) -> list[Interval]:
        """Return when the group would have had its minimum, had the *new* allocations started at once."""
        placed = {allocation.id: [_time_placed(allocation)] for allocation in new}
        others = [each.served for each in self._allocations if each.id not in placed and self._minimum.number > 1]
        return at_least(self._minimum.number, [*placed.values(), *others])

    def _replacement_failed_at(self, gap: Interval, stopped: Sequence[ObservedAllocation]) -> float:
        """Return when a replacement of the present rollout or drain first failed. That can be before the gap."""
        failure = self._replacements.first_failure(stopped, gap.start)
        if failure is None:
            return OPEN
        self.failed_replacements[gap.start] = failure
        return failure.at

    def _group_failed_at(self, gap: Interval, new: Sequence[ObservedAllocation], freed_slots: set[str]) -> float:
        """Return when anything else broke during the gap. A slot that was broken before it does not count."""
        ignored = _broken_slots(self._allocations, gap.start) - freed_slots if freed_slots else set()
        times = list(self._broken_at)
        times += (
            failure.seconds
            for allocation in self._allocations
            if allocation.slot not in ignored
            for failure in allocation.faults.failures
        )
        failures = [at for at in times if at >= gap.start]
        for allocation in new:
            if allocation.slot not in ignored:
                failures.append(allocation.failed_at)
            if allocation.is_wanted:
                failures.append(allocation.tasks.blocked_at)
        return min(failures, default=OPEN)


def _broken_slots(allocations: Sequence[ObservedAllocation], moment: float) -> set[str]:
    """Return the slots in which a task had failed before *moment*, and in which nothing ran then."""
    failed = {each.slot for each in allocations if each.faults.failures and each.faults.failures[0].seconds < moment}
    running = {each.slot for each in allocations if any(run.start <= moment <= run.end for run in each.ran)}
    return failed - running


def _is_new(allocation: ObservedAllocation, moment: float, freed_slots: set[str]) -> bool:
    """Return whether the allocation was still to start at *moment*, or was starting in one of the *freed_slots*."""
    if allocation.failed_at < moment:
        return False
    if not allocation.ran or allocation.ran[0].start >= moment:
        return True
    is_starting = not allocation.is_canary and allocation.healthy_at > moment
    return is_starting and allocation.slot in freed_slots and allocation.ran[-1].end > moment


def _time_placed(allocation: ObservedAllocation) -> Interval:
    if allocation.is_wanted:
        return Interval(allocation.created_at, OPEN)
    ends = [allocation.created_at, allocation.changed_at, *(run.end for run in allocation.ran)]
    return Interval(allocation.created_at, max(ends))


def _failure_reason(ended: Sequence[ObservedAllocation], gap: Interval) -> Reason:
    """Return why a run ended that Nomad did not stop on purpose. The *ended* allocations served until then."""
    if not ended:
        return Reason.CHECKS_FAIL
    allocation = ended[0]
    is_last_run = allocation.served[-1].end == gap.start
    if any(gap.start <= failure.seconds < gap.end for failure in allocation.faults.failures):
        return Reason.TASK_FAILED
    if is_last_run and allocation.is_lost:
        return Reason.CLIENT_LOST
    if is_last_run and allocation.client_status == "failed":
        return Reason.TASK_FAILED
    if is_last_run and allocation.end.is_by_revert:
        return Reason.REVERTED
    if any(barred.start == gap.start for barred in allocation.reach.barred):
        return Reason.UNREACHABLE
    if all(each.was_restarted_at(gap.start) for each in ended):
        return Reason.RESTARTED
    if all(each.desired == "evict" and each.ran[-1].end == gap.start for each in ended):
        return Reason.PREEMPTED
    return Reason.TASK_ENDED
