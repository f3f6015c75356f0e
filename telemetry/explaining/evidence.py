"""The evidence collected about one job. Pure."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from telemetry.changes.change import Change
from telemetry.jobs.owner import Default
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.nomad.bodies import Node
from telemetry.nomad.capacity import PlacementSurvey
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.job_bodies import Allocation, Deployment, Evaluation, Job, PlacementFailure, Registration


@dataclass(frozen=True, slots=True, kw_only=True)
class JobEvidence:
    """A job at *now*, from Nomad and from the history together. *notes* say what could not be read."""

    namespace: str
    name: str
    now: float
    versions: tuple[Job, ...] = ()
    """Newest first. Empty if Nomad does not have the job."""
    diffs: tuple[Mapping[str, Any], ...] = ()
    """Nomad's diff between each version and the next in *versions*."""
    hides_content: bool = False
    """Whether an answer must leave out the values of environments and templates, because it will be stored."""
    run: str = ""
    """For a periodic or parameterized job, the run that the allocations and evaluations belong to."""
    later_runs: int = 0
    """The runs after *run* that have finished without a failure."""
    allocations: tuple[Allocation, ...] = ()
    collected: frozenset[str] = frozenset()
    """The allocations that only the history has."""
    evaluations: tuple[Evaluation, ...] = ()
    deployment: Deployment | None = None
    queued: Mapping[str, int] = field(default_factory=dict)
    """For each group, the allocations that wait for a client."""
    was_placed: bool = True
    """Whether the job has ever had an allocation."""
    planned: Mapping[str, PlacementFailure | None] = field(default_factory=dict)
    """A fresh plan's result for each waiting group: the placement failure, or None if the group fits."""
    room: Mapping[str, PlacementSurvey] = field(default_factory=dict)
    """If a group finds no client: what each group needs, and what the clients have."""
    nodes: Mapping[str, Node] | None = None
    """By ID; None if they were not read."""
    checks: Mapping[str, tuple[CheckResult, ...]] = field(default_factory=dict)
    """Check results by allocation, for the allocations that were read."""
    unread_checks: Collection[str] = ()
    """The allocations whose checks could not be read."""
    consul: Mapping[str, Mapping[str, bool]] | None = None
    """Whether each service passes in Consul, by allocation. None if Consul is not needed."""
    is_consul_unread: bool = False
    catalog: tuple[Registration, ...] | None = None
    """The job's entries in Nomad's catalog; None if they were not read."""
    logs: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The stderr saved in the history, by allocation and task."""
    defaults: tuple[Default, ...] = ()
    """The settings under `jobs`."""
    remembered: tuple[StoredGroup, ...] = ()
    """The state that `serve` keeps for the job's groups."""
    preemptors: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The namespace and the job of each allocation that took the room of one of these, if the reader may see it."""
    culprit: str = ""
    """The cause outside the job that `serve` names, as sentences."""
    needed_job: tuple[str, str] | None = None
    """The namespace and name of the failing job through which *culprit* reaches this one."""
    open_alerts: tuple[str, ...] = ()
    """The names of the alerts about the job that `outrider serve` has open."""
    changes: tuple[Change, ...] = ()
    """The changes to the job and to what it needs, from the history."""
    notes: tuple[str, ...] = ()

    @property
    def job(self) -> Job | None:
        """The current version."""
        return self.versions[0] if self.versions else None

    def checked_services(self, group: str, provider: str) -> set[str]:
        """Return the group's services that *provider* checks in the current version, or in one that still runs."""
        in_use = {allocation.JobVersion for allocation in self.allocations if allocation.is_wanted}
        jobs = [job for job in self.versions if job is self.job or job.Version in in_use]
        specs = [spec for job in jobs for spec in job.TaskGroups or () if spec.Name == group]
        return {service.Name for spec in specs for service in spec.checked_services if service.provider == provider}

    def before(self, bad: Job) -> Job:
        """Return the version to revert to: the last stable one before *bad*, or else the one just before it."""
        older = [each for each in self.versions if each.Version < bad.Version]
        return next((each for each in older if each.Stable), older[0])

    def diff_of(self, version: Job) -> Mapping[str, Any]:
        """Return Nomad's diff between *version* and the one before it. It is empty if Nomad has dropped that one."""
        position = self.versions.index(version)
        return self.diffs[position] if position < len(self.diffs) else {"Type": "None"}

    def follows_a_gap(self, allocation: Allocation) -> bool:
        """Return whether *allocation* replaced a failed allocation that is missing from both Nomad and the history."""
        earlier = (each for each in self.allocations if each.CreateIndex < allocation.CreateIndex)
        return allocation.RescheduleTracker is not None and not any(
            each.Name == allocation.Name and each.ClientStatus in {"failed", "lost"} for each in earlier
        )

    def version_of(self, allocation: Allocation) -> Job | None:
        """Return the job version that *allocation* was created for; None if Nomad has dropped that version.

        `JobVersion` alone is unreliable: an in-place update increments it, and the event stream omits it.
        """
        earlier = [job for job in self.versions if job.JobModifyIndex <= allocation.CreateIndex]
        stated = [job for job in earlier if job.Version == allocation.JobVersion]
        return next(iter(stated or earlier), None)
