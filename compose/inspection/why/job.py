"""Explains one job from the evidence about it. Pure."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from compose.inspection.why.answer import Answer, clock_time, moment, span
from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import Evidence
from telemetry.explaining.groups import GroupReport, reports_of
from telemetry.jobs.deployments import versions_as_intended
from telemetry.jobs.outages import GroupState
from telemetry.jobs.owner import owner_of
from telemetry.judging.records import duration
from telemetry.nomad.diagnosis import Fault, Kind, faults_of, unplaced
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation
from telemetry.shared.commands import Place, command

EVENTS_MAX = STDERR_LINES_MAX = 5
CHANGES_MAX = 4
GROUPS_MAX = 2
"""How many other groups to show besides the explained group. These limits keep an answer to about 24 lines."""

_HAS_NOT_RUN = frozenset(
    {Kind.MISSING, Kind.TEMPLATE, Kind.PULL, Kind.ARTIFACT, Kind.START, Kind.LOST_CLIENT, Kind.DRAIN, Kind.PREEMPTED}
)

_AT_ONCE = frozenset({"job-register", "job-scaling", "periodic-job", "node-update"})
"""Triggers of evaluations that have no delay."""
_NOT_SCHEDULING = "The schedulers may be paused or busy."

ReadStderr = Callable[[Allocation, str], tuple[str, str]]
"""Returns the end of a task's stderr, or else a note about why there is none."""


def explain(evidence: Evidence, place: Place, read_stderr: ReadStderr | None = None) -> Answer:
    """Return the answer about the job in *place*."""
    job = evidence.job
    verdicts = reports_of(evidence, job) if job else []
    if evidence.later_runs:
        verdicts = [replace(each, is_current=False, wanted=0) for each in verdicts]
    verdict = verdicts[0] if verdicts else _of_absent_job(evidence)
    answer = _state(evidence, verdicts)
    if not answer.kind:
        answer = _with_cause(answer, evidence, verdict)
    subject = _subject(evidence, verdict) if answer.kind != Kind.STOPPED.value else None
    stderr, notes = _stderr(evidence, verdict, subject, read_stderr) if subject else ((), ())
    others = [each for each in verdicts[1:] if each.is_current and each.fault]
    answer = replace(answer, next=(_next(evidence, verdict, answer, subject, place),))
    if evidence.culprit and not answer.is_well:
        own = (answer.cause,) * (answer.kind != Kind.UNKNOWN.value)
        status = command(place, "outrider why")
        answer = replace(
            answer,
            kind=Kind.OUTSIDE.value,
            cause=evidence.culprit,
            is_over=False,
            also=(*own, *answer.also),
            next=(status,) if verdict.blamed else (status, *answer.next),
        )
    return replace(
        answer,
        also=(
            *answer.also,
            *(f'Group "{each.group}": {each.fault.text}' for each in others[:GROUPS_MAX] if each.fault),
        ),
        changed=tuple(_changed(evidence, verdict)),
        events=tuple(_events(evidence, *subject)) if subject else (),
        stderr=stderr,
        notes=(*notes, *(note for each in verdicts for note in each.notes), *evidence.notes),
    )


def _of_absent_job(evidence: Evidence) -> GroupReport:
    faults = [fault for each in evidence.allocations for fault in faults_of(each) if fault.kind is not Kind.DRAIN]
    faults += (
        replace(unplaced(group, failure), at=each.CreateTime / NANOSECONDS)
        for each in evidence.evaluations
        for group, failure in (each.FailedTGAllocs or {}).items()
    )
    return GroupReport(group="", wanted=0, working=0, fault=max(faults, key=lambda each: each.at, default=None))


