"""Finds the replacements of one rollout or drain, and says whether one of them has failed. Pure."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from telemetry.jobs.intervals import OPEN
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.delays import NEXT_MIGRATION_SECONDS
from telemetry.jobs.observations.versions import Versions


class FailedReplacement(NamedTuple):
    """A replacement that crashed, was lost, was marked unhealthy, or passed its `healthy_deadline`."""

    at: float
    allocation: ObservedAllocation


class Replacements:
    """The replacements in one group. *passing* are the IDs of the allocations that pass a service's checks."""

    def __init__(self, allocations: Sequence[ObservedAllocation], versions: Versions, passing: Collection[str]) -> None:
        self._allocations = allocations
        self._versions = versions
        self._passing = passing

    def first_failure(self, stopped: Sequence[ObservedAllocation], stopped_at: float) -> FailedReplacement | None:
        """Return the first failure among the replacements of the rollout or drain that *stopped* these allocations.

        A replacement that was healthy by *stopped_at* cancels the failures before it.
        """
        members = self._members(stopped, stopped_at)
        healthy_at = max((each.healthy_at for each in members.values() if each.healthy_at <= stopped_at), default=-OPEN)
        failures: list[FailedReplacement] = []
        for member in members.values():
            if any(member.slot == old.slot and member.created_index <= old.created_index for old in stopped):
                continue  # Its slot has served since.
            times = self._failure_times(member, stopped_at)
            failures += (FailedReplacement(at, member) for at in times if healthy_at < at < OPEN)
        return min(failures, key=lambda failure: failure.at, default=None)

    def _members(self, stopped: Sequence[ObservedAllocation], stopped_at: float) -> dict[str, ObservedAllocation]:
        members = []
        for old in stopped:
            ordered_at = min(old.end.stopped_at, stopped_at)
            if old.is_migrated:
                members += self._of_drain(old, ordered_at)
            if successor := self._successor(old, ordered_at):
                members += [successor, *self._of_rollout(old, successor)]
        return {member.id: member for member in members}

    def _successor(self, old: ObservedAllocation, ordered_at: float) -> ObservedAllocation | None:
        def takes_over(new: ObservedAllocation) -> bool:
            return new.id == old.replacement or (new.slot == old.slot and new.created_at >= ordered_at)

        return min(filter(takes_over, self._allocations), key=lambda new: new.created_at, default=None)

    def _of_rollout(self, old: ObservedAllocation, successor: ObservedAllocation) -> list[ObservedAllocation]:
        """Return the allocations that were placed for the version of *successor*. A revert is a new version."""
        if successor.version == old.version:
            return []
        # An update in place gives the version to older allocations too.
        first_index = min(self._versions.at(successor.created_index).index, successor.created_index)
        of_version = (each for each in self._allocations if each.version == successor.version)
        return [each for each in of_version if each.created_index >= first_index]

    def _of_drain(self, old: ObservedAllocation, ordered_at: float) -> list[ObservedAllocation]:
        """Return the replacements for which the drain of *old* had to wait. Overlapping drains wait for each other.

        Allocations do not name their drain. But Nomad migrates the next one as soon as the last has a result.
        """
        moved = (each for each in self._allocations if each.drained_from)
        return [each for each in moved if self._awaited_until(each, old.node) >= ordered_at - NEXT_MIGRATION_SECONDS]

    def _awaited_until(self, allocation: ObservedAllocation, client: str) -> float:
        """Return until when the drain of *client* can have waited for a replacement."""
        is_dead = allocation.client_status == "failed" and allocation.desired == "run" and not allocation.was_healthy
        if is_dead and allocation.drained_from == client:
            return OPEN  # The drain waits for its successor, or until the drain's own deadline.
        result_at = min(allocation.healthy_at, allocation.unhealthy_at, self._deadline(allocation))
        return min(result_at, allocation.end.stopped_at)

    def _failure_times(self, allocation: ObservedAllocation, stopped_at: float) -> Iterator[float]:
        yield allocation.failed_at
        yield allocation.unhealthy_at
        yield from (failure.seconds for failure in allocation.faults.failures)
        # Nomad does not evaluate the health of every job, so a passing check also shows that the allocation came up.
        has_come_up = allocation.was_healthy or allocation.id in self._passing
        deadline = self._deadline(allocation)
        if not has_come_up and deadline <= min(stopped_at, allocation.end.stopped_at):
            yield deadline

    def _deadline(self, allocation: ObservedAllocation) -> float:
        version = self._versions.find(allocation.version) or self._versions.current
        return allocation.created_at + version.deadline_seconds(is_drain=bool(allocation.drained_from))
