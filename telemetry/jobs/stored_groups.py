"""The state of a task group that outlasts a restart. Nomad collects old allocations, and keeps no history of checks."""

from typing import NamedTuple

import msgspec

from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.intervals import Interval, union
from telemetry.jobs.observations.allocation import Barrier
from telemetry.jobs.observations.catalog import Absence, Catalog
from telemetry.jobs.observations.checks import CheckSource, Instance
from telemetry.jobs.observations.group import ONE_ALLOCATION, Minimum
from telemetry.jobs.policies.page import GroupState, GroupStatus, without_boot_wait
from telemetry.jobs.policies.unseen import MissedOutage
from telemetry.nomad.job_bodies import Deployment

_CATALOG = "catalog"


class FailingService(NamedTuple):
    """Since when a service fails on an allocation."""

    allocation: str
    service: str
    since: float


class Unusable(NamedTuple):
    """Why an allocation gets no traffic. *source* is the provider of a check, or "catalog"."""

    allocation: str
    source: str
    why: str


class StoredGroup(msgspec.Struct, frozen=True, omit_defaults=True):
    """A group's saved state."""

    key: GroupKey
    index: int
    """The Raft index of the job's version at the last evaluation."""
    status: GroupStatus = msgspec.field(name="verdict")
    passed: tuple[str, ...] = ()
    failing: tuple[FailingService, ...] = ()
    unusable: tuple[Unusable, ...] = ()
    floor: int = 0
    """Stored because Nomad keeps only six job versions: it can forget a stop but keep an older failed allocation."""
    failed: tuple[Deployment, float] | None = None
    """The job's failed deployment, and when it failed."""
    failed_on: tuple[str, ...] = ()
    reported_at: float = 0.0
    took_over_at: float = 0.0
    reviewed_until: float = 0.0
    missed: tuple[MissedOutage, ...] = ()
    unseen_down_time: tuple[Interval, ...] = ()
    silences: dict[str, float] = {}
    """Since when each of its disconnected clients has not answered, by node ID."""
    submitted: int = 0
    """The job's `SubmitTime`. A later version with an earlier time is an automatic revert."""
    settings: dict[str, str] = {}
    """The part of the job's `meta` that is for Outrider."""
    minimum: Minimum = ONE_ALLOCATION


def stored_group(key: GroupKey, group: Group, failed: tuple[Deployment, float] | None) -> StoredGroup:
    """Return the state of *group* to keep."""
    observed = group.observed
    checks = observed.checks
    unusable = [Unusable(source.allocation, source.provider, why) for source, why in checks.unusable.items()]
    unusable += (Unusable(allocation, _CATALOG, Barrier.CATALOG.value) for allocation in observed.catalog.absent)
    return StoredGroup(
        key=key,
        index=group.evaluated_index,
        status=without_boot_wait(group.status),
        passed=tuple(sorted(checks.passed)),
        failing=tuple(sorted(_failing_services(group))),
        unusable=tuple(unusable),
        floor=group.floor,
        failed=failed,
        failed_on=tuple(sorted(observed.placement.failed_on)),
        reported_at=group.reported_at,
        took_over_at=observed.took_over_at,
        reviewed_until=group.reviewed_until,
        missed=group.missed,
        minimum=observed.minimum,
        unseen_down_time=_unreviewed_down_time(group),
        silences={
            allocation.node: allocation.reach.barred[-1].start
            for allocation in observed.allocations.values()
            if allocation.reach.barrier is Barrier.DISCONNECTED
        },
    )


def _unreviewed_down_time(group: Group) -> tuple[Interval, ...]:
    """A page reports its outage itself. Once the group works, `missed` has what is left to report."""
    if not group.has_outage_without_page:
        return ()
    return tuple(union([*group.unreported_down_time, *group.saved_down_time]))


def _failing_services(group: Group) -> list[FailingService]:
    """No failure is saved for a time in which the group served. Nomad may collect the allocation that passed then."""
    if group.status.state is GroupState.SERVING:
        return []
    failures = group.observed.checks.failures_to_save(group.observed.allocations)
    return [
        FailingService(instance.allocation, instance.service, max(since, group.status.stopped_at))
        for instance, since in failures.items()
    ]


def restore_group(group: Group, stored: StoredGroup) -> None:
    """Give a new *group* its saved state, unless the job has been recreated."""
    if stored.index < group.floor:
        return
    group.status = stored.status
    group.evaluated_index = stored.index
    group.reported_at = stored.reported_at
    group.reviewed_until = stored.reviewed_until
    group.missed = stored.missed
    group.saved_down_time = stored.unseen_down_time

    observed = group.observed
    for failure in stored.failing:
        observed.checks.saved_failures[Instance(failure.allocation, failure.service)] = failure.since
    observed.checks.was_saved_in_outage = stored.status.state.is_outage
    absent = {}
    for unusable in stored.unusable:
        if unusable.source != _CATALOG:
            observed.checks.unusable[CheckSource(unusable.allocation, unusable.source)] = unusable.why
        elif stored.status.state.is_paged:
            absent[unusable.allocation] = Absence(stored.status.since, is_confirmed=True)
        else:
            absent[unusable.allocation] = Absence(since=None)
    observed.catalog = Catalog(absent)
    observed.saved_silences = stored.silences
    observed.record_passed(stored.passed)
    observed.record_minimum(stored.minimum)
    if stored.took_over_at:
        observed.record_takeover(stored.took_over_at)
    observed.record_lifetime(observed.lifetime._replace(floor=stored.floor))
    if stored.index == observed.versions.current.index:
        observed.record_failed_clients(stored.failed_on, expected=None)
    else:
        group.note_missed_versions()
