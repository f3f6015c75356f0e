"""Decides when a group pages, and when its page ends. Pure.

    STARTING ─▶ SERVING ◀─▶ REPLACING, UNKNOWN or INTERRUPTED ─▶ DOWN ◀─▶ RECOVERING ─▶ SERVING
                                                  ╰─▶ BOOTING ─▶ DOWN or SERVING

The status is stored, because Nomad forgets old allocations. Its times come from the timeline, so it catches up after a
restart or a gap in the data. A group that a person stops, purges or scales to zero begins again in STARTING.
A group that takes the place of one that had served goes from STARTING to REPLACING. So does one that needs
several allocations, as soon as one of them has served.
"""

from collections.abc import Mapping
from enum import Enum

import msgspec
from msgspec.structs import replace

from telemetry.jobs.intervals import OPEN
from telemetry.jobs.policies.durations import REBOOT_SECONDS
from telemetry.jobs.policies.grace import grace_after
from telemetry.jobs.policies.reboots import reboot_behind, start_of_outage
from telemetry.jobs.policies.recovery import recovered_from
from telemetry.jobs.policies.restarts import across_restarts, stopped_for_replacement
from telemetry.jobs.policies.steadiness import has_come_up, has_served, is_steady, latest_steady_start, seen_runs
from telemetry.jobs.timeline.model import Reason, Timeline


class GroupState(Enum):
    """The state of a group. The value is the label `state`."""

    STARTING = "starting"
    """It has never served."""
    SERVING = "serving"
    REPLACING = "replacing"
    """It is in a grace period."""
    UNKNOWN = "unknown"
    """Only an allocation on a disconnected client may be serving. That client still answers this process."""
    INTERRUPTED = "interrupted"
    """It has an outage that is too short to page."""
    BOOTING = "booting"
    """Its outage would page, but its client has just booted, so its tasks get time to start."""
    DOWN = "down"
    RECOVERING = "recovering"
    """It serves again, but too briefly to end its page."""

    @property
    def is_paged(self) -> bool:
        """Whether NomadJobDown fires."""
        return self is GroupState.DOWN or self is GroupState.RECOVERING

    @property
    def is_overdue(self) -> bool:
        """Whether its outage has lasted long enough for a page. Only a proven recovery ends such an outage."""
        return self is GroupState.BOOTING or self.is_paged

    @property
    def is_outage(self) -> bool:
        """Whether the group has an outage, with or without a page."""
        return self is GroupState.INTERRUPTED or self.is_overdue


class GroupStatus(msgspec.Struct, frozen=True, gc=False):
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
    is_preempted: bool = False
    """Whether the service stopped because Nomad preempted it."""

    @property
    def stopped_at(self) -> float:
        """When the service stopped."""
        return self.replaced_at or self.since


class Situation(msgspec.Struct, frozen=True, gc=False):
    """What the next status depends on, besides the last one."""

    timeline: Timeline
    now: float
    down_after_seconds: float
    watched_from: float = 0.0
    """When this process took over a page whose outage it had not seen."""
    last_page_at: float = 0.0
    """When the last page that the group knows of opened."""
    boot_times: Mapping[str, float] | None = {}
    """When the machine of each client last booted. None while a new process reads that for the first time."""

    def across_restarts(self) -> Situation:
        """Return the situation as the page sees it: a planned restart does not interrupt a run."""
        return replace(self, timeline=across_restarts(self.timeline, self.now, self.down_after_seconds))


def advance(status: GroupStatus, situation: Situation) -> GroupStatus:
    """Return the next status."""
    status = _follow_timeline(without_boot_wait(status), situation)
    if status.state.is_paged and _awaits_boot(status, situation):
        return replace(status, state=GroupState.BOOTING)
    return status


def without_boot_wait(status: GroupStatus) -> GroupStatus:
    """Return *status* as it is stored. Each `advance` decides again whether the group is booting."""
    return replace(status, state=GroupState.DOWN) if status.state is GroupState.BOOTING else status


def _follow_timeline(status: GroupStatus, situation: Situation) -> GroupStatus:
    """After a gap in the data, the next status can take several transitions."""
    timeline = situation.timeline
    can_begin_to_page = status.state is not GroupState.STARTING and not status.state.is_paged
    if can_begin_to_page and _awaits_first_results(timeline):
        return status  # Unread checks count as passing, which would end the grace period of a slow start.
    situation = _as_far_as_known(status, situation).across_restarts()
    if not status.since:
        status = replace(status, since=min(situation.now, timeline.began_at))
    for _ in GroupState:
        state = status.state
        if state is GroupState.STARTING:
            status = _while_starting(status, situation)
        elif state.is_paged:
            status = _while_paged(status, situation)
        else:
            status = _while_unpaged(status, situation)
        if status.state is state:
            break
    return status


