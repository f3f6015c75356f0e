"""What a caller may set in a job, and what a new version may change. Pure."""

from typing import Any

from msgspec.structs import fields, replace

from agent.compatibility.job_fields import JOB_TYPES
from agent.errors import RequestRefused
from agent.model.job import Job, TaskGroup
from agent.model.stored import stored
from agent.state.jobs import spec_changed

_UNSET = {each.name: each.default for each in fields(Job) if each.encode_name in JOB_TYPES["Job"].servers.split()}


def from_caller(job: Job, old: Job | None) -> Job:
    """Clear the server-managed fields of a submitted *job*. If *old* is a stored child job, keep its values."""
    is_child = old is not None and old.started_by
    own = {name: getattr(old, name) for name in _UNSET} if is_child else _UNSET
    return replace(job, task_groups=list(map(_group_from_caller, job.task_groups)), **own)


def _group_from_caller(group: TaskGroup) -> TaskGroup:
    data = stored(group)
    return replace(
        group,
        scaling=_block_from_caller("ScalingPolicy", data["scaling"]),
        services=_block_from_caller("Service", data["services"]),
        tasks=[replace(task, services=_block_from_caller("Service", stored(task)["services"])) for task in group.tasks],
    )


def _block_from_caller(kind: str, data: Any) -> Any:
    """Empty values stay: Nomad's commands send them, and without them a stored job would get a new version."""
    if isinstance(data, list):
        return [_block_from_caller(kind, each) for each in data]
    if isinstance(data, dict):
        return {name: value for name, value in data.items() if not value or name not in JOB_TYPES[kind].servers.split()}
    return data


def require_same_child(job: Job, old: Job | None) -> None:
    """Raise RequestRefused if *job* changes the child *old*, whose tasks have the identity of its parent."""
    if old is not None and old.started_by and spec_changed(old, replace(job, stop=old.stop)):
        raise RequestRefused(f'job "{job.id}" is a run of "{old.started_by}"; change that job, or use another id', 400)


def require_same_kind(job: Job, old: Job | None) -> None:
    """Raise RequestRefused if *job* would leave the allocations or children of *old* without their scheduler."""
    if old is not None and _kind(old) != _kind(job):
        raise RequestRefused(
            f'job "{job.id}" is a {_kind(old)} job and cannot become a {_kind(job)} job; '
            "remove it first with `job stop -purge`, or use another id"
        )


def _kind(job: Job) -> str:
    return "periodic " * (job.periodic is not None) + "parameterized " * (job.parameterized_job is not None) + job.type
