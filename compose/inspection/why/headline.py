"""The first line of the answer about a job: its state, and since when. Pure."""

from collections.abc import Sequence

from compose.inspection.why.answer import Answer, moment
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.groups import GroupReport
from telemetry.jobs.deployments import ENDED, versions_as_intended
from telemetry.jobs.owner import owner_of
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.timeline.model import Reason
from telemetry.nomad.diagnosis import Kind
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Job
from telemetry.shared.durations import duration_in_words

_DOWN = "down"
_REVERTED = "A deployment failed, and `auto_revert` restored a version in which the job was stopped. Run the job again."


def headline(evidence: JobEvidence, reports: Sequence[GroupReport]) -> Answer:
    """Return an answer with the first line. It has a cause only if no task is to blame."""
    job = evidence.job
    name = f'Job "{evidence.name}" in namespace "{evidence.namespace}"'
    if job is None:
        state = f"{name} is not in Nomad. It was purged, removed by garbage collection, or lost in a restore."
        return Answer(state=state, is_well=False)
    if job.Stop or not reports:
        return _stopped(name, job, evidence)
    if (job.Periodic or job.ParameterizedJob) and not evidence.run:
        return Answer(state=f"{name} has no runs in Nomad or in Outrider's job history.", is_well=True)
    if evidence.later_runs:
        return Answer(state=_after_failed_run(name, job, evidence), is_well=True)

    if evidence.run:
        name = f'Run "{evidence.run}" in namespace "{evidence.namespace}"'
    if job.Type.endswith("batch"):
        return _of_run(name, job, evidence, reports)
    working = sum(report.working for report in reports)
    wanted = sum(report.wanted for report in reports)
    details = f"Working allocations: {working} of {wanted}.{_missed_minimum(reports)}{_deployment(evidence)}"
    worst = reports[0]
    if worst.is_failing or worst.working < worst.wanted:
        state = f"{name} {_in_trouble(evidence, reports)}. {details}"
        is_down = worst.is_failing and _word(reports) == _DOWN
        return Answer(state=state, is_well=False, since=worst.since, is_down=is_down)
    return Answer(state=f"{name} {_well(job, evidence, reports)}. {details}", is_well=True)


def starting_allocations(evidence: JobEvidence) -> list[Allocation]:
    """Return the allocations that are placed and do not run yet, the oldest first."""
    main = main_tasks(evidence)
    found = []
    for allocation in evidence.allocations:
        if not allocation.is_wanted or allocation.ID in evidence.collected:
            continue
        pending = {task for task, state in (allocation.TaskStates or {}).items() if state.State == "pending"}
        if allocation.ClientStatus == "pending" or pending & main:
            found.append(allocation)
    return sorted(found, key=lambda allocation: allocation.CreateIndex)


def main_tasks(evidence: JobEvidence) -> set[str]:
    """Return the names of the job's tasks without `lifecycle`."""
    return {task for group in (evidence.job and evidence.job.TaskGroups) or () for task in group.main_tasks}


def _after_failed_run(name: str, job: Job, evidence: JobEvidence) -> str:
    runs = (
        f'The last failed run was "{evidence.run}". Number of successful runs after the failure: {evidence.later_runs}.'
    )
    if job.Periodic and not job.ParameterizedJob:
        return f"{name} is healthy. {runs}"
    return f"{name} has successful runs again. {runs} They may have done other work than the failed run."


def _of_run(name: str, job: Job, evidence: JobEvidence, reports: Sequence[GroupReport]) -> Answer:
    """Return the answer about a batch job's last run."""
    subject = name if evidence.run else f"The last run of j{name[1:]}"
    present = [each for each in evidence.allocations if each.is_wanted and each.ID not in evidence.collected]
    done = sum(report.working for report in reports)
    wanted = sum(report.wanted for report in reports)
    details = f"Running or complete allocations: {done} of {wanted}."
    worst = reports[0]
    if worst.is_failing or worst.working < worst.wanted:
        state = f"{subject} {_run_in_trouble(evidence, worst, is_active=bool(present))}. {details}"
        return Answer(state=state, is_well=False, since=worst.since)
    if overdue := _overdue(name, job, evidence):
        return overdue
    since = moment(max(report.working_since for report in reports), evidence.now)
    outcome = f"has been running since {since}" if present else f"succeeded at {since}"
    return Answer(state=f"{subject} {outcome}. {details}", is_well=True)


