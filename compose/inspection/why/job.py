"""Explains one job from the evidence about it. Pure."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from compose.inspection.why.answer import Answer, clock_time, moment
from compose.inspection.why.changed import changed_lines
from compose.inspection.why.headline import headline, main_tasks, starting_allocations
from compose.inspection.why.outlook import retry_of, risks_of, skipped_runs
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.groups import GroupReport, reports_of
from telemetry.explaining.placement import unplaced
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.policies.steadiness import RUNNING_AGAIN
from telemetry.nomad.diagnosis import Fault, Kind, faults_of
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation
from telemetry.nomad.nearest_miss import nearest_miss
from telemetry.shared.commands import Place, command

EVENTS_MAX = STDERR_LINES_MAX = 5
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


def explain(
    evidence: JobEvidence, place: Place, read_stderr: ReadStderr | None = None, flags: Sequence[str] = ()
) -> Answer:
    """Return the answer about the job in *place*. *flags* are added to an `outrider why` that it suggests."""
    job = evidence.job
    reports = reports_of(evidence, job) if job else []
    if evidence.later_runs:
        reports = [replace(each, is_current=False, wanted=0) for each in reports]
    report = reports[0] if reports else _of_absent_job(evidence)
    answer = headline(evidence, reports)
    if not answer.kind:
        answer = _with_predecessor(_with_cause(answer, evidence, report), reports)
    if answer.is_well and evidence.open_alerts:
        names = ", ".join(evidence.open_alerts)
        answer = replace(answer, state=f"{answer.state} An alert about it is still open: {names}.")
    subject = _subject(evidence, report) if answer.kind != Kind.STOPPED.value else None
    stderr, notes = _stderr(evidence, report, subject, read_stderr) if subject else ((), ())
    others = [each for each in reports[1:] if each.is_current and each.fault]
    answer = replace(answer, next=(_next(evidence, report, answer, subject, place),))
    if evidence.culprit and not answer.is_well:
        own = () if answer.kind == Kind.UNKNOWN.value else (answer.cause,)
        status = why_about(place, flags, evidence.needed_job)
        answer = replace(
            answer,
            kind=Kind.OUTSIDE.value,
            cause=evidence.culprit,
            is_over=False,
            also=(*own, *answer.also),
            next=(status,) if report.blamed else (status, *answer.next),
        )
    if not answer.is_well and (retry := retry_of(evidence, report.group, place)):
        answer = replace(answer, next=tuple(dict.fromkeys((*answer.next, retry.command))))
        notes = (*notes, retry.note)
    return replace(
        answer,
        also=(
            *answer.also,
            *(f'Group "{each.group}": {each.fault.text}' for each in others[:GROUPS_MAX] if each.fault),
        ),
        changed=tuple(changed_lines(evidence, report)),
        events=tuple(_events(evidence, *subject)) if subject else (),
        stderr=stderr,
        notes=(
            *notes,
            *(note for each in reports for note in each.notes),
            *risks_of(evidence),
            *skipped_runs(evidence),
            *evidence.notes,
        ),
    )


def why_about(place: Place, flags: Sequence[str], job: tuple[str, str] | None = None) -> str:
    """Return the command that explains *job*, or else the cluster."""
    if job is None:
        return command(place, "outrider why", *flags)
    namespace, name = job
    return command(place, "outrider why", "-namespace", namespace, *flags, "--", name)


def _of_absent_job(evidence: JobEvidence) -> GroupReport:
    faults = [fault for each in evidence.allocations for fault in faults_of(each) if fault.kind is not Kind.DRAIN]
    faults += (
        replace(
            unplaced(group, failure, nearest_miss(failure, None, is_system=False)), at=each.CreateTime / NANOSECONDS
        )
        for each in evidence.evaluations
        for group, failure in (each.FailedTGAllocs or {}).items()
    )
    return GroupReport(group="", wanted=0, working=0, fault=max(faults, key=lambda each: each.at, default=None))


def _with_cause(answer: Answer, evidence: JobEvidence, report: GroupReport) -> Answer:
    if report.too_few and not report.is_current and report.working >= report.wanted:
        return replace(answer, kind=Kind.LOW_COUNT.value, cause=report.too_few)
    answer = _with_fault(answer, evidence, report)
    return replace(answer, also=(report.too_few, *answer.also)) if report.too_few else answer


def _with_fault(answer: Answer, evidence: JobEvidence, report: GroupReport) -> Answer:
    fault, blamed = report.fault, report.blamed
    if fault is not None and (report.is_current or answer.is_well or not _is_short(evidence, report)):
        kind, cause = fault.kind, fault.text
        if blamed is not None and kind in {Kind.EXIT, Kind.START}:
            kind, cause = Kind.NEW_VERSION, f"Version {blamed.Version} has never worked. {cause}"
        elif blamed is not None:
            cause += f"{'' if cause.endswith('.') else '.'} The failures began with version {blamed.Version}."
        if not report.is_current:
            cause += f"{'' if cause.endswith('.') else '.'} That was at {moment(fault.at, evidence.now)}."
        return replace(answer, kind=kind.value, cause=cause, is_over=not report.is_current)
    if answer.is_well:
        return answer
    if fault is not None:
        answer = replace(answer, also=(f"The last failure was at {moment(fault.at, evidence.now)}. {fault.text}",))
    if evidence.queued.get(report.group):
        known = "although a client has room now" if report.group in evidence.planned else "but Nomad reports no reason"
        cause = f"An allocation is waiting to be placed, {known}. {_NOT_SCHEDULING}"
    elif report.state is GroupState.RECOVERING:
        cause = RUNNING_AGAIN
    elif starting_allocations(evidence):
        return replace(answer, kind=Kind.WAITING.value, cause=f"{report.wait} No task has failed.".strip())
    elif any(each.Status == "pending" and each.TriggeredBy in _AT_ONCE for each in evidence.evaluations):
        cause = f"No scheduler has processed the job's evaluation yet. {_NOT_SCHEDULING}"
    else:
        cause = (
            "Outrider found no failed allocation that explains the job's status. Nomad may have garbage-collected"
            " the job's failed allocations."
        )
    return replace(answer, kind=Kind.UNKNOWN.value, cause=cause)


def _with_predecessor(answer: Answer, reports: Sequence[GroupReport]) -> Answer:
    """Say that a new allocation waits for the one that it replaces, unless a failure explains more."""
    wait = next((report.predecessor_wait for report in reports if report.predecessor_wait), "")
    if answer.is_well or not wait:
        return answer
    if answer.kind in {Kind.WAITING.value, Kind.UNKNOWN.value}:
        return replace(answer, kind=Kind.WAITING.value, cause=f"{wait} No task has failed.")
    return replace(answer, also=(*answer.also, wait))


def _is_short(evidence: JobEvidence, report: GroupReport) -> bool:
    """Return whether the job still exists and the group has fewer working allocations than it wants."""
    return evidence.job is not None and report.working < report.wanted


def _subject(evidence: JobEvidence, report: GroupReport) -> tuple[Allocation, str] | None:
    """Return the allocation and the task whose events are shown."""
    fault = report.fault if report.is_current or not _is_short(evidence, report) else None
    allocation = fault.allocation if fault else next(iter(starting_allocations(evidence)), None)
    if allocation is None or not allocation.TaskStates:
        return None
    states = allocation.TaskStates
    main = main_tasks(evidence)
    return allocation, (fault and fault.task) or max(sorted(states), key=lambda task: task in main)


def _events(evidence: JobEvidence, allocation: Allocation, task: str) -> Iterator[str]:
    source = ", from the history" if allocation.ID in evidence.collected else ""
    yield f'Task "{task}" of allocation {allocation.ID[:8]} on client "{allocation.NodeName}"{source}:'
    for event in ((allocation.TaskStates or {})[task].Events or [])[-EVENTS_MAX:]:
        yield f"  {clock_time(event.Time / NANOSECONDS, evidence.now)}  {event.Type}: {event.DisplayMessage}"


def _stderr(
    evidence: JobEvidence, report: GroupReport, subject: tuple[Allocation, str], read: ReadStderr | None
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the last lines of the task's stderr, and notes."""
    allocation, task = subject
    fault: Fault | None = report.fault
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
    text = (text or kept) if report.is_current else (kept or text)
    lines = [line.rstrip("\r").expandtabs(4) for line in text.split("\n") if line.strip()][-STDERR_LINES_MAX:]
    if lines:
        return tuple(lines), ()
    return ((), (note,)) if note else (("(empty)",), ())


