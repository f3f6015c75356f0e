"""Selects the jobs whose new version may have broken them. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from telemetry.jobs.jobs import Known
from telemetry.nomad.job_bodies import NANOSECONDS

NEW_SECONDS = 3_600.0


class Suspect(NamedTuple):
    """What `serve` knows about a failing job. A change means that the job must be read again."""

    modified: int
    failed_at: int
    queued: Mapping[str, int]
    """The allocations without a client, by group."""
    failing: Mapping[str, list[str]]
    """For each serving allocation, the services that fail on all of them."""


def suspect_of(job: Known, now: float) -> Suspect | None:
    """Return None unless the job fails, and was changed within `NEW_SECONDS`."""
    if job.modified == job.created or now - job.submitted / NANOSECONDS > NEW_SECONDS or not job.owner.alerts:
        return None
    groups = job.groups.values()
    failed_at = max((each.last.at for group in groups for each in group.streaks.values()), default=0)
    queued = {name: group.queued for name, group in job.groups.items() if group.blocked}
    failing = {
        name: services
        for group in groups
        if (services := sorted(group.checks.failing(group.members)))
        for name, each in group.members.items()
        if each.serves
    }
    return Suspect(job.modified, failed_at, queued, failing) if failed_at or queued or failing else None
