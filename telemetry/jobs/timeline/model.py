"""The timeline of a task group. Every part of it is immutable. Times are Unix seconds."""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping
from enum import Enum
from typing import NamedTuple

import msgspec

from telemetry.jobs.intervals import OPEN, Interval, at_least
from telemetry.jobs.observations.allocation import Barrier, ObservedAllocation
from telemetry.jobs.observations.checks import Instance
from telemetry.jobs.observations.group import Minimum, Placement, Rollout
from telemetry.jobs.observations.tasks import Restart
from telemetry.jobs.observations.versions import CountChange, Version
from telemetry.jobs.timeline.replacements import FailedReplacement
from telemetry.nomad.job_bodies import TaskGroup

__all__ = [
    "CATALOG",
    "Barrier",
    "Blocked",
    "Counts",
    "Instance",
    "ObservedAllocation",
    "Reason",
    "Restart",
    "Services",
    "ServingStatus",
    "StatusInterval",
    "Timeline",
]

CATALOG = "/catalog"
"""Stands for Nomad's catalog among the names of services. No service has a slash in its name."""


class ServingStatus(Enum):
    """Whether a group serves."""

    SERVING = "serving"
    DOWN = "down"
    STOPPED = "stopped on purpose"
    UNKNOWN = "unknown"


class Reason(Enum):
    """Why an interval has its status."""

    RUNS = ServingStatus.SERVING, "an allocation serves"

    TASK_FAILED = ServingStatus.DOWN, "a task failed"
    TASK_ENDED = ServingStatus.DOWN, "a task was ended"
    RESTARTED = ServingStatus.DOWN, "a task was restarted on request, or after it had finished its work"
    PREEMPTED = ServingStatus.DOWN, "a job with a higher priority took its place"
    CHECKS_FAIL = ServingStatus.DOWN, "a service passes its checks on no allocation"
    UNREACHABLE = ServingStatus.DOWN, "users cannot reach its allocations"
    CLIENT_LOST = ServingStatus.DOWN, "its client was lost"
    REVERTED = ServingStatus.DOWN, "a revert stopped the job"
    NOT_PLACED = ServingStatus.DOWN, "no allocation is placed"
    STARTING = ServingStatus.DOWN, "its allocations are starting"
    START_FAILED = ServingStatus.DOWN, "an allocation failed while the group was starting"

    UPDATE = ServingStatus.STOPPED, "Nomad stopped it for an update"
    DRAIN = ServingStatus.STOPPED, "Nomad stopped it for a drain or on request"
    SCALED_TO_ZERO = ServingStatus.STOPPED, "it is scaled to zero"

    NO_RECORD = ServingStatus.UNKNOWN, "Nomad has no record of an allocation"
    DISCONNECTED = ServingStatus.UNKNOWN, "its client is disconnected"
    CHECKS_UNREADABLE = ServingStatus.UNKNOWN, "its checks cannot be read"

    def __init__(self, status: ServingStatus, text: str) -> None:
        self.status = status
        self.text = text


class StatusInterval(NamedTuple):
    """A period with one status and reason."""

    start: float
    end: float
    reason: Reason

    @property
    def status(self) -> ServingStatus:
        """Whether the group served."""
        return self.reason.status

    @property
    def is_failure(self) -> bool:
        """Whether the group was down, and was not merely starting."""
        return self.status is ServingStatus.DOWN and self.reason is not Reason.STARTING


class Blocked(NamedTuple):
    """How many allocations cannot be placed, and why."""

    allocations: int
    reason: str


class Counts(msgspec.Struct, frozen=True, gc=False):
    """The present numbers of allocations."""

    placed_or_queued: int
    asked: int
    """How many should run. Paused allocations are left out."""
    running: int
    serving: int
    usable: int
    """The serving allocations that pass each check that Nomad requires."""
    pending: int
    disconnected: int

    @property
    def shortfall(self) -> int:
        """How many of the asked allocations are not usable, whatever the reason."""
        return self.asked - self.usable


class Services(msgspec.Struct, frozen=True, gc=False):
    """The present results of the checks, and how far they can be trusted."""

    checked: frozenset[str] = frozenset()
    """The services that have checks."""
    is_watched: bool = False
    """Whether there are checks, and their provider is read."""
    passed: frozenset[str] = frozenset()
    """The services that are known to have passed. Only these can cause an outage."""
    results: Mapping[str, Mapping[str, bool]] = {}
    """For each serving allocation with a result, whether each service passes. A service without a check passes."""
    least: Mapping[str, int] = {}
    """On how many allocations each of the *passed* services must pass."""
    failing: Mapping[str, int] = {}
    """The services that pass on no serving allocation, each with its number of failing allocations."""
    is_failing_everywhere: bool = False
    """Whether the last interval rests on a failing check."""
    requested: frozenset[str] = frozenset()
    """The serving allocations whose checks were requested."""
    unread: frozenset[str] = frozenset()
    """The serving allocations without a current result from each of their providers."""
    presumed_failing: frozenset[str] = frozenset()
    """The allocations whose checks failed for an earlier process, and which this process has not read."""
    unreadable_since: Mapping[str, float] = {}
    """The providers whose last read failed for every serving allocation."""
    has_current_result: bool = False
    known_from: float = 0.0
    """The earliest time for which the results can prove that the group served."""
    resumed_at: float = 0.0
    """When the reads went on after their last pause."""
    known_until: float = OPEN
    """When the newest result expires."""
    is_leaving_consul: bool = False
    """Whether one read has missed an instance in Consul, and the next has yet to confirm that."""
    has_left_consul: bool = False
    """Whether Consul lacks a service of every serving allocation."""

    @property
    def broken(self) -> set[str]:
        """The failing services that have passed before."""
        return self.failing.keys() & self.passed

    @property
    def too_few(self) -> set[str]:
        """The services that must pass on several allocations, fail on some, and pass on too few."""
        failing = {
            service for passes in self.results.values() for service, is_passing in passes.items() if not is_passing
        }
        return {service for service in failing if self.least.get(service, 1) > 1 and not self.all_pass([service])}

    @property
    def never_passed(self) -> dict[str, int]:
        """The part of `failing` that was never seen to pass."""
        return {service: count for service, count in self.failing.items() if service not in self.passed}

    @property
    def all_fail(self) -> bool:
        """Whether checks fail, and none passes on any serving allocation."""
        return bool(self.failing) and not any(any(passes.values()) for passes in self.results.values())

    def all_pass(self, services: Collection[str]) -> bool:
        """Return whether each of *services* passes on enough serving allocations, or is no longer checked."""
        if not services or not self.is_watched:
            return True
        if not self.results:
            return False
        for service in services:
            results = [passes[service] for passes in self.results.values() if service in passes]
            is_checked = bool(results) or service in self.checked
            if is_checked and sum(results) < self.least.get(service, 1):
                return False
        return True


