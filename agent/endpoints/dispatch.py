"""Answers a request here, or forwards it to the leader. Source: Nomad, nomad/rpc.go, forward.

A request that needs the leader waits up to the hold time while there is none, so that callers do not notice an
election.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import msgspec

from agent.consensus.replicator import Peer
from agent.endpoints.context import Context, Handlers
from agent.endpoints.regions import Regions
from agent.errors import (
    NoClusterLeader,
    NotLeader,
    OutriderError,
    Overloaded,
    UnknownOutcome,
    Unreachable,
)
from agent.rpc import methods as m
from agent.rpc.caller import Caller, Remote
from agent.rpc.methods import Access, Method, Request, Response
from agent.rpc.service import count_call
from telemetry.catalogue import acl, calls
from telemetry.catalogue.rpc import LATENCIES

HOLD_SECONDS = 5.0
"""How long a request waits for a leader. Nomad's `rpc_hold_timeout`."""

LOOK_SECONDS = 1.0
"""Time between checks for a change of leader while a read is forwarded; the status may lag a tick behind."""

CALL_SECONDS_MIN = 0.1
"""The minimum timeout of a call, however late it is sent."""

RETRY_SECONDS = 0.05
"""Time between checks for a leader; an election takes half a second or more."""

RPC_TIMEOUT_SECONDS = 10.0
"""The deadline of a call from the network, in addition to the wait that it asks for. Callers have their own."""


_TIMERS = {
    **{call: (metric, "") for call, metric in LATENCIES.items()},
    **{call: (acl.CALLS, word) for call, word in acl.WORDS.items()},
    **calls.TIMERS,
}

_REPEATED = frozenset({m.JOB_REGISTER.name, m.JOB_DEREGISTER.name})
"""Writes that are repeated if their outcome is unknown. They derive all ids that they create from the request's id, so
that a repeated write counts once."""


