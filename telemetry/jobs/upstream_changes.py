"""Tells a group whose templates restart it when the services that they read were last changed on purpose. Pure."""

from collections.abc import Iterator, Mapping

from telemetry.jobs.groups import Group
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.offers import needs_of, offers_of
from telemetry.nomad.job_bodies import NANOSECONDS


def note_upstream_changes(evaluated: Mapping[JobKey, JobState], jobs: Mapping[JobKey, JobState]) -> None:
    """Update `upstream_changed_at` in the *evaluated* jobs. It looks through all *jobs* only after a new restart."""
    readers = []
    for key, job in evaluated.items():
        for group in job.groups.values():
            restarted_at = _last_restart_by_template(group)
            if restarted_at > group.upstream_read_for:
                group.upstream_read_for = restarted_at
                if needs := set(needs_of(key[0], group.spec, job.owner.depends_on)):
                    readers.append((group, needs))
    if not readers:
        return
    for key, job in jobs.items():
        for provider in job.groups.values():
            offers = set(offers_of(key, provider.spec, provider.registered))
            for reader, needs in readers:
                if not needs.isdisjoint(offers):
                    reader.upstream_changed_at = max(reader.upstream_changed_at, *_changes(job, provider))


def _last_restart_by_template(group: Group) -> float:
    restarts = (restart for each in group.observed.allocations.values() for restart in each.faults.restarts)
    return max((restart.at for restart in restarts if restart.is_by_template), default=0.0)


def _changes(job: JobState, group: Group) -> Iterator[float]:
    """Yield when the job was submitted or scaled, and when a deployment or a drain placed and started an allocation."""
    yield job.submitted / NANOSECONDS
    if job.progress is not None:
        yield job.progress.at
    for allocation in group.observed.allocations.values():
        if not allocation.is_rescheduled and not allocation.faults.failures:
            yield allocation.created_at
            yield from (run.start for run in allocation.ran[:1] if not allocation.faults.restarts)
