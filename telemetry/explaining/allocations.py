"""The allocations of one task group in the evidence, and which of them work. Pure."""

from collections import defaultdict

from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import Timeline
from telemetry.nomad.job_bodies import Allocation, Job


class GroupEvidence:
    """One group of *job*, which is the current version in *evidence*."""

    def __init__(self, evidence: JobEvidence, job: Job, timeline: Timeline) -> None:
        self.evidence = evidence
        self.job = job
        self.timeline = timeline
        self.name = timeline.spec.Name
        self.is_batch = job.Type.endswith("batch")
        self.is_on_every_client = job.Type in {"system", "sysbatch"}
        own = (allocation for allocation in evidence.allocations if allocation.TaskGroup == self.name)
        self.allocations = sorted(own, key=lambda allocation: allocation.CreateIndex)
        self.in_nomad = [allocation for allocation in self.allocations if allocation.ID not in evidence.collected]
        self.wanted = [allocation for allocation in self.in_nomad if allocation.is_wanted]

        serving = {allocation.id for allocation in timeline.serving}
        self.working = [each for each in self.in_nomad if each.ID in serving or self._has_finished(each)]
        """The allocations that serve, or that have finished the work of a batch job."""
        self.steady = {each.ID for each in self.working if is_steady(evidence.now - each.started_at)}
        self.settled = sum(each.ID in self.steady and self._is_up_to_date(each) for each in self.working)
        """How many allocations of the current version work steadily."""

        self._slots: dict[str, list[Allocation]] = defaultdict(list)
        for allocation in self.allocations:
            self._slots[self._slot(allocation)].append(allocation)

    def successors(self, allocation: Allocation) -> list[Allocation]:
        """Return the allocations that have taken the place of *allocation*."""
        return [each for each in self._slots[self._slot(allocation)] if each.CreateIndex > allocation.CreateIndex]

    def _slot(self, allocation: Allocation) -> str:
        return allocation.NodeID if self.is_on_every_client else allocation.Name

    def _has_finished(self, allocation: Allocation) -> bool:
        """An allocation of an earlier version belongs to an earlier run."""
        is_complete = allocation.DesiredStatus == "run" and allocation.ClientStatus == "complete"
        return self.is_batch and is_complete and self._is_up_to_date(allocation)

    def _is_up_to_date(self, allocation: Allocation) -> bool:
        return bool(self.evidence.run) or allocation.JobVersion in {None, self.job.Version}
