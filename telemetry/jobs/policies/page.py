"""Decides when a group pages, and when its page ends. Pure.

    STARTING ─▶ SERVING ◀─▶ REPLACING, UNKNOWN or INTERRUPTED ─▶ DOWN ◀─▶ RECOVERING ─▶ SERVING

The verdict is stored, because Nomad forgets old allocations. Its times come from the timeline, so it catches up after a
restart or a gap in the data. A group that a person stops, purges or scales to zero begins again in STARTING.
"""

from dataclasses import dataclass, replace
from enum import Enum
from typing import NamedTuple

from telemetry.jobs.policies.grace import grace_after
from telemetry.jobs.policies.recovery import recovered_from
from telemetry.jobs.policies.steadiness import has_served, is_steady, latest_steady_start
from telemetry.jobs.spans import OPEN
from telemetry.jobs.timeline.model import Reason, Timeline


class GroupState(Enum):
    """The state of a group. The value is the label `state`."""

    STARTING = "starting"
    """It has never served."""
    SERVING = "serving"
    REPLACING = "replacing"
    """It is in a grace period."""
    UNKNOWN = "unknown"
    """Only an allocation on a disconnected client may be serving."""
    INTERRUPTED = "interrupted"
    """It has an outage that is too short to page."""
    DOWN = "down"
    RECOVERING = "recovering"
    """It serves again, but too briefly to end its page."""

    @property
    def is_paged(self) -> bool:
        """Whether NomadJobDown fires."""
        return self is GroupState.DOWN or self is GroupState.RECOVERING

    @property
    def is_outage(self) -> bool:
        """Whether the group has an outage, with or without a page."""
        return self is GroupState.INTERRUPTED or self.is_paged


@dataclass(frozen=True, slots=True)
class Verdict:
    """A state and its times, in Unix seconds."""

    state: GroupState
    since: float = 0.0
    """When the group last served. In STARTING, when the group began."""
    due_at: float = 0.0
    """When the page about the outage is or was due."""
    served_from: float = 0.0
    """When the group last began serving, or 0 if Nomad has no timestamp for that."""
    recovered_at: float = 0.0
    """The start of the run that resolved the last page. Earlier failures are not reported again."""
    replaced_at: float = 0.0
    """When the service stopped, if a replacement failed at its start between then and `since`; otherwise 0."""

    @property
    def stopped_at(self) -> float:
        """When the service stopped."""
        return self.replaced_at or self.since


class Situation(NamedTuple):
    """What a verdict depends on, besides the last verdict."""

    timeline: Timeline
    now: float
    down_after_seconds: float
    watched_from: float = 0.0
    """When this process took over a page whose outage it had not seen."""


def advance(verdict: Verdict, situation: Situation) -> Verdict:
    """Return the next verdict. After a gap in the data, that can take several transitions."""
    timeline = situation.timeline
    can_begin_to_page = verdict.state is not GroupState.STARTING and not verdict.state.is_paged
    if can_begin_to_page and _awaits_first_results(timeline):
        return verdict  # Unread checks count as passing, which would end the grace period of a slow start.
    situation = _as_far_as_known(verdict, situation)
    if not verdict.since:
        verdict = replace(verdict, since=min(situation.now, timeline.began_at))
    for _ in GroupState:
        state = verdict.state
        if state is GroupState.STARTING:
            verdict = _while_starting(verdict, situation)
        elif state.is_paged:
            verdict = _while_paged(verdict, situation)
        else:
            verdict = _while_unpaged(verdict, situation)
        if verdict.state is state:
            break
    return verdict


def may_open_page(verdict: Verdict, situation: Situation) -> bool:
    """Return whether a new page may open.

    A group stays DOWN if it recovered and failed again during a gap in the data, so that an open page does not resolve.
    In that case a new page opens only once the second outage alone has lasted long enough.
    """
    if verdict.state is not GroupState.DOWN:
        return False
    if not any(run.start > verdict.since and is_steady(run.seconds) for run in situation.timeline.runs):
        return True
    second = _while_unpaged(replace(verdict, state=GroupState.INTERRUPTED), _as_far_as_known(verdict, situation))
    return second.state is GroupState.DOWN


def has_seen_page(verdict: Verdict, opened_at: float) -> bool:
    """Return whether *verdict* waits for the recovery from a page, or has seen that recovery."""
    return verdict.state.is_paged or verdict.recovered_at > latest_steady_start(opened_at)


def with_recovery(verdict: Verdict, opened_at: float, ended_at: float) -> Verdict:
    """Return *verdict* with a recovery that only another process has seen."""
    if has_seen_page(verdict, opened_at):
        return verdict
    return replace(verdict, recovered_at=latest_steady_start(ended_at))


def without_page(verdict: Verdict, situation: Situation, ended_at: float) -> Verdict:
    """Return *verdict* after a peer has resolved its page, because the peer had watched the present run for longer."""
    running_since = situation.timeline.running_since(situation.now)
    if verdict.state is not GroupState.RECOVERING or running_since > ended_at:
        return verdict
    return replace(verdict, state=GroupState.SERVING, served_from=running_since, recovered_at=running_since)


