"""Which groups of a job version take the place of earlier ones, as after a rename, a split or a merge. Pure."""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from telemetry.jobs.observations.versions import lifetime_of
from telemetry.nomad.job_bodies import NANOSECONDS, Job, TaskGroup


class Takeover(NamedTuple):
    """How a group began. *at* is 0 if it took no other group's place."""

    at: float = 0.0
    is_proven: bool = False
    """Whether the versions show that one of its predecessors had served."""


def wanted_groups(job: Job) -> dict[str, TaskGroup]:
    """Return the groups of *job* that should run."""
    return {spec.Name: spec for spec in job.TaskGroups or () if spec.Count and not job.Stop}


def predecessors(spec: TaskGroup, before: dict[str, TaskGroup], after: dict[str, TaskGroup]) -> list[str]:
    """Return the groups whose place the new group *spec* takes: those that end, and those that give it a main task."""

    def gives_way(old: TaskGroup) -> bool:
        if old.Name not in after:
            return True
        moved = set(old.main_tasks).difference(after[old.Name].main_tasks)
        return not moved.isdisjoint(spec.main_tasks)

    return [] if spec.Name in before else [name for name, old in before.items() if gives_way(old)]


def takeover_in(group: str, jobs: Sequence[Job]) -> Takeover | None:
    """Return how a group last began, or None if that was before *jobs*. They are its job's versions, oldest first."""
    if all(group in wanted_groups(job) for job in jobs):
        return None
    found: dict[str, Takeover] = {}
    submitted_at = jobs[0].SubmitTime / NANOSECONDS
    for count, (last, job) in enumerate(pairwise(jobs), 1):
        submitted_at = max(submitted_at, job.SubmitTime / NANOSECONDS)  # An automatic revert keeps an old time.
        before, after = wanted_groups(last), wanted_groups(job)
        served = {name for name, takeover in found.items() if takeover.is_proven}
        if job.Type != "system":  # Nomad calls a system job stable even if it matches no client.
            served.update(name for name in before if lifetime_of(name, jobs[:count]).was_stable)
        found = {name: takeover for name, takeover in found.items() if name in after}
        for name, spec in after.items():
            if names := predecessors(spec, before, after):
                found[name] = Takeover(submitted_at, is_proven=not served.isdisjoint(names))
    return found.get(group, Takeover())
