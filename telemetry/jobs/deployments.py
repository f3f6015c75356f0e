"""The deployments of a job: how far the newest is, and whether Nomad reverted the one before. Pure."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from telemetry.jobs.groups import Group
from telemetry.nomad.job_bodies import NANOSECONDS, Deployment, Job

ROLLED_BACK_SECONDS = 3_600.0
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
        """Nomad's word, or that it waits for a person."""
        groups = (self.deployment.TaskGroups or {}).values()
        canaries = [group for group in groups if group.DesiredCanaries and not group.Promoted]
        waits = bool(canaries) and all(group.HealthyAllocs >= group.DesiredCanaries for group in canaries)
        return "promotion" if waits and self.deployment.Status == "running" else self.deployment.Status

    @property
    def reverted_to(self) -> str:
        """The version of the job that Nomad went back to when the deployment failed; nothing if it did not."""
        found = _REVERTED.search(self.deployment.StatusDescription)
        return found[1] if found and self.deployment.Status == "failed" else ""


def as_intended(job: Job, submitted_before: int) -> Job:
    """Return a version of a job without a stop that no person asked for. *submitted_before* is of the version before it.

    A stopped version keeps the flag `Stable`, so `auto_revert` can go back to it, which stops the job. Only an automatic
    revert brings back an earlier `SubmitTime`.
    """
    if job.Stop and job.SubmitTime < submitted_before:
        return replace(job, Stop=False, Stable=False, is_stopped_by_revert=True)
    return job


def versions_as_intended(versions: Iterable[Job]) -> list[Job]:
    """Return the versions of a job as `as_intended` does, the oldest first."""
    ordered = sorted(versions, key=lambda job: job.Version)
    return list(map(as_intended, ordered, (0, *(job.SubmitTime for job in ordered))))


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
    # Each step moves the deadline of its group on by the job's `progress_deadline`.
    steps = [
        deadline - update.ProgressDeadline / NANOSECONDS
        for name, deadline in deadlines.items()
        if name in groups and (update := groups[name].spec.Update) is not None and update.ProgressDeadline
    ]
    return min(now, max([*steps, deployment.CreateTime / NANOSECONDS]) or modified_at)


def steps_of(deployment: Deployment) -> object:
    """Return what changes when a deployment gets on."""
    groups = (deployment.TaskGroups or {}).items()
    return deployment.ID, deployment.Status, [(name, group.HealthyAllocs, group.Promoted) for name, group in groups]
