"""When a run is long enough to count. Pure."""

from telemetry.alerting.health import RECOVERED_SECONDS
from telemetry.jobs.intervals import Interval, union, without
from telemetry.jobs.policies.durations import SERVED_SECONDS
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline

RUNNING_AGAIN = f"The group has been running again for less than {RECOVERED_SECONDS:.0f} s."


def is_steady(seconds: float) -> bool:
    """Return whether a run of this length ends an outage."""
    return seconds >= RECOVERED_SECONDS


def steady_at(start: float) -> float:
    """Return when a run that began at *start* becomes steady."""
    return start + RECOVERED_SECONDS


def latest_steady_start(moment: float) -> float:
    """Return the latest start of a run that is steady at *moment*."""
    return moment - RECOVERED_SECONDS


def serves_steadily(allocation: ObservedAllocation, now: float) -> bool:
    """Return whether the allocation serves, and its present run is steady."""
    return allocation.serves and is_steady(now - allocation.started_at)


def has_come_up(allocation: ObservedAllocation, now: float) -> bool:
    """Return whether the allocation serves, and has outlasted a failure at its start."""
    return allocation.serves and now - allocation.started_at >= SERVED_SECONDS


def has_served(timeline: Timeline, run: Interval, now: float) -> bool:
    """Return whether *run* shows that a new group, or a replacement, has started successfully.

    A shorter run counts if Nomad marked an allocation healthy in it, as it does with a short `min_healthy_time`.
    """
    end = min(run.end, now)
    if end - run.start >= SERVED_SECONDS:
        return True
    return any(run.start <= allocation.healthy_at <= end for allocation in timeline.allocations)


def seen_runs(timeline: Timeline) -> list[Interval]:
    """Return the runs without the time in which they are only presumed. A crash loop can hide in that time."""
    presumed = union(part for allocation in timeline.allocations for part in allocation.tasks.unseen)
    if not presumed:
        return list(timeline.runs)
    seen = union(part for each in timeline.allocations for part in without(each.served, each.tasks.unseen))
    healthy = [
        run for run in timeline.runs if any(run.start <= each.healthy_at < run.end for each in timeline.allocations)
    ]
    return union([*healthy, *without(timeline.runs, without(presumed, seen))])
