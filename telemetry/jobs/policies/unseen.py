"""What the task events show about a time in which `serve` could not see. The history and the message share it. Pure.

Only a failure during which no allocation ran is proof. Checks have no history, and a missing allocation may be one that
Nomad has collected.
"""

from collections.abc import Sequence
from typing import NamedTuple

from telemetry.jobs.intervals import OPEN, Interval, union, without
from telemetry.jobs.policies.page import GroupState, GroupStatus, Situation
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import Reason, StatusInterval, Timeline


class MissedOutage(NamedTuple):
    """An outage that was long enough for a page, and was over at *found_at*."""

    start: float
    end: float
    down_seconds: float
    found_at: float


def proven_down_time(timeline: Timeline, since: float) -> list[Interval]:
    """Return the periods after *since* in which the group was surely down."""
    failures = (
        each for each in timeline.intervals_from(since) if each.is_failure and not _may_have_run(each, timeline)
    )
    down = union(
        Interval(max(since, each.start), each.end) for each in failures if each.reason is not Reason.NOT_PLACED
    )
    if not down or (timeline.is_system and timeline.placement.is_elastic):
        return []
    return without(without_runs(down, timeline), _forgotten_time(timeline))


def without_runs(down: Sequence[Interval], timeline: Timeline) -> list[Interval]:
    """Return the parts of *down* in which no allocation is known to have run."""
    return without(down, union(run for allocation in timeline.allocations for run in allocation.ran))


def _may_have_run(gap: StatusInterval, timeline: Timeline) -> bool:
    """A planned restart is short. If Nomad has dropped the next events, it seems to last until a later start."""
    unread = (part for allocation in timeline.allocations for part in allocation.tasks.unread_gaps)
    return gap.reason is Reason.RESTARTED and any(gap.start <= part.start < gap.end for part in unread)


def _unplanned_down_time(since: float, situation: Situation) -> list[Interval]:
    down = proven_down_time(situation.timeline, since)
    return without(down, situation.across_restarts().timeline.runs) if down else []


def seen_down_time(since: float, situation: Situation) -> list[Interval]:
    """Return the down time between *since* and now that would count towards a missed outage.

    The present gap stops growing once it alone proves an outage, because each change is saved.
    """
    seen = []
    for gap in _unplanned_down_time(since, situation):
        if gap.end != OPEN:
            seen.append(gap)
        elif gap.start < situation.now and situation.timeline.present.reason is not Reason.RESTARTED:
            seen.append(Interval(gap.start, min(situation.now, gap.start + situation.down_after_seconds)))
    return seen


def missed_outages(
    since: float, resumed_at: float, situation: Situation, saved: Sequence[Interval]
) -> list[MissedOutage]:
    """Return the outages of a group that works again, if they began between *since* and *resumed_at*.

    *saved* is down time that an earlier process has proven.
    """
    down = union([*saved, *_unplanned_down_time(since, situation)])
    outages = (
        MissedOutage(gaps[0].start, gaps[-1].end, sum(gap.seconds for gap in gaps), situation.now)
        for gaps in _by_outage(down, _unread_time(situation.timeline))
        if gaps[0].start < resumed_at and gaps[-1].end != OPEN
    )
    return [outage for outage in outages if outage.down_seconds >= situation.down_after_seconds]


def settled_until(status: GroupStatus, timeline: Timeline) -> float:
    """Return the time before which no later report can show an outage that is news.

    It follows the allocations that have ended. When Nomad collects one, the timeline gets a gap that never existed.
    """
    if status.state is not GroupState.SERVING:
        return status.stopped_at
    ends = (each.ran[-1].end for each in timeline.allocations if each.ran and not each.is_wanted)
    return max((status.served_from, *(end for end in ends if end != OPEN)))


def _unread_time(timeline: Timeline) -> list[Interval]:
    """Return the time in which tasks were restarted, and whose events Nomad dropped before they were read."""
    unread = [part for allocation in timeline.allocations for part in allocation.tasks.unseen]
    return union([*(part for part in unread if part.start < part.end), *_forgotten_time(timeline)])


def _forgotten_time(timeline: Timeline) -> list[Interval]:
    """Return the time before the oldest events of each allocation. It may have served for all of it."""
    parts = (Interval(each.created_at, each.tasks.forgotten_until) for each in timeline.allocations)
    return union(part for part in parts if part.start < part.end)


def _by_outage(gaps: Sequence[Interval], unread: Sequence[Interval]) -> list[list[Interval]]:
    """Only a steady run separates two outages. The *unread* time is no proof of one."""
    outages: list[list[Interval]] = []
    for gap in gaps:
        between = without([Interval(outages[-1][-1].end, gap.start)], unread) if outages else []
        if not outages or any(is_steady(run.seconds) for run in between):
            outages.append([])
        outages[-1].append(gap)
    return outages
