"""Derives the times in which a job was not up from the verdicts that also decide its page. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from telemetry.history.availability import Kind, State
from telemetry.jobs.groups import Group
from telemetry.jobs.jobs import Known
from telemetry.jobs.members import RECOVERED_SECONDS
from telemetry.jobs.outages import GroupState, grace_until
from telemetry.jobs.service_checks import UNREADABLE_SECONDS
from telemetry.jobs.spans import OPEN, Span, union, without

WHOLE_JOB = ""
"""Stands for all groups of a job. No group has an empty name."""


class Current(NamedTuple):
    """A stretch that can still change. An outage has an *end* once the group runs again, but it may fail again."""

    kind: Kind
    start: float
    end: float = OPEN
    since: float = 0.0
    """The `since` of the verdict."""
    is_paged: bool = False
    floor: float = 0.0
    """The end of the unknown stretch that it follows."""
    stopped_at: float = 0.0
    """The end of a steady run during the page. Unless that was a failure, a grace period follows."""


Parts = Mapping[str, Current]
"""The current stretches of a job, by group."""


def of_job(job: Known, before: Parts, now: float) -> tuple[Parts, Parts]:
    """Return the current stretches of a service or system job, and those of *before* that are over."""
    current, over = {}, {}
    served = {name: each for name, each in job.groups.items() if each.wanted and not _is_starting(each)}
    for name, group in served.items():
        new, old = _of_group(group, before.get(name), now)
        if new:
            current[name] = new
        if old:
            over[name] = old
    whole = before.get(WHOLE_JOB)
    if not served:
        current[WHOLE_JOB] = whole if whole and whole.kind is Kind.OFF else Current(Kind.OFF, now)
    if whole and whole is not current.get(WHOLE_JOB):
        first = min((each.verdict.served_from or now for each in served.values()), default=now)
        over[WHOLE_JOB] = ended(whole, first if whole.kind is Kind.OFF else now)
    over |= {name: ended(each, now) for name, each in before.items() if name != WHOLE_JOB and name not in served}
    return current, over


def state_of(job: Known, current: Parts) -> State:
    """Return the present state of a service or system job. It is down for as long as its page is open."""
    if any(each.kind is Kind.DOWN and (each.is_paged or each.end == OPEN) for each in current.values()):
        return State.DOWN
    if WHOLE_JOB in current:
        return State.STARTING if any(each.asked for each in job.groups.values()) else State.OFF
    return State.UNKNOWN if any(each.kind is Kind.UNKNOWN for each in current.values()) else State.UP


def ended(stretch: Current, at: float) -> Current:
    """Return *stretch* with an end no later than *at*."""
    return stretch._replace(end=min(stretch.end, at))


def _is_starting(group: Group) -> bool:
    return group.verdict.state is GroupState.STARTING


def _of_group(group: Group, last: Current | None, now: float) -> tuple[Current | None, Current | None]:
    """Return the current stretch of a group that has served, and *last* if it is over."""
    verdict, unknown_since = group.verdict, _unknown_since(group, now)
    is_out = verdict.state.is_paged or verdict.state is GroupState.INTERRUPTED
    if last and last.kind is Kind.UNKNOWN:
        if unknown_since != OPEN:
            return last, None
        return _outage(group, Current(Kind.DOWN, now, floor=now), now) if is_out else None, ended(last, now)
    if unknown_since != OPEN:
        return Current(Kind.UNKNOWN, unknown_since), last and ended(last, unknown_since)
    if last is None:
        return _outage(group, None, now) if is_out else None, None
    if steady := _steady_runs(group, _served(group), last.start, last.floor):
        return _outage(group, None, now) if is_out else None, last._replace(end=steady[0].start)
    has_recovered = verdict.served_from > last.start
    # Late reports correct the start of an outage. Only a steady run can move it this far.
    if not has_recovered and verdict.since - last.since < RECOVERED_SECONDS:
        if is_out:
            return _outage(group, last, now), None
        # Unless it paged, it turned out to be a replacement, or another allocation served all along.
        return None, ended(last, now if last.is_paged else last.start)
    over = last._replace(end=verdict.served_from) if has_recovered else ended(last, verdict.since)
    return _outage(group, None, now) if is_out else None, over


def _outage(group: Group, last: Current | None, now: float) -> Current:
    """Return the outage of a group. It begins after any grace period, and ends with the start of the present run."""
    verdict, floor = group.verdict, last.floor if last else 0.0
    start = max(floor, verdict.since, verdict.due_at - group.down_after_seconds)
    if last and last.is_paged:
        start = last.stopped_at or last.start  # A new `outrider_down_after` must not move it.
    served = _served(group)
    stopped_at = max(
        (each.end for each in _steady_runs(group, served, start, floor)), default=last.stopped_at if last else 0.0
    )
    start = _after_grace(group, stopped_at) if stopped_at else start
    end = served[-1].start if served and served[-1].end == OPEN else OPEN
    if verdict.state.is_paged and end <= start:
        # Nomad keeps no history of checks, so after a restart the group seems to have served all along.
        end = min(last.end if last else OPEN, now)
    return Current(Kind.DOWN, start, end, verdict.since, verdict.state.is_paged, floor, stopped_at)


def _after_grace(group: Group, stopped_at: float) -> float:
    """Return the end of the grace period after a run that `_served` ends at *stopped_at*, or else that time."""
    ends = (each.spans[-1].end for each in group.counted() if each.spans and each.stopped_at <= stopped_at)
    history, end = group.while_paged, min((each for each in ends if each >= stopped_at), default=stopped_at)
    return max(stopped_at, grace_until(history, end)) if history else stopped_at


def _served(group: Group) -> list[Span]:
    """Return when the group served. A returning client reports too late an end for an allocation that Nomad stopped."""
    spans = (
        Span(start, end if each.client_status == "failed" else min(end, each.stopped_at))
        for each in group.counted()
        for start, end in each.served
    )
    dark = union(span for spans in group.checks.dark(group.members).values() for span in spans)
    return without(union(each for each in spans if each.start < each.end), dark)


def _steady_runs(group: Group, served: list[Span], after: float, floor: float) -> list[Span]:
    """Return the recoveries that the verdict missed in a gap of the data, and across which it stays DOWN.

    A run that was under way at the first read of its checks, or at the end of an unknown stretch, counts too.
    """
    seen_from = max(group.checks.proven_from, floor)
    later = (each for each in served if each.start > after or after <= seen_from < each.end)
    return [each for each in later if RECOVERED_SECONDS <= each.end - each.start < OPEN]


def _unknown_since(group: Group, now: float) -> float:
    """Return since when a disconnected client or unreadable checks hide whether the group serves, or `OPEN`."""
    verdict, checks = group.verdict, group.checks
    if verdict.state is GroupState.UNKNOWN:
        return max(verdict.since, min((each.since for each in group.counted() if each.is_unknown), default=0.0))
    if verdict.state is GroupState.DOWN and checks.proven_from > verdict.since:
        outage = _outage(group, None, now)
        if 0 < outage.stopped_at < checks.proven_from + RECOVERED_SECONDS and now < outage.start:
            return outage.stopped_at  # The replacement has its grace only if checks passed before this process began.
    if not any(checks.unwatched(group.members, now, has_consul=True)):
        return OPEN
    is_confirmed = verdict.state.is_paged and now <= checks.known_until(group.members) < OPEN
    return OPEN if is_confirmed else now - UNREADABLE_SECONDS
