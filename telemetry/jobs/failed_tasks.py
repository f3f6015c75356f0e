"""Lists the tasks whose stderr a message may soon quote. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from telemetry.alerting.evidence import TaskLog
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.nomad.job_bodies import TaskGroup


class FailedTask(NamedTuple):
    """A task that has ended by itself *at* that time. *spec* has the names that a quote may keep."""

    at: float
    job: JobKey
    log: TaskLog
    node: str
    spec: TaskGroup | None


def failed_tasks(key: JobKey, job: JobState) -> Iterator[FailedTask]:
    """Yield the last failure in each slot of a job's groups, and those of its last runs."""
    if not (job.owner.alerts and job.owner.quotes_stderr):
        return
    for group in job.groups.values():
        failed = (each for each in group.observed.allocations.values() if each.faults.failures)
        latest = {each.slot: each for each in sorted(failed, key=lambda each: each.last_failure_at)}
        for allocation in latest.values():
            failure = allocation.faults.failures[-1]
            if allocation.faults.error_of(failure).is_own_exit:
                yield FailedTask(
                    failure.seconds, key, TaskLog(allocation.id, failure.task), allocation.node, group.spec
                )
    if job.runs is not None:
        for name, attempt in job.runs.last_attempts():
            error = attempt.error
            if error.details.is_own_exit:
                spec = job.runs.specs_of(name).get(attempt.group)
                yield FailedTask(error.last_at, key, TaskLog(error.allocation, error.task), error.node, spec)
