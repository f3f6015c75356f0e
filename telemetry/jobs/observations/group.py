"""Everything that was reported about one task group of a service or system job. Pure.

Times are Unix seconds. Most come from the clocks of Nomad's agents, which must agree within seconds.
"""

from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from telemetry.alerting.evidence import ClusterEvidence
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.observations import updates
from telemetry.jobs.observations.allocation import Barrier, ObservedAllocation
from telemetry.jobs.observations.catalog import UNREAD_CATALOG, Catalog, catalog_after
from telemetry.jobs.observations.checks import Checks
from telemetry.jobs.observations.versions import (
    CountChange,
    Lifetime,
    Version,
    Versions,
    checked_in_any,
    checks_added_at,
    count_change_in,
)
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    DeploymentGroup,
    Evaluation,
    Job,
    PlacementFailure,
    Registration,
    TaskGroup,
)


class Minimum(NamedTuple):
    """How many allocations must serve, and since when. What was expected before that is not known."""

    number: int = 1
    since: float = 0.0


ONE_ALLOCATION = Minimum()


class Placement(msgspec.Struct, frozen=True, gc=False):
    """What the scheduler has reported."""

    queued: int = 0
    failure: str = ""
    """Why the last placement failed."""
    first_failed_at: float = OPEN
    """When a placement first failed while the group had no allocation."""
    failed_on: frozenset[str] = frozenset()
    """The clients on which a system job has failed. Nomad does not run it there again, and collects the allocation."""
    is_elastic: bool = False
    """Whether the node pool may be empty. A system job may then run nowhere."""
    exhausted: tuple[str, ...] = ()
    """The resources that the last failed placement lacked."""
    constraints: tuple[str, ...] = ()
    """The constraints that an evaluation of the current job version has last named. A later one may hide them."""
    tally: PlacementFailure | None = None
    """The scheduler's counts behind *failure*."""
    failed_evaluation: Evaluation | None = None
    """Set until a scheduler completes another one."""


class Rollout(msgspec.Struct, frozen=True, gc=False):
    """The group's part in the newest deployment."""

    progress: DeploymentGroup | None = None
    """None unless the deployment is under way for this group."""
    progressed_at: float = 0.0
    is_promoted: bool = False
    canary_index: int | None = None
    """The Raft index of the job version that only canaries run."""


_NO_LIFETIME = Lifetime()
_NO_PLACEMENT = Placement()
_NO_ROLLOUT = Rollout()
_NO_SILENCES: Mapping[str, float] = frozendict()


