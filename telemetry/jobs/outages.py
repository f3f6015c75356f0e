"""The state machine that decides whether a service group is serving. See `TRANSITIONS`. Pure.

The verdict is stored. Events are derived from Nomad's allocation timestamps, so the verdict catches up after a restart
or a gap in the data.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum

from telemetry.jobs.members import RECOVERED_SECONDS, Member
from telemetry.jobs.spans import OPEN, Span
from telemetry.nomad.job_bodies import NANOSECONDS, STEADY_SECONDS

REPLACED_SECONDS = 300.0
"""How long a replacement may take to start: Nomad's default `healthy_deadline`."""


class GroupState(Enum):
    """The state of a group. The value is the label `state`."""

    STARTING = "starting"
    SERVING = "serving"
    REPLACING = "replacing"
    UNKNOWN = "unknown"
    INTERRUPTED = "interrupted"
    DOWN = "down"
    RECOVERING = "recovering"

    @property
    def is_paged(self) -> bool:
        """Whether NomadJobDown fires."""
        return self in {GroupState.DOWN, GroupState.RECOVERING}

    @property
    def may_fail(self) -> bool:
        """Whether the group has served, and has no page."""
        return self is not GroupState.STARTING and not self.is_paged


class Event(Enum):
    """A condition that can trigger a state transition."""

    HAS_SERVED = "It has served for 10 s, or Nomad has called it healthy."
    STOPPED = "Its last service has ended."
    STEADY = "It has been serving for 30 s."
    DUE = "Nothing served at a moment when the outage had lasted `down_after`, and no client was disconnected."
    IN_GRACE = "Nomad stopped it on purpose and placed a replacement, which has neither failed nor passed its deadline."
    DISCONNECTED = "Nothing serves, and an allocation is on a disconnected client."
    RECOVERED = "Allocations that Nomad wants have served for 30 s, and no sidecar keeps failing."
    RUNS = "An allocation serves."
    OTHERWISE = "Always true."


_BEFORE_THE_PAGE = {
    Event.STEADY: GroupState.SERVING,
    Event.DUE: GroupState.DOWN,
    Event.IN_GRACE: GroupState.REPLACING,
    Event.DISCONNECTED: GroupState.UNKNOWN,
    Event.OTHERWISE: GroupState.INTERRUPTED,
}
_PAGED = {
    Event.RECOVERED: GroupState.SERVING,
    Event.RUNS: GroupState.RECOVERING,
    Event.OTHERWISE: GroupState.DOWN,
}
TRANSITIONS: Mapping[GroupState, Mapping[Event, GroupState]] = {
    GroupState.STARTING: {Event.HAS_SERVED: GroupState.SERVING},
    GroupState.SERVING: {Event.STOPPED: GroupState.INTERRUPTED},
    GroupState.INTERRUPTED: _BEFORE_THE_PAGE,
    GroupState.REPLACING: _BEFORE_THE_PAGE,
    GroupState.UNKNOWN: _BEFORE_THE_PAGE,
    GroupState.DOWN: _PAGED,
    GroupState.RECOVERING: _PAGED,
}
"""In each state, the first event that is true gives the next state. DOWN opens the page, and RECOVERING keeps it open.

A group that a person stops, purges or scales to zero is a new group afterwards, and begins in STARTING.
"""


