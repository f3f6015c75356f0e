"""How an allocation follows a new version of its job: unchanged, updated in place, or replaced.

Source: Nomad, scheduler/util.go, tasksUpdated.
"""

from enum import Enum
from typing import Any

import msgspec

from agent.model.alloc import Allocation
from agent.model.job import Job, TaskGroup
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
    if former is None or _run_alike(theirs, former) != _run_alike(job, group):
        return Update.DESTRUCTIVE
    return Update.IN_PLACE


def needed_on(state: State, alloc: Allocation, job: Job, group: TaskGroup) -> Update:
    """As `needed`, but destructive if the new version may not run on the allocation's node."""
    found, node = needed(alloc, job, group), state.node(alloc.node_id)
    if found is Update.IN_PLACE and node is not None:
        needs = GroupNeeds.of(job, group)
        if not covers(job, node) or needs.obstacle(node, state):
            return Update.DESTRUCTIVE
    return found


def is_current(alloc: Allocation, job: Job) -> bool:
    """Return whether *alloc* has this version of *job*."""
    theirs = alloc.job
    return theirs is not None and (theirs.job_modify_index, theirs.create_index) == (
        job.job_modify_index,
        job.create_index,
    )


def _run_alike(job: Job, group: TaskGroup) -> Any:
    """Return the parts of a group that cannot change under a running task; counts, policies and constraints can."""
    tasks = [
        msgspec.structs.replace(
            task,
            meta={**(job.meta or {}), **(group.meta or {}), **(task.meta or {})},
            **LIVE_FIELDS,
        )
        for task in group.tasks
    ]
    distinct = [
        each for each in (*(job.constraints or ()), *(group.constraints or ())) if each.operand.startswith("distinct_")
    ]
    placement = (distinct, job.affinities, group.affinities, job.spreads, group.spreads)
    return (tasks, placement, group.ephemeral_disk, group.networks, group.volumes, group.consul)
