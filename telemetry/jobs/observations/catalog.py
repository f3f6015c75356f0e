"""Which allocations of a group are missing from Nomad's catalog of services. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.delays import REGISTRATION_SECONDS
from telemetry.jobs.observations.versions import Versions
from telemetry.nomad.job_bodies import Registration


class Absence(NamedTuple):
    """An allocation is missing from the catalog. A second read confirms that, because a server may lag."""

    since: float | None
    """None if only an earlier process has read it."""
    is_confirmed: bool = False


class Catalog(NamedTuple):
    """The last read of the catalog."""

    absent: Mapping[str, Absence] = {}
    lists_an_allocation: bool = False


UNREAD_CATALOG = Catalog()


def catalog_after(
    known: Catalog,
    entries: Iterable[Registration],
    allocations: Iterable[ObservedAllocation],
    versions: Versions,
    now: float,
    *,
    is_only_read: bool,
) -> Catalog:
    """Return the catalog after a read. Each allocation needs the entries of its own job version."""
    counts = Counter(entry.AllocID for entry in entries)
    absent = {}
    lists_an_allocation = False
    for allocation in allocations:
        if not allocation.runs:
            continue
        # An update in place is noticed late, so the allocation may already run the current version.
        expected = versions.current.spec.registrations
        version = versions.find(allocation.version)
        if version is not None:
            expected = min(expected, version.spec.registrations)
        before = known.absent.get(allocation.id)
        if counts[allocation.id] >= expected:
            lists_an_allocation = True
        elif now - allocation.started_at >= REGISTRATION_SECONDS and (version or before):
            since = now if before is None or before.since is None else before.since
            absent[allocation.id] = Absence(since, is_confirmed=is_only_read or since < now)
    return Catalog(absent, lists_an_allocation)
