"""The event stream. Source: nomad/state/events.go, nomad/stream.

A server keeps recent changes with their objects. For older changes it keeps only ids, and serves the objects' current
state. Removed evaluations and allocations have no events, as in Nomad.
"""

import asyncio
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile

import msgspec

from agent.endpoints.context import Context, Handlers
from agent.model.alloc import Allocation
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.model.node import Node
from agent.model.records import Deployment, ServiceRegistration
from agent.rpc.events import EVENT_STREAM, Change, EventsRequest, EventsResponse
from agent.rpc.methods import Request
from agent.state.store import Changes, State

KEPT_MAX = 4096
"""Enough for a few seconds at the peak write rate. A slower reader starts over."""

WHOLE_MAX = 100
"""How many changes keep their objects and are replayed to a new reader, as in Nomad. A job can take megabytes."""

ENOUGH = 256
"""After this many events, a response ends with the current index. At a few kilobytes per allocation, it stays well
below the message size limit."""

_ENOUGH_JOB_BYTES = 1 << 20

_KINDS = {
    "register_node": "NodeRegistration",
    "deregister_node": "NodeDeregistration",
    "node_status_update": "NodeEvent",
    "node_eligibility_update": "NodeDrain",
    "node_drain_update": "NodeDrain",
    "batch_node_drain_update": "NodeDrain",
    "alloc_update_desired_transition": "AllocationUpdateDesiredStatus",
    "register_job": "JobRegistered",
    "deregister_job": "JobDeregistered",
    "update_eval": "EvaluationUpdated",
    "apply_plan_results": "PlanResult",
    "alloc_client_update": "AllocationUpdated",
    "apply_deployment_status_update": "DeploymentStatusUpdate",
}
"""Nomad's event type for each command that changes something."""

_OUTLINE = ("id", "name", "namespace", "region", "type", "priority", "version", "status", "stop", "parent_id")

_COLLECTED = "JobBatchDeregistered"
"""The event type for a garbage-collected job. Garbage collection emits no other events."""


class EventsEndpoint:
    """`Event.Stream`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._kept: deque[Changes] = deque()
        self._forgotten = 0
        """Changes up to this index are no longer available."""
        self._news = asyncio.Event()
        context.replicated.listen(self._on_changes)

    def handlers(self) -> Handlers:
        return {EVENT_STREAM: self.stream}

    async def stream(self, request: Request) -> EventsResponse:
        """Return what changed after the index of *request*; wait for something if nothing has."""
        newest, after = self._context.state.index, request.min_query_index
        if after == 0 and self._kept and isinstance(request, EventsRequest) and request.replays:
            return self._context.fresh(self._since(self._kept[-min(WHOLE_MAX, len(self._kept))].index - 1), newest)
        if after == 0:
            return self._context.fresh(EventsResponse(after=newest), newest)
        if not self._kept or self._kept[-1].index <= after:
            with suppress(TimeoutError):
                async with asyncio.timeout(request.max_query_time_seconds):
                    await self._news.wait()
        return self._context.fresh(self._since(after), self._context.state.index)

    def _since(self, index: int) -> EventsResponse:
        gap = index < self._forgotten
        after = max(index, self._forgotten)
        found: list[Change] = []
        # Search backwards: most readers are missing only the last few changes.
        newer = list(takewhile(lambda changes: changes.index > index, reversed(self._kept)))
        size = 0
        while newer and len(found) < ENOUGH and size < _ENOUGH_JOB_BYTES:
            changes = newer.pop()
            found += (more := list(self._changes(changes)))
            size += sum(len(msgspec.msgpack.encode(each.job)) for each in more if each.job)
            after = changes.index
        return EventsResponse(changes=found, after=after, gap=gap)

    def _changes(self, changes: Changes) -> Iterator[Change]:
        state, index, kind = self._context.state, changes.index, _KINDS.get(changes.kind)
        for gone in changes.removed:
            if isinstance(gone, Job):
                yield Change(index=index, kind=kind or _COLLECTED, job=gone, removed=gone.key)
            elif kind is not None:
                yield _change(index, kind, gone)
        if kind is not None:
            written = _current(state, changes) if changes.written is None else changes.written
            yield from (_change(index, kind, each) for each in written)
        for record in changes.records:
            if isinstance(record, Deployment) and kind is not None:
                yield Change(index=index, kind=kind, deployment=record)
            elif isinstance(record, ServiceRegistration):
                is_there = state.get(ServiceRegistration, record.id) is not None
                yield Change(
                    index=index, kind="ServiceRegistration" if is_there else "ServiceDeregistration", service=record
                )

    def _on_changes(self, changes: Changes) -> None:
        if changes.replaced:
            self._kept.clear()
            self._forgotten = changes.index
        elif changes.jobs or changes.evals or changes.allocs or changes.nodes or changes.records:
            self._kept.append(changes)
            if len(self._kept) > WHOLE_MAX:
                self._kept[-WHOLE_MAX - 1] = _slim(self._kept[-WHOLE_MAX - 1])
            if len(self._kept) > KEPT_MAX:
                self._forgotten = self._kept.popleft().index
        else:
            return
        self._news.set()
        self._news.clear()


def _change(index: int, kind: str, subject: Job | Evaluation | Allocation | Node) -> Change:
    match subject:
        case Job():
            return Change(index, kind, job=subject)
        case Evaluation():
            return Change(index, kind, evaluation=subject)
        case Allocation():
            # Omit the job, as in Nomad: a job is many times as large as its allocation.
            return Change(index, kind, allocation=msgspec.structs.replace(subject, job=None))
        case Node():
            return Change(index, kind, node=msgspec.structs.replace(subject, secret_id=""))


def _current(state: State, changes: Changes) -> Iterator[Job | Evaluation | Allocation | Node]:
    purged = {each.key for each in changes.removed if isinstance(each, Job)}
    yield from filter(None, (state.job(*key) for key in changes.jobs if key not in purged))
    yield from filter(None, map(state.eval, changes.evals))
    yield from filter(None, map(state.alloc, changes.allocs))
    yield from filter(None, map(state.node, changes.nodes if changes.kind != "deregister_node" else ()))


def _slim(changes: Changes) -> Changes:
    """Return *changes* with ids instead of objects. A removed job keeps the fields of the job list."""
    removed = tuple(
        Job(**{name: getattr(each, name) for name in _OUTLINE}) if isinstance(each, Job) else each
        for each in changes.removed
    )
    return msgspec.structs.replace(changes, written=None, removed=removed)
