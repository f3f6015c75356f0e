"""The module `exporting.groups` of release 0.1.0. Its `Group` is judged by today's timeline and policies."""

import warnings
from collections.abc import Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from telemetry.jobs import groups
from telemetry.jobs.groups import REMEMBERED_MAX
from telemetry.jobs.intervals import OPEN, Interval
from telemetry.jobs.observations.allocation import ObservedAllocation, Tasks
from telemetry.jobs.observations.group import Observations, Rollout
from telemetry.jobs.observations.versions import Version, Versions
from telemetry.jobs.policies import shortfall
from telemetry.jobs.policies.durations import (
    FIRST_PROGRESS_SECONDS,
    OOM_SECONDS,
    RECOVERED_SECONDS,
    REPLACED_SECONDS,
    WELL_SECONDS,
)
from telemetry.jobs.policies.failures import Failures, Streak
from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.policies.shortfall import Change
from telemetry.jobs.timeline.model import Timeline
from telemetry.nomad.job_bodies import Allocation, DeploymentGroup, TaskGroup

__all__ = [
    "FIRST_PROGRESS_SECONDS",
    "OOM_SECONDS",
    "RECOVERED_SECONDS",
    "REMEMBERED_MAX",
    "REPLACED_SECONDS",
    "WELL_SECONDS",
    "Change",
    "Group",
    "Standing",
    "Streak",
]


@dataclass(slots=True)
class Standing:
    """An allocation's current state."""

    slot: str
    status: str
    created_at: float
    started_at: float
    modified: int
    has_started: bool


class Group(groups.Group):
    """A group that is made from the former fields. Those that are derived from the allocations are read-only."""

    is_followed = True

    def __init__(
        self,
        kind: str,
        wanted: int,
        queued: int = 0,
        is_followed: bool = False,  # noqa: ARG002, Nomad's own times are used either way
        ran: bool = False,
        lost_client: bool = False,
        is_told_down: bool = False,
        at_maximum_since: float | None = None,
        up_at: float = 0.0,
        drained_until: float = 0.0,
        deployment: DeploymentGroup | None = None,
        deployed_at: float = 0.0,
        standing: Mapping[str, Standing] | None = None,
        streaks: dict[str, Streak] | None = None,
        ooms: list[float] | None = None,
    ) -> None:
        observed = Observations(kind, Versions(Version(TaskGroup(""))))
        super().__init__(observed, failures=Failures(streaks=streaks or {}, oom_kills=tuple(ooms or ())))
        self.kind = kind
        self.wanted = wanted
        self.queued = queued
        self.at_maximum_since = at_maximum_since
        self.deployment = deployment
        self.deployed_at = deployed_at
        for name, each in (standing or {}).items():
            observed.allocations[name] = _allocation(name, each)
        if lost_client:
            observed.allocations[""] = _allocation("", Standing("", "lost", up_at, 0.0, 0, has_started=ran))
        if ran or is_told_down:
            state = GroupState.SERVING if self.running else GroupState.INTERRUPTED
            due_at = up_at + self.down_after_seconds
            self.status = GroupStatus(GroupState.DOWN if is_told_down else state, up_at, due_at, served_from=up_at)
        if drained_until:
            warnings.warn(
                "Group ignores drained_until; pass the migrating allocation to Group.allocation", stacklevel=2
            )

    @property
    def timeline(self) -> Timeline:
        """The timeline, with the fields that the caller may have assigned."""
        observed = self.observed
        observed.kind = self.kind
        observed.versions.current = Version(replace(observed.spec, Count=self.wanted))
        observed.at_maximum_since = self.at_maximum_since
        observed.record_queued(self.queued)
        observed.record_rollout(Rollout(self.deployment, self.deployed_at))
        return super().timeline

    is_system = property(lambda self: self.timeline.is_system)
    asked = property(lambda self: self.timeline.counts.asked)
    running = property(lambda self: self.timeline.counts.running)
    pending = property(lambda self: self.timeline.counts.pending)
    lost_client = property(lambda self: bool(shortfall.lost_clients(self.timeline)))
    streaks = property(lambda self: dict(self.failures.streaks))
    ooms = property(lambda self: list(self.failures.oom_kills))
    ran = property(lambda self: self.status.state is not GroupState.STARTING)
    is_told_down = property(lambda self: self.status.state.is_paged)
    is_tried = property(lambda self: self.status.state.is_outage and self.timeline.counts.serving > 0)
    standing = property(lambda self: {each.id: _standing(each) for each in self.timeline.wanted})

    @property
    def up_at(self) -> float:
        """When the group began serving if it still serves, or else when it stopped."""
        if self.status.state is GroupState.SERVING:
            return self.status.served_from
        return self.status.since if self.ran else 0.0

    @property
    def drained_until(self) -> float:
        """The deadline of a drain, or 0."""
        change = self.change(self.deployed_at)
        return change.deadline if change is not None and change.kind == "drain" else 0.0

    def allocation(self, allocation: Allocation, now: float) -> None:
        """Apply an allocation update, unless a newer one is known."""
        self.observed.record_allocation(allocation, now)

    def look(self, now: float) -> None:
        """Judge the group as it is at *now*."""
        self.evaluate(now)

    def change(self, now: float) -> Change | None:
        """Return the ongoing change, if it is within its deadline."""
        return shortfall.change_of(self.timeline, self.failures, now)

    def down_seconds(self, now: float) -> float | None:
        """Return the duration of the current outage, or None."""
        return now - self.status.since if self.status.state.is_outage else None

    def missing(self, now: float) -> int:
        """Return how many allocations are known to be missing or unusable."""
        return shortfall.missing(self.timeline, self.failures, now)

    def pending_seconds(self, now: float) -> float:
        """Return the age of the oldest allocation whose main tasks never started, or 0."""
        return shortfall.pending_seconds(self.timeline, self.failures, now)

    def worst_streak(self) -> Streak | None:
        """Return the longest streak of failures."""
        return self.failures.worst_streak


def _allocation(name: str, standing: Standing) -> ObservedAllocation:
    return ObservedAllocation(
        id=name,
        slot=standing.slot,
        created_at=standing.created_at,
        modified_index=standing.modified,
        client_status=standing.status,
        changed_at=standing.created_at,
        ran=(Interval(standing.started_at, OPEN),) if standing.status == "running" else (),
        tasks=Tasks(standing.status, have_started=standing.has_started),
    )


def _standing(allocation: ObservedAllocation) -> Standing:
    return Standing(
        slot=allocation.slot,
        status=allocation.tasks.status,
        created_at=allocation.created_at,
        started_at=allocation.started_at,
        modified=allocation.modified_index,
        has_started=allocation.tasks.have_started,
    )
