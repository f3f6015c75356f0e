"""Blocks that a job can set once for all its groups: fills them in for each group and task.

`update`, `reschedule` and `migrate` may be in the job; a group's own values override them, and the job type's defaults
fill the rest. `restart` belongs to a group, and a task can override it. Only the posted JSON shows which values were
given, so it is needed beside the decoded job.

Source: Nomad, api/tasks.go, Canonicalize and Merge.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, TypeVar

import msgspec

from agent.model import canonical
from agent.model.job import Job, JobType, ReschedulePolicy, RestartPolicy, TaskGroup

Body = Mapping[str, Any]
P = TypeVar("P", RestartPolicy, ReschedulePolicy)

_NOTHING: Body = MappingProxyType({})

_KEPT_IN_JOB = ("MaxParallel", "Stagger")
"""What of the update block the job itself keeps; Nomad does it for old clients."""

_SHARED_KEYS_MAX = 32
"""Each group gets a copy of a shared block. The largest has nine keys."""


def with_shared_blocks(job: Job, posted: Body) -> Job:
    """Return *job*, which was read from *posted*, with every group's blocks whole; raises msgspec.ValidationError."""
    groups = zip(job.task_groups, posted.get("TaskGroups") or (), strict=True)
    job_type = job.type or JobType.SERVICE
    given = _shared(posted, "Update")
    kept = {key: given[key] for key in _KEPT_IN_JOB if key in given}
    return msgspec.structs.replace(
        job,
        update={**canonical.job_update(job_type), **kept} if given else job.update,
        task_groups=[_group(group, body, job_type, posted) for group, body in groups],
    )


def _group(group: TaskGroup, body: Body, job_type: str, posted: Body) -> TaskGroup:
    restart = _policy(RestartPolicy, canonical.restart_policy(job_type), _block(body, "RestartPolicy"))
    tasks = zip(group.tasks, body.get("Tasks") or (), strict=True)
    scaling = _block(body, "Scaling")
    count = scaling["Min"] if "Count" not in body and isinstance(scaling.get("Min"), int) else group.count
    return msgspec.structs.replace(
        group,
        count=count,
        scaling={"Enabled": True, "Min": count, **scaling} if scaling else group.scaling,
        update=_merged(canonical.group_update(job_type), _shared(posted, "Update"), _block(body, "Update")),
        migrate=_merged(canonical.group_migrate(job_type), _shared(posted, "Migrate"), _block(body, "Migrate")),
        reschedule_policy=_policy(
            ReschedulePolicy,
            canonical.reschedule_policy(job_type),
            _shared(posted, "Reschedule"),
            _block(body, "ReschedulePolicy"),
        ),
        restart_policy=restart,
        tasks=[
            msgspec.structs.replace(
                task, restart_policy=_policy(RestartPolicy, restart, _block(task_body, "RestartPolicy"))
            )
            for task, task_body in tasks
        ],
    )


def _policy(kind: type[P], default: P | None, *given: Body) -> P | None:
    """Return *default* with what was *given* of it, later blocks stronger."""
    if not any(given):
        return default
    return msgspec.convert(_merged(msgspec.to_builtins(default), *given), kind)


def _shared(posted: Body, name: str) -> Body:
    """Return a block of the job. Zeros are values: `max_parallel = 0` and `attempts = 0` turn something off."""
    found = _block(posted, name)
    if len(found) > _SHARED_KEYS_MAX:
        raise msgspec.ValidationError(f"Expected at most {_SHARED_KEYS_MAX} keys, got {len(found)} - at `$.{name}`")
    # Nomad shows a missing block as zeros and empty texts, and ignores zeros in a block that the type does not have.
    is_missing = "" in found.values() or (name != "Reschedule" and posted.get("Type") in ("batch", "sysbatch"))
    return {} if is_missing and not any(found.values()) else found


def _block(body: Body, name: str) -> Body:
    """Return a block; nothing for one that is not there."""
    value = body.get(name)
    if value is None:
        return _NOTHING
    if not isinstance(value, dict):
        raise msgspec.ValidationError(f"Expected `object`, got something else - at `$.{name}`")
    return {key: member for key, member in value.items() if member is not None}


def _merged(default: Body | None, *given: Body) -> dict[str, Any] | None:
    """Return the blocks in one, later ones stronger; None when there is none at all."""
    if default is None and not any(given):
        return None
    return {name: value for block in (default or {}, *given) for name, value in block.items()}
