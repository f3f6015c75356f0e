"""A server: wires the replicated state, the leader's duties, the endpoints and the workers.

Everything belongs to the event loop, except the Raft thread (inside the replicator) and the pool that runs schedulers.
The Raft thread writes the state and reaches the loop only through `call_soon_threadsafe`.
"""

import asyncio
import logging
import os
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol

from agent.acl.replication import Replication
from agent.config.schema import AgentConfig
from agent.consensus.codec import COMMAND_BYTES_MAX
from agent.consensus.engine_parts import Timing
from agent.consensus.replicator import Fsm, Observer, Peer, Replicator, ReplicatorStatus, Standing
from agent.endpoints import scaling, scheduler, search, services
from agent.endpoints.acl import AclEndpoint
from agent.endpoints.alloc import AllocEndpoint
from agent.endpoints.children import ChildrenEndpoint
from agent.endpoints.context import Context
from agent.endpoints.deployments import DeploymentEndpoint
from agent.endpoints.dispatch import Dispatch
from agent.endpoints.evaluation import EvalEndpoint
from agent.endpoints.events import EventsEndpoint
from agent.endpoints.guard import guarded
from agent.endpoints.health import HealthWatch, others
from agent.endpoints.job import JobEndpoint
from agent.endpoints.job_changes import JobChangesEndpoint
from agent.endpoints.keyring import KeyringEndpoint
from agent.endpoints.login import LoginEndpoint
from agent.endpoints.names import NamesEndpoint
from agent.endpoints.node import NodeEndpoint
from agent.endpoints.operator import Group, OperatorEndpoint
from agent.endpoints.regions import Regions
from agent.endpoints.replicated import ReplicatedState
from agent.endpoints.snapshots import SnapshotEndpoint
from agent.endpoints.system import SystemEndpoint
from agent.endpoints.variables import VariablesEndpoint
from agent.endpoints.volumes import VolumesEndpoint
from agent.errors import OutriderError, RequestRefused
from agent.gossip.members import MemberView
from agent.gossip.service import Gossip
from agent.leader.duties import LeaderDuties
from agent.leader.heartbeats import HeartbeatSettings
from agent.leader.surroundings import Surroundings
from agent.model.acl import ServerSecret
from agent.model.autopilot import initial_config
from agent.model.command import AnyCommand, Result, compressed, decode_result, encode
from agent.model.ids import random_id
from agent.rpc import methods as m
from agent.rpc.caller import Dispatcher, Remote, WithToken
from agent.rpc.client import RpcClient
from agent.rpc.service import RpcServer
from agent.server.leadership import Leadership, Phase
from agent.server.members import Member, gossip_body, member_body, regions_of
from agent.server.membership import Membership
from agent.server.worker import Worker, WorkerSurroundings
from agent.shared.tasks import Tasks
from agent.state.store import Changes
from agent.tls.contexts import TlsKeeper
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

PROPOSE_SECONDS = 5.0
"""Deadline of a write: long enough for several elections."""

RESTORE_SECONDS = 60.0
"""Deadline of the write that activates a restored state. Every server decodes the state during this time."""

BARRIER_SECONDS = 30.0
"""Deadline of a new leader's first barrier; Nomad's `barrierWriteTimeout` is 2 minutes."""

READ_LEASES = 2.0
"""How many leases a read waits for confirmation: one round may be under way already, and the read needs the next
one."""

RPC_STOP_GRACE_SECONDS = 0.2

LEAVE_RAFT_SECONDS = 3.0
"""How long a leaving server waits for the leader to remove it. A Nomad server was removed after 1.4 s."""

LEAVE_LOOK_SECONDS = 0.1

HAND_OVER_SECONDS = 3.0
"""How long to wait for the chosen server to take over: several elections. After that, the transfer has failed."""

MakeReplicator = Callable[[Fsm, Observer], Replicator]


@dataclass(frozen=True, slots=True)
class ServerIdentity:
    """Who this server is. `serf_address` is host:port of gossip, also shown by the API."""

    peer: Peer
    serf_address: str
    version: str