def _state(evidence: Evidence, verdicts: list[GroupReport]) -> Answer:
    """Return the first line, and the cause if somebody has stopped the job."""
    job, now = evidence.job, evidence.now
    name = f'Job "{evidence.name}" in namespace "{evidence.namespace}"'
    if job is None:
        return Answer(state=f"{name} is not in Nomad. It was purged, or removed by garbage collection.", is_well=False)
    if versions_as_intended(evidence.versions)[-1].is_stopped_by_revert:
        cause = (
            "A deployment failed, and `auto_revert` restored a version in which the job was stopped. Run the job again."
        )
        return Answer(state=f"{name} is stopped.", is_well=False, kind=Kind.STOPPED.value, cause=cause)
    if job.Stop or not verdicts:
        cause = "Somebody stopped the job." if job.Stop else "All groups of the job are scaled to 0."
        state = f"{name} has been stopped since {moment(job.SubmitTime / NANOSECONDS, now)}."
        return Answer(state=state, is_well=False, kind=Kind.STOPPED.value, cause=cause)
    if (job.Periodic or job.ParameterizedJob) and not evidence.run:
        return Answer(state=f"{name} has no runs in Nomad or in Outrider's job history.", is_well=True)
    if evidence.later_runs:
        state = (
            f'{name} is healthy. The last failed run was "{evidence.run}". Number of successful runs after the failure:'
            f" {evidence.later_runs}."
        )
        return Answer(state=state, is_well=True)
    first = verdicts[0]
    working, wanted = (sum(getattr(each, count) for each in verdicts) for count in ("working", "wanted"))
    is_well = not first.is_current and not first.state.is_paged and first.working >= first.wanted
    if evidence.run:
        name = f'Run "{evidence.run}" in namespace "{evidence.namespace}"'
    allowed = owner_of(job.Namespace, job.ID, job.Meta or {}).max_runtime_seconds if job.Type.endswith("batch") else 0
    placed_at = min((each.CreateTime / NANOSECONDS for each in evidence.allocations if each.is_wanted), default=now)
    if is_well and 0 < allowed < now - placed_at:
        cause = f"The run has exceeded the job's `outrider_max_runtime` of {duration(allowed)}. None of its tasks has failed."
        state = f"{name} has been running since {moment(placed_at, now)}."
        return Answer(state=state, is_well=False, kind=Kind.UNKNOWN.value, cause=cause)
    if is_well:
        since = f" since {moment(max(each.working_since for each in verdicts), now)}"
        word = "healthy" if any(each.is_wanted for each in evidence.allocations) else "complete"
        word, since = (word, since) if wanted else ("paused", "")
        # Nomad keeps no history of checks, so the start of the tasks says nothing about their health.
        since = "" if any(each.checked_services for each in job.TaskGroups or ()) else since
    else:
        since = (
            f" since {moment(first.since, now)}" if (first.is_current or first.state.is_paged) and first.since else ""
        )
        since += " or earlier" if since and not first.is_since_exact else ""
        is_down = not working or any(each.state is GroupState.DOWN for each in verdicts)
        word = "down" if is_down else "degraded" if working < wanted else "unstable"
        if not first.is_current and not first.state.is_paged and (starting := _starting(evidence)):
            word, since = "starting", f" since {moment(starting[0].CreateTime / NANOSECONDS, now)}"
    verb = f"has been {word}{since}" if since else f"is {word}"
    counts = f"Working allocations: {working} of {wanted}."
    return Answer(
        state=f"{name} {verb}. {counts}{_deployment(evidence)}", is_well=is_well, since=0.0 if is_well else first.since
    )


def _starting(evidence: Evidence) -> list[Allocation]:
    """Return the allocations that are placed and do not run yet, the oldest first."""
    main = _main_tasks(evidence)
    found = (
        each
        for each in evidence.allocations
        if each.is_wanted and each.ID not in evidence.collected
        if each.ClientStatus == "pending"
        or any(task in main and state.State == "pending" for task, state in (each.TaskStates or {}).items())
    )
    return sorted(found, key=lambda each: each.CreateIndex)


def _main_tasks(evidence: Evidence) -> set[str]:
    return {task for group in (evidence.job and evidence.job.TaskGroups) or () for task in group.main_tasks}


def _deployment(evidence: Evidence) -> str:
    deployment = evidence.deployment
    if deployment is None or deployment.Status in {"successful", "cancelled"}:
        return ""
    if deployment.StatusDescription == "Deployment is running":
        return " The deployment has not finished."
    status = deployment.StatusDescription.removesuffix(".").removeprefix("Deployment ") or f"is {deployment.Status}"
    return f" The deployment {status[0].lower()}{status[1:]}."


