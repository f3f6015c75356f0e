"""The grace period of a group that Nomad replaces on purpose. The page and the down time share it. Pure.

Grace is for a replacement that may still work. An outage has one deadline: the job's `healthy_deadline`, counted from
when the service stopped. The grace ends earlier if a replacement fails or finds no client, as the timeline reports it.
"""

from typing import NamedTuple

from telemetry.jobs.policies.durations import UNPLACED_SECONDS
from telemetry.jobs.policies.steadiness import has_served, is_steady, steady_at
from telemetry.jobs.timeline.model import Reason, Timeline

_REPLACING = frozenset({Reason.UPDATE, Reason.DRAIN, Reason.STARTING})


class Grace(NamedTuple):
    """A grace period. It is empty if the group failed."""

    stopped_at: float
    """When the service stopped: the end of the last run that succeeded."""
    since: float
    """When the group last ran. A replacement that starts in time counts, however briefly it runs."""
    until: float


def grace_after(timeline: Timeline, stopped_at: float, now: float) -> Grace:
    """Return the grace period of a working group that stopped serving at *stopped_at*."""
    since = stopped_at
    until = _end_of_grace(timeline, stopped_at, since)
    for run in timeline.runs:
        if run.start < since:
            continue
        if run.start > until:
            break
        if run.end > now or is_steady(run.seconds):
            return Grace(stopped_at, since, until=steady_at(run.start))
        if has_served(timeline, run, now):
            stopped_at = run.end  # The replacement succeeded, so the next gap is a new outage.
        since = run.end
        until = _end_of_grace(timeline, stopped_at, since)
    return Grace(stopped_at, since, until)


def _end_of_grace(timeline: Timeline, stopped_at: float, since: float) -> float:
    """Return until when a replacement may still work, in the gap from *since* of the outage from *stopped_at*."""
    until = since
    for interval in timeline.intervals_from(since):
        is_placed_soon = interval.reason is Reason.NOT_PLACED and interval.end - interval.start <= UNPLACED_SECONDS
        if interval.reason in _REPLACING:
            until = interval.end
        elif interval.reason is not Reason.NO_RECORD and not is_placed_soon:
            break
    return max(since, min(until, _deadline(timeline, stopped_at)))


def _deadline(timeline: Timeline, stopped_at: float) -> float:
    """Return the deadline of an outage. Its first replacement decides whether `update` or `migrate` applies."""
    intervals = [
        interval for interval in timeline.intervals_from(stopped_at) if interval.reason is not Reason.NO_RECORD
    ]
    reason = next((interval.reason for interval in intervals if interval.reason in _REPLACING), None)
    return intervals[0].start + timeline.version.deadline_seconds(is_drain=reason is Reason.DRAIN)
