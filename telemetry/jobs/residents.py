"""What the table of jobs says should be in the service catalogs. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

import msgspec

from telemetry.alerting.causes import JobKey
from telemetry.jobs.jobs import JobState
from telemetry.jobs.observations.allocation import ENDED
from telemetry.jobs.offers import Offer, offers_of
from telemetry.nomad.job_bodies import Registration


class Home(msgspec.Struct, frozen=True, gc=False):
    """The job of an allocation, and the ID of its client."""

    job: JobKey
    node: str


@dataclass(slots=True)
class Residents:
    """The service and system jobs. The allocations of batch jobs and stopped jobs are not known."""

    live: dict[str, Home] = field(default_factory=dict)
    """The allocations whose end no client has reported. That includes those in their `shutdown_delay`."""
    offers: set[Offer] = field(default_factory=set)
    """What the groups with services offer."""
    muted: set[JobKey] = field(default_factory=set)
    """The jobs whose alerts are turned off."""


def residents_of(jobs: Mapping[JobKey, JobState]) -> Residents:
    """Return the residents of *jobs*."""
    found = Residents()
    for key, known in jobs.items():
        if not known.owner.alerts:
            found.muted.add(key)
        for group in known.groups.values():
            if group.spec.main_services:
                found.offers.update(offers_of(key, group.spec, group.registered))
            for allocation in group.observed.allocations.values():
                if allocation.client_status not in ENDED and not allocation.end.is_collected:
                    found.live[allocation.id] = Home(key, allocation.node)
    return found


def stray_services(key: JobKey, known: JobState, catalog: Iterable[Registration]) -> set[Offer]:
    """Return the services for which the *catalog* of one job has an entry without a live allocation."""
    live = residents_of({key: known}).live
    return {Offer("nomad", key[0], entry.ServiceName) for entry in catalog if entry.AllocID not in live}
