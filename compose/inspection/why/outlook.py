"""What Nomad will do next with a job, and what it would not do. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from compose.inspection.why.answer import clock_time
from telemetry.explaining.evidence import JobEvidence
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, seconds_of
from telemetry.shared.commands import Place, command
from telemetry.shared.durations import short_duration

SOON_SECONDS = 30.0
"""Nobody needs a command to shorten a wait of this length."""


class Retry(NamedTuple):
    """When Nomad tries again, and the command that tries now."""

    note: str
    command: str


def retry_of(evidence: JobEvidence, group: str, place: Place) -> Retry | None:
    """Return the wait of a failed allocation of *group*, unless Nomad is about to try again."""
    own = [each for each in evidence.allocations if each.TaskGroup == group and each.ID not in evidence.collected]
    namespace = ("-namespace", evidence.namespace)
    followups = {each.FollowupEvalID for each in own if each.ClientStatus == "failed" and not each.NextAllocation}
    waits = []
    for evaluation in evidence.evaluations:
        if evaluation.Status == "pending" and evaluation.ID in followups:
            forced = command(place, "nomad job eval", "-force-reschedule", *namespace, "--", evaluation.JobID)
            waits.append((seconds_of(evaluation.WaitUntil), forced))
    for allocation in own:
        # Stopping an allocation that has a running task, or the work of a batch job, could do harm.
        if allocation.is_wanted and not allocation.started_at and evidence.job and evidence.job.Type == "service":
            stop = command(place, "nomad alloc stop", *namespace, allocation.ID)
            waits += ((at, stop) for at in _restart_times(allocation))
    at, retry = min(waits, default=(0.0, ""))
    if at - evidence.now <= SOON_SECONDS:
        return None
    when = f"{clock_time(at, evidence.now)} UTC, in {short_duration(at - evidence.now)}"
    return Retry(f"Nomad tries again at {when}. If you have fixed the cause, the last command tries now.", retry)


def risks_of(evidence: JobEvidence) -> Iterator[str]:
    """Yield a note for each way in which one fault would take a service down for long."""
    job = evidence.job
    if job is None or job.Stop or job.Type != "service":
        return
    present = [each for each in evidence.allocations if each.is_wanted and each.ID not in evidence.collected]
    for spec in job.TaskGroups or ():
        own = [allocation for allocation in present if allocation.TaskGroup == spec.Name]
        if min(len(own), spec.Count) > 1 and len({allocation.NodeID for allocation in own}) == 1:
            yield f'All {len(own)} allocations of group "{spec.Name}" are on client "{own[0].NodeName}". If it fails, all stop.'
        policy = spec.ReschedulePolicy
        gives_up = spec.RestartPolicy is None or spec.RestartPolicy.Mode == "fail"
        if spec.Count and gives_up and policy is not None and not (policy.Unlimited or policy.Attempts):
            yield f'Nomad does not replace a failed allocation of group "{spec.Name}", because `reschedule` is turned off.'


def skipped_runs(evidence: JobEvidence) -> Iterator[str]:
    """Yield a note if an unfinished run keeps the next ones from starting."""
    periodic = evidence.job.Periodic if evidence.job else None
    present = [each for each in evidence.allocations if each.is_wanted and each.ID not in evidence.collected]
    if periodic and periodic.ProhibitOverlap and present:
        seconds = evidence.now - min(allocation.CreateTime for allocation in present) / NANOSECONDS
        yield f"The run has not finished after {short_duration(seconds)}. Until it ends, `prohibit_overlap` skips new runs."


def _restart_times(allocation: Allocation) -> Iterator[float]:
    for state in (allocation.TaskStates or {}).values():
        last = next((event for event in reversed(state.Events or ()) if event.Type != "Alloc Unhealthy"), None)
        if state.State == "pending" and last is not None and last.Type == "Restarting":
            yield (last.Time + last.StartDelay) / NANOSECONDS