class Listener(Protocol):
    """Accepts calls from other processes, from `start` to `stop`."""

    async def start(self) -> None:
        """Listen; raises ConfigError when the address cannot be bound."""

    async def stop(self, grace_seconds: float) -> None:
        """Refuse new calls, let running ones finish for *grace_seconds*, then cancel them."""


class Connections(Remote, Protocol):
    """Sends calls to other servers until it is closed."""

    async def close(self) -> None:
        """Close all connections; calls in flight fail."""


@dataclass(frozen=True, slots=True)
class Outside:
    """The network and the randomness of a server. A simulation passes its own."""

    remote: Connections
    listen: Callable[[Dispatcher], Listener]
    rng: random.Random


class ServerAgent:
    """One server. `start` and `stop` belong to the event loop that was running at construction."""

    def __init__(
        self,
        config: AgentConfig,
        identity: ServerIdentity,
        make_replicator: MakeReplicator,
        clock: Clock,
        recorder: Recorder,
        outside: Outside | None = None,
        tls: TlsKeeper | None = None,
        gossip: Gossip | None = None,
    ) -> None:
        """Wire the parts. Without *outside*, use gRPC (with TLS if *tls* is given) and the system's randomness.

        Without *gossip*, the members are the servers of the Raft configuration.
        """
        outside = outside or _outside(config, recorder, tls)
        self._loop = asyncio.get_running_loop()
        self._config = config
        self._identity = identity
        self._clock = clock
        self._recorder = recorder
        self.gossip = gossip
        self._logger = logging.getLogger("nomad")
        self._rng = outside.rng
        self._tasks = Tasks(self._logger, recorder)
        self._lease_seconds = Timing().scaled(float(config.server.raft_multiplier)).lease_seconds
        self.replicated = ReplicatedState(self._loop, clock, recorder)
        self.duties = LeaderDuties(self._surroundings(), _heartbeat_settings(config), initial_config(config.autopilot))
        self.leadership = Leadership(self.duties, config.region)
        self.replicator = make_replicator(self.replicated, self.leadership)
        self.replicated.listen(self.duties.on_changes)
        self.replicated.listen(self._on_changes)
        self.health = HealthWatch(
            identity.peer,
            self.replicator.status,
            clock,
            recorder,
            identity.version,
            config.region,
            float(config.server.raft_multiplier),
            lambda peer: view.status.value if (view := self._in_gossip(peer)) else "",
            lambda: self.replicated.state.autopilot,
            lambda peer: view.tags.get("build", "") if (view := self._in_gossip(peer)) else "",
        )
        self._membership = self._make_membership()
        self._remote = outside.remote
        self.context = self._context()
        regions = Regions(config.region, gossip.members if gossip else list, self._remote, clock)
        handlers = guarded(self.context, self._handlers())
        self.caller = Dispatch(self.context, handlers, self._remote, identity.peer.rpc_address, regions)
        self.own_caller = WithToken(
            self.caller, lambda: (self.replicated.state.get(ServerSecret, "") or ServerSecret()).secret
        )
        """The caller for the server's own RPCs."""
        self.replication = Replication(self._surroundings(), self.caller, config)
        if config.acl.enabled and config.authoritative_region != config.region:
            self.duties.more["acl-replication"] = self.replication.run
        self._rpc = outside.listen(self.caller)
        self._pool = ThreadPoolExecutor(max_workers=1, thread_name_prefix="scheduler")
        self.workers = self._make_workers()

    # --- lifecycle ------------------------------------------------------------------------------------------------

    async def start(self) -> None:
        """Listen, join the cluster and start working; raises ConfigError if a port or the data cannot be used."""
        await self._rpc.start()
        if self.gossip is not None:
            await self.gossip.start()
        await self._loop.run_in_executor(None, self.replicator.start)
        self._tasks.spawn("server-leadership", self.leadership.run, restart=True)
        if self._membership is not None:
            self._tasks.spawn("server-membership", self._membership.run, restart=True)
        schedulers = self._config.server.enabled_schedulers
        listed = ", ".join(f'"{name}"' for name in schedulers)
        self._logger.info("starting scheduling worker(s): num_workers=%d schedulers=[%s]", len(self.workers), listed)
        for number, worker in enumerate(self.workers, start=1):
            self._tasks.spawn(f"worker: {number}", worker.run, restart=True)
        self._logger.info("started scheduling worker(s): num_workers=%d schedulers=[%s]", len(self.workers), listed)

    async def stop(self) -> None:
        """Stop leading, stop listening and close the log; safe to call after a failed start."""
        await self._tasks.cancel()
        if self.gossip is not None:
            await self.gossip.stop()
        await self.duties.revoke()
        await self._loop.run_in_executor(None, self.replicator.stop)
        await self._rpc.stop(RPC_STOP_GRACE_SECONDS)
        await self._remote.close()
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def until_established(self, timeout_seconds: float) -> None:
        """Return once this server leads and its duties run; raises TimeoutError."""
        async with asyncio.timeout(timeout_seconds):
            await self.leadership.until(lambda: self.leadership.phase is Phase.LEADING)

    async def leave(self) -> None:
        """Leave the cluster: tell the members, hand over the leadership, and wait for the removal from Raft.

        Gossip starts at the same time as the hand-over, because a hand-over that hangs must not keep the members from
        learning that this server leaves. Only the removal has a deadline here: without a leader it never happens.
        """
        if self._membership is not None:
            self._membership.leave()
        leaving = asyncio.create_task(self.gossip.leave(), name="gossip: leave") if self.gossip is not None else None
        try:
            await self._hand_over()
            await self._give_up_vote()
        finally:
            if leaving is not None:
                await leaving

    async def _give_up_vote(self) -> None:
        """Ask the leader to remove this server. Gossip alone is not enough while the server still answers Raft."""
        request = m.RaftPeerRequest(region=self._config.region, id=self._identity.peer.server_id)
        with suppress(TimeoutError):
            async with asyncio.timeout(LEAVE_RAFT_SECONDS):
                while self._membership is not None and self._has_peers():
                    with suppress(OutriderError):
                        await self.own_caller.call(m.OPERATOR_RAFT_REMOVE_PEER, request, LEAVE_RAFT_SECONDS)
                    await asyncio.sleep(LEAVE_LOOK_SECONDS)

    def _has_peers(self) -> bool:
        status = self.status()
        return status.standing is not Standing.NONE and bool(status.peers)

    async def _hand_over(self) -> None:
        if self.leadership.term is None:
            return
        if not await self.replicator.transfer_leadership():
            self._logger.warning("leadership not handed over: no follower has caught up")
            return
        # Keep running until another server leads: the successor may need this server's vote.
        await self.leadership.until(lambda: self.leadership.term is None)

    async def _hand_over_surely(self) -> None:
        """Return once this server has stopped leading; raises RequestRefused if it cannot hand over."""
        if self.leadership.term is not None and not await self.replicator.transfer_leadership():
            raise RequestRefused("the leadership cannot be handed over: no follower has caught up; try again")
        try:
            async with asyncio.timeout(HAND_OVER_SECONDS):
                # Until the duties have stopped too, a forwarded request would come back here.
                await self.leadership.until(lambda: self.leadership.term is None and not self.duties.established)
        except TimeoutError:
            raise RequestRefused("the leadership was not taken over by another server; try again") from None

    async def _remove_peer(self, text: str, timeout_seconds: float) -> None:
        """Remove the server with the id or address *text*, and do not add it again before it has been away."""
        named = [e.peer for e in self.status().peers if text in {e.peer.server_id, e.peer.rpc_address}]
        if self._membership is not None:
            for peer in named:
                self._membership.send_away(peer.server_id)
        await self.replicator.remove_server(text, timeout_seconds)
        self._logger.info("server removed from the group, as it asked or an operator did: peer=%s", text)

    # --- what others ask ------------------------------------------------------------------------------------------

    @property
    def peer(self) -> Peer:
        """This server as the others know it."""
        return self._identity.peer

    def status(self) -> ReplicatorStatus:
        """Return this server's Raft status."""
        return self.replicator.status()

    def servers(self) -> list[str]:
        """Return the gRPC addresses of all known servers, this one first."""
        peers = [self._identity.peer, *(entry.peer for entry in others(self.status(), self._identity.peer))]
        return [peer.rpc_address for peer in peers if peer.rpc_address]

    def members(self) -> list[dict[str, Any]]:
        """Return the servers of all regions, by name, as `GET /v1/agent/members` shows them.

        A voter that gossip never saw is listed by its Raft connection, because port 4648 may be closed for it.
        """
        bodies = [] if self.gossip is None else [gossip_body(view) for view in self.gossip.members()]
        known = set() if self.gossip is None else self.gossip.known_ids()
        addresses = {f"{body['Tags'].get('rpc_addr')}:{body['Tags'].get('port')}" for body in bodies}
        own = self._identity.peer
        peers = [(own, True), *((entry.peer, entry.connected) for entry in others(self.status(), own))]
        bodies += [
            member_body(self._member(peer, alive=alive))
            for peer, alive in peers
            if peer.server_id not in known and peer.rpc_address not in addresses
        ]
        return sorted(bodies, key=lambda body: str(body["Name"]))

    def regions(self) -> list[str]:
        """Return the regions of which a server is known."""
        return regions_of(self.members(), self._config.region)

    async def propose(self, command: AnyCommand, timeout_seconds: float = PROPOSE_SECONDS) -> Result:
        """Replicate *command*; raises RequestRefused if the state machine refuses it, or as the replicator."""
        data = encode(command)
        if len(data) > COMMAND_BYTES_MAX:
            data = compressed(data)
        result = decode_result(await self.replicator.propose(data, timeout_seconds))
        if result.error:
            raise RequestRefused(result.error, result.status or 500)
        return result

    # --- wiring ---------------------------------------------------------------------------------------------------

    def _surroundings(self) -> Surroundings:
        return Surroundings(
            propose=self.propose,
            barrier=lambda: self.replicator.barrier(BARRIER_SECONDS),
            state=lambda: self.replicated.state,
            wait_for_index=self.replicated.wait_for_index,
            new_id=random_id,
            clock=self._clock,
            recorder=self._recorder,
            logger=self._logger,
            rng=self._rng,
            config=self._config,
        )

    def _context(self) -> Context:
        return Context(
            replicated=self.replicated,
            duties=self.duties,
            propose=self.propose,
            status=self.replicator.status,
            server_addresses=self.servers,
            leads=self._surely_leads,
            confirm_read=lambda: self.replicator.confirm_read(READ_LEASES * self._lease_seconds),
            leader_news=self.leadership.leader_news,
            new_id=random_id,
            clock=self._clock,
            recorder=self._recorder,
            logger=self._logger,
            name=self._config.name,
            region=self._config.region,
            datacenter=self._config.datacenter,
            config=self._config,
        )

    def _handlers(self) -> dict[Any, Any]:
        context = self.context
        jobs, keyring, acl = JobEndpoint(context), KeyringEndpoint(context), AclEndpoint(context, lambda: self.caller)
        return {
            **NodeEndpoint(context).handlers(),
            **jobs.handlers(),
            **JobChangesEndpoint(context, jobs).handlers(),
            **AllocEndpoint(context).handlers(),
            **EvalEndpoint(context).handlers(),
            **EventsEndpoint(context).handlers(),
            **NamesEndpoint(context).handlers(),
            **ChildrenEndpoint(context).handlers(),
            **DeploymentEndpoint(context).handlers(),
            **VariablesEndpoint(context, keyring).handlers(),
            **keyring.handlers(),
            **acl.handlers(),
            **LoginEndpoint(context, acl).handlers(),
            **scheduler.handlers(context),
            **VolumesEndpoint(context).handlers(),
            **services.handlers(context),
            **scaling.handlers(context),
            **search.handlers(context),
            **SystemEndpoint(context).handlers(),
            **self._operator(context).handlers(),
            **SnapshotEndpoint(context, lambda command: self.propose(command, RESTORE_SECONDS)).handlers(),
        }

    def _operator(self, context: Context) -> OperatorEndpoint:
        group = Group(
            lambda: self.caller, self._hand_over_surely, self._remove_peer, self.replicator.transfer_leadership
        )
        return OperatorEndpoint(context, self._identity.peer, self.health.response, self.members, group)

    def _make_membership(self) -> Membership | None:
        if self.gossip is None:
            return None
        return Membership(
            self._identity.peer, self._config.region, self.gossip, self.replicator, self.health,
            lambda: self.duties.established, lambda: self.replicated.state.autopilot,
            self._clock, self._recorder, logging.getLogger("nomad.autopilot"),
        )  # fmt: skip

    def _make_workers(self) -> list[Worker]:
        count = self._config.server.num_schedulers
        around = WorkerSurroundings(
            caller=self.own_caller,
            state=lambda: self.replicated.state,
            wait_for_index=self.replicated.wait_for_index,
            new_id=random_id,
            clock=self._clock,
            recorder=self._recorder,
            logger=logging.getLogger("worker"),
            region=self._config.region,
            schedulers=self._config.server.enabled_schedulers,
        )
        workers = count if count is not None else os.cpu_count() or 1
        return [Worker(around, self._pool, random.Random(self._rng.getrandbits(64))) for _ in range(workers)]

    # --- leadership -----------------------------------------------------------------------------------------------

    def _surely_leads(self) -> bool:
        """Return whether this server may try to answer as leader; each read is confirmed afterwards.

        Its duties alone do not prove it: a process that was paused still has them for a moment although another server
        leads. A single server always leads.
        """
        if not self.duties.established:
            return False
        status = self.status()
        if not status.peers:
            return True
        age = self._clock.monotonic() - status.taken_at_seconds
        return status.has_quorum and age <= self._lease_seconds

    def _on_changes(self, changes: Changes) -> None:
        """Continue from a restored state: the leader restarts its duties, every server compacts its log."""
        if changes.restored:
            self._logger.info("restored a snapshot: index=%d", changes.index)
            self.leadership.on_restored()
            self._tasks.spawn("snapshot-after-restore", self._snapshot_after_restore)

    async def _snapshot_after_restore(self) -> None:
        try:
            await self.replicator.snapshot()
        except OutriderError as error:
            self._logger.warning("cannot take a snapshot after the restore: reason=%s", error)

    def _in_gossip(self, peer: Peer) -> MemberView | None:
        views = self.gossip.members() if self.gossip is not None else []
        return next((view for view in views if view.tags.get("id") == peer.server_id), None)

    def _member(self, peer: Peer, *, alive: bool) -> Member:
        serf = self._identity.serf_address if peer == self._identity.peer else _serf_of(peer.rpc_address)
        return Member(
            peer=peer, serf_address=serf, alive=alive, region=self._config.region, datacenter=self._config.datacenter,
            version=self._identity.version, expect=self._config.server.bootstrap_expect,
        )  # fmt: skip


def _outside(config: AgentConfig, recorder: Recorder, tls: TlsKeeper | None) -> Outside:
    logger = logging.getLogger("nomad.rpc")

    def listen(dispatcher: Dispatcher) -> Listener:
        return RpcServer(config.addresses.rpc, config.ports.rpc, dispatcher, recorder, logger, tls)

    return Outside(RpcClient(recorder, logger, tls, trunks=True), listen, random.Random(os.urandom(16)))


def _heartbeat_settings(config: AgentConfig) -> HeartbeatSettings:
    return HeartbeatSettings(
        min_heartbeat_ttl_seconds=config.server.min_heartbeat_ttl_seconds,
        max_heartbeats_per_second=config.server.max_heartbeats_per_second,
        heartbeat_grace_seconds=config.server.heartbeat_grace_seconds,
        failover_heartbeat_ttl_seconds=config.server.failover_heartbeat_ttl_seconds,
    )


def _serf_of(rpc_address: str) -> str:
    """Return the gossip address that belongs to an RPC address: Nomad's ports are neighbours (4647, 4648)."""
    host, _, port = rpc_address.rpartition(":")
    return f"{host}:{int(port) + 1}" if port.isdigit() else ""
