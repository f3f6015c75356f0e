"""Joins the gaps of a job's groups into the intervals that are stored. `policies/down_time` rates each gap. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from telemetry.history.availability import AvailabilityState, IntervalKind
from telemetry.jobs.groups import Group
from telemetry.jobs.intervals import OPEN, Interval
from telemetry.jobs.jobs import JobState
from telemetry.jobs.policies.down_time import Gap, Rating, abandoned, account_of
from telemetry.jobs.policies.page import GroupState

WHOLE_JOB = ""
"""Stands for all groups of a job. No group has an empty name."""
_KINDS = {Rating.DOWN: IntervalKind.DOWN, Rating.DOUBTFUL: IntervalKind.UNKNOWN, Rating.UNKNOWN: IntervalKind.UNKNOWN}
"""A forgiven gap is up time. It is stored apart, as planned work."""


class GroupInterval(NamedTuple):
    """A time in which a group, or the whole job, was not up."""

    group: str
    kind: IntervalKind
    start: float
    end: float = OPEN


class Current(NamedTuple):
    """The part of a job's past that can still change."""

    gaps: Mapping[str, Gap] = {}
    whole_job: GroupInterval | None = None

    def intervals(self) -> list[GroupInterval]:
        """Return the intervals to store for now."""
        found = [interval for group, gap in self.gaps.items() for interval in _stored(group, gap)]
        if self.whole_job is not None:
            found.append(self.whole_job)
        return found


ALL_UP = Current()


class Update(NamedTuple):
    """What replaces the last `Current` of a job."""

    current: Current
    settled: list[GroupInterval]
    planned: Sequence[Interval] = ()
    """The gaps that have just ended with a successful deployment or drain."""


def of_job(job: JobState, before: Current, now: float) -> Update:
    """Return the intervals of a service or system job."""
    served = {name: group for name, group in job.groups.items() if _has_served(group)}
    if not served:
        return of_whole_job(IntervalKind.OFF, before, now)
    gaps = {}
    settled = []
    planned: list[Interval] = []
    for name, group in served.items():
        account = account_of(before.gaps.get(name), group.status, group.situation(now))
        settled += _stored(name, *account.settled)
        planned += (Interval(gap.start, gap.end) for gap in account.settled if gap.rating is Rating.FORGIVEN)
        if account.current is not None:
            gaps[name] = account.current
    for name in before.gaps.keys() - served.keys():
        settled += _stored(name, abandoned(before.gaps[name], now))
    if before.whole_job is not None:
        first_served_at = min(group.status.served_from or now for group in served.values())
        settled.append(
            before.whole_job._replace(end=first_served_at if before.whole_job.kind is IntervalKind.OFF else now)
        )
    return Update(Current(gaps) if gaps else ALL_UP, settled, planned)


def proven_of(job: JobState) -> list[GroupInterval]:
    """Return the down time that task events have just shown for a blind period."""
    kind = IntervalKind.PROVEN_DOWN
    return [GroupInterval(name, kind, *gap) for name, group in job.groups.items() for gap in group.unseen_down_time]


def of_whole_job(kind: IntervalKind, before: Current, since: float) -> Update:
    """Return the intervals of a job that is off, lost or unreadable as a whole."""
    if before.whole_job is not None and before.whole_job.kind is kind:
        return Update(before, [])
    return Update(Current(whole_job=GroupInterval(WHOLE_JOB, kind, since)), of_ended_job(before, since).settled)


def of_ended_job(before: Current, now: float) -> Update:
    """Return the last intervals of a job that has no groups any more."""
    settled = [interval for group, gap in before.gaps.items() for interval in _stored(group, abandoned(gap, now))]
    if before.whole_job is not None:
        settled.append(before.whole_job._replace(end=now))
    return Update(ALL_UP, settled)


def state_of(job: JobState, current: Current) -> AvailabilityState:
    """Return the present state of a service or system job. It is down for as long as its page is open."""
    if current.whole_job is not None:
        return (
            AvailabilityState.STARTING
            if any(group.counts.asked for group in job.groups.values())
            else AvailabilityState.OFF
        )
    ongoing = {interval.group: interval.kind for interval in current.intervals() if interval.end == OPEN}
    is_paged = any(group.status.state.is_paged and name not in ongoing for name, group in job.groups.items())
    if is_paged or IntervalKind.DOWN in ongoing.values():
        return AvailabilityState.DOWN
    return AvailabilityState.UNKNOWN if ongoing else AvailabilityState.UP


def _has_served(group: Group) -> bool:
    return group.spec.Count > 0 and group.status.state is not GroupState.STARTING


def _stored(group: str, *gaps: Gap) -> list[GroupInterval]:
    return [GroupInterval(group, _KINDS[gap.rating], gap.start, gap.end) for gap in gaps if gap.rating in _KINDS]
