"""Selects the jobs whose new version may have broken them. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from telemetry.jobs.jobs import JobState
from telemetry.jobs.policies.durations import SUSPECT_SECONDS
from telemetry.nomad.job_bodies import NANOSECONDS


class Suspect(NamedTuple):
    """What `serve` knows about a failing job. A change means that the job must be read again."""

    modified: int
    failed_at: int
    queued: Mapping[str, int]
    """The allocations without a client, by group."""
    failing: Mapping[str, list[str]]
    """For each serving allocation, the services that fail on all of them."""


def suspect_of(job: JobState, now: float) -> Suspect | None:
    """Return None unless the job fails, and was changed within `SUSPECT_SECONDS`."""
    if job.modified == job.created or now - job.submitted / NANOSECONDS > SUSPECT_SECONDS or not job.owner.alerts:
        return None
    failed_at = 0
    queued = {}
    failing = {}
    for name, group in job.groups.items():
        timeline = group.timeline
        for streak in group.failures.streaks.values():
            failed_at = max(failed_at, streak.last.at)
        if timeline.blocked:
            queued[name] = timeline.placement.queued
        if timeline.services.failing:
            for allocation in timeline.serving:
                failing[allocation.id] = sorted(timeline.services.failing)
    return Suspect(job.modified, failed_at, queued, failing) if failed_at or queued or failing else None
