"""How an allocation follows a new version of its job: unchanged, updated in place, or replaced.

Source: Nomad, scheduler/util.go, tasksUpdated.
"""

from enum import Enum
from functools import cached_property
from typing import Any

import msgspec

from agent.model.alloc import Allocation
from agent.model.job import Job, Task, TaskGroup
from agent.scheduler.feasible import GroupNeeds, covers
from agent.state.store import State


class Update(Enum):
    """What an allocation needs to follow its job."""

    NONE = "none"
    IN_PLACE = "in_place"
    DESTRUCTIVE = "destructive"


LIVE_FIELDS: dict[str, Any] = {
    "constraints": None,
    "services": None,
    "restart_policy": None,
    "leader": False,
    "kill_timeout": 0,
    "shutdown_delay": 0,
    "scaling_policies": None,
}
"""The fields of a task that may change while it runs, each with a neutral value."""


def needed(alloc: Allocation, job: Job, group: TaskGroup) -> Update:
    """Return what *alloc* needs to match *group* in the current version of *job*."""
    theirs = alloc.job
    if theirs is None:
        return Update.DESTRUCTIVE
    if is_current(alloc, job):
        return Update.NONE
    former = theirs.group(group.name)
    return Update.IN_PLACE if former is not None and _run_alike(theirs, former, job, group) else Update.DESTRUCTIVE


def needed_on(state: State, alloc: Allocation, job: Job, group: TaskGroup) -> Update:
    """As `needed`, but destructive if the new version may not run on the allocation's node."""
    return Comparison(state, job, group).needed_on_node(alloc)


class Comparison:
    """Compares allocations with *group* in the current version of *job*; each older version and each node only once."""

    def __init__(self, state: State, job: Job, group: TaskGroup) -> None:
        self._state, self._job, self._group = state, job, group
        self._versions: dict[tuple[int, int] | None, Update] = {}
        self._suitable: dict[str, bool] = {}

    def needed(self, alloc: Allocation) -> Update:
        """Return what *alloc* needs to match the group."""
        version = (alloc.job.create_index, alloc.job.job_modify_index) if alloc.job else None
        if version not in self._versions:
            self._versions[version] = needed(alloc, self._job, self._group)
        return self._versions[version]

    def needed_on_node(self, alloc: Allocation) -> Update:
        """As `needed`, but destructive if the new version may not run on the allocation's node."""
        found, node = self.needed(alloc), self._state.node(alloc.node_id)
        if found is not Update.IN_PLACE or node is None:
            return found
        if node.id not in self._suitable:
            self._suitable[node.id] = covers(self._job, node) and not self._needs.obstacle(node, self._state)
        return found if self._suitable[node.id] else Update.DESTRUCTIVE

    @cached_property
    def _needs(self) -> GroupNeeds:
        return GroupNeeds.of(self._job, self._group)


def is_current(alloc: Allocation, job: Job) -> bool:
    """Return whether *alloc* has this version of *job*."""
    theirs = alloc.job
    return theirs is not None and (theirs.job_modify_index, theirs.create_index) == (
        job.job_modify_index,
        job.create_index,
    )


def _run_alike(old_job: Job, old: TaskGroup, job: Job, group: TaskGroup) -> bool:
    """Return whether the parts that cannot change under a running task are equal; counts, policies and constraints can."""
    if _fixed(old_job, old) != _fixed(job, group):
        return False
    # Merging copies the job's meta for each task, so it is only done where a part differs.
    is_shared_alike = (old_job.meta, old.meta) == (job.meta, group.meta)
    return all(
        (is_shared_alike and before.meta == after.meta) or _meta(old_job, old, before) == _meta(job, group, after)
        for before, after in zip(old.tasks, group.tasks, strict=True)
    )


def _meta(job: Job, group: TaskGroup, task: Task) -> dict[str, str]:
    return {**(job.meta or {}), **(group.meta or {}), **(task.meta or {})}


def _fixed(job: Job, group: TaskGroup) -> Any:
    tasks = [msgspec.structs.replace(task, meta=None, **LIVE_FIELDS) for task in group.tasks]
    distinct = [
        each for each in (*(job.constraints or ()), *(group.constraints or ())) if each.operand.startswith("distinct_")
    ]
    placement = (distinct, job.affinities, group.affinities, job.spreads, group.spreads)
    return (tasks, placement, group.ephemeral_disk, group.networks, group.volumes, group.consul)
