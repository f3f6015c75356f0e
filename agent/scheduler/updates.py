"""How an allocation follows a new version of its job: unchanged, updated in place, or replaced.

Source: Nomad, scheduler/util.go, tasksUpdated.
"""

from collections import Counter
from enum import Enum
from functools import cached_property
from typing import Any

import msgspec

from agent.model.alloc import Allocation
from agent.model.job import Constraint, Job, Task, TaskGroup
from agent.model.stored import stored
from agent.scheduler.feasible import GroupNeeds, covers
from agent.scheduler.targets import resolve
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
    "kill_signal": "",
    "log_config": None,
    "affinities": None,
    "actions": None,
    "schedule": None,
    "kind": "",
    "dispatch_payload": None,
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
        is_crowded = alloc.job is not None and self._has_new_distinct(alloc.job) and alloc.id in self._crowded
        return found if self._suitable[node.id] and not is_crowded else Update.DESTRUCTIVE

    def _has_new_distinct(self, old_job: Job) -> bool:
        needs = self._needs
        if not (needs.distinct_job or needs.distinct_group or needs.distinct_properties):
            return False
        old = old_job.group(self._group.name) or self._group
        return (old_job.constraints, old.constraints) != (self._job.constraints, self._group.constraints)

    @cached_property
    def _crowded(self) -> set[str]:
        """The live allocations that exceed a `distinct_` constraint. The oldest allocations are kept."""
        needs, host = self._needs, Constraint("${node.unique.id}", "1")
        rules = [*needs.distinct_properties, *[("", host)] * needs.distinct_job]
        rules += [(needs.group, host)] * needs.distinct_group
        crowded: set[str] = set()
        for group, rule in rules:
            counts: Counter[str | None] = Counter()
            for alloc in sorted(
                self._state.allocs_by_job(*self._job.key), key=lambda each: (each.create_index, each.name)
            ):
                node = self._state.node(alloc.node_id)
                if node is not None and not alloc.terminal and group in {"", alloc.task_group}:
                    counts[value := resolve(rule.l_target, node)] += 1
                    if value is None or counts[value] > (int(rule.r_target) if rule.r_target.isdecimal() else 1):
                        crowded.add(alloc.id)
        return crowded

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
    """Return whether all fields that require a task restart are equal. Counts, policies and constraints do not."""
    if _fixed(old) != _fixed(group):
        return False
    # Merging copies the job's meta for each task, so it is only done where a part differs.
    is_shared_alike = (old_job.meta, old.meta) == (job.meta, group.meta)
    return all(
        (is_shared_alike and before.meta == after.meta) or _meta(old_job, old, before) == _meta(job, group, after)
        for before, after in zip(_by_name(old), _by_name(group), strict=True)
    )


def _meta(job: Job, group: TaskGroup, task: Task) -> dict[str, str]:
    return {**(job.meta or {}), **(group.meta or {}), **(task.meta or {})}


def _by_name(group: TaskGroup) -> list[Task]:
    return sorted(group.tasks, key=lambda task: task.name)


def _fixed(group: TaskGroup) -> Any:
    tasks = [fixed_part(task) for task in _by_name(group)]
    data = stored(group)
    return (tasks, group.ephemeral_disk, data["networks"], data["volumes"], group.consul)


def fixed_part(task: Task) -> Any:
    """Return the fields that cannot change while *task* runs, except its meta. An empty block counts as none."""
    kept = msgspec.structs.astuple(msgspec.structs.replace(task, meta=None, **LIVE_FIELDS))
    is_quiet = task.log_config is not None and task.log_config.disabled
    renders = task.restart_policy is not None and task.restart_policy.render_templates
    return [value or None for value in kept], is_quiet, renders
