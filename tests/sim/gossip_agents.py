"""Servers of a simulated cluster that find each other by gossip, wired as `agent.wiring.server` wires real ones.

Their own are gossip with its loops, the choice of whom to begin with, and the membership that gossip and Raft settle
together. Simulated are the ports: packets and streams go to the world, and streams unsealed.
"""

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from functools import partial

from agent.config.schema import Advertise, ServerJoin
from agent.consensus.replicator import Peer
from agent.errors import OutriderError
from agent.gossip.bootstrap import CLUSTER_TAG
from agent.gossip.service import SERF_PORT, Gossip
from agent.gossip.udp import GossipSockets
from agent.gossip.wire import Address, WireError
from agent.process.process import LEAVE_SECONDS
from agent.shared.tasks import Tasks
from agent.wiring.bootstrap import bootstrap_of
from agent.wiring.gossip import gossip_settings
from tests.sim.sim_agents import VERSION, ClusterServer, SimReplicator


def address_of(name):
    """Return where the server *name* gossips."""
    return Address(f"10.0.0.{name.removeprefix('s')}", SERF_PORT)


def name_at(address):
    """Return the name of the server that gossips at *address*."""
    return f"s{address.host.rpartition('.')[2]}"


class GossipServer(ClusterServer):
    """A server that is told how many to expect, and where others may be; its files outlive the process."""

    replicator = sockets = gossip = None

    @property
    def folder(self):
        return self.world.folder / self.name

    def peer(self, name):
        # Gossip tells RPC addresses in two parts.
        return Peer(f"id-{name}", name, name, f"{name}:4647")

    def others(self):
        return self._bootstrap.peers

    # Life.

    def boot(self):
        self.begin()

    def die(self):
        self.sockets = None
        if self.engine is None:
            self.end()
        else:
            super().die()
        self.replicator = None

    async def leave(self):
        """Leave as on an operator's signal, and end."""
        boots = self.boots
        with suppress(TimeoutError, OutriderError):
            async with asyncio.timeout(LEAVE_SECONDS):
                await self.agent.leave()
        self.world.left(self, boots)

    def _raft_due(self):
        return float("inf") if self.engine is None else super()._raft_due()

    # Wiring.

    def _config(self):
        config, name = super()._config(), self.name
        others = tuple(address_of(other).host for other in self.world.names if other != name)
        server = replace(config.server, bootstrap_expect=self.world.expected, server_join=ServerJoin(retry_join=others))
        serf = f"{address_of(name).host}:{SERF_PORT}"
        return replace(config, server=server, advertise=Advertise(rpc=f"{name}:4647", serf=serf, raft=name))

    def _make_agent(self, gossip=None):
        config, peer = self._config(), self.peer(self.name)
        self.folder.mkdir(exist_ok=True)
        self._bootstrap = bootstrap_of(config, peer, self.folder)
        settings = gossip_settings(config, peer, VERSION, self.folder)
        if self.log.cluster_id:  # the log is not in the folder
            settings = replace(settings, tags={**settings.tags, CLUSTER_TAG: self.log.cluster_id})
        self.gossip = Gossip(settings, self.rng, self.world.clock, self.registry)
        self.gossip._sockets = SimSockets(self, self.gossip)
        return super()._make_agent(self.gossip)

    def _started(self):
        self._bootstrap.tell(self.gossip)
        if not self._bootstrap.has_begun:
            tasks = Tasks(logging.getLogger("sim.bootstrap"), self.registry)
            tasks.spawn("bootstrap", lambda: self._bootstrap.run(self.gossip, self.replicator))

    def _replicate(self, fsm, observer):
        if self._bootstrap.has_begun:
            self.world.connect_soon()
        self.replicator = SimReplicator(self, fsm, observer, deferred=not self._bootstrap.has_begun)
        return self.replicator


class SimSockets(GossipSockets):
    """The real queue and checks of packets, between a server and the world."""

    def __init__(self, server, gossip):
        super().__init__(gossip._seal, gossip._on_stream, server.world.clock, server.registry, gossip._logger)
        self._server = server

    async def start(self, host, port):
        self._udp = _Datagrams(self._server)
        self._server.sockets = self

    async def stop(self):
        self._udp = self._server.sockets = None

    def arrived(self, source, data):
        """Take a packet of the server *source*."""
        self._arrived(data, address_of(source))

    async def answer(self, payload, respond):
        """Hand the answer to the stream *payload* to *respond*, None where the connection is closed without one."""
        try:
            answer = await self._on_stream(payload)
        except WireError:
            answer = None
        respond(answer)

    async def _ask(self, to, payload):
        answered = asyncio.get_running_loop().create_future()
        self._server.world.open_stream(self._server.name, name_at(to), payload, partial(_settle, answered))
        answer = await answered
        if isinstance(answer, Exception):
            raise answer
        if answer is None:
            raise asyncio.IncompleteReadError(b"", 1)
        return answer


class _Datagrams:
    """What the sockets ask of asyncio's transport."""

    def __init__(self, server):
        self._server = server

    def is_closing(self):
        return False

    def sendto(self, data, address):
        self._server.world.send_packet(self._server.name, name_at(Address(*address)), data)


def _settle(answered, answer):
    def finish():
        if not answered.done():
            answered.set_result(answer)

    answered.get_loop().call_soon(finish)
