"""The progress of a job's newest deployment, and whether Nomad reverted the previous one. Pure."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from telemetry.jobs.groups import Group
from telemetry.jobs.observations.group import Rollout
from telemetry.nomad.job_bodies import NANOSECONDS, Deployment, DeploymentGroup, Job

UNFINISHED = frozenset({"running", "pending", "paused", "blocked", "unblocking", "initializing"})
ENDED = frozenset({"successful", "cancelled"})

_REVERTED = re.compile(r"(?<!not )rolling back to job version (\d+)")


@dataclass(slots=True)
class Progress:
    """A job's newest deployment, and when it made its last progress."""

    deployment: Deployment
    at: float

    @property
    def status(self) -> str:
        """Nomad's status, or "promotion" if the canaries are waiting to be promoted."""
        groups = (self.deployment.TaskGroups or {}).values()
        canaries = [group for group in groups if group.DesiredCanaries and not group.Promoted]
        waits = bool(canaries) and all(group.HealthyAllocs >= group.DesiredCanaries for group in canaries)
        return "promotion" if waits and self.deployment.Status == "running" else self.deployment.Status

    @property
    def reverted_to(self) -> str:
        """The job version that Nomad reverted to after the deployment failed, or "" without a revert."""
        found = _REVERTED.search(self.deployment.StatusDescription)
        return found[1] if found and self.deployment.Status == "failed" else ""


def rollout_of(progress: Progress, group: str) -> Rollout:
    """Return the part of a deployment that concerns one group."""
    deployment = progress.deployment
    state = (deployment.TaskGroups or {}).get(group, DeploymentGroup())
    is_under_way = deployment.Status in UNFINISHED and state.HealthyAllocs < state.DesiredTotal
    has_canaries = state.DesiredCanaries > 0 and not state.Promoted
    return Rollout(
        progress=state if is_under_way else None,
        progressed_at=progress.at,
        is_promoted=state.Promoted,
        canary_index=deployment.JobSpecModifyIndex if has_canaries else None,
    )


def as_intended(job: Job, submitted_before: int) -> Job:
    """Return *job* with `Stop` cleared if a revert set it. *submitted_before* is the previous version's `SubmitTime`.

    A stopped version keeps the flag `Stable`, so `auto_revert` can go back to it, which stops the job. Only an
    automatic revert restores an earlier `SubmitTime`.
    """
    if job.Stop and job.SubmitTime < submitted_before:
        return replace(job, Stop=False, Stable=False, is_stopped_by_revert=True)
    return job


def versions_as_intended(versions: Iterable[Job]) -> list[Job]:
    """Return the versions of a job as `as_intended` does, the oldest first."""
    ordered = sorted(versions, key=lambda job: job.Version)
    return list(map(as_intended, ordered, (0, *(job.SubmitTime for job in ordered)), strict=False))


def progressed_at(deployment: Deployment, groups: Mapping[str, Group], now: float) -> float:
    """Return when a deployment last made progress or failed, by Nomad's own times; 0 if it has none.

    Nomad 1.11.3 lists deployments without `ModifyTime`, and older ones without `CreateTime`, too.
    """
    modified_at = deployment.ModifyTime / NANOSECONDS
    deadlines = {name: state.deadline for name, state in (deployment.TaskGroups or {}).items() if state.deadline}
    if deployment.Status == "failed":
        passed = [deadline for deadline in deadlines.values() if deadline <= now]
        if modified_at or passed:
            return modified_at or min(passed)
    # Each step resets the group's deadline to `progress_deadline` from that moment.
    steps = [
        deadline - update.ProgressDeadline / NANOSECONDS
        for name, deadline in deadlines.items()
        if name in groups and (update := groups[name].spec.Update) is not None and update.ProgressDeadline
    ]
    return min(now, max([*steps, deployment.CreateTime / NANOSECONDS]) or modified_at)


def steps_of(deployment: Deployment) -> object:
    """Return a value that changes whenever the deployment makes progress."""
    groups = (deployment.TaskGroups or {}).items()
    return deployment.ID, deployment.Status, [(name, group.HealthyAllocs, group.Promoted) for name, group in groups]
