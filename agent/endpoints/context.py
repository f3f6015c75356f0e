"""What the endpoints of a server share."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

import msgspec

from agent.acl.principal import SERVER, Principal, Principals
from agent.config.schema import AgentConfig
from agent.consensus.replicator import ReplicatorStatus
from agent.endpoints.replicated import ReplicatedState
from agent.errors import NotFound
from agent.leader.duties import LeaderDuties
from agent.model.alloc import Allocation
from agent.model.command import AnyCommand, DeleteRecord, PutRecord, Result
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.model.kinds import pack
from agent.model.records import Identified, Record
from agent.rpc.methods import Method, Request, Response
from agent.rpc.records import Asked, Found
from agent.state.store import State, Table
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

ALL_NAMESPACES = "*"

Handler = Callable[[Any], Awaitable[Response]]
Handlers = dict[Method[Any, Any], Handler]


@dataclass(frozen=True, slots=True)
class Context:
    """A server's interface for its endpoints. Everything belongs to the event loop."""

    replicated: ReplicatedState
    duties: LeaderDuties
    propose: Callable[[AnyCommand], Awaitable[Result]]
    """Replicate a command and return its result; raises RequestRefused if the state machine refused it."""
    status: Callable[[], ReplicatorStatus]
    server_addresses: Callable[[], list[str]]
    """The gRPC addresses of all servers, for clients."""
    leads: Callable[[], bool]
    """Whether this server's leader duties run and it may assume that it still leads."""
    confirm_read: Callable[[], Awaitable[None]]
    """Returns once the state is at least as new as the call; raises NotLeader if that cannot be confirmed."""
    leader_news: asyncio.Event
    """Wakes its waiters when this server learns of a new leader, or that there is none; never stays set."""
    new_id: Callable[[], str]
    clock: Clock
    recorder: Recorder
    logger: logging.Logger
    name: str
    """This server's node name, as a label of the `outrider_*` series."""
    region: str
    datacenter: str
    config: AgentConfig = field(default_factory=AgentConfig)
    principals: Principals = field(default_factory=Principals)

    def who(self, request: Request) -> Principal:
        """Return the sender of *request*, with all rights if ACLs are off; raises as `Principals.of`."""
        return (
            self.principals.of(request.auth_token, self.state, self.clock.wall()) if self.config.acl.enabled else SERVER
        )

    @property
    def state(self) -> State:
        """The newest applied state."""
        return self.replicated.state

    def now_ns(self) -> int:
        """Return Unix nanoseconds."""
        return int(self.clock.wall() * 1e9)

    def fresh[R: Response](self, response: R, index: int) -> R:
        """Return *response* with its index and its freshness."""
        status = self.status()
        return msgspec.structs.replace(
            response,
            index=index,
            last_contact_seconds=status.last_contact_seconds or 0.0,
            known_leader=status.leader is not None,
        )

    async def read[R: Response](self, request: Request, tables: tuple[Table, ...], build: Callable[[State], R]) -> R:
        """Answer a read. With `min_query_index`, wait until one of *tables* has passed it or the time is over.

        The answer's index is at least 1: with 0, a watcher's next request would not wait.
        """
        if request.min_query_index > 0 and self.state.table_index(*tables) <= request.min_query_index:
            await self.replicated.wait_for_tables(tables, request.min_query_index, request.max_query_time_seconds)
        state = self.state
        return self.fresh(build(state), max(1, state.table_index(*tables)))

    def finder(self, kind: type[Record], find: Callable[[State, Asked], Iterable[Record | None]]) -> Handler:
        """Return a handler that answers with the records that *find* gives."""
        return lambda asked: self.read(
            asked,
            (Table(kind.table),),
            lambda state: Found(records=[each for each in find(state, asked) if each is not None]),
        )

    async def put(self, record: Record, check_index: int | None = None) -> Response:
        """Write *record*; raises as `propose`."""
        result = await self.propose(PutRecord(self.new_id(), self.now_ns(), pack(record), check_index))
        return self.fresh(Response(), result.index)

    async def delete(self, kind: type[Record], key: str, unknown: str, check_index: int | None = None) -> Response:
        """Remove a record; raises NotFound with the text *unknown*, and as `propose`."""
        if self.state.get(kind, key) is None:
            raise NotFound(unknown)
        result = await self.propose(DeleteRecord(self.new_id(), self.now_ns(), kind.table, key, check_index))
        return self.fresh(Response(), result.index)


def asked_of[T: Identified](state: State, kind: type[T], request: Request) -> list[T]:
    """Return the records with the prefix of *request*, in its namespace or in all of them."""
    return [each for each in state.all(kind, request.prefix) if request.namespace in {ALL_NAMESPACES, each.namespace}]


def jobs_asked(state: State, request: Request) -> list[Job]:
    """Return the jobs with the prefix of *request*, in its namespace or in all of them."""
    namespace = None if request.namespace == ALL_NAMESPACES else request.namespace
    jobs = state.jobs(namespace)
    return [job for job in jobs if job.id.startswith(request.prefix)] if request.prefix else jobs


def allocs_asked(state: State, request: Request) -> list[Allocation]:
    """Return the allocations with the prefix of *request*, in its namespace or in all of them."""
    return [alloc for alloc in state.allocs(request.prefix) if request.namespace in {ALL_NAMESPACES, alloc.namespace}]


def evals_asked(state: State, request: Request) -> list[Evaluation]:
    """Return the evaluations with the prefix of *request*, in its namespace or in all of them."""
    return [found for found in state.evals(request.prefix) if request.namespace in {ALL_NAMESPACES, found.namespace}]
