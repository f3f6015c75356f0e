"""What changed, for those who follow the stream of events. Source: nomad/state/events.go, nomad/stream.

A server remembers the ids of its last changes, and shows the objects as they are when somebody asks. Removed
evaluations and allocations are not told, as in Nomad.
"""

import asyncio
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile

import msgspec

from agent.endpoints.context import Context, Handlers
from agent.model.node import Node
from agent.model.records import Deployment, ServiceRegistration
from agent.rpc.events import EVENT_STREAM, Change, EventsResponse
from agent.rpc.methods import Request
from agent.state.store import Changes

KEPT_MAX = 4096
"""Some seconds of the most writes that a cluster takes. A reader that is slower starts over."""

ENOUGH = 256
"""After so many an answer ends with the index: allocations of some kilobytes, well below the largest message."""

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
"""Nomad's word for each command that changes something."""

_COLLECTED = "JobBatchDeregistered"
"""The word for a job that went with its garbage; nothing else is told of a collection."""


class EventsEndpoint:
    """`Event.Stream`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._kept: deque[Changes] = deque()
        self._forgotten = 0
        """The index up to which changes cannot be told."""
        self._news = asyncio.Event()
        context.replicated.listen(self._on_changes)

    def handlers(self) -> Handlers:
        """Return what answers which method."""
        return {EVENT_STREAM: self.stream}

    async def stream(self, request: Request) -> EventsResponse:
        """Return what changed after the index of *request*; wait for something if nothing has."""
        newest, after = self._context.state.index, request.min_query_index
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
        # From the newest back: most readers lack the last few alone.
        newer = list(takewhile(lambda changes: changes.index > index, reversed(self._kept)))
        while newer and len(found) < ENOUGH:
            changes = newer.pop()
            found += self._changes(changes)
            after = changes.index
        return EventsResponse(changes=found, after=after, gap=gap)

    def _changes(self, changes: Changes) -> Iterator[Change]:
        state, index, kind = self._context.state, changes.index, _KINDS.get(changes.kind)
        for key in changes.jobs:
            job = state.job(*key)
            if job is None:
                yield Change(index=index, kind=kind or _COLLECTED, removed=key)
            elif kind is not None:
                yield Change(index=index, kind=kind, job=job)
        for record in changes.records:
            if isinstance(record, Deployment) and kind is not None:
                yield Change(index=index, kind=kind, deployment=record)
            elif isinstance(record, ServiceRegistration):
                is_there = state.get(ServiceRegistration, record.id) is not None
                yield Change(
                    index=index, kind="ServiceRegistration" if is_there else "ServiceDeregistration", service=record
                )
        if kind is None:
            return
        for evaluation in filter(None, map(state.eval, changes.evals)):
            yield Change(index=index, kind=kind, evaluation=evaluation)
        for allocation in filter(None, map(state.alloc, changes.allocs)):
            # As in Nomad: a job is many times as large as its allocation.
            yield Change(index=index, kind=kind, allocation=msgspec.structs.replace(allocation, job=None))
        for node_id in changes.nodes:
            if node := Node(id=node_id) if changes.kind == "deregister_node" else state.node(node_id):
                yield Change(index=index, kind=kind, node=msgspec.structs.replace(node, secret_id=""))

    def _on_changes(self, changes: Changes) -> None:
        if changes.replaced:
            self._kept.clear()
            self._forgotten = changes.index
        elif changes.jobs or changes.evals or changes.allocs or changes.nodes or changes.records:
            self._kept.append(changes)
            if len(self._kept) > KEPT_MAX:
                self._forgotten = self._kept.popleft().index
        else:
            return
        self._news.set()
        self._news.clear()
