"""Registers the node with the servers, and sends a heartbeat before its time to live ends.

Source: Nomad, client/client.go, registerAndHeartbeat.
"""

import asyncio
import logging
import random
from collections.abc import Callable
from dataclasses import dataclass

import msgspec

from agent.client import heartbeat
from agent.errors import NotFound, OutriderError
from agent.model.node import Eligibility, Node, NodeStatus
from agent.rpc import methods as m
from agent.rpc.caller import Caller
from telemetry.shared.clock import Clock

CALL_SECONDS = 5.0
"""Deadline of a heartbeat: less than half of the shortest time to live, 10 s, so that a lost call can be repeated."""

TTL_FALLBACK_SECONDS = 10.0
"""Used if a response has no TTL. It is Nomad's shortest TTL."""


@dataclass(frozen=True, slots=True)
class HeartbeatStatus:
    """The node's connection to the servers.

    Times are in seconds; the age of the last heartbeat is None before the first.
    """

    registered: bool
    last_heartbeat_age_seconds: float | None
    ttl_seconds: float
    failures: int


class NodeSync:
    """One loop: register, send heartbeats; register again if the servers do not know the node."""

    def __init__(
        self,
        node: Callable[[], Node],
        region: str,
        caller: Caller,
        clock: Clock,
        rng: random.Random,
        logger: logging.Logger,
        on_servers: Callable[[list[str]], None],
    ) -> None:
        """*node* returns the current node; *on_servers* gets the servers' addresses from each answer."""
        self.registered = asyncio.Event()
        """Set once the node has registered for the first time."""
        self._on_registered: Callable[[], None] = lambda: None
        self._node = node
        self._region = region
        self._caller = caller
        self._clock = clock
        self._rng = rng
        self._logger = logger
        self._on_servers = on_servers
        self._status = NodeStatus.INITIALIZING
        self._eligibility: str = Eligibility.ELIGIBLE
        self._last: float | None = None
        self._ttl = 0.0
        self._has_news = False
        self._failures = 0
        self._failures_total = 0

    @property
    def node_status(self) -> NodeStatus:
        """The status that the servers last accepted."""
        return self._status

    @property
    def eligibility(self) -> str:
        """The node's scheduling eligibility, from the last heartbeat response."""
        return self._eligibility

    def status(self) -> HeartbeatStatus:
        """Return the connection's state; `failures` counts since the start."""
        age = None if self._last is None else self._clock.monotonic() - self._last
        return HeartbeatStatus(self._status is NodeStatus.READY, age, self._ttl, self._failures_total)

    def on_registered(self, hook: Callable[[], None]) -> None:
        """Call *hook* after each registration: the servers' state may have changed."""
        self._on_registered = hook

    def register_again(self) -> None:
        """Send the whole node in place of the next heartbeat, because its attributes have changed."""
        self._has_news = True

    async def run(self) -> None:
        """Register and send heartbeats until cancelled."""
        while True:
            is_known, self._has_news = self._status is NodeStatus.READY and not self._has_news, False
            pause_seconds = await (self._renew() if is_known else self._begin())
            await asyncio.sleep(pause_seconds)

    async def leave(self, timeout_seconds: float) -> None:
        """Report that this node is down, so that the servers need not wait for its heartbeat; raises OutriderError."""
        await self._update(NodeStatus.DOWN, timeout_seconds)
        self._status = NodeStatus.INITIALIZING

    async def _begin(self) -> float:
        """Register as ready; return the seconds until the next step.

        Nomad's client needs a second write to become ready. Here the drivers are known before the first write.
        """
        try:
            node = msgspec.structs.replace(self._node(), status=NodeStatus.READY)
            request = m.NodeRegisterRequest(region=self._region, node=node)
            self._accepted(await self._caller.call(m.NODE_REGISTER, request, CALL_SECONDS))
        except OutriderError as error:
            self._status = NodeStatus.INITIALIZING
            self._failed("node not registered", error)
            return heartbeat.before_register(self._failures, self._rng)
        self._logger.info("node registered: node=%s ttl=%.1fs", node.id, self._ttl)
        self._status = NodeStatus.READY
        self._on_registered()
        self.registered.set()
        return heartbeat.after_success(self._ttl, self._rng)

    async def _renew(self) -> float:
        """Send one heartbeat; return the seconds until the next step."""
        try:
            self._accepted(await self._update(NodeStatus.READY, CALL_SECONDS))
        except NotFound as error:
            self._failed("the servers do not know this node, registering again", error)
            self._status = NodeStatus.INITIALIZING
            return 0.0
        except OutriderError as error:
            self._failed("heartbeat failed", error)
            since = self._clock.monotonic() - (self._last or 0.0)
            return heartbeat.after_failure(self._failures, self._ttl - since, self._rng)
        return heartbeat.after_success(self._ttl, self._rng)

    async def _update(self, status: NodeStatus, timeout_seconds: float) -> m.NodeUpdateResponse:
        request = m.NodeUpdateStatusRequest(region=self._region, node_id=self._node().id, status=status)
        return await self._caller.call(m.NODE_UPDATE_STATUS, request, timeout_seconds)

    def _accepted(self, response: m.NodeUpdateResponse) -> None:
        if self._failures:
            self._logger.info("servers answer again: failures=%d", self._failures)
        self._failures = 0
        self._last = self._clock.monotonic()
        self._ttl = response.heartbeat_ttl_seconds or self._ttl or TTL_FALLBACK_SECONDS
        self._eligibility = response.scheduling_eligibility or self._eligibility
        self._on_servers(response.servers)

    def _failed(self, what: str, error: OutriderError) -> None:
        self._failures += 1
        self._failures_total += 1
        # Log the first failure, then fewer and fewer: a long outage is one event, not one per second.
        if self._failures & (self._failures - 1) == 0:
            self._logger.warning("%s: failures=%d reason=%s", what, self._failures, error)
