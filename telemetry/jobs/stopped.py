"""The stopped jobs of the last list, and whether a person has stopped them. Pure."""

from collections.abc import Container, Iterable

from telemetry.jobs.jobs import JobKey
from telemetry.nomad.job_bodies import Job, JobStub

_Version = tuple[JobKey, int]
"""A job, and the Raft index of its version."""


class StoppedJobs:
    """Not thread-safe."""

    def __init__(self) -> None:
        self._listed: set[_Version] = set()
        self._reverted: set[_Version] = set()
        """Nomad may collect such a job before the next list, which must not make it look like a person's stop."""

    def __contains__(self, stub: JobStub) -> bool:
        return _version(stub) in self._listed

    def note_list(self, stubs: Iterable[JobStub], watched: Container[JobKey]) -> None:
        """Take a new list. A revert of one of the *watched* jobs may be newer than that."""
        self._listed = {_version(stub) for stub in stubs if stub.Stop}
        self._reverted = {
            (key, index) for key, index in self._reverted if (key, index) in self._listed or key in watched
        }

    def note_version(self, job: Job) -> None:
        """Remember whether a revert has stopped *job*."""
        if job.is_stopped_by_revert:
            self._reverted.add(_version(job))

    def on_purpose(self) -> set[JobKey]:
        """Return the jobs that a person has stopped."""
        return {key for key, _ in self._listed - self._reverted}


def _version(job: Job | JobStub) -> _Version:
    return (job.Namespace, job.ID), job.JobModifyIndex