def _run_in_trouble(evidence: JobEvidence, worst: GroupReport, *, is_active: bool) -> str:
    if not worst.is_failing and (starting := starting_allocations(evidence)):
        return f"has been starting since {moment(starting[0].CreateTime / NANOSECONDS, evidence.now)}"
    if any(evidence.queued.values()):
        return "is waiting for a client"
    if not worst.is_failing or worst.fault is None:
        return "is not complete"
    if is_active:
        return "has a failing task, and has not ended"
    return f"failed at {moment(worst.fault.at, evidence.now)}" if worst.fault.at else "has failed"


def _stopped(name: str, job: Job, evidence: JobEvidence) -> Answer:
    if versions_as_intended(evidence.versions)[-1].is_stopped_by_revert:
        return Answer(state=f"{name} is stopped.", is_well=False, kind=Kind.STOPPED.value, cause=_REVERTED)
    cause = "Somebody stopped the job." if job.Stop else "All groups of the job are scaled to 0."
    state = f"{name} has been stopped since {moment(job.SubmitTime / NANOSECONDS, evidence.now)}."
    return Answer(state=state, is_well=False, kind=Kind.STOPPED.value, cause=cause)


def _overdue(name: str, job: Job, evidence: JobEvidence) -> Answer | None:
    """Return the answer about a batch run that takes longer than its job allows."""
    allowed = owner_of(job.Namespace, job.ID, job.Meta or {}).max_runtime_seconds
    placed = (allocation.CreateTime / NANOSECONDS for allocation in evidence.allocations if allocation.is_wanted)
    placed_at = min(placed, default=evidence.now)
    if not 0 < allowed < evidence.now - placed_at:
        return None
    cause = f"The run has exceeded the job's `outrider_max_runtime` of {duration_in_words(allowed)}. None of its tasks has failed."
    state = f"{name} has been running since {moment(placed_at, evidence.now)}."
    return Answer(state=state, is_well=False, kind=Kind.UNKNOWN.value, cause=cause)


def _well(job: Job, evidence: JobEvidence, reports: Sequence[GroupReport]) -> str:
    if not any(report.wanted for report in reports):
        return "is paused"
    if any(report.reason is Reason.CHECKS_UNREADABLE for report in reports):
        return "is running, but its health checks were not read"
    if any(group.checked_services for group in job.TaskGroups or ()):
        return "is healthy"  # Checks have no history, so the start of the tasks says nothing about their health.
    return f"has been healthy since {moment(max(report.working_since for report in reports), evidence.now)}"


def _in_trouble(evidence: JobEvidence, reports: Sequence[GroupReport]) -> str:
    worst = reports[0]
    if not worst.is_failing and (starting := starting_allocations(evidence)):
        return f"has been starting since {moment(starting[0].CreateTime / NANOSECONDS, evidence.now)}"
    word = _word(reports)
    if not worst.is_failing or not worst.since:
        return f"is {word}"
    text = f"has been {word} since {moment(worst.since, evidence.now)}"
    return text if worst.is_since_exact else f"{text} or earlier"


def _word(reports: Sequence[GroupReport]) -> str:
    not_serving = [report for report in reports if report.reason not in {Reason.RUNS, Reason.CHECKS_UNREADABLE}]
    if any(report.state.is_outage for report in not_serving):
        return _DOWN
    if any(report.state is GroupState.UNKNOWN for report in not_serving):
        return "disconnected"
    if any(report.state is GroupState.REPLACING for report in not_serving):
        return "waiting for its replacement"
    working = sum(report.working for report in reports)
    if not working:
        # Checks that are not known to have passed cause no outage.
        return _DOWN if not_serving else "failing its health checks"
    return "degraded" if working < sum(report.wanted for report in reports) else "unstable"


def _missed_minimum(reports: Sequence[GroupReport]) -> str:
    short = next((report for report in reports if report.too_few), None)
    if short is None:
        return ""
    where = f' in group "{short.group}"' if len(reports) > 1 else ""
    return f" At least {short.minimum} must serve{where}."


def _deployment(evidence: JobEvidence) -> str:
    deployment = evidence.deployment
    if deployment is None or deployment.Status in ENDED:
        return ""
    if deployment.StatusDescription == "Deployment is running":
        return " The deployment has not finished."
    status = deployment.StatusDescription.removesuffix(".").removeprefix("Deployment ") or f"is {deployment.Status}"
    return f" The deployment {status[0].lower()}{status[1:]}."