def _next(
    evidence: JobEvidence,
    report: GroupReport,
    answer: Answer,
    subject: tuple[Allocation, str] | None,
    place: Place,
) -> str:
    """Return the command that fixes the cause, or else a command that shows details."""
    fault, job, name = report.fault, evidence.job, evidence.run or evidence.name
    namespace = ("-namespace", evidence.namespace)
    status = command(place, "nomad job status", *namespace, "--", name)
    if job is None:
        return command(place, "nomad job status", *namespace)
    if answer.kind == Kind.LOW_COUNT.value and report.sufficient_count is not None:
        return command(place, "nomad job scale", *namespace, "--", name, report.group, str(report.sufficient_count))
    if fault is None or not report.is_current or answer.kind == Kind.STOPPED.value:
        is_starting = subject is not None and answer.kind in {Kind.UNKNOWN.value, Kind.WAITING.value}
        return command(place, "nomad alloc status", *namespace, subject[0].ID) if subject and is_starting else status
    if report.blamed is not None:
        return command(place, "nomad job revert", *namespace, "--", name, str(evidence.before(report.blamed).Version))
    allocation = fault.allocation
    if allocation is None:
        return command(place, "nomad node status", "-allocs") if fault.kind is Kind.NO_ROOM else status
    if fault.kind in {Kind.LOST_CLIENT, Kind.DRAIN}:
        is_listed = evidence.nodes is None or allocation.NodeID in evidence.nodes
        return command(place, "nomad node status", *([allocation.NodeID] if is_listed else []))
    if allocation.ID in evidence.collected:
        # The allocation was garbage collected, so there is nothing to inspect until the task fails again.
        return status if evidence.run else command(place, "nomad job eval", "-force-reschedule", *namespace, "--", name)
    is_in_consul = fault.kind is Kind.CHECK and allocation.ID not in evidence.checks
    if is_in_consul and not fault.task:
        return command(place, "nomad alloc status", *namespace, allocation.ID)
    if fault.kind in {Kind.CHECK, Kind.UNREGISTERED} and not fault.task:
        subcommand = "nomad alloc checks" if fault.kind is Kind.CHECK else "nomad alloc stop"
        return command(place, subcommand, *namespace, allocation.ID)
    if fault.kind in {Kind.EXIT, Kind.PRESTART, Kind.CHECK}:
        return command(place, "nomad alloc logs", *namespace, "-stderr", "-task", fault.task, allocation.ID)
    return command(place, "nomad alloc status", *namespace, allocation.ID)