def is_emptied_on_purpose(verdict: Verdict, timeline: Timeline) -> bool:
    """Return whether a drain, `alloc stop` or an autoscaler removed the last allocation of a system job."""
    if not timeline.is_system or timeline.counts.placed_or_queued:
        return False
    if verdict.state.is_paged or not timeline.allocations:
        return False
    last = max(timeline.allocations, key=lambda allocation: allocation.ran[-1].end if allocation.ran else 0.0)
    return timeline.placement.is_elastic or last.is_migrated


def _while_starting(verdict: Verdict, situation: Situation) -> Verdict:
    timeline = situation.timeline
    for run in timeline.runs:
        if has_served(timeline, run, situation.now):
            return replace(verdict, state=GroupState.SERVING, served_from=run.start)
    if timeline.has_served_unrecorded:
        return replace(verdict, state=GroupState.SERVING)
    return verdict


def _while_unpaged(verdict: Verdict, situation: Situation) -> Verdict:
    timeline = situation.timeline
    now = situation.now
    running_since = timeline.running_since(now)
    if verdict.state is GroupState.SERVING and _still_serves(verdict, timeline, now):
        return verdict
    if is_steady(now - running_since):
        return replace(verdict, state=GroupState.SERVING, served_from=running_since)

    outage = _with_outage_times(verdict, situation)
    unknown_since = _disconnected_since(timeline)
    surely_down_until = min(now, running_since, unknown_since)
    if outage.due_at <= surely_down_until:
        return replace(outage, state=GroupState.DOWN)
    if now < outage.due_at - situation.down_after_seconds:
        return replace(outage, state=GroupState.REPLACING)
    if unknown_since != OPEN and running_since == OPEN:
        return replace(outage, state=GroupState.UNKNOWN)
    return replace(outage, state=GroupState.INTERRUPTED)


def _while_paged(verdict: Verdict, situation: Situation) -> Verdict:
    timeline = situation.timeline
    start = recovered_from(timeline, down_since=verdict.since, watched_from=situation.watched_from, now=situation.now)
    if start is not None:
        return replace(verdict, state=GroupState.SERVING, served_from=start, recovered_at=start)
    if timeline.running_since(situation.now) != OPEN:
        return replace(verdict, state=GroupState.RECOVERING)
    return replace(verdict, state=GroupState.DOWN)


def _still_serves(verdict: Verdict, timeline: Timeline, now: float) -> bool:
    """Return whether the run that began at `served_from` goes on."""
    if timeline.running_since(now) == OPEN:
        return False
    return not any(verdict.served_from <= run.end <= now for run in timeline.runs)


def _with_outage_times(verdict: Verdict, situation: Situation) -> Verdict:
    """Return *verdict* with the times of the present outage.

    They are computed again until the page opens, because a client can report the end of a task late.
    """
    timeline = situation.timeline
    stopped_at = _end_of_service(verdict, timeline, situation.now)
    if stopped_at is None:  # Nomad has forgotten the run that served.
        if verdict.state is GroupState.SERVING:
            stopped_at = max(verdict.served_from, min(situation.now, timeline.began_at))
        elif verdict.state is GroupState.REPLACING:
            stopped_at = verdict.stopped_at
        else:
            return verdict
    grace = grace_after(timeline, stopped_at, situation.now)
    counted_from = max(grace.until, _disconnected_until(timeline, grace.since))
    return replace(
        verdict,
        since=grace.since,
        replaced_at=grace.stopped_at if grace.stopped_at < grace.since else 0.0,
        due_at=counted_from + situation.down_after_seconds,
    )


def _end_of_service(verdict: Verdict, timeline: Timeline, now: float) -> float | None:
    """Return the end of the last run that counts as service. A short run during an outage does not."""
    for run in reversed(timeline.runs):
        has_ended = verdict.served_from <= run.end <= now
        # After a restart, Nomad may have dropped the events that showed how long the replaced group had served.
        was_replaced = verdict.state is GroupState.REPLACING and run.end == verdict.stopped_at
        if has_ended and (run.start <= verdict.served_from or is_steady(run.seconds) or was_replaced):
            return run.end
    return None


def _disconnected_since(timeline: Timeline) -> float:
    """Return since when a disconnected client may have been serving in every gap, or `OPEN`."""
    failures = (span.end for span in timeline.spans_from(timeline.disconnected_at) if span.is_failure)
    return max(failures, default=timeline.disconnected_at)


def _disconnected_until(timeline: Timeline, since: float) -> float:
    """Return when an outage became certain that began at *since* with a disconnection; otherwise *since*."""
    until = since
    still_unknown_from = _disconnected_since(timeline)
    for span in timeline.spans_from(since):
        is_over = span.reason is Reason.DISCONNECTED and span.start < still_unknown_from
        if is_over and (span.start <= since or is_steady(span.end - span.start)):
            until = span.end
    return until


def _as_far_as_known(verdict: Verdict, situation: Situation) -> Situation:
    """Stop the clock when the results of the checks expire. Old results neither open a page nor end one."""
    services = situation.timeline.services
    if verdict.state.is_paged or services.is_failing_everywhere:
        return situation._replace(now=min(situation.now, services.known_until))
    return situation


def _awaits_first_results(timeline: Timeline) -> bool:
    """Return whether the group seems to serve only because this new process has not read its checks yet."""
    services = timeline.services
    if services.all_pass(services.passed):
        return False
    return any(each.started_at < services.known_from and each.id not in services.requested for each in timeline.serving)
