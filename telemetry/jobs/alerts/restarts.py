"""Recognises a reboot of a client and a restart of Docker. Nomad has no event for either. Pure."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from telemetry.jobs.policies.durations import BOOT_SECONDS, DOCKER_STOP_SECONDS, SKEW_SECONDS
from telemetry.jobs.policies.steadiness import is_steady
from telemetry.jobs.timeline.model import ObservedAllocation
from telemetry.judging.causes import DOCKER, JobKey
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


def is_broken_by_boot(allocation: ObservedAllocation, booted_at: float, broken_at: float) -> bool:
    """Return whether *allocation* ran before its client booted, and has not worked between then and *broken_at*."""
    if broken_at - booted_at > BOOT_SECONDS or allocation.was_stopped_at(broken_at):
        return False
    ran_before = any(run.start < booted_at for run in allocation.ran)
    later_runs = (run for run in allocation.ran if run.start >= booted_at)
    return ran_before and not any(is_steady(min(run.end, broken_at) - run.start) for run in later_runs)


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
    for run in allocation.ran:
        if is_steady(run.seconds) and any(abs(at - run.end) <= SKEW_SECONDS for at in times):
            yield run.end


def _outlasts(allocation: ObservedAllocation, moment: float) -> bool:
    return any(run.start < moment and run.end > moment + DOCKER_STOP_SECONDS for run in allocation.ran)
