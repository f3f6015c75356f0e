"""Recognises a restart of Docker. Nomad has no event for that. Pure."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from telemetry.alerting.causes import DOCKER, JobKey
from telemetry.jobs.policies.durations import DOCKER_STOP_SECONDS, SKEW_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import ObservedAllocation
from telemetry.nomad.job_bodies import TaskGroup

_STOPPED_JOBS = 2
"""One job that was killed may have broken all the others."""


class Container(NamedTuple):
    """An allocation that needs Docker."""

    job: JobKey
    allocation: ObservedAllocation


def needs_docker(spec: TaskGroup) -> bool:
    """Return whether a main task of the group is a Docker container."""
    return any(task.Driver == DOCKER and task.Lifecycle is None for task in spec.Tasks or ())


def is_broken_by_docker(stopped_at: float, broken_at: float) -> bool:
    """Return whether a group broke while Docker stopped its containers."""
    return abs(broken_at - stopped_at) <= DOCKER_STOP_SECONDS


def docker_stopped_at(containers: Sequence[Container]) -> float | None:
    """Return when all *containers* of one client were last stopped together, or None."""
    stops = [(at, container.job) for container in containers for at in _stops(container.allocation)]
    for stopped_at, _ in sorted(stops, reverse=True):
        if any(_outlasts(container.allocation, stopped_at) for container in containers):
            continue
        jobs = {job for at, job in stops if is_broken_by_docker(stopped_at, at)}
        if len(jobs) >= _STOPPED_JOBS:
            return stopped_at
    return None


def _stops(allocation: ObservedAllocation) -> Iterable[float]:
    """Yield when a steady run was ended from outside. The exits of a crash loop do not count."""
    times = [failure.seconds for failure in allocation.faults.failures if failure.is_like_a_stop]
    times += [restart.at for restart in allocation.faults.restarts if restart.is_after_work]
    for run in allocation.ran:
        if is_steady(run.seconds) and any(abs(at - run.end) <= SKEW_SECONDS for at in times):
            yield run.end


def _outlasts(allocation: ObservedAllocation, moment: float) -> bool:
    return any(run.start < moment and run.end > moment + DOCKER_STOP_SECONDS for run in allocation.ran)