def may_open_page(status: GroupStatus, situation: Situation) -> bool:
    """Return whether a new page may open.

    A group stays DOWN if it recovered and failed again during a gap in the data, so that an open page does not resolve.
    In that case a new page opens only once the second outage alone has lasted long enough.
    """
    situation = situation.across_restarts()
    is_running = situation.timeline.running_since(situation.now) != OPEN
    if status.state is GroupState.BOOTING and not is_running:
        status = without_boot_wait(status)
    if status.state is not GroupState.DOWN:
        return False
    if not any(run.start > status.since and is_steady(run.seconds) for run in situation.timeline.runs):
        return True
    second = _while_unpaged(replace(status, state=GroupState.INTERRUPTED), _as_far_as_known(status, situation))
    return second.state is GroupState.DOWN


def has_seen_page(status: GroupStatus, opened_at: float) -> bool:
    """Return whether *status* waits for the recovery from a page, or has seen that recovery."""
    return status.state.is_overdue or status.recovered_at > latest_steady_start(opened_at)


def with_recovery(status: GroupStatus, opened_at: float, ended_at: float) -> GroupStatus:
    """Return *status* with a recovery that only another process has seen."""
    if has_seen_page(status, opened_at):
        return status
    return replace(status, recovered_at=latest_steady_start(ended_at))


def without_page(status: GroupStatus, situation: Situation, ended_at: float) -> GroupStatus:
    """Return *status* after a peer has resolved its page, because the peer had watched the present run for longer."""
    running_since = situation.across_restarts().timeline.running_since(situation.now)
    if status.state is not GroupState.RECOVERING or running_since > ended_at:
        return status
    return replace(status, state=GroupState.SERVING, served_from=running_since, recovered_at=running_since)


def is_emptied_on_purpose(status: GroupStatus, timeline: Timeline) -> bool:
    """Return whether a drain, `alloc stop` or an autoscaler removed the last allocation of a system job."""
    if not timeline.is_system or timeline.counts.placed_or_queued:
        return False
    if status.state.is_overdue or not timeline.allocations:
        return False
    last = max(timeline.allocations, key=lambda allocation: allocation.ran[-1].end if allocation.ran else 0.0)
    return timeline.placement.is_elastic or last.is_migrated


def _while_starting(status: GroupStatus, situation: Situation) -> GroupStatus:
    timeline = situation.timeline
    for run in seen_runs(timeline):
        if has_served(timeline, run, situation.now):
            return replace(status, state=GroupState.SERVING, served_from=run.start)
    if timeline.has_served_unrecorded:
        return replace(status, state=GroupState.SERVING)
    if timeline.took_over_at:
        return replace(status, state=GroupState.REPLACING, since=timeline.took_over_at)
    if timeline.minimum.number > 1 and any(has_come_up(each, situation.now) for each in timeline.allocations):
        return replace(status, state=GroupState.REPLACING, since=timeline.began_at)
    return status


def _while_unpaged(status: GroupStatus, situation: Situation) -> GroupStatus:
    timeline = situation.timeline
    now = situation.now
    running_since = timeline.running_since(now)
    if status.state is GroupState.SERVING and _still_serves(status, timeline, now):
        return status
    if is_steady(now - running_since):
        return replace(status, state=GroupState.SERVING, served_from=running_since)

    outage = _with_outage_times(status, situation)
    unknown_since = _disconnected_since(timeline)
    surely_down_until = min(now, running_since, unknown_since)
    if outage.due_at <= surely_down_until:
        return replace(outage, state=GroupState.DOWN)
    if now < outage.due_at - situation.down_after_seconds:
        return replace(outage, state=GroupState.REPLACING)
    if unknown_since != OPEN and running_since == OPEN:
        return replace(outage, state=GroupState.UNKNOWN)
    return replace(outage, state=GroupState.INTERRUPTED)


def _while_paged(status: GroupStatus, situation: Situation) -> GroupStatus:
    timeline = situation.timeline
    start = recovered_from(timeline, down_since=status.since, watched_from=situation.watched_from, now=situation.now)
    if start is not None:
        return replace(status, state=GroupState.SERVING, served_from=start, recovered_at=start)
    if timeline.running_since(situation.now) != OPEN:
        return replace(status, state=GroupState.RECOVERING)
    return replace(status, state=GroupState.DOWN)


