"""How large a job may be, and how much work it may cause. docs/agent/limits.md lists the limits.

The `require_` functions protect messages and the log, and always apply. `excess` has the limits on what multiplies
work; `job_max_count = 0` lifts them.
"""

import zlib
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import contextmanager
from typing import Any

import msgspec

from agent.config.schema import JOB_COUNT_DEFAULT
from agent.errors import RequestRefused
from agent.model.groups import network_of, services_of
from agent.model.job import Job, JobType, TaskGroup

GROUPS_MAX, TASKS_MAX, BLOCKS_MAX = 2_000, 5_000, 20_000
VALUES_MAX, DEPTH_MAX = 400_000, 200
"""A group with a port, a checked service and a template has about 175 values."""

JOB_BYTES_MAX = 6 * 1024 * 1024
"""The maximum size of a job with its defaults. A job must fit into one request between agents."""

ENTRY_BYTES_MAX = 510 * 1024
"""The size limit for one group plus the job's own blocks, which each allocation carries, and for the whole
compressed job. A Raft log entry holds 512 KiB."""

NAME_MAX = 512
GROUP_TASKS_MAX = 128
"""A client reports the events of all tasks of an allocation in one entry of the log."""

SPREADS_MAX, GROUP_RULES_MAX, RULES_MAX = 16, 1_000, 20_000
"""A scheduler may check each rule on each node."""

RULE_BYTES = 200
"""A long rule counts as one more rule per this many bytes."""

CRONS_MAX, CRON_CHARACTERS_MAX = 64, 1_024
RESOURCE_MAX = 2**40

ALLOC_BYTES, ALLOC_BYTES_MAX = 1024, 128 * 1024
"""The base size of an allocation, and its maximum size including what its job adds."""

KEPT_BYTES_MAX = 256_000_000
"""The size limit for all allocations of a job, or all children of a periodic job. It grows with a `job_max_count`
above the default."""

_SERVICE_BYTES = 256
_ENCODER = msgspec.msgpack.Encoder()

Nodes = Callable[[], Sized]
"""Returns the nodes of the cluster; asked only for system jobs."""


class TooLargeError(ValueError):
    """A job or a body beyond a limit of size. The text names the limit."""


@contextmanager
def refusing(job: Job) -> Iterator[None]:
    """Turn a ValueError about *job* into a refusal: 413 if it is too large, 400 if it is malformed."""
    try:
        yield
    except TooLargeError as error:
        raise RequestRefused(f'job "{job.id[:NAME_MAX]}" is too large: {error}; split it into several', 413) from error
    except ValueError as error:
        raise RequestRefused(f'job "{job.id[:NAME_MAX]}": {error}', 400) from error


def measure(value: Any) -> int:
    """Count the objects in *value*, once per reference; raises TooLargeError as soon as a limit is exceeded."""
    level, objects, values, characters = [value], 0, 0, 0
    for _ in range(DEPTH_MAX):
        inner: list[Any] = []
        for item in level:
            if item is None:
                continue
            kind = type(item)
            if kind is str:
                characters += len(item)
                continue
            if kind is dict:
                objects += 1
                characters += sum(len(key) for key in item if isinstance(key, str))
                inner += item.values()
            elif kind is list:
                inner += item
            elif kind is int or kind is bool or not isinstance(item, msgspec.Struct):
                continue
            else:
                inner += msgspec.structs.astuple(item)
            if values + len(inner) > VALUES_MAX:
                raise TooLargeError(f"it has more than {VALUES_MAX} values")
        if characters > JOB_BYTES_MAX:
            raise TooLargeError(f"it has more than {JOB_BYTES_MAX} characters")
        if not inner:
            return objects
        level, values = inner, values + len(inner)
    raise TooLargeError("it is nested too deeply")


def require_few_tasks(job: Job) -> None:
    """Raise TooLargeError if *job* has too many groups or tasks to fill in their defaults."""
    _require("groups", len(job.task_groups), GROUPS_MAX)
    _require("tasks", sum(len(group.tasks) for group in job.task_groups), TASKS_MAX)


def require_small(job: Job) -> None:
    """Raise TooLargeError if *job* is too large to read or to encode."""
    require_few_tasks(job)
    _require("blocks", measure(job), BLOCKS_MAX)


def require_storable(job: Job) -> None:
    """Raise TooLargeError if *job*, with its defaults, does not fit into the log, or a group into an allocation."""
    data = _ENCODER.encode(job)
    _require("bytes", len(data), JOB_BYTES_MAX)
    if len(data) > ENTRY_BYTES_MAX:
        require_small(job)
        largest, name = max(((_bytes(group), group.name) for group in job.task_groups), default=(0, ""))
        own = _bytes(msgspec.structs.replace(job, task_groups=[]))
        _require(f'bytes in group "{name[:60]}" and the job\'s own blocks', own + largest, ENTRY_BYTES_MAX)
        _require("bytes after compression", len(zlib.compress(data)), ENTRY_BYTES_MAX)


