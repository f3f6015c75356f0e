"""`timeline_of` is the one place that decides when a task group served. Pure.

A group serves while an allocation that users can reach runs all its main tasks, and each service that has ever passed
its checks passes them on some allocation. A job's `min_serving` asks for several allocations in both places.
"""

from collections.abc import Collection, Sequence

from telemetry.jobs.intervals import OPEN, Interval, at_least, overlap, union, without
from telemetry.jobs.observations.allocation import Barrier, ObservedAllocation
from telemetry.jobs.observations.group import Observations
from telemetry.jobs.timeline.gaps import Gaps, labelled
from telemetry.jobs.timeline.model import Blocked, Counts, Reason, Services, StatusInterval, Timeline
from telemetry.jobs.timeline.replacements import Replacements
from telemetry.jobs.timeline.services import check_outages, outages_despite_disconnection, services_of

_NO_CLIENT = "no ready and eligible client matches its datacenters, node pool and constraints"


def timeline_of(observed: Observations) -> Timeline:
    """Return the timeline of a group. It depends only on the observations, and not on the present time."""
    allocations = observed.counted()
    minimum = observed.minimum
    failing_checks = check_outages(observed.checks, allocations, minimum.number)
    services = services_of(observed, failing_checks)
    reachable = at_least(minimum.number, (allocation.served for allocation in allocations))
    runs = without(reachable, failing_checks)
    began_at = min(map(_recorded_from, allocations), default=observed.placement.first_failed_at)
    if minimum.since:
        runs = without(runs, [Interval(-OPEN, minimum.since)])
        began_at = max(began_at, minimum.since)
    disconnected_at = min((allocation.disconnected_at for allocation in allocations), default=OPEN)

    replacements = Replacements(allocations, observed.versions, observed.checks.passing())
    gaps = Gaps(allocations, observed.checks.broken_at, replacements, minimum)
    after_unread_stop = gaps.after_last_stop(services.presumed_failing)
    intervals = _intervals(observed, gaps, runs, began_at)
    intervals = _with_disconnection(intervals, observed, disconnected_at)
    intervals = _with_unreadable_checks(intervals, services)

    running = {allocation.id for allocation in allocations if allocation.runs}
    unregistered = tuple(name for name in observed.catalog.absent if name in running)
    unusable = {
        source.allocation: why for source, why in observed.checks.unusable.items() if source.allocation in running
    }
    unusable |= dict.fromkeys(unregistered, Barrier.CATALOG.value)
    counts = _counts(observed, unusable)
    return Timeline(
        intervals=tuple(intervals),
        runs=tuple(runs),
        failed_replacements=gaps.failed_replacements,
        after_unread_stop=tuple(after_unread_stop),
        began_at=began_at,
        disconnected_at=disconnected_at,
        has_served_unrecorded=_has_served_unrecorded(observed, allocations),
        took_over_at=observed.took_over_at,
        allocations=tuple(allocations),
        counts=counts,
        services=services,
        unusable=unusable,
        unregistered=unregistered,
        is_in_catalog=observed.catalog.lists_an_allocation or not observed.spec.registrations,
        blocked=_blocked(observed, counts),
        kind=observed.kind,
        version=observed.versions.current,
        earlier_versions=observed.versions.earlier,
        placement=observed.placement,
        rollout=observed.rollout,
        is_stopped_by_revert=observed.is_stopped_by_revert,
        at_maximum_since=observed.at_maximum_since,
        minimum=minimum,
        count_change=observed.count_change,
    )


def _intervals(observed: Observations, gaps: Gaps, runs: Sequence[Interval], began_at: float) -> list[StatusInterval]:
    if not observed.spec.Count:
        return [StatusInterval(-OPEN, OPEN, Reason.SCALED_TO_ZERO)]
    if began_at == OPEN and not observed.counted():
        return [StatusInterval(-OPEN, OPEN, Reason.NOT_PLACED)]
    first_run_at = runs[0].start if runs else OPEN
    intervals = labelled([Interval(-OPEN, min(began_at, first_run_at))], Reason.NO_RECORD)
    if began_at < first_run_at:
        intervals += gaps.after_unknown_end(Interval(began_at, first_run_at))
    intervals += labelled(runs, Reason.RUNS)
    for gap in without([Interval(first_run_at, OPEN)], runs):
        intervals += gaps.after_run(gap)
    return sorted(intervals)