class Dispatch:
    """Answers requests here or forwards them; implements `rpc.caller.Caller` and `rpc.caller.Dispatcher`."""

    def __init__(
        self, context: Context, handlers: Handlers, remote: Remote, own_address: str, regions: Caller | None = None
    ) -> None:
        self._regions = regions or Regions(context.region, list, remote, context.clock)
        self._context = context
        self._handlers = {method.name: handler for method, handler in handlers.items()}
        self._remote = remote
        self._own_address = own_address

    async def dispatch(self, method: Method[Any, Any], request: Request, peer: str) -> Response:
        """Answer a request that came over the network from *peer*."""
        del peer
        answer: Response = await self._route(method, request, RPC_TIMEOUT_SECONDS)
        return answer

    async def call[Q: Request, R: Response](self, method: Method[Q, R], request: Q, timeout_seconds: float) -> R:
        """Answer *request*, or forward it to the leader; raises as `rpc.caller.Caller.call`."""
        count_call(self._context.recorder, method, request)
        return await self._route(method, request, timeout_seconds)

    async def _route[Q: Request, R: Response](self, method: Method[Q, R], request: Q, timeout_seconds: float) -> R:
        if request.region != self._context.region:
            return await self._regions.call(method, request, timeout_seconds)
        if not _wants_leader(method, request):
            return await self._here(method, request)
        return await self._at_leader(method, request, timeout_seconds)

    async def _at_leader[Q: Request, R: Response](self, method: Method[Q, R], request: Q, timeout_seconds: float) -> R:
        clock = self._context.clock
        deadline = clock.monotonic() + timeout_seconds
        wait_until = clock.monotonic() + request.max_query_time_seconds
        give_up: float | None = None
        last: OutriderError
        unknown: UnknownOutcome | None = None
        if method.name in _REPEATED and not request.request_id:
            request = msgspec.structs.replace(request, request_id=self._context.new_id())
        while True:
            remaining = max(CALL_SECONDS_MIN, deadline - clock.monotonic())
            try:
                return await self._once(method, request, remaining)
            except NoClusterLeader as error:
                last = error
            except (NotLeader, Unreachable) as error:
                if request.forwarded:
                    raise
                last = error
            except UnknownOutcome as error:
                if request.forwarded or not request.request_id:
                    raise
                last = unknown = error
            except Overloaded as error:
                if unknown is None:
                    raise
                raise unknown from error
            # Counted from the first failure: a blocking query may have waited long before its leader was lost.
            give_up = give_up or clock.monotonic() + min(HOLD_SECONDS, timeout_seconds)
            if unknown is not None:
                give_up = min(give_up, deadline)
            if clock.monotonic() + RETRY_SECONDS >= give_up:
                raise (unknown or NoClusterLeader(self._context.status().disk_trouble)) from last
            await asyncio.sleep(RETRY_SECONDS)
            # The next server blocks only for the remaining time.
            left = max(0.0, wait_until - clock.monotonic())
            request = msgspec.structs.replace(request, max_query_time_seconds=left)

    async def _once[Q: Request, R: Response](self, method: Method[Q, R], request: Q, remaining_seconds: float) -> R:
        if self._context.leads():
            return await self._as_leader(method, request)
        leader = self._context.status().leader
        if leader is None or not leader.rpc_address or leader.rpc_address == self._own_address:
            raise NoClusterLeader
        if request.forwarded:
            raise NotLeader(leader.rpc_address)
        onward = msgspec.structs.replace(request, forwarded=True)
        call = self._remote.call(leader.rpc_address, method, onward, remaining_seconds)
        # Never abandon a write to retry it: waiting for its outcome is more informative.
        return await (self._while_it_leads(leader, call) if method.access is Access.READ else call)

    async def _as_leader[Q: Request, R: Response](self, method: Method[Q, R], request: Q) -> R:
        """Answer as the leader; raises NotLeader for a read if the leadership cannot be confirmed.

        Leadership is confirmed when a blocking query arrives. A change during the wait is committed and newer, so it
        needs no second confirmation. If the wait times out, the answer may be stale, so leadership is confirmed again.
        """
        if method.access is not Access.READ or request.allow_stale:
            return await self._here(method, request)
        await self._context.confirm_read()
        answer: R = await self._here(method, request)
        if 0 < answer.index <= request.min_query_index:
            await self._context.confirm_read()
            answer = await self._handler(method)(msgspec.structs.replace(request, min_query_index=0))
        return answer

    async def _while_it_leads[R: Response](self, leader: Peer, call: Coroutine[Any, Any, R]) -> R:
        """Return the result of *call*; raises Unreachable once *leader*, which may be paused, no longer leads."""
        answer = asyncio.create_task(call, name="dispatch: forwarded read")
        try:
            while not answer.done():
                news = asyncio.create_task(self._context.leader_news.wait(), name="dispatch: leader news")
                await asyncio.wait({answer, news}, timeout=LOOK_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                news.cancel()
                if not answer.done() and self._context.status().leader != leader:
                    raise Unreachable(f"{leader.rpc_address} leads no more")
            return answer.result()
        finally:
            answer.cancel()

    async def _here[Q: Request, R: Response](self, method: Method[Q, R], request: Q) -> R:
        variant = getattr(request, "operation", "one" if getattr(request, "key", "") else "all")
        timer = _TIMERS.get(f"{method.name}/{variant}") or _TIMERS.get(method.name)
        started = self._context.clock.monotonic()
        try:
            answer = await self._handler(method)(request)
        finally:
            if timer is not None:
                elapsed = self._context.clock.monotonic() - started
                self._context.recorder.observe(timer[0], elapsed * 1000, expansion=timer[1])
        return answer

    def _handler[Q: Request, R: Response](self, method: Method[Q, R]) -> Callable[[Q], Awaitable[R]]:
        handler: Callable[[Q], Awaitable[Any]] = self._handlers[method.name]
        return handler


def _wants_leader(method: Method[Any, Any], request: Request) -> bool:
    match method.access:
        case Access.LOCAL:
            return False
        case Access.READ:
            return not request.allow_stale or method is m.OPERATOR_SERVER_HEALTH
        case _:
            return True
