"""The evidence that ends a group's page. It is stricter than a steady run, because a false "resolved" does harm. Pure."""

from msgspec.structs import replace

from telemetry.jobs.intervals import OPEN, Interval, overlap, union
from telemetry.jobs.policies.durations import SIDECAR_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import ObservedAllocation, ServingStatus, Timeline


def recovered_from(timeline: Timeline, *, down_since: float, watched_from: float, now: float) -> float | None:
    """Return the start of the run that ends the page, or None. The present run counts only after *watched_from*."""
    running_since = timeline.running_since(now)
    proven_from = max(running_since, _trusted_since(timeline, now), timeline.services.known_from, watched_from)
    if is_steady(now - proven_from) and not _needs_a_silent_client(timeline):
        return running_since
    if timeline.services.checked or timeline.minimum.number > 1:
        return None  # Checks have no history, so a past run proves nothing. Nor does the run of one among several.
    # Before the minimum was lowered, one allocation was not enough.
    counted_from = timeline.minimum.since
    replaced = (each for each in timeline.allocations if _was_replaced_while_steady(each, counted_from))
    starts = (max(counted_from, allocation.served[-1].start) for allocation in replaced)
    return max((start for start in starts if start > down_since), default=None)


def _needs_a_silent_client(timeline: Timeline) -> bool:
    """Return whether a service passes on no client that answers. A live replica proves nothing about its primary."""
    silent = {allocation.id for allocation in timeline.serving if allocation.reach.is_client_silent}
    if not silent:
        return False
    services = timeline.services
    of_others = {name: passes for name, passes in services.results.items() if name not in silent}
    return not replace(services, results=of_others).all_pass(services.passed)


def _trusted_since(timeline: Timeline, now: float) -> float:
    """Return since when allocations with reliable times have served without a failing sidecar, or `OPEN`."""
    trusted = list(filter(_has_reliable_times, timeline.allocations))
    runs = union([*_closed_gaps(timeline), *timeline.with_enough(allocation.served for allocation in trusted)])
    if not runs or runs[-1].end <= now:
        return OPEN
    start = runs[-1].start
    serving = [allocation for allocation in trusted if allocation.serves]
    promoted_at = min((allocation.reach.promoted_at for allocation in serving), default=0.0)
    reconnected_at = min((allocation.reach.reconnected_at for allocation in serving), default=0.0)
    sidecars_failed_at = min(map(_last_sidecar_failure, serving), default=OPEN)
    return max(start, promoted_at, reconnected_at, min(sidecars_failed_at, start + SIDECAR_SECONDS))


def _closed_gaps(timeline: Timeline) -> list[Interval]:
    """Return the gaps of planned restarts, which `across_restarts` has made part of a run."""
    gaps = [Interval(each.start, each.end) for each in timeline.intervals if each.status is ServingStatus.DOWN]
    return overlap(gaps, timeline.runs)


def _has_reliable_times(allocation: ObservedAllocation) -> bool:
    """A returning client reports that a stopped allocation has just ended, although it may have died with the client.

    The times of a failed allocation are reliable, because the client reported them before Nomad stopped it.
    """
    if allocation.reach.is_client_silent:
        return False
    return allocation.desired == "run" or allocation.client_status == "failed"


def _last_sidecar_failure(allocation: ObservedAllocation) -> float:
    """Return when a sidecar last failed during the present run of the main tasks, or 0."""
    if allocation.tasks.dead_sidecars or allocation.last_failure_at >= allocation.started_at:
        return allocation.last_failure_at
    return 0.0


def _was_replaced_while_steady(allocation: ObservedAllocation, counted_from: float) -> bool:
    """Run time after the stop is ignored, because the client may have been dead. Its report may also bring failures."""
    if not allocation.replacement or not allocation.served or allocation.is_stopping:
        return False
    last_run = allocation.served[-1]
    start = max(last_run.start, counted_from)
    end = min(last_run.end, allocation.end.stopped_at)
    return allocation.was_stopped_at(last_run.end) and is_steady(end - start)