def _with_cause(answer: Answer, evidence: Evidence, verdict: GroupReport) -> Answer:
    fault, blamed = verdict.fault, verdict.blamed
    if fault is not None and (verdict.is_current or answer.is_well or not _is_short(evidence, verdict)):
        kind, cause = fault.kind, fault.text
        if blamed is not None and kind in {Kind.EXIT, Kind.START}:
            kind, cause = Kind.NEW_VERSION, f"Version {blamed.Version} has never worked. {cause}"
        elif blamed is not None:
            cause += f"{'' if cause.endswith('.') else '.'} The failures began with version {blamed.Version}."
        if not verdict.is_current:
            cause += f"{'' if cause.endswith('.') else '.'} That was at {moment(fault.at, evidence.now)}."
        return replace(answer, kind=kind.value, cause=cause, is_over=not verdict.is_current)
    if answer.is_well:
        return answer
    if fault is not None:
        answer = replace(answer, also=(f"The last failure was at {moment(fault.at, evidence.now)}. {fault.text}",))
    if evidence.queued.get(verdict.group):
        known = "although a client has room now" if verdict.group in evidence.planned else "but Nomad reports no reason"
        cause = f"An allocation is waiting to be placed, {known}. {_NOT_SCHEDULING}"
    elif verdict.state is GroupState.RECOVERING:
        cause = "The group has been running again for less than 30 s."
    elif _starting(evidence):
        return replace(answer, kind=Kind.WAITING.value, cause=f"{verdict.wait} No task has failed.".strip())
    elif any(each.Status == "pending" and each.TriggeredBy in _AT_ONCE for each in evidence.evaluations):
        cause = f"No scheduler has processed the job's evaluation yet. {_NOT_SCHEDULING}"
    else:
        cause = (
            "Outrider found no failed allocation that explains the job's status. Nomad may have garbage-collected"
            " the job's failed allocations."
        )
    return replace(answer, kind=Kind.UNKNOWN.value, cause=cause)


def _is_short(evidence: Evidence, verdict: GroupReport) -> bool:
    """Return whether the job still exists and the group has fewer working allocations than it wants."""
    return evidence.job is not None and verdict.working < verdict.wanted


def _subject(evidence: Evidence, verdict: GroupReport) -> tuple[Allocation, str] | None:
    """Return the allocation and the task whose events are shown."""
    fault = verdict.fault if verdict.is_current or not _is_short(evidence, verdict) else None
    allocation = fault.allocation if fault else next(iter(_starting(evidence)), None)
    if allocation is None or not allocation.TaskStates:
        return None
    states = allocation.TaskStates
    main = _main_tasks(evidence)
    return allocation, (fault and fault.task) or max(sorted(states), key=lambda task: task in main)


def _changed(evidence: Evidence, verdict: GroupReport) -> Iterator[str]:
    """Yield lines that describe the last job version submitted before the failures, and its changes."""
    began = verdict.since or evidence.now
    earlier = (job for job in evidence.versions if job.SubmitTime / NANOSECONDS <= began)
    version = verdict.blamed or next(earlier, evidence.job)
    if version is None:
        return
    submitted, place = version.SubmitTime / NANOSECONDS, evidence.versions.index(version)
    text = f"Version {version.Version} was submitted at {moment(submitted, evidence.now)}"
    gap = span(began - submitted) if began - submitted >= 1 else "immediately"
    failure = "failure" if verdict.is_since_exact else "oldest known failure"
    text += f", {gap} before the {failure}." if submitted <= verdict.since else "."
    text += f" The current version is {evidence.versions[0].Version}." if place else ""
    if place >= len(evidence.diffs):
        yield f"{text} Nomad has no earlier version."
        return
    changes = sorted(changes_of(evidence.diffs[place]), key=lambda change: change.group != verdict.group)
    before = evidence.versions[place + 1].Version
    yield f"{text} Changes from version {before}:" if changes else f"{text} The job is unchanged from version {before}."
    yield from (f"  {change}" for change in changes[:CHANGES_MAX])
    if len(changes) > CHANGES_MAX:
        yield f"  and {len(changes) - CHANGES_MAX} more; the job's history in Nomad lists them all"


