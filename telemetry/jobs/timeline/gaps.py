"""Gives a reason to each part of the time between two runs of a group. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.spans import OPEN, Span, overlap, union, without
from telemetry.jobs.timeline.model import Reason, StatusSpan


def labelled(periods: Iterable[Span], reason: Reason) -> list[StatusSpan]:
    """Return a span for each period that is not empty."""
    return [StatusSpan(start, end, reason) for start, end in periods if start < end]


class Gaps:
    """Explains the gaps of one group. *broken_at* are the times at which a passing check began to fail."""

    def __init__(self, allocations: Sequence[ObservedAllocation], broken_at: Sequence[float]) -> None:
        self._allocations = allocations
        self._failure_times = list(broken_at)
        self._served_until: dict[float, list[ObservedAllocation]] = defaultdict(list)
        for allocation in allocations:
            self._failure_times += (failure.seconds for failure in allocation.faults.failures)
            for run in allocation.served:
                self._served_until[run.end].append(allocation)

    def after_unknown_end(self, gap: Span) -> list[StatusSpan]:
        """Explain the time before the first run, or after a run whose end Nomad has forgotten."""
        # Nomad reschedules only an allocation that has failed.
        if any(each.is_rescheduled and not each.end.has_vanished for each in self._allocations):
            return labelled([gap], Reason.TASK_FAILED)
        return self._until_failure(gap, Reason.STARTING, self._served_until[gap.start])

    def after_run(self, gap: Span) -> list[StatusSpan]:
        """Explain a gap by what ended the run before it."""
        ended = self._served_until[gap.start]
        if any(each.end.has_vanished and each.changed_at == gap.start for each in ended):
            return self.after_unknown_end(gap)
        stopped = [allocation for allocation in ended if allocation.was_stopped_at(gap.start)]
        if not stopped:
            return labelled([gap], _failure_reason(ended, gap))
        is_migrated = any(allocation.is_migrated for allocation in stopped)
        return self._until_failure(gap, Reason.DRAIN if is_migrated else Reason.UPDATE, stopped)

    def _until_failure(self, gap: Span, reason: Reason, stopped: Sequence[ObservedAllocation]) -> list[StatusSpan]:
        """Give *reason* to the time in which a new allocation was placed and nothing in the group had failed."""
        slots = {allocation.slot for allocation in stopped}
        new = [allocation for allocation in self._allocations if _is_new(allocation, gap.start, slots)]
        failures = [at for at in self._failure_times if at >= gap.start]
        failures += (allocation.failed_at for allocation in new)
        # A replacement can fail while the old tasks are still stopping.
        failures += (max(gap.start, allocation.failed_at) for allocation in replacements_of(stopped, self._allocations))
        failures += (max(gap.start, allocation.tasks.blocked_at) for allocation in new if allocation.is_wanted)
        failed_at = min([gap.end, *failures])
        until_failure = [Span(gap.start, failed_at)]
        placed = union(map(_time_placed, new))
        return [
            *labelled(overlap(until_failure, placed), reason),
            *labelled(without(until_failure, placed), Reason.NOT_PLACED),
            *labelled([Span(failed_at, gap.end)], Reason.START_FAILED),
        ]


def replacements_of(
    stopped: Iterable[ObservedAllocation], allocations: Iterable[ObservedAllocation]
) -> list[ObservedAllocation]:
    """Return the *allocations* that took the places of the *stopped* ones."""
    ids = {allocation.replacement for allocation in stopped}
    return [allocation for allocation in allocations if allocation.id in ids]


def _is_new(allocation: ObservedAllocation, moment: float, freed_slots: set[str]) -> bool:
    """Return whether the allocation was still to start at *moment*, or was starting in one of the *freed_slots*."""
    if allocation.failed_at < moment:
        return False
    if not allocation.ran or allocation.ran[0].start >= moment:
        return True
    is_starting = not allocation.is_canary and allocation.healthy_at > moment
    return is_starting and allocation.slot in freed_slots and allocation.ran[-1].end > moment


def _time_placed(allocation: ObservedAllocation) -> Span:
    if allocation.is_wanted:
        return Span(allocation.created_at, OPEN)
    ends = [allocation.created_at, allocation.changed_at, *(run.end for run in allocation.ran)]
    return Span(allocation.created_at, max(ends))


def _failure_reason(ended: Sequence[ObservedAllocation], gap: Span) -> Reason:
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
    return Reason.TASK_ENDED
