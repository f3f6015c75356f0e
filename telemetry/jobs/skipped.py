"""The limits of one job and of one namespace, and the jobs that are not watched. No limit spans namespaces. Pure."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from telemetry.alerting.causes import JobKey
from telemetry.jobs.visibility import Visibility
from telemetry.nomad.job_bodies import Job, JobStub

GROUPS_MAX = 25_000
"""Maximum task groups per namespace. A healthy group has three series."""
JOB_GROUPS_MAX = 2_000
SCHEDULES_MAX = 100
NAME_BYTES_MAX = 500
"""Maximum size of a name that becomes a label. Mimir allows 2,048 bytes, and titles are shorter still."""
NAMED_MAX = 5
AGAIN_SECONDS = 60.0
"""Retry interval for a job that could not be read."""

FULL = f"its namespace has more than {GROUPS_MAX:,} groups"
UNREADABLE = "it cannot be read"
_LONG = f"it has an ID or a name of more than {NAME_BYTES_MAX} bytes"
_LARGE = f"it has more than {JOB_GROUPS_MAX:,} groups"
_GROUP_BYTES = 128


class Skip(NamedTuple):
    """Why a job is not watched, the Raft index of its version, and when it was skipped."""

    reason: str
    modified: int
    at: float


def is_long(name: str) -> bool:
    """Return whether *name* is too long for a label."""
    return len(name[: NAME_BYTES_MAX + 1].encode()) > NAME_BYTES_MAX


def past_limit(job: Job | JobStub) -> str:
    """Return why *job* cannot be watched, or "" if it can. For a stub, only the ID is checked."""
    if job.ID in {".", ".."}:
        return "no URL of Nomad's API can name its ID"
    if isinstance(job, JobStub):
        # Do not count a stub's groups, because its summary includes the groups of earlier job versions.
        return _LONG * is_long(job.ID)
    groups = job.TaskGroups or []
    parts = (part.Name for group in groups for part in (*(group.Tasks or ()), *group.checked_services))
    if len(groups) > JOB_GROUPS_MAX:
        return _LARGE
    if any(map(is_long, (job.ID, *(group.Name for group in groups), *parts))):
        return _LONG
    schedules = (job.Periodic.Specs or [job.Periodic.Spec]) if job.Periodic else []
    if len(schedules) > SCHEDULES_MAX or any(map(is_long, schedules)):
        return f"it has more than {SCHEDULES_MAX} schedules, or one of more than {NAME_BYTES_MAX} bytes"
    return ""


def reason_for(job: Job | JobStub, namespace_size: int) -> str:
    """Return why *job* is skipped in a namespace that has this size with it, or ""."""
    return past_limit(job) or (FULL if namespace_size > GROUPS_MAX else "")


def size_of(job: Job) -> int:
    """Return how much of `GROUPS_MAX` a job takes. Long names count as more groups, because they lengthen each scrape."""
    return sum(1 + len((job.ID + group.Name).encode()) // _GROUP_BYTES for group in job.TaskGroups or ()) or 1


class Neglect(NamedTuple):
    """Jobs of a namespace that are not fully watched. *reason* is "skipped", "behind" or "catalog"."""

    namespace: str
    reason: str
    text: str
    jobs: int


def neglected(skipped: Mapping[JobKey, Skip], visibility: Visibility) -> Iterator[Neglect]:
    """Yield what is not fully watched in each namespace."""
    found: dict[str, list[tuple[float, str, str]]] = {}
    for (namespace, job), each in skipped.items():
        found.setdefault(namespace, []).append((-each.modified, job[:60], each.reason))
    for namespace, jobs in found.items():
        text = " ".join(f"Job {job!r:.70} is skipped, because {why}." for _, job, why in sorted(jobs)[:NAMED_MAX])
        yield Neglect(namespace, "skipped", text, len(jobs))
    for namespace, count in visibility.behind.items():
        yield Neglect(namespace, "behind", "Health checks are read too late.", count)
    for namespace, count in visibility.catalog_unread.items():
        yield Neglect(namespace, "catalog", "Nomad's service catalog cannot be read.", count)
