"""The sentences that say why a group does not serve. Alerts, series and `why` share them. Pure."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import TaskLog
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.policies.durations import SKEW_SECONDS
from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.policies.steadiness import RUNNING_AGAIN
from telemetry.jobs.statements import (
    MISSING_DATA,
    Sentence,
    Statement,
    as_label,
    check_statement,
    failure_statement,
    first_line,
    placement_statement,
    stated,
    unless_only,
)
from telemetry.jobs.timeline.model import Barrier, ObservedAllocation, Reason, Timeline
from telemetry.nomad.capacity import PlacementSurvey
from telemetry.nomad.diagnosis import CLIENT_LOST, PREEMPTED, Failure
from telemetry.nomad.job_bodies import TaskGroup
from telemetry.nomad.nearest_miss import CHECK_CONSTRAINTS, Miss, failed_evaluation, nearest_miss
from telemetry.shared.durations import duration_in_words

LETTERS_MAX = 300
NAMES_MAX = 3
"""Maximum sidecars, and maximum services, that are named for one group."""
_SHORTER_DELAY = "Check the delay, the attempts and the interval of the restart block."
_AWAIT_SHUTDOWN = "Check the job's shutdown_delay and kill_timeout. If they have passed, read that client's log."
_STOPPED_FOR_UPDATE = f"{Reason.UPDATE.text}."


class _Ending(NamedTuple):
    """Something that ended a task or an allocation."""

    at: float
    sentence: Sentence


def outage_text(timeline: Timeline, status: GroupStatus, cause: Cause | None = None) -> str:
    """Return the `outage_sentences` for the label of a series, without Nomad's own words."""
    text = " ".join(map(as_label, outage_sentences(timeline, status, cause)))
    if not text and timeline.minimum.number > 1:
        return "Too few allocations serve."
    return text[:LETTERS_MAX]


def outage_sentences(
    timeline: Timeline,
    status: GroupStatus,
    cause: Cause | None = None,
    check_errors: Mapping[str, str] | None = None,
    survey: PlacementSurvey | None = None,
) -> list[Sentence]:
    """Return what broke, and what keeps the group from serving now."""
    last_ending = _last_ending(timeline, status.since)
    if last_ending == _STOPPED_FOR_UPDATE and timeline.services.broken:
        last_ending = ""  # The update has started its tasks, so their checks are what is wrong.
    if last_ending == _STOPPED_FOR_UPDATE and timeline.has_low_count:
        last_ending = ""  # A scale-down looks like an update. `too_few` names the count.
    sentences = [_obstacle(timeline, status, check_errors or {}, survey)]
    if not timeline.counts.disconnected:
        barriers = (allocation.reach.barrier for allocation in timeline.allocations if allocation.runs)
        sentences += sorted({barrier.value for barrier in barriers if barrier})
    if status.is_preempted and status.state.is_outage and as_label(last_ending) != PREEMPTED:
        return list(filter(None, (stated(PREEMPTED), last_ending, *sentences)))
    names_lost_client = cause is not None and cause.kind is CauseKind.CLIENTS and not cause.through
    if names_lost_client and as_label(last_ending) == CLIENT_LOST:
        return list(filter(None, sentences))
    found = list(filter(None, (last_ending, *sentences)))
    if timeline.minimum.number > 1 and timeline.counts.running:
        return found  # `too_few` has the figures.
    return found or ["No allocation runs."]


def ending_within(timeline: Timeline, start: float, end: float) -> Sentence:
    """Return how a task last ended between these times; "" if Nomad has dropped those events."""
    endings = (ending for each in timeline.allocations for ending in _endings(each, timeline.spec, start))
    within = (ending for ending in endings if start <= ending.at <= end)
    return max(within, key=_order, default=_Ending(start, "")).sentence


def task_failure(
    intro: str, failure: Failure, allocation: ObservedAllocation, spec: TaskGroup, group: str = ""
) -> Statement:
    """Return a *failure* of *allocation*. Its full text follows *intro*."""
    error = allocation.faults.error_of(failure)
    task = unless_only(failure.task, spec)
    log = TaskLog(allocation.id, failure.task)
    return failure_statement(intro, failure.reason, error, task=task, client=allocation.client, group=group, log=log)


def unplaced(intro: str, timeline: Timeline, group: str = "", survey: PlacementSurvey | None = None) -> Sentence:
    """Return why Nomad places no allocation, or "". Its full text follows *intro*."""
    miss = miss_of(timeline, survey)
    if miss is None:
        return ""
    reason = timeline.blocked.reason[:LETTERS_MAX] if timeline.blocked else "its evaluation has failed"
    return placement_statement(intro, reason, miss, group=group)


def miss_of(timeline: Timeline, survey: PlacementSurvey | None) -> Miss | None:
    """Return what keeps Nomad from placing an allocation; None if none waits for a client."""
    placement = timeline.placement
    if timeline.blocked and placement.tally:
        return nearest_miss(placement.tally, survey, is_system=timeline.is_system)
    if timeline.blocked:
        return Miss(f"No client fits: {timeline.blocked.reason:.{LETTERS_MAX}}.", CHECK_CONSTRAINTS)
    if placement.failed_evaluation and (placement.queued or len(timeline.wanted) < timeline.counts.asked):
        return failed_evaluation(placement.failed_evaluation)
    return None


