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
        state = (
            f'{name} is healthy. The last failed run was "{evidence.run}". Number of successful runs after the failure:'
            f" {evidence.later_runs}."
        )
        return Answer(state=state, is_well=True)

    if evidence.run:
        name = f'Run "{evidence.run}" in namespace "{evidence.namespace}"'
    working = sum(report.working for report in reports)
    wanted = sum(report.wanted for report in reports)
    details = f"Working allocations: {working} of {wanted}.{_deployment(evidence)}"
    worst = reports[0]
    if worst.is_failing or worst.working < worst.wanted:
        state = f"{name} {_in_trouble(evidence, reports)}. {details}"
        is_down = worst.is_failing and not job.Type.endswith("batch") and _word(reports) == _DOWN
        return Answer(state=state, is_well=False, since=worst.since, is_down=is_down)
    if overdue := _overdue(name, job, evidence):
        return overdue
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
    if not job.Type.endswith("batch") or not 0 < allowed < evidence.now - placed_at:
        return None
    cause = f"The run has exceeded the job's `outrider_max_runtime` of {duration_in_words(allowed)}. None of its tasks has failed."
    state = f"{name} has been running since {moment(placed_at, evidence.now)}."
    return Answer(state=state, is_well=False, kind=Kind.UNKNOWN.value, cause=cause)


def _well(job: Job, evidence: JobEvidence, reports: Sequence[GroupReport]) -> str:
    if not any(report.wanted for report in reports):
        return "is paused"
    if any(report.reason is Reason.CHECKS_UNREADABLE for report in reports):
        return "is running, but its health checks were not read"
    word = "healthy" if any(allocation.is_wanted for allocation in evidence.allocations) else "complete"
    if any(group.checked_services for group in job.TaskGroups or ()):
        return f"is {word}"  # Checks have no history, so the start of the tasks says nothing about their health.
    return f"has been {word} since {moment(max(report.working_since for report in reports), evidence.now)}"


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


def _deployment(evidence: JobEvidence) -> str:
    deployment = evidence.deployment
    if deployment is None or deployment.Status in ENDED:
        return ""
    if deployment.StatusDescription == "Deployment is running":
        return " The deployment has not finished."
    status = deployment.StatusDescription.removesuffix(".").removeprefix("Deployment ") or f"is {deployment.Status}"
    return f" The deployment {status[0].lower()}{status[1:]}."
