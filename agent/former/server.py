# ruff: noqa: SLF001 - some functions here are former methods
"""Former names of the agent's model, state, scheduler and endpoints."""

from collections.abc import Callable, Iterable
from functools import partial
from typing import TypeVar, cast

import msgspec

from agent.acl.principal import SERVER
from agent.config.schema import ServerConfig
from agent.endpoints import search as searching
from agent.endpoints.names import NamesEndpoint, named
from agent.model import blocks, limits, validation
from agent.model.base import NodeID
from agent.model.command import Command
from agent.model.job import Job, Task, TaskGroup
from agent.model.node import Node
from agent.model.records import Named, Namespace, NodePool
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.scheduler import feasible
from agent.scheduler.placement import GroupAsk, Placer
from agent.state import invariants, snapshot
from agent.state.draft import Draft
from agent.state.store import Changes, State

MAX_DURATION_SECONDS = (2**63 - 1) / 1e9
INTERVAL_SECONDS = ServerConfig().job_gc_interval_seconds
MIN_HEALTHY_NS = blocks.Update().min_healthy_time
DEFAULT_POOL, ALL_POOL = "default", feasible.ANY_POOL
UNSUPPORTED = ("vault", "csi_plugin_config")
UNSCHEDULED_OPERANDS: frozenset[str] = frozenset()
"""Empty: the scheduler judges every operand that Nomad knows."""

Q = TypeVar("Q", bound=m.Request)
R = TypeVar("R", bound=m.Response)


class NamesResponse(m.Response, frozen=True, kw_only=True):
    """Names, sorted. It reads the servers' answer without the records."""

    names: list[str] = []  # noqa: RUF012 - msgspec copies it


NAMESPACE_LIST = m.Method(r.NAMESPACE_LIST.name, m.Request, NamesResponse, m.Access.READ)
NODE_POOL_LIST = m.Method(r.NODE_POOL_LIST.name, m.Request, NamesResponse, m.Access.READ)


def _ids(context: str, state: State, request: m.SearchRequest) -> Iterable[str]:
    asked = r.Asked(namespace=request.namespace, prefix=request.prefix)
    return map(searching._id, searching.CONTEXTS[context](state, asked, SERVER))


CONTEXTS: dict[str, Callable[[State, m.SearchRequest], Iterable[str]]] = {
    context: partial(_ids, context) for context in searching.CONTEXTS
}


def namespaces(state: State) -> list[str]:
    """Return the names of the namespaces, sorted."""
    return [each.name for each in named(state, Namespace, "")]


def pools(state: State) -> list[str]:
    """Return the names of the node pools, sorted."""
    return [each.name for each in named(state, NodePool, "")]


async def _names(endpoint: NamesEndpoint, kind: type[Named], request: m.Request) -> NamesResponse:
    found = await endpoint._list(kind, r.Asked(**msgspec.structs.asdict(request)))
    return msgspec.convert(found, NamesResponse, from_attributes=True)


async def list_namespaces(self: NamesEndpoint, request: m.Request) -> NamesResponse:
    """Return the namespaces."""
    return await _names(self, Namespace, request)


async def node_pools(self: NamesEndpoint, request: m.Request) -> NamesResponse:
    """Return the node pools."""
    return await _names(self, NodePool, request)


async def search(self: NamesEndpoint, request: m.SearchRequest) -> m.SearchResponse:
    """Return the ids that begin with a prefix; raises RequestRefused (400) for an unknown context."""
    return cast("m.SearchResponse", await searching.handlers(self._context)[m.SEARCH_PREFIX](request))


def problem_of(job: Job) -> str:
    """Return why a canonical *job* is refused, or ""."""
    return validation.refusal(job) or limits.refusal(job)


def unsupported(task: Task) -> list[str]:
    """Return the features of *task* that no client supports."""
    return list(limits._lacked_by_task(task))


def unscheduled_operand(job: Job) -> str:
    """Return the first operand in *job* that the scheduler cannot judge, or ""."""
    owners = [job, *job.task_groups, *(task for group in job.task_groups for task in group.tasks)]
    operands = (each.operand for owner in owners for each in owner.constraints or ())  # type: ignore[attr-defined]
    return next((operand for operand in operands if operand in UNSCHEDULED_OPERANDS), "")


def max_parallel(group: TaskGroup) -> int:
    """Return how many allocations of a group may be replaced at a time; 0 means all."""
    return 0 if group.update is None else max(0, group.update.max_parallel)


def min_healthy_ns(group: TaskGroup) -> int:
    """Return how long a new allocation is watched before the next one is replaced."""
    return max(0, (group.update or blocks.Update()).min_healthy_time) or MIN_HEALTHY_NS


def volumes_of(group: TaskGroup) -> dict[str, blocks.Volume]:
    """Return the volumes of *group*, by the names that its tasks use."""
    return group.volumes


def covers(self: Placer, node: Node) -> bool:
    """Return whether *node*, ready or not, is in the job's pool and datacenters."""
    return feasible.covers(self._job, node)


def take(self: Placer, node_id: NodeID, ask: GroupAsk) -> None:
    """Count an allocation that the plan places."""
    self.take(self._state.node(node_id) or Node(id=node_id), ask)


def finish(self: Draft, request_id: str, result: bytes) -> tuple[State, Changes]:
    """Return the new state and the changes; the draft must not be used afterwards."""
    return self.finish(Command(request_id=request_id, at=0), result)


def encoded_list(members: list[bytes]) -> msgspec.Raw:
    """Return the MessagePack of a list whose members are encoded already."""
    return msgspec.Raw(snapshot._head(len(members), 0x90, 0xDC) + b"".join(members))


def check_invariants(self: State) -> None:
    """Raise AssertionError when an index, a counter or a summary contradicts the tables."""
    invariants.check(self)