def predecessor_wait(timeline: Timeline) -> Sentence:
    """Say which old allocation a new one waits for, or return "". A client sets up no task before that has stopped."""
    ending = [
        allocation
        for allocation in timeline.allocations
        if allocation.desired != "run"
        and allocation.client_status in {"pending", "running"}
        and not allocation.end.is_collected
    ]
    for new in timeline.allocations:
        if not new.is_pending or new.tasks.have_started or new.faults.failures:
            continue
        for old in ending:
            if old.replacement == new.id or (old.slot == new.slot and not old.replacement):
                label = _on_client("The new allocation waits for the old one to stop.", old)
                text = f"{label} Allocation {old.id[:8]} is still {old.client_status}."
                return Statement(text, text, _AWAIT_SHUTDOWN, label=label)
    return ""


def wait_of(timeline: Timeline) -> str:
    """Return what an allocation that does not start waits for, and on which client; "" if none waits."""
    return as_label(wait_sentence(timeline))


def wait_sentence(timeline: Timeline) -> Sentence:
    """Return the same as `wait_of`, with Nomad's words about missing data."""
    if for_predecessor := predecessor_wait(timeline):
        return for_predecessor
    waits: list[Sentence] = []
    for allocation in timeline.allocations:
        if not allocation.is_pending:
            continue
        is_first_start = not allocation.tasks.have_started
        if allocation.tasks.waiting:
            waits.append(_task_wait(allocation, timeline.spec))
        elif is_first_start and not allocation.faults.failures:
            waits.append(_on_client("The allocation has not been set up.", allocation))
    return min(waits, key=as_label, default="")


def _task_wait(allocation: ObservedAllocation, spec: TaskGroup) -> Sentence:
    text = _on_client(allocation.tasks.waiting, allocation)
    if missing := allocation.tasks.missing:
        return Statement(f"{text} {first_line(missing)}", first_line(missing), MISSING_DATA, label=text)
    if allocation.faults.failures:
        return text  # The failure says why it has not started.
    tasks = spec.Tasks or []
    return Statement(text, text.replace(f"Task {tasks[0].Name} ", "The task ", 1) if len(tasks) == 1 else text)


def missed_deadline(timeline: Timeline, since: float) -> str:
    """Say what was missing when an allocation's `healthy_deadline` passed in the outage from *since*; "" if none has."""
    if failure := timeline.failed_replacements.get(since):
        since = min(since, failure.at)
    marked = (each for each in timeline.allocations if since <= each.marked_unhealthy_at < OPEN)
    late = (each for each in marked if _has_missed_deadline(each, timeline))
    allocation = max(late, key=lambda each: each.marked_unhealthy_at, default=None)
    if allocation is None:
        return ""
    version = timeline.version_numbered(allocation.version) or timeline.version
    deadline = version.deadline_seconds(is_drain=bool(allocation.drained_from))
    services = version.health_services.intersection(timeline.services.failing) or version.health_services
    if not allocation.ran or allocation.ran[0].start > allocation.marked_unhealthy_at:
        missing = "its tasks had not started"
    elif services:
        missing = f"the check of service {' or '.join(sorted(services)[:NAMES_MAX]):.100} had not passed steadily"
    else:
        missing = "its tasks had not run for min_healthy_time"
    length = f"{deadline:.0f} s" if deadline % 60 else duration_in_words(deadline)
    return f"An allocation missed its healthy_deadline of {length}: {missing}."


def _has_missed_deadline(allocation: ObservedAllocation, timeline: Timeline) -> bool:
    """Return whether the deadline explains Nomad's mark. A failure or a stop causes a mark too, but an earlier one."""
    if allocation.faults.failures or not (timeline.spec.is_deployed or allocation.drained_from):
        return False
    version = timeline.version_numbered(allocation.version) or timeline.version
    deadline = version.deadline_seconds(is_drain=bool(allocation.drained_from))
    return allocation.marked_unhealthy_at - allocation.created_at >= deadline - SKEW_SECONDS


def not_replaced(timeline: Timeline) -> str:
    """Say that Nomad will not replace the disconnected allocations of a service, and why; "" if it will."""
    if timeline.is_system:
        return ""
    clients_by_reason: dict[str, list[str]] = {}
    for allocation in timeline.allocations:
        if allocation.is_disconnected and not allocation.replacement:
            version = timeline.version_numbered(allocation.version) or timeline.version
            if reason := _why_not_replaced(version.spec):
                clients_by_reason.setdefault(reason, []).append(f"{allocation.client or allocation.node:.40}")
    if not clients_by_reason:
        return ""
    reason, clients = min(clients_by_reason.items())
    what = "the allocation" if len(clients) == 1 else f"{len(clients)} allocations"
    where = f"client {clients[0]}" if len(set(clients)) == 1 else f"{len(set(clients))} clients"
    return f"Nomad will not replace {what} on {where}{reason}."