class Timeline(msgspec.Struct, frozen=True, gc=False):
    """What is true of a group. `timeline_of` builds it."""

    intervals: tuple[StatusInterval, ...]
    """They cover all time, in order and without gaps."""
    runs: tuple[Interval, ...]
    """The periods in which the group served. While checks cannot be read, their last results count."""
    failed_replacements: Mapping[float, FailedReplacement]
    """For the start of each gap that began on purpose, the first replacement of its rollout or drain that failed."""
    after_unread_stop: tuple[StatusInterval, ...]
    """The intervals after the stop of an allocation whose checks are unread, on the assumption that it had recovered."""
    began_at: float
    """From when the allocations that Nomad still has can show an outage; `OPEN` if they cannot."""
    disconnected_at: float
    """Since when a wanted allocation is on a disconnected client; `OPEN` if none is."""
    has_served_unrecorded: bool
    """Whether Nomad shows that the group once served, although the timestamps are gone."""
    took_over_at: float
    """When the group took the place of one that had served, or 0."""
    allocations: tuple[ObservedAllocation, ...]
    counts: Counts
    services: Services
    unusable: Mapping[str, str]
    """The running allocations that fail a required check or are `unregistered`, each with a sentence for alerts."""
    unregistered: Collection[str]
    """The running allocations that the last read did not find in Nomad's catalog."""
    is_in_catalog: bool
    """Whether the last read found an allocation in Nomad's catalog, or the group registers nothing there."""
    blocked: Blocked | None
    kind: str
    version: Version
    earlier_versions: tuple[Version, ...]
    placement: Placement
    rollout: Rollout
    is_stopped_by_revert: bool
    at_maximum_since: float | None
    minimum: Minimum
    count_change: CountChange | None

    @property
    def present(self) -> StatusInterval:
        """The interval that goes on."""
        return self.intervals[-1]

    @property
    def spec(self) -> TaskGroup:
        """The specification in the current job version."""
        return self.version.spec

    @property
    def is_system(self) -> bool:
        """Whether the group belongs to a system job."""
        return self.kind == "system"

    @property
    def wanted(self) -> list[ObservedAllocation]:
        """The allocations that Nomad wants to run."""
        return [allocation for allocation in self.allocations if allocation.is_wanted]

    @property
    def serving(self) -> list[ObservedAllocation]:
        """The allocations that run and have no barrier."""
        return [allocation for allocation in self.allocations if allocation.serves]

    @property
    def broken_services(self) -> set[str]:
        """The services that have passed and now fail on too many allocations, and `CATALOG` if it lacks one."""
        broken = self.services.broken | self.services.too_few
        if any(allocation.reach.barrier is Barrier.CATALOG for allocation in self.allocations):
            broken.add(CATALOG)
        return broken

    @property
    def instances(self) -> int:
        """How many allocations count towards the `minimum` now."""
        short = self.services.too_few
        results = (self.services.results.get(allocation.id, {}) for allocation in self.serving)
        return sum(all(passes.get(service, True) for service in short) for passes in results)

    @property
    def has_low_count(self) -> bool:
        """Whether the group's count is below the `minimum`. The count of a system job is per client."""
        return not self.is_system and 0 < self.spec.Count < self.minimum.number

    def with_enough(self, periods: Iterable[Iterable[Interval]]) -> list[Interval]:
        """Return the time that the *periods* of enough allocations cover."""
        return at_least(self.minimum.number, periods)

    def proves(self, services: Collection[str]) -> bool:
        """Return whether the group has been seen to serve each of *services*, which may include `CATALOG`."""
        if CATALOG in services and not self.is_in_catalog:
            return False
        return self.services.all_pass([service for service in services if service != CATALOG])

    def version_numbered(self, number: int | None) -> Version | None:
        """Return a job version of the group, if it is known."""
        return next((version for version in (self.version, *self.earlier_versions) if version.number == number), None)

    def intervals_from(self, moment: float) -> tuple[StatusInterval, ...]:
        """Return the interval that contains *moment*, and all later ones."""
        return self.intervals[bisect_right(self.intervals, moment, key=lambda interval: interval.end) :]

    def reason_at(self, moment: float) -> Reason:
        """Return the reason of the interval that contains *moment*."""
        return self.intervals[bisect_right(self.intervals, moment, key=lambda interval: interval.end)].reason

    def running_since(self, moment: float) -> float:
        """Return the start of the run that contains *moment*, or `OPEN` if the group did not serve then."""
        return next((run.start for run in reversed(self.runs) if run.start <= moment < run.end), OPEN)
