"""Reads what Nomad's events say about jobs. Pure."""

from collections.abc import Iterable, Iterator

from telemetry.jobs.jobs import SERVICE_TYPES, JobKey, JobState
from telemetry.jobs.offers import JobStop, offers_of
from telemetry.nomad.job_bodies import NANOSECONDS, Event, Job


def subjects_of(events: Iterable[Event]) -> Iterator[str | JobKey]:
    """Yield the keys of the jobs, and the IDs of the allocations and deployments, that *events* are about."""
    for payload in (event.Payload for event in events):
        if payload.job is not None:
            yield payload.job.Namespace, payload.job.ID
        elif (subject := payload.allocation or payload.deployment) is not None:
            yield subject.ID


def stop_of(key: JobKey, known: JobState | None, job: Job | None, now: float) -> JobStop | None:
    """Return what the groups offered that the new version *job* no longer runs. No *job* means a purge."""
    specs = (job.TaskGroups if job else None) or []
    kept = {spec.Name for spec in specs if spec.Count and job and not job.Stop}
    offers = set()
    if known is not None:
        ended = (group for name, group in known.groups.items() if group.spec.Count and name not in kept)
        offers = {offer for group in ended for offer in offers_of(key, group.spec, group.registered)}
    elif job and job.Stop and job.Type in SERVICE_TYPES:
        offers = {offer for spec in specs for offer in offers_of(key, spec)}
    if not offers:
        return None
    # Older versions of Nomad do not date a stop.
    submitted = job.SubmitTime if job and (known is None or job.SubmitTime > known.submitted) else 0
    return JobStop(min(now, submitted / NANOSECONDS or now), frozenset(offers))