def _why_not_replaced(spec: TaskGroup) -> str:
    """Return the end of the sentence of `not_replaced`, or "" if the group allows a replacement."""
    if spec.PreventRescheduleOnLost:
        return ": the group sets prevent_reschedule_on_lost"  # It also holds after `max_client_disconnect`.
    period = (
        f" for at least {duration_in_words(spec.lost_after_seconds)} after the disconnect"
        if spec.may_disconnect
        else ""
    )
    if spec.Disconnect is not None and spec.Disconnect.Replace is False:
        return f"{period}: the group sets replace = false"
    policy = spec.ReschedulePolicy
    if policy is not None and not (policy.Unlimited or policy.Attempts):
        return f"{period}: the group turns rescheduling off"
    return ""


def templates_of(spec: TaskGroup, task: str) -> str:
    """Return the templates that can restart *task*. Nomad does not say which one did."""
    templates = next((each.Templates for each in spec.Tasks or () if each.Name == task), None) or ()
    paths = [template.DestPath for template in templates if template.ChangeMode == "restart"]
    return " or ".join(paths)[:LETTERS_MAX]


def _on_client(sentence: str, allocation: ObservedAllocation) -> str:
    if not allocation.client:
        return sentence
    return f"{sentence.removesuffix('.')} on client {allocation.client:.80}."


def _obstacle(
    timeline: Timeline, status: GroupStatus, check_errors: Mapping[str, str], survey: PlacementSurvey | None
) -> Sentence:
    services = sorted(timeline.services.broken)[:NAMES_MAX]
    broken = ", ".join(services)
    if timeline.is_stopped_by_revert:
        return stated("The job is stopped, because Nomad reverted it to a stopped version.")
    if broken and timeline.services.has_left_consul:
        return stated(f"Consul has no instance of service {broken}.")
    if broken:
        return check_statement(f"The checks of service {broken} fail on every allocation.", services, check_errors)
    if short := sorted(timeline.services.too_few)[:NAMES_MAX]:
        return check_statement(
            f"The checks of service {', '.join(short)} fail on too many allocations.", short, check_errors
        )
    if not_placed := unplaced("Nomad cannot place the group", timeline, survey=survey):
        return not_placed
    if timeline.counts.disconnected:
        is_silent = any(allocation.reach.barrier is Barrier.DISCONNECTED for allocation in timeline.allocations)
        return Barrier.DISCONNECTED.value if is_silent else "Its client is disconnected."
    if timeline.counts.serving < timeline.minimum.number:
        return wait_sentence(timeline)
    return "" if status.state is GroupState.STARTING else RUNNING_AGAIN


def _last_ending(timeline: Timeline, since: float) -> Sentence:
    endings = [ending for allocation in timeline.allocations for ending in _endings(allocation, timeline.spec, since)]
    recent = [ending for ending in endings if ending.at >= since]
    last = max(recent, key=_order, default=_Ending(since, ""))
    if last.at > since:
        return last.sentence
    # If a replacement failed before the old tasks had stopped, that explains more than the stop.
    failure = timeline.failed_replacements.get(since)
    if failure is None or not failure.allocation.faults.failures:
        return last.sentence
    return max(_endings(failure.allocation, timeline.spec, since), key=_order, default=last).sentence


def _order(ending: _Ending) -> tuple[float, str]:
    return ending.at, as_label(ending.sentence)


def _endings(allocation: ObservedAllocation, spec: TaskGroup, down_since: float) -> Iterator[_Ending]:
    faults = allocation.faults
    has_failed = allocation.client_status == "failed"
    # A dead sidecar is a cause only if it failed the allocation.
    causes = [
        failure for failure in faults.failures if has_failed or failure.task not in allocation.tasks.dead_sidecars
    ]
    if causes:
        failure = causes[-1]
        at = failure.seconds
        if has_failed and allocation.ran:
            # The main tasks end a moment after the sidecar that failed their allocation.
            at = max(at, allocation.ran[-1].end)
        yield _Ending(at, task_failure(f"Task {failure.task} failed", failure, allocation, spec))
    for restart in faults.restarts:
        if restart.is_of_main_task and restart.is_after_work:
            text = "exited with code 0, and its restart is delayed"
            short = first_line(text, task=unless_only(restart.task, spec))
            yield _Ending(restart.at, Statement(f"Task {restart.task} {text}.", short, _SHORTER_DELAY))
        elif restart.is_of_main_task:
            short = first_line(restart.reason, task=unless_only(restart.task, spec))
            yield _Ending(restart.at, Statement(f"Task {restart.task} was {restart.reason}.", short))
    if faults.ended_by:
        # A restarted client reports its old allocations again, which a new process takes for a change.
        has_ended = allocation.client_status == "complete" and allocation.ran
        yield _Ending(allocation.ran[-1].end if has_ended else allocation.changed_at, stated(faults.ended_by))
    elif allocation.was_stopped_at(down_since):
        reason = Reason.DRAIN if allocation.is_migrated else Reason.UPDATE
        yield _Ending(down_since, f"{reason.text}.")