@dataclass(frozen=True, slots=True)
class Verdict:
    """A state and its times, in Unix seconds."""

    state: GroupState
    since: float = 0.0
    """When the outage began. In STARTING, when the group began."""
    due_at: float = 0.0
    """When the page about the outage is or was due."""
    served_from: float = 0.0
    """When the group last began serving, or 0 if Nomad has no timestamp for that."""
    recovered_at: float = 0.0
    """The start of the uptime that resolved the last page. Earlier failures are not reported again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """The known facts about a group at *now*."""

    now: float
    served: list[Span]
    members: Collection[Member]
    was_healthy: bool
    """Whether Nomad shows that the group once served, although the timestamps are gone."""
    began_at: float
    """The earliest timestamp of the allocations that Nomad still has."""
    down_after_seconds: float
    unknown_since: float = OPEN
    """Since when an allocation on a disconnected client may be serving."""
    broken_at: Collection[float] = ()
    """The times at which a check went from passing to failing on one allocation."""
    wanted_since: float = 0.0
    """When the wanted allocations began serving. Allocations that Nomad has stopped cannot resolve a page.

    Their times are unreliable: a returning client reports that they have just ended, although they may have died when
    the client did.
    """
    recovered_since: float = -OPEN
    """The start of the last allocation that served for 30 s, and that Nomad then replaced on purpose."""
    update_deadline_seconds: float = REPLACED_SECONDS
    migrate_deadline_seconds: float = REPLACED_SECONDS

    @property
    def running_since(self) -> float:
        """When the present run began; `OPEN` while nothing serves."""
        return next((start for start, end in self.served if start <= self.now < end), OPEN)


def advance(verdict: Verdict, history: History) -> Verdict:
    """Return the next verdict. After a gap in the data, that can take several transitions."""
    for _ in GroupState:
        events, before = dict(_events(verdict, history)), verdict.state
        for event, state in TRANSITIONS[before].items():
            if event in events:
                verdict = replace(events[event], state=state)
                break
        if verdict.state is before:
            break
    return verdict


def with_recovery(verdict: Verdict, opened_at: float, ended_at: float) -> Verdict:
    """Return *verdict* with the recovery that ended a page, unless it has seen that recovery or waits for one."""
    if verdict.state.is_paged or verdict.recovered_at > opened_at - RECOVERED_SECONDS:
        return verdict
    return replace(verdict, recovered_at=ended_at - RECOVERED_SECONDS)


def may_page(verdict: Verdict, history: History) -> bool:
    """Return whether a new page may open.

    A group stays DOWN if it recovered and failed again during a gap in the data, so that an open page does not resolve.
    In that case a new page opens only once the second outage alone has lasted long enough.
    """
    if verdict.state is not GroupState.DOWN:
        return False
    has_recovered = any(start > verdict.since and end - start >= RECOVERED_SECONDS for start, end in history.served)
    return not has_recovered or Event.DUE in dict(_events(replace(verdict, state=GroupState.INTERRUPTED), history))


def _events(last: Verdict, history: History) -> Iterator[tuple[Event, Verdict]]:
    """Yield each event that applies, with the verdict that holds its updated times."""
    now, running_since = history.now, history.running_since
    if last.state is GroupState.STARTING:
        if (start := _first_service(history)) is not None or history.was_healthy:
            yield Event.HAS_SERVED, replace(last, served_from=start or 0.0)
    elif last.state.is_paged:
        if now - max(running_since, history.wanted_since) >= RECOVERED_SECONDS:
            yield Event.RECOVERED, replace(last, served_from=running_since, recovered_at=running_since)
        elif (start := history.recovered_since) > last.since:
            yield Event.RECOVERED, replace(last, served_from=start, recovered_at=start)
        if running_since != OPEN:
            yield Event.RUNS, last
        yield Event.OTHERWISE, last
    elif (outage := _outage(last, history)) is None:
        yield Event.STEADY, replace(last, served_from=running_since)
    else:
        unknown_since = history.unknown_since
        yield Event.STOPPED, outage
        if outage.due_at <= min(now, running_since, unknown_since):
            yield Event.DUE, outage
        if now < outage.due_at - history.down_after_seconds:
            yield Event.IN_GRACE, outage
        if unknown_since != OPEN and running_since == OPEN:
            yield Event.DISCONNECTED, outage
        yield Event.OTHERWISE, outage


def _first_service(history: History) -> float | None:
    """Return when the group first served, or None.

    A run counts if it lasted `STEADY_SECONDS`, or if Nomad marked it healthy. With a short `min_healthy_time`, Nomad
    does that sooner.
    """
    for start, end in history.served:
        is_healthy = any(start <= each.healthy_at <= min(end, history.now) for each in history.members)
        if is_healthy or min(end, history.now) - start >= STEADY_SECONDS:
            return start
    return None


def _outage(last: Verdict, history: History) -> Verdict | None:
    """Return *last* with the times of the current outage, or None if there is no outage.

    The times are recomputed until the page fires, because a client can report the end of a task late.
    """
    ended = [span for span in history.served if last.served_from <= span.end <= history.now]
    is_unbroken = last.state is GroupState.SERVING and history.running_since != OPEN and not ended
    if is_unbroken or history.now - history.running_since >= RECOVERED_SECONDS:
        return None
    # A short run during an outage does not count as serving.
    ends = [end for start, end in ended if start <= last.served_from or end - start >= RECOVERED_SECONDS]
    if not ends and last.state in {GroupState.INTERRUPTED, GroupState.UNKNOWN}:
        return last
    since, graced_until = _last_grace(history, ended, max(ends, default=None))
    if since is None:
        since = last.since if last.state is GroupState.REPLACING else max(history.began_at, last.served_from)
    return replace(last, since=since, due_at=max(since, graced_until) + history.down_after_seconds)


def _last_grace(history: History, served: list[Span], since: float | None) -> tuple[float | None, float]:
    """Return when the group last served, and the end of the grace period that followed.

    A replacement that starts within the grace period counts as serving however briefly it runs, because no outage had
    begun.
    """
    until = grace_until(history, since)
    # A check that fails at its first read may never have passed, so that does not count as the end of a run.
    ends = {span.end for each in history.members for span in each.spans} | set(history.broken_at) if until else ()
    for start, end in served:
        if start < end and start <= until and (since is None or start > since) and end in ends:
            since, until = end, grace_until(history, end)
    return since, until


def grace_until(history: History, since: float | None) -> float:
    """Return when the replacement grace period ends, or 0. *since* is when the group last served, or None if unknown."""
    if since is None or any(each.has_vanished and each.since == since for each in history.members):
        # Nomad has garbage-collected the allocation that served. A rescheduled successor shows that it failed.
        if any(each.is_rescheduled and not each.has_vanished for each in history.members):
            return 0.0
        since, stopped = history.began_at if since is None else since, []
    elif not (stopped := [each for each in history.members if each.was_stopped_at(since)]):
        return 0.0
    is_migrated = any(each.is_migrated for each in stopped)
    deadline = since + (history.migrate_deadline_seconds if is_migrated else history.update_deadline_seconds)
    # Any failure ends the grace period, even in another allocation: the group is no longer healthy.
    failures = [failure.at / NANOSECONDS for each in history.members for failure in each.failures]
    deadline = min([deadline, *(at for at in (*failures, *history.broken_at) if at >= since)])
    until = since
    for member in sorted(history.members, key=lambda each: each.standing.created_at):
        is_in_time = member.standing.created_at < until + history.down_after_seconds
        is_new = not member.spans or (
            member.spans[0].start > since - RECOVERED_SECONDS and member.spans[-1].end > since
        )
        if is_in_time and is_new and member.failed_at >= since:
            deadline = min(deadline, member.failed_at)
            until = max(until, OPEN if member.is_wanted else member.since, *(span.end for span in member.spans))
    return min(until, deadline)
