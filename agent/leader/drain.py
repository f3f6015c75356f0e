"""Decides the next steps of drains from the state alone, so that a new leader can resume them.

A service moves as many allocations at a time as its `migrate` block allows, and the next ones once those are healthy.
Batch work may finish. System jobs go last. At the deadline everything goes at once. A drain is complete when no task is
left on the client, except ignored system jobs; in Nomad it is complete when the last tasks have been told to stop.

Source: Nomad, nomad/drainer, handleTaskGroup and handleMigratedAllocs.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from agent.model.alloc import Allocation, ClientStatus
from agent.model.base import JobKey, NodeID
from agent.model.job import JobType, TaskGroup
from agent.model.node import DrainStrategy, Node
from agent.state.drains import deadline_passed, force_deadline_ns
from agent.state.store import State

MIGRATIONS_AT_ONCE = 500
"""Allocations that one command marks; the next step marks the rest."""


@dataclass(frozen=True, slots=True)
class DrainStep:
    """What is due: allocations to migrate, drains that are complete, and the next deadline.

    `next_deadline_ns` is in Unix nanoseconds, None if no drain has a deadline ahead.
    """

    migrate: tuple[Allocation, ...] = ()
    complete: dict[NodeID, DrainStrategy] = field(default_factory=dict)
    next_deadline_ns: int | None = None


def draining_nodes(state: State) -> set[NodeID]:
    """Return the draining nodes."""
    return {node.id for node in state.nodes() if node.drain_strategy is not None}


def next_step(state: State, node_ids: Iterable[NodeID], now_ns: int) -> DrainStep:
    """Return what is due at *now_ns* for the draining nodes among *node_ids*."""
    at_once: dict[str, Allocation] = {}
    by_group: dict[tuple[JobKey, str], list[Allocation]] = {}
    complete: dict[NodeID, DrainStrategy] = {}
    deadlines: list[int] = []
    for node, strategy in _draining(state, node_ids):
        left = [alloc for alloc in state.allocs_by_node(node.id) if _counts(alloc, strategy)]
        unmarked = [alloc for alloc in left if not alloc.terminal and not alloc.desired_transition.migrate]
        if not left:
            complete[node.id] = strategy
        elif deadline_passed(strategy, now_ns) or all(_is_system(alloc) for alloc in left):
            at_once.update((alloc.id, alloc) for alloc in unmarked)
        else:
            for alloc in unmarked:
                if _type_of(alloc) == JobType.SERVICE:
                    by_group.setdefault(((alloc.namespace, alloc.job_id), alloc.task_group), []).append(alloc)
        if force_deadline_ns(strategy) > now_ns:
            deadlines.append(force_deadline_ns(strategy))
    staying = Counter(
        (key, alloc.task_group)
        for key in {key for key, _ in by_group}
        for alloc in state.allocs_by_job(*key)
        if alloc.id not in at_once and _serves(state, alloc)
    )
    for (key, name), allocs in sorted(by_group.items()):
        at_once.update((alloc.id, alloc) for alloc in _in_turn(state, key, name, allocs, staying[key, name]))
    return DrainStep(tuple(at_once.values())[:MIGRATIONS_AT_ONCE], complete, min(deadlines, default=None))


def _draining(state: State, node_ids: Iterable[NodeID]) -> Iterator[tuple[Node, DrainStrategy]]:
    for node_id in sorted(node_ids):
        node = state.node(node_id)
        if node is not None and node.drain_strategy is not None:
            yield node, node.drain_strategy


def _counts(alloc: Allocation, strategy: DrainStrategy) -> bool:
    """Return whether the drain waits for *alloc*: its tasks may still run, and it is not ignored."""
    return not alloc.client_terminal and not (strategy.ignore_system_jobs and _is_system(alloc))


def _in_turn(state: State, key: JobKey, name: str, drainable: Sequence[Allocation], healthy: int) -> list[Allocation]:
    """Return the allocations among *drainable* that may move now, given the group's *healthy* count.

    Allocations that do not run move at once. The group keeps at least its count minus `max_parallel` running.
    """
    job = state.job(*key)
    group = job.group(name) if job is not None and not job.stop else None
    if group is None:
        return []  # The job's own evaluation stops it.
    running = [
        alloc for alloc in drainable if alloc.client_status == ClientStatus.RUNNING and alloc.healthy is not False
    ]
    running_ids = {alloc.id for alloc in running}
    idle = [alloc for alloc in drainable if alloc.id not in running_ids]
    room = max(0, healthy - (group.count - _max_parallel(group)))
    return [*idle, *running[:room]]


def _serves(state: State, alloc: Allocation) -> bool:
    return state.is_healthy(alloc) and not alloc.desired_transition.migrate


def _max_parallel(group: TaskGroup) -> int:
    """Return how many allocations of a group may move at a time: `max_parallel` of its `migrate` block, or 1."""
    return max(1, group.migrate.max_parallel) if group.migrate else 1


def _is_system(alloc: Allocation) -> bool:
    return _type_of(alloc) == JobType.SYSTEM


def _type_of(alloc: Allocation) -> str:
    return alloc.job.type if alloc.job is not None else JobType.SERVICE