def _events(evidence: Evidence, allocation: Allocation, task: str) -> Iterator[str]:
    source = ", from the history" if allocation.ID in evidence.collected else ""
    yield f'Task "{task}" of allocation {allocation.ID[:8]} on client "{allocation.NodeName}"{source}:'
    for event in ((allocation.TaskStates or {})[task].Events or [])[-EVENTS_MAX:]:
        yield f"  {clock_time(event.Time / NANOSECONDS, evidence.now)}  {event.Type}: {event.DisplayMessage}"


def _stderr(
    evidence: Evidence, verdict: GroupReport, subject: tuple[Allocation, str], read: ReadStderr | None
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the last lines of the task's stderr, and notes."""
    allocation, task = subject
    fault: Fault | None = verdict.fault
    if read is None or fault is None or fault.allocation is not allocation or fault.kind in _HAS_NOT_RUN:
        return (), ()
    kept = evidence.logs.get((allocation.ID, task), "")
    if allocation.ID in evidence.collected:
        text, note = (
            "",
            (
                "Garbage collection has removed the task's logs. Outrider's job history has no copy of the logs (see"
                " the setting `serve.history.logs`)."
            ),
        )
    else:
        text, note = read(allocation, task)
    # After a successful restart, the end of stderr belongs to the current run.
    text = (text or kept) if verdict.is_current else (kept or text)
    lines = [line.rstrip("\r").expandtabs(4) for line in text.split("\n") if line.strip()][-STDERR_LINES_MAX:]
    if lines:
        return tuple(lines), ()
    return ((), (note,)) if note else (("(empty)",), ())


def _next(
    evidence: Evidence,
    verdict: GroupReport,
    answer: Answer,
    subject: tuple[Allocation, str] | None,
    place: Place,
) -> str:
    """Return the command that fixes the cause, or else a command that shows details."""
    fault, job, name = verdict.fault, evidence.job, evidence.run or evidence.name
    namespace = ("-namespace", evidence.namespace)
    status = command(place, "nomad job status", *namespace, "--", name)
    if job is None:
        return command(place, "nomad job status", *namespace)
    if fault is None or not verdict.is_current or answer.kind == Kind.STOPPED.value:
        is_starting = subject is not None and answer.kind in {Kind.UNKNOWN.value, Kind.WAITING.value}
        return command(place, "nomad alloc status", *namespace, subject[0].ID) if subject and is_starting else status
    if verdict.blamed is not None:
        return command(place, "nomad job revert", *namespace, "--", name, str(evidence.before(verdict.blamed).Version))
    allocation = fault.allocation
    if allocation is None:
        return command(place, "nomad node status", "-allocs") if fault.kind is Kind.NO_ROOM else status
    if fault.kind in {Kind.LOST_CLIENT, Kind.DRAIN}:
        is_listed = evidence.nodes is None or allocation.NodeID in evidence.nodes
        return command(place, "nomad node status", *([allocation.NodeID] if is_listed else []))
    if allocation.ID in evidence.collected:
        # The allocation was garbage collected, so there is nothing to inspect until the task fails again.
        return status if evidence.run else command(place, "nomad job eval", "-force-reschedule", *namespace, "--", name)
    if fault.kind in {Kind.CHECK, Kind.UNREGISTERED} and not fault.task:
        subcommand = "nomad alloc checks" if fault.kind is Kind.CHECK else "nomad alloc stop"
        return command(place, subcommand, *namespace, allocation.ID)
    if fault.kind in {Kind.EXIT, Kind.PRESTART, Kind.CHECK}:
        return command(place, "nomad alloc logs", *namespace, "-stderr", "-task", fault.task, allocation.ID)
    return command(place, "nomad alloc status", *namespace, allocation.ID)