def _awaits_boot(status: GroupStatus, situation: Situation) -> bool:
    """Return whether the page waits, because the outage began with a reboot. A page that is open never waits."""
    if situation.last_page_at >= status.since:
        return False
    if situation.boot_times is None:
        return True  # This process may have rebooted with the client.
    timeline = situation.timeline
    reboot = reboot_behind(timeline, start_of_outage(timeline, status.since), situation.boot_times)
    if reboot is None:
        return False
    return situation.now < max(status.due_at, reboot.at + situation.down_after_seconds) + REBOOT_SECONDS


def _still_serves(status: GroupStatus, timeline: Timeline, now: float) -> bool:
    """Return whether the run that began at `served_from` goes on."""
    if timeline.running_since(now) == OPEN:
        return False
    return not any(status.served_from <= run.end <= now for run in timeline.runs)


def _with_outage_times(status: GroupStatus, situation: Situation) -> GroupStatus:
    """Return *status* with the times of the present outage.

    They are computed again until the page opens, because a client can report the end of a task late.
    """
    timeline = situation.timeline
    stopped_at = _end_of_service(status, timeline, situation.now)
    if stopped_at is None:  # Nomad has forgotten the run that served, or it was another group's.
        if status.state is GroupState.SERVING:
            stopped_at = max(status.served_from, min(situation.now, timeline.began_at))
        elif status.state is GroupState.REPLACING or status.stopped_at == timeline.took_over_at:
            stopped_at = status.stopped_at
        else:
            return status
    grace = grace_after(timeline, stopped_for_replacement(timeline, stopped_at), situation.now)
    counted_from = max(grace.until, _disconnected_until(timeline, grace.since))
    return replace(
        status,
        since=grace.since,
        replaced_at=grace.stopped_at if grace.stopped_at < grace.since else 0.0,
        due_at=counted_from + situation.down_after_seconds,
        is_preempted=timeline.reason_at(grace.stopped_at) is Reason.PREEMPTED,
    )


def _end_of_service(status: GroupStatus, timeline: Timeline, now: float) -> float | None:
    """Return the end of the last run that counts as service. A short run during an outage does not."""
    for run in reversed(timeline.runs):
        has_ended = status.served_from <= run.end <= now
        # After a restart, Nomad may have dropped the events that showed how long the replaced group had served.
        was_replaced = status.state is GroupState.REPLACING and run.end == status.stopped_at
        if has_ended and (run.start <= status.served_from or is_steady(run.seconds) or was_replaced):
            return _end_of_forgotten_run(timeline, after=run.end)
    return None


def _end_of_forgotten_run(timeline: Timeline, after: float) -> float:
    """Return *after*, or the oldest event of an allocation that became healthy later and whose events Nomad has dropped."""
    served = (each for each in timeline.allocations if each.has_served_unrecorded and each.healthy_at > after)
    return max([after, *(each.tasks.forgotten_until for each in served)])


def _disconnected_since(timeline: Timeline) -> float:
    """Return since when a disconnected client may have been serving in every gap, or `OPEN`."""
    failures = (interval.end for interval in timeline.intervals_from(timeline.disconnected_at) if interval.is_failure)
    return max(failures, default=timeline.disconnected_at)


def _disconnected_until(timeline: Timeline, since: float) -> float:
    """Return when an outage became certain that began at *since* with a disconnection; otherwise *since*."""
    until = since
    still_unknown_from = _disconnected_since(timeline)
    for interval in timeline.intervals_from(since):
        is_over = interval.reason is Reason.DISCONNECTED and interval.start < still_unknown_from
        if is_over and (interval.start <= since or is_steady(interval.end - interval.start)):
            until = interval.end
    return until


def _as_far_as_known(status: GroupStatus, situation: Situation) -> Situation:
    """Stop the clock when the results of the checks expire. Old results neither open a page nor end one."""
    services = situation.timeline.services
    if status.state.is_paged or services.is_failing_everywhere:
        return replace(situation, now=min(situation.now, services.known_until))
    return situation


def _awaits_first_results(timeline: Timeline) -> bool:
    """Return whether the group seems to serve only because this new process has not read its checks yet."""
    services = timeline.services
    if services.all_pass(services.passed):
        return False
    return any(each.started_at < services.known_from and each.id not in services.requested for each in timeline.serving)
