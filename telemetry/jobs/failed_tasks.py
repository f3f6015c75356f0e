"""Lists the tasks whose stderr a message may soon quote. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from telemetry.alerting.evidence import TaskLog
from telemetry.jobs.attempts import Stage
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.runs import Runs
from telemetry.nomad.job_bodies import TaskGroup


class FailedTask(NamedTuple):
    """A task that has ended by itself *at* that time. *spec* has the names that a quote may keep."""

    at: float
    job: JobKey
    log: TaskLog
    node: str
    spec: TaskGroup | None
    log_began_at: float


class LiveTask(NamedTuple):
    """A main task of an allocation that has not ended."""

    created_at: float
    job: JobKey
    log: TaskLog
    node: str


def live_tasks(key: JobKey, job: JobState) -> Iterator[LiveTask]:
    """Yield the tasks of a job that may yet fail, if its messages may quote their stderr."""
    if not (job.owner.alerts and job.owner.quotes_stderr):
        return
    for group in job.groups.values():
        for allocation in group.observed.allocations.values():
            is_live = allocation.client_status in {"pending", "running"} and not allocation.end.is_collected
            for task in allocation.tasks.runs if is_live and allocation.ran else ():
                yield LiveTask(allocation.created_at, key, TaskLog(allocation.id, task), allocation.node)
    if job.runs is not None:
        yield from _live_tasks_of_runs(key, job.runs)


def _live_tasks_of_runs(key: JobKey, runs: Runs) -> Iterator[LiveTask]:
    for run in runs.open.values():
        for name, attempt in run.attempts.items():
            spec = runs.specs_of(run.job).get(attempt.group)
            if attempt.stage is Stage.LIVE and attempt.unstarted is not None and spec is not None:
                for task in spec.main_tasks.difference(attempt.unstarted):
                    yield LiveTask(attempt.created_at, key, TaskLog(name, task), attempt.node)


def failed_tasks(key: JobKey, job: JobState) -> Iterator[FailedTask]:
    """Yield the last failure in each slot of a job's groups, and those of its last runs."""
    if not (job.owner.alerts and job.owner.quotes_stderr):
        return
    for group in job.groups.values():
        failed = (each for each in group.observed.allocations.values() if each.faults.failures)
        latest = {each.slot: each for each in sorted(failed, key=lambda each: each.last_failure_at)}
        for allocation in latest.values():
            failure = allocation.faults.failures[-1]
            details = allocation.faults.error_of(failure)
            if details.is_own_exit:
                log = TaskLog(allocation.id, failure.task)
                yield FailedTask(failure.seconds, key, log, allocation.node, group.spec, details.log_began_at)
    if job.runs is not None:
        for name, attempt in job.runs.last_attempts():
            error = attempt.error
            if error.details.is_own_exit:
                spec = job.runs.specs_of(name).get(attempt.group)
                log = TaskLog(error.allocation, error.task)
                yield FailedTask(error.last_at, key, log, error.node, spec, error.details.log_began_at)