def _require(what: str, found: int, most: int) -> None:
    if found > most:
        raise TooLargeError(f"it has {found} {what}, and the limit is {most}")


def excess(job: Job, count_max: int, nodes: Nodes) -> str:
    """Return the first limit on work that *job* exceeds, with the remedy; or ""."""
    if not count_max:
        return ""
    total = sum(max(0, group.count) for group in job.task_groups)
    if total > count_max:
        return (
            f"total count was greater than configured job_max_count: {total} > {count_max}; "
            "lower the counts, or raise job_max_count on the servers"
        )
    for what, found, most in _amounts(job, count_max, nodes):
        if found > most:
            return f"{what}: {found} > {most}; make the job smaller, or lift the limits with job_max_count = 0"
    return ""


def _amounts(job: Job, count_max: int, nodes: Nodes) -> Iterator[tuple[str, int, int]]:
    """Yield what is limited, how much of it *job* has, and the limit."""
    # A child's id is its parent's, the prefix of a dispatch, and a suffix.
    yield "characters in the job's id or name", max(len(job.id), len(job.name)), NAME_MAX * (3 if job.parent_id else 1)
    if (periodic := job.periodic) is not None:
        yield "cron expressions", len(periodic.specs or ()), CRONS_MAX
        yield "characters in a cron expression", max(map(len, periodic.specs or [periodic.spec])), CRON_CHARACTERS_MAX
    shared = _rules(job.datacenters, job.constraints, job.affinities, job.spreads)
    rules = canaries = 0
    for group in job.task_groups:
        of_group = f'of group "{group.name[:60]}"'
        names = (group.name, *(task.name for task in group.tasks))
        yield f"characters in the name or a task's name {of_group}", max(map(len, names)), NAME_MAX
        yield f"tasks {of_group}", len(group.tasks), GROUP_TASKS_MAX
        yield f"spreads {of_group}", len(job.spreads) + len(group.spreads), SPREADS_MAX
        own = shared + _rules(
            group.constraints, group.affinities, group.spreads, network_of(group).ports,
            group.volumes.values(), *(task.constraints for task in group.tasks),
            *(task.affinities for task in group.tasks),
        )  # fmt: skip
        yield f"placement rules (constraints, affinities, spreads, ports, volumes) {of_group}", own, GROUP_RULES_MAX
        memory = (task.resources.memory_max_mb for task in group.tasks if task.resources)
        yield f"memory_max {of_group}", max(memory, default=0), RESOURCE_MAX
        yield f"bytes in each allocation {of_group}", _alloc_bytes(job, group), ALLOC_BYTES_MAX
        rules += own
        canaries += max(0, group.update.canary) if group.update else 0
    yield "placement rules of all groups, each with those of the job", rules, RULES_MAX
    yield "canaries were more than job_max_count", canaries * (job.type == JobType.SERVICE), count_max
    yield "bytes in all allocations", allocs_bytes(job, nodes), kept_bytes_max(count_max)


def kept_bytes_max(count_max: int) -> int:
    """Return how much of the state one job may take."""
    return KEPT_BYTES_MAX * max(count_max, JOB_COUNT_DEFAULT) // JOB_COUNT_DEFAULT


def allocs_bytes(job: Job, nodes: Nodes) -> int:
    """Return about how large all allocations of *job* are together."""
    each = len(nodes()) if job.is_on_each_node else 0
    return sum(
        _alloc_bytes(job, group) * (each if job.is_on_each_node and group.count else max(0, group.count))
        for group in job.task_groups
    )


def _alloc_bytes(job: Job, group: TaskGroup) -> int:
    """Return about how large an allocation is: it repeats names, resources, ports and services."""
    services = [(each.name, each.address, each.tags, each.canary_tags) for _, each in services_of(group)]
    tasks = [(task.name, task.resources) for task in group.tasks]
    repeated = (job.id, job.name, group.name, group.name, tasks, network_of(group).ports, services)
    return ALLOC_BYTES + _bytes(repeated) + (_SERVICE_BYTES + len(job.id)) * len(services)


def _rules(*lists: Iterable[object] | None) -> int:
    return sum(1 + _bytes(rule) // RULE_BYTES for rules in lists for rule in rules or ())


def _bytes(value: Any) -> int:
    return len(_ENCODER.encode(value))
