"""The job versions of one task group. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

import msgspec

from telemetry.nomad.job_bodies import DEFAULT_PRIORITY, NANOSECONDS, Job, Role, Service, Strategy, TaskGroup

HEALTHY_DEADLINE_SECONDS = 300.0
"""Nomad's default."""


class Version(msgspec.Struct, frozen=True, gc=False):
    """The group's specification in one job version. *index* is the Raft index of that version."""

    spec: TaskGroup
    number: int = 0
    index: int = 0
    is_stable: bool = False
    priority: int = DEFAULT_PRIORITY
    submitted_at: float = 0.0

    @property
    def health_services(self) -> set[str]:
        """The services that must pass before Nomad calls an allocation healthy."""
        if not self.spec.is_decided_by_checks:
            return set()
        return {service.Name for service in self.spec.checked_services if service.decides_health}

    @property
    def update_deadline_seconds(self) -> float:
        """The `healthy_deadline` of an update."""
        return _deadline_seconds(self.spec.Update)

    def deadline_seconds(self, *, is_drain: bool) -> float:
        """Return the `healthy_deadline` of a drain or of an update."""
        return _deadline_seconds(self.spec.Migrate if is_drain else self.spec.Update)


def _deadline_seconds(strategy: Strategy | None) -> float:
    if strategy is None or not strategy.HealthyDeadline:
        return HEALTHY_DEADLINE_SECONDS
    return strategy.HealthyDeadline / NANOSECONDS


class Lifetime(NamedTuple):
    """The part of a group's past that counts."""

    floor: int = 0
    """The Raft index at which the group was last created, stopped or scaled to zero."""
    was_stable: bool | None = None
    """Whether a version after *floor* deployed successfully. None until any missed versions have been read."""


class CountChange(NamedTuple):
    """The last job *version* that changed the group's count, and the count *before* it."""

    version: int
    before: int


def count_change_in(group: str, jobs: Sequence[Job]) -> CountChange | None:
    """Return the last change of the count. *jobs* are the versions, oldest first."""
    for earlier, later in reversed(list(pairwise(jobs))):
        before, after = spec_in(earlier, group), spec_in(later, group)
        if before and after and before.Count != after.Count:
            return CountChange(later.Version, before.Count)
    return None


def version_in(job: Job, spec: TaskGroup) -> Version:
    """Return the version of the group *spec* of *job*."""
    return Version(spec, job.Version, job.JobModifyIndex, job.Stable, job.Priority, job.SubmitTime / NANOSECONDS)


def checked_in_any(specs: Iterable[TaskGroup]) -> tuple[Service, ...]:
    """Return the services that have checks in one of *specs*. The first specification of a service wins."""
    found: dict[tuple[str, str], Service] = {}
    for spec in specs:
        for service in spec.checked_services:
            found.setdefault((service.Name, service.provider), service)
    return tuple(found.values())


def checks_added_at(group: str, jobs: Sequence[Job]) -> float:
    """Return when a version last added a check that decides health, or 0. *jobs* are the versions, oldest first."""
    added_at = 0.0
    before = None
    for job in jobs:
        spec = spec_in(job, group)
        services = Version(spec).health_services if spec else set()
        if before is not None and services - before:
            added_at = job.SubmitTime / NANOSECONDS
        before = services
    return added_at


def spec_in(job: Job, group: str) -> TaskGroup | None:
    """Return the specification of a group, or None if *job* does not have it."""
    return next((spec for spec in job.TaskGroups or () if spec.Name == group), None)


def lifetime_of(group: str, jobs: Sequence[Job]) -> Lifetime:
    """Return the lifetime of a group. *jobs* are the versions of its job, oldest first."""
    lifetime = Lifetime(floor=0, was_stable=False)
    # Scaling copies the `Stable` flag, even when scaling up from zero.
    is_flag_copied = False
    for job in jobs:
        spec = spec_in(job, group)
        if spec is None or job.Stop or not spec.Count:
            lifetime = Lifetime(floor=job.JobModifyIndex, was_stable=False)
            is_flag_copied = job.Stable
        elif not job.Stable:
            is_flag_copied = False
        elif not is_flag_copied:
            lifetime = lifetime._replace(was_stable=True)
    return lifetime


@dataclass(slots=True)
class Versions:
    """The current version, and the earlier ones that allocations may still run."""

    current: Version
    earlier: tuple[Version, ...] = ()
    """Oldest first."""

    def add(self, version: Version) -> None:
        """Make *version* the current one. After a snapshot restore, it can be older than the known ones."""
        known = (*self.earlier, self.current)
        self.earlier = tuple(each for each in known if each.index < version.index)
        self.current = version

    def add_earlier(self, jobs: Sequence[Job]) -> None:
        """Add the versions that Nomad still has."""
        by_index = {version.index: version for version in self.earlier}
        for job in jobs:
            spec = spec_in(job, self.current.spec.Name)
            if spec is not None and job.JobModifyIndex < self.current.index:
                by_index[job.JobModifyIndex] = version_in(job, spec)
        self.earlier = tuple(by_index[index] for index in sorted(by_index))

    def keep_only(self, numbers: Collection[int]) -> None:
        """Forget the earlier versions that are not among *numbers*."""
        self.earlier = tuple(version for version in self.earlier if version.number in numbers)

    def find(self, number: int) -> Version | None:
        """Return a version, or None if it has not been read or Nomad has dropped it."""
        if number >= self.current.number:
            return self.current
        return next((version for version in self.earlier if version.number == number), None)

    def at(self, index: int) -> Version:
        """Return the version that was current at a Raft index, or else the oldest known one."""
        found = self.current
        for version in reversed(self.earlier):
            if found.index > index:
                found = version
        return found

    def roles(self, number: int) -> Mapping[str, Role]:
        """Return the tasks with a `lifecycle` in a version. Other versions fill in for tasks that it does not have."""
        if not self.earlier:
            return self.current.spec.roles
        roles: dict[str, Role] = {}
        for version in (*self.earlier, self.current, self.find(number) or self.current):
            for task in version.spec.main_tasks:
                roles.pop(task, None)
            roles.update(version.spec.roles)
        return roles
