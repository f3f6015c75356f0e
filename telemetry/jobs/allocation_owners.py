"""Finds the job of an allocation. Pure, and not thread-safe."""

from collections.abc import Mapping
from functools import lru_cache

from telemetry.jobs.jobs import JobKey, JobState

_CACHED_MAX = 4_096


class AllocationOwners:
    """A search looks at every job, so its result is kept. A finding asks again each second."""

    def __init__(self, jobs: Mapping[JobKey, JobState]) -> None:
        self._jobs = jobs
        self.job_of = lru_cache(_CACHED_MAX)(self._search)

    def _search(self, namespace: str, allocation: str) -> str:
        """Return the job or family in *namespace* that has *allocation*, or ""."""
        for key, job in self._jobs.items():
            if key[0] == namespace and _has(job, allocation):
                return key[1]
        return ""


def _has(job: JobState, allocation: str) -> bool:
    if job.runs is not None:
        return job.runs.has_allocation(allocation)
    return any(allocation in group.observed.allocations for group in job.groups.values())