@dataclass(slots=True)
class Observations:
    """The observations of one group. Every change increases *revision*, so that a timeline can be reused."""

    kind: str
    versions: Versions
    lifetime: Lifetime = _NO_LIFETIME
    allocations: dict[str, ObservedAllocation] = field(default_factory=dict)
    checks: Checks = field(default_factory=Checks)
    catalog: Catalog = UNREAD_CATALOG
    placement: Placement = _NO_PLACEMENT
    rollout: Rollout = _NO_ROLLOUT
    is_stopped_by_revert: bool = False
    at_maximum_since: float | None = None
    """When its autoscaler reached its maximum."""
    took_over_at: float = 0.0
    """When the group took the place of one that had served, or 0."""
    saved_silences: Mapping[str, float] = _NO_SILENCES
    """Since when each disconnected client has not answered another process. That counts until this one has asked."""
    minimum: Minimum = ONE_ALLOCATION
    count_change: CountChange | None = None
    revision: int = 0

    @property
    def spec(self) -> TaskGroup:
        """The specification in the current job version."""
        return self.versions.current.spec

    def counted(self) -> list[ObservedAllocation]:
        """Return the allocations that are still wanted, or were created in the group's present lifetime."""
        floor = self.lifetime.floor
        return [each for each in self.allocations.values() if each.is_wanted or each.created_index >= floor]

    # The job.

    def record_version(self, job: Job, version: Version) -> None:
        """Record the current *version*, which is part of *job*."""
        spec = version.spec
        if version.health_services - self.versions.current.health_services:
            healthy = (each.healthy_at for each in self.allocations.values() if each.was_healthy)
            self.checks.last_added_at = max(healthy, default=0.0)
        if spec.Count != self.spec.Count:
            self.count_change = CountChange(version.number, self.spec.Count)
        if spec.registrations != self.spec.registrations:
            self.catalog = self.catalog._replace(absent={})
        if version.index != self.versions.current.index:
            # Nomad tries every client again, unless the new version excludes it.
            self.placement = replace(self.placement, failed_on=frozenset(), constraints=())
        if not spec.is_at_maximum:
            self.at_maximum_since = None
        elif self.at_maximum_since is None:
            self.at_maximum_since = job.SubmitTime / NANOSECONDS
        self.is_stopped_by_revert = job.is_stopped_by_revert
        self.versions.keep_only({each.version for each in self.allocations.values()})
        self.versions.add(version)
        self.specify_checks()
        self.revision += 1

    def record_earlier_versions(self, jobs: Sequence[Job]) -> bool:
        """Record the versions that Nomad still has. Return whether the allocations must be read again for them."""
        numbers = sorted({each.version for each in self.allocations.values()})
        roles = list(map(self.versions.roles, numbers))
        self.versions.add_earlier(jobs)
        self.count_change = count_change_in(self.spec.Name, jobs) or self.count_change
        self.specify_checks()
        self.checks.last_added_at = max(self.checks.last_added_at, checks_added_at(self.spec.Name, jobs))
        self.revision += 1
        return roles != list(map(self.versions.roles, numbers))

    def record_lifetime(self, lifetime: Lifetime) -> None:
        """Record which part of the past counts. The floor never moves back."""
        self.lifetime = lifetime._replace(floor=max(lifetime.floor, self.lifetime.floor))
        self.revision += 1

    def record_minimum(self, minimum: Minimum) -> None:
        """Record how many allocations must serve."""
        self.minimum = minimum
        self.revision += 1

    def record_takeover(self, at: float) -> None:
        """Record when the group took the place of one that had served. 0 means that it did not."""
        self.took_over_at = at
        self.revision += 1

    def begin(self, index: int) -> None:
        """Begin a new lifetime, because the group was absent, stopped or at count zero at Raft *index*."""
        self.record_lifetime(Lifetime(floor=index, was_stable=False))
        self.record_takeover(0.0)
        self.record_placement(replace(self.placement, first_failed_at=OPEN))
        self.checks = Checks(self.checks.services, self.checks.providers, self.checks.read_providers)

    # The scheduler.

    def record_placement(self, placement: Placement) -> None:
        """Record what the scheduler has reported."""
        if placement != self.placement:
            self.placement = placement
            self.revision += 1

    def record_queued(self, count: int) -> None:
        """Record how many allocations wait for a client."""
        self.record_placement(replace(self.placement, queued=count))

    def record_evaluation(self, evaluation: Evaluation) -> None:
        """Record the evaluation's queued count and placement failure."""
        if evaluation.Status in {"complete", "failed"}:
            failed = evaluation if evaluation.Status == "failed" else None
            self.record_placement(replace(self.placement, failed_evaluation=failed))
        queued = (evaluation.QueuedAllocations or {}).get(self.spec.Name)
        failure = (evaluation.FailedTGAllocs or {}).get(self.spec.Name)
        if queued is None and not (self.kind == "system" and failure):
            return
        placement = replace(self.placement, queued=queued or 0, failure="", exhausted=(), tally=None)
        if failure is not None:
            if failure.constraints and evaluation.CreateIndex >= self.versions.current.index:
                placement = replace(placement, constraints=failure.constraints)
            failure = failure.with_constraints(placement.constraints)
            placement = replace(
                placement,
                failure=failure.reason or "no client fits",
                exhausted=tuple(sorted(failure.DimensionExhausted or ())),
                tally=failure,
            )
            if evaluation.CreateTime and not self.allocations:
                failed_at = min(placement.first_failed_at, evaluation.CreateTime / NANOSECONDS)
                placement = replace(placement, first_failed_at=failed_at)
        self.record_placement(placement)

    def record_failed_clients(self, nodes: Iterable[str], expected: Container[str] | None) -> None:
        """Record clients on which a system job has failed. A client counts while it is *expected* and does not serve."""
        failed = self.placement.failed_on.union(nodes)
        failed -= {each.node for each in self.allocations.values() if each.serves}
        if expected is not None:
            failed = frozenset(node for node in failed if node in expected)
        self.record_placement(replace(self.placement, failed_on=failed))

    def record_rollout(self, rollout: Rollout) -> None:
        """Record the newest deployment."""
        self.rollout = rollout
        self.revision += 1

    # Services. The results of checks are recorded by `check_answers`.

    def record_catalog(self, entries: Sequence[Registration], now: float, *, is_only_read: bool = False) -> bool:
        """Record the job's entries in Nomad's catalog, and return whether the absent allocations have changed."""
        before = self.catalog
        self.catalog = catalog_after(
            before, entries, self.allocations.values(), self.versions, now, is_only_read=is_only_read
        )
        self.revision += 1
        return self.catalog.absent != before.absent

    def record_passed(self, services: Iterable[str]) -> None:
        """Record that another process has seen *services* pass."""
        self.checks.passed = self.checks.passed.union(services)
        self.revision += 1

    def record_providers(self, providers: Collection[str]) -> None:
        """Record whose checks are read."""
        self.checks.keep_providers(providers)
        self.revision += 1

    # Allocations.

    def record_allocation(self, body: Allocation, now: float) -> None:
        """Record the state of an allocation, unless a newer one is known."""
        known = self.allocations.get(body.ID)
        if known is None:
            known = ObservedAllocation(
                id=body.ID,
                slot=body.NodeID if self.kind == "system" else body.Name,
                created_at=body.CreateTime / NANOSECONDS or now,
                version=self._version_at_placement(body),
            )
        if body.ModifyIndex < known.modified_index:
            return
        if body.JobVersion is not None:
            known = replace(known, version=body.JobVersion)
        version = self.versions.find(known.version) or self.versions.current
        self._put(updates.reported(known, body, self.versions.roles(known.version), version.spec))

    def record_collection(self, allocation: str, now: float) -> None:
        """Record that Nomad has garbage-collected an allocation."""
        self._put(updates.collected(self.allocations[allocation], now))

    def correlate(self, evidence: ClusterEvidence, now: float, *, needs_probe: bool = False) -> None:
        """Apply to each allocation what is known about its client, the catalog, its job and its replacement.

        With *needs_probe*, the client of a serving allocation counts as silent until it has confirmed its tasks.
        """
        for known in list(self.allocations.values()):
            allocation = self._with_barrier(known, evidence, now)
            if known.reach.barrier is Barrier.DISCONNECTED and allocation.reach.barrier is None and not needs_probe:
                allocation = updates.ran_on(allocation)
            is_unprobed = needs_probe and known.serves and not _is_probed(known, evidence)
            allocation = updates.probed(allocation, is_silent=is_unprobed or known.node in evidence.silent)
            if known.node in evidence.gone and not self.spec.may_disconnect:
                allocation = updates.client_gone(allocation, noticed_at=evidence.gone[known.node] or now)
            if self.is_stopped_by_revert:
                allocation = updates.reverted(allocation)
            if known.replacement in self.allocations:
                allocation = updates.replaced(allocation, self.allocations[known.replacement].created_at)
            self._put(allocation)
            if known.is_paused and self.checks.of(known.id):
                self.checks.keep_only(self.allocations.keys() - {known.id})
                self.revision += 1
        self._follow_drains()
        if self.versions.earlier:
            self.specify_checks()
        if self.kind == "system":
            self.record_failed_clients(self._newly_failed_clients(), evidence.expected)

    def forget(self, allocations: Collection[str]) -> None:
        """Forget garbage-collected allocations."""
        for name in allocations:
            del self.allocations[name]
        self.checks.keep_only(self.allocations)
        self.versions.keep_only({each.version for each in self.allocations.values()})
        self.revision += 1

    def specify_checks(self) -> None:
        """A check that the current version has removed counts for as long as an allocation runs with it."""
        in_use = {allocation.version for allocation in self.allocations.values() if allocation.is_wanted}
        earlier = [version.spec for version in reversed(self.versions.earlier) if version.number in in_use]
        services = checked_in_any([self.spec, *earlier]) if earlier else self.spec.checked_services
        if services != self.checks.services:
            self.checks.specify(services)
            self.revision += 1

    def _put(self, allocation: ObservedAllocation) -> None:
        if self.allocations.get(allocation.id) is not allocation:
            self.allocations[allocation.id] = allocation
            self.revision += 1

    def _follow_drains(self) -> None:
        if not any(each.is_migrated or each.drained_from for each in self.allocations.values()):
            return
        last_in_slot: dict[str, str] = {}
        for known in sorted(self.allocations.values(), key=lambda each: each.created_index):
            if known.is_canary:
                continue
            if known.slot in last_in_slot:
                self._put(updates.placed_after(known, self.allocations[last_in_slot[known.slot]]))
            last_in_slot[known.slot] = known.id

    def _version_at_placement(self, body: Allocation) -> int:
        """Infer the version of a new allocation. Events do not state it; the next list does."""
        version = self.versions.at(body.CreateIndex or body.ModifyIndex)
        is_canary = body.DeploymentStatus is not None and body.DeploymentStatus.Canary
        if version.index == self.rollout.canary_index and not is_canary:
            # Until the promotion, Nomad replaces the other allocations with their own version.
            previous = self.allocations.get(body.PreviousAllocation or "")
            return previous.version if previous else version.number - 1
        return version.number

    def _with_barrier(
        self, allocation: ObservedAllocation, evidence: ClusterEvidence, now: float
    ) -> ObservedAllocation:
        if allocation.is_canary and not self.rollout.is_promoted:
            version = self.versions.find(allocation.version) or self.versions.current
            if _hides_canaries(version.spec):
                return updates.barred(allocation, Barrier.CANARY, -OPEN, now)
        if allocation.node in evidence.unreachable:
            barrier = Barrier.DISCONNECTED if self.spec.may_disconnect else Barrier.CLIENT
            return updates.barred(allocation, barrier, evidence.unreachable[allocation.node], now)
        if allocation.is_disconnected:
            silences = self.saved_silences if evidence.unanswering is None else evidence.unanswering
            silent_since = silences.get(allocation.node)
            if silent_since is not None:
                return updates.barred(allocation, Barrier.DISCONNECTED, silent_since, now)
        absence = self.catalog.absent.get(allocation.id)
        if absence is not None and absence.is_confirmed:
            return updates.barred(allocation, Barrier.CATALOG, absence.since or now, now)
        return updates.barred(allocation, None, now, now)

    def _newly_failed_clients(self) -> list[str]:
        """Return the clients whose newest allocation has failed after the current version was submitted."""
        by_age = sorted(self.counted(), key=lambda each: each.created_index)
        newest = {allocation.node: allocation for allocation in by_age}
        failed = (each for each in newest.values() if each.client_status == "failed" and each.desired == "run")
        return [each.node for each in failed if each.modified_index >= self.versions.current.index]


def _is_probed(allocation: ObservedAllocation, evidence: ClusterEvidence) -> bool:
    is_client_probed = evidence.probed is None or allocation.node in evidence.probed
    return is_client_probed and (evidence.confirmed is None or allocation.id in evidence.confirmed)


def _hides_canaries(spec: TaskGroup) -> bool:
    """Return whether a canary lacks a tag by which users may find a service."""
    return any(each.CanaryTags and set(each.Tags or ()) - set(each.CanaryTags) for each in spec.main_services)
