"""The grace period of a group that Nomad replaces on purpose. The page and the down time share it. Pure.

It lasts while a replacement is placed, nothing has failed, and the job's `healthy_deadline` has not passed.
"""

from typing import NamedTuple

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


def grace_after(timeline: Timeline, stopped_at: float, down_after_seconds: float, now: float) -> Grace:
    """Return the grace period of a working group that stopped serving at *stopped_at*."""
    since = stopped_at
    until = _end_of_grace(timeline, since, down_after_seconds)
    for run in timeline.runs:
        if run.start < since:
            continue
        if run.start > until:
            break
        if run.end > now or is_steady(run.seconds):
            return Grace(stopped_at, since, until=steady_at(run.start))
        # The replacement started in time and has ended, so the next gap has its own grace period or none.
        if has_served(timeline, run, now):
            stopped_at = run.end
        since = run.end
        until = _end_of_grace(timeline, since, down_after_seconds)
    return Grace(stopped_at, since, until)


def _end_of_grace(timeline: Timeline, since: float, down_after_seconds: float) -> float:
    """Return how much of the gap that begins at *since* is covered."""
    spans = [span for span in timeline.spans_from(since) if span.reason is not Reason.NO_RECORD]
    until = since
    for span in spans:
        is_placed_soon = span.reason is Reason.NOT_PLACED and span.end - span.start < down_after_seconds
        if span.reason in _REPLACING:
            deadline = spans[0].start + _deadline_seconds(timeline, span.reason)
            until = max(until, min(span.end, deadline))
        elif not is_placed_soon:
            break
    return until


def _deadline_seconds(timeline: Timeline, reason: Reason) -> float:
    if reason is Reason.DRAIN:
        return timeline.version.migrate_deadline_seconds
    return timeline.version.update_deadline_seconds
