"""Whether a service group serves: one state machine, fed by when its allocations served. Pure.

    STARTING ──served 10 s──▶ SERVING ──stopped on purpose, replacement placed──▶ REPLACING
                              ▲ │   └──its client disconnects──▶ UNKNOWN              │ fails, or its deadline
              serves for 30 s │ └──nothing serves──▶ INTERRUPTED ◀────────────────────┘
              (from any state)│                          │ 30 s, and nothing serves
                              └──── RECOVERING ◀──────▶ DOWN

DOWN and RECOVERING are the page. Nothing but 30 s of service ends it: no deployment, drain or disconnection does.
All other states follow from Nomad's times alone, and so does the start of the page.
"""

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum

from telemetry.exporting.members import RECOVERED_SECONDS, Member
from telemetry.exporting.spans import OPEN, Span
from telemetry.nomad.job_bodies import NANOSECONDS, STEADY_SECONDS

REPLACED_SECONDS = 300.0
"""How long a replacement may take to start: the `healthy_deadline` of a job that says nothing."""


class State(Enum):
    """What a group does; the value is the label `state`."""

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
        return self in {State.DOWN, State.RECOVERING}


@dataclass(frozen=True, slots=True)
class Verdict:
    """A state, when the group last served steadily or else began, and when its page is or was due."""

    state: State
    since: float = 0.0
    due_at: float = OPEN


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """What is known of a group at one moment.

    *served* is when it served. *has_served* says that Nomad vouches for earlier service, of which no times are left;
    *began_at* is then the oldest sign of its trouble. *broken_at* is when checks that had passed on an allocation failed.
    """

    served: list[Span]
    members: Collection[Member]
    has_served: bool
    began_at: float
    down_after_seconds: float
    broken_at: Collection[float] = ()
    wanted_since: float = 0.0
    """From when allocations serve that Nomad has not stopped. Only they end a page: a client that comes back reports
    stopped ones as ending now, although they may have died with it."""
    recovered_since: float = -OPEN
    """The start of the last 30 s of service by an allocation that Nomad then replaced on purpose."""
    update_deadline_seconds: float = REPLACED_SECONDS
    migrate_deadline_seconds: float = REPLACED_SECONDS


def advance(last: Verdict, history: History, now: float) -> Verdict:
    """Return the verdict that follows *last*."""
    served = [span for span in history.served if span.start <= now]
    running_since = served.pop().start if served and served[-1].end > now else None
    proven_since = history.wanted_since if last.state.is_paged else -OPEN
    if running_since is not None and now - max(running_since, proven_since) >= RECOVERED_SECONDS:
        return Verdict(State.SERVING, running_since)
    verdict = _unsteady(history, served, running_since, now)
    if last.state.is_paged and not (verdict.state is State.REPLACING and history.recovered_since > last.since):
        return Verdict(State.DOWN if running_since is None else State.RECOVERING, last.since, last.due_at)
    return verdict


def _unsteady(history: History, served: list[Span], running_since: float | None, now: float) -> Verdict:
    """Return the verdict on a group without a page that has not served for the last 30 s."""
    since = last_service(served, history.members)
    if since is None and not history.has_served:
        if running_since is not None and now - running_since >= STEADY_SECONDS:
            return Verdict(State.SERVING, running_since)
        return Verdict(State.STARTING, history.began_at)
    if since is None and running_since is not None and not served:
        return Verdict(State.SERVING, running_since)
    since, grace_until = _last_grace(history, served, since)
    since = history.began_at if since is None else since
    due_at = max(since, grace_until) + history.down_after_seconds
    unknown_since = min((each.since for each in history.members if each.is_unknown), default=OPEN)
    if due_at <= min(now if running_since is None else running_since, unknown_since):
        return Verdict(State.DOWN if running_since is None else State.RECOVERING, since, due_at)
    if grace_until > now:
        return Verdict(State.REPLACING, since, due_at)
    return Verdict(
        State.UNKNOWN if unknown_since != OPEN and running_since is None else State.INTERRUPTED, since, due_at
    )


def last_service(served: list[Span], members: Collection[Member]) -> float | None:
    """Return the end of the last span that was service, and no short run within an outage.

    The first service may be shorter than 10 s if Nomad called it healthy, as the job's `min_healthy_time` allows.
    """
    end = None
    for span in served:
        is_first = end is None and any(span.start <= each.healthy_at <= span.end for each in members)
        if is_first or span.end - span.start >= (STEADY_SECONDS if end is None else RECOVERED_SECONDS):
            end = span.end
    return end


def last_recovery(history: History, now: float) -> float:
    """Return when the service began that ended the last outage long enough for a page; 0 if there is none."""
    recovered_at, end = 0.0, history.began_at if history.has_served else None
    for span in history.served:
        if min(span.end, now) - span.start >= (STEADY_SECONDS if end is None else RECOVERED_SECONDS):
            recovered_at = (
                span.start if end is not None and span.start - end >= history.down_after_seconds else recovered_at
            )
            end = span.end
    return recovered_at


def _last_grace(history: History, served: list[Span], since: float | None) -> tuple[float | None, float]:
    """Return when the group last served, and the end of the grace that followed.

    A replacement that starts within the grace is service however short its run, because no outage had begun.
    """
    until = _grace_until(history, since)
    # A check that fails at its first read may never have passed, so that ends no run.
    ends = {span.end for each in history.members for span in each.spans} | set(history.broken_at) if until else ()
    for start, end in served:
        if start < end and start <= until and (since is None or start > since) and end in ends:
            since, until = end, _grace_until(history, end)
    return since, until


def _grace_until(history: History, since: float | None) -> float:
    """Return until when a healthy group is being replaced that served until *since*, None if that is not known."""
    if since is None:
        # Nomad has collected the allocation that served. One that replaces a failure says so itself.
        if any(each.is_rescheduled for each in history.members):
            return 0.0
        since, stopped = history.began_at, []
    elif not (stopped := [each for each in history.members if each.was_stopped_at(since)]):
        return 0.0
    is_migrated = any(each.is_migrated for each in stopped)
    deadline = since + (history.migrate_deadline_seconds if is_migrated else history.update_deadline_seconds)
    # Any failure ends the grace, also one beside the replacement: the group is no longer healthy.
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