def _with_disconnection(
    intervals: list[StatusInterval], observed: Observations, disconnected_at: float
) -> list[StatusInterval]:
    """Mark failures as unknown while an allocation on a disconnected client may have served."""
    if disconnected_at == OPEN:
        return intervals
    allocations = observed.counted()
    possible = union(period for allocation in allocations for period in allocation.may_have_served)
    if observed.minimum.number > 1:
        periods = ([*allocation.served, *allocation.may_have_served] for allocation in allocations)
        possible = overlap(possible, at_least(observed.minimum.number, periods))
    unknown = without(possible, outages_despite_disconnection(observed.checks, allocations))
    found = []
    for interval in intervals:
        period = [Interval(interval.start, interval.end)]
        if not interval.is_failure and interval.reason is not Reason.NO_RECORD:
            found.append(interval)
        else:
            found += labelled(without(period, unknown), interval.reason)
            found += labelled(overlap(period, unknown), Reason.DISCONNECTED)
    return sorted(found)


def _with_unreadable_checks(intervals: list[StatusInterval], services: Services) -> list[StatusInterval]:
    """Mark the present as unknown if it depends on checks that cannot be read."""
    *past, present = intervals
    if not services.unreadable_since or present.reason not in {Reason.RUNS, Reason.CHECKS_FAIL}:
        return intervals
    since = max(present.start, min(services.unreadable_since.values()))
    known = labelled([Interval(present.start, since)], present.reason)
    return [*past, *known, StatusInterval(since, OPEN, Reason.CHECKS_UNREADABLE)]


def _recorded_from(allocation: ObservedAllocation) -> float:
    """If Nomad has dropped events, the allocation may have served until the oldest event that is left."""
    if allocation.tasks.forgotten_until:
        return max(allocation.failed_at, allocation.tasks.forgotten_until)
    return allocation.created_at


def _has_served_unrecorded(observed: Observations, allocations: Sequence[ObservedAllocation]) -> bool:
    if any(each.has_served_unrecorded for each in allocations):
        return True
    # `Stable` proves nothing for a system job: Nomad sets it even if the job matches no client.
    was_deployed = bool(observed.lifetime.was_stable) and observed.kind != "system"
    return was_deployed and not any(allocation.was_healthy for allocation in allocations)


def _counts(observed: Observations, unusable: Collection[str]) -> Counts:
    allocations = observed.allocations.values()
    slots = {allocation.slot for allocation in allocations if _holds_its_slot(allocation)}
    placed_or_queued = len(slots | observed.placement.failed_on) + observed.placement.queued
    asked = observed.spec.Count
    if observed.kind == "system":
        must_run_somewhere = asked > 0 and not observed.placement.is_elastic
        asked = max(placed_or_queued, 1) if must_run_somewhere else placed_or_queued
    running = [allocation for allocation in allocations if allocation.runs]
    idle = [allocation for allocation in allocations if not allocation.runs]
    paused = sum(allocation.is_paused for allocation in idle)
    serving = [allocation.id for allocation in running if allocation.serves]
    return Counts(
        placed_or_queued=placed_or_queued,
        asked=max(0, asked - paused),
        running=len(running),
        serving=len(serving),
        usable=sum(name not in unusable for name in serving),
        pending=sum(allocation.is_pending for allocation in idle),
        disconnected=sum(allocation.is_disconnected for allocation in allocations),
    )


def _holds_its_slot(allocation: ObservedAllocation) -> bool:
    """A failed allocation holds its slot until Nomad replaces or collects it."""
    awaits_replacement = allocation.desired == "run" and allocation.client_status == "failed"
    return allocation.is_wanted or (awaits_replacement and not allocation.end.is_collected)


def _blocked(observed: Observations, counts: Counts) -> Blocked | None:
    placement = observed.placement
    # Nomad queues nothing for a system job that matches no client.
    if observed.kind == "system" and counts.asked and not counts.placed_or_queued:
        return Blocked(1, placement.failure or _NO_CLIENT)
    if placement.queued and placement.failure:
        return Blocked(placement.queued, placement.failure)
    return None
