"""A whole cluster in virtual time whose servers find each other by gossip, over the same network as Raft and the calls.

Cuts, delays and pauses hold for packets and streams too; packets may also be lost. Nobody tells a server who the others
are: `bootstrap_expect` and gossip do, and autopilot takes in, promotes and removes.
"""

import hashlib
import random

from agent.consensus.replicator import Standing
from agent.gossip.members import Status
from tests.sim.cluster_world import ClusterWorld, Pace
from tests.sim.configured import votes_of
from tests.sim.gossip_agents import GossipServer

LATENCY_SECONDS = (0.0005, 0.005)


class GossipingWorld(ClusterWorld):
    """Servers s1, s2 ..., each told how many there are, and clients c1, c2 ..."""

    make_server = GossipServer

    def __init__(self, seed, size=3, clients=0, pace=Pace.QUICK, packet_loss=0.0):
        self.expected, self.packet_loss = size, packet_loss
        self.digest = hashlib.sha256()
        """Of every packet and stream, and when it was sent."""
        self._air = random.Random(f"air:{seed}")
        super().__init__(seed, size, clients, pace)

    # Faults.

    def leave(self, name):
        """Have a server leave the group and end."""
        self.servers[name].spawn(self.servers[name].leave())

    # Asking.

    def live(self):
        """Return the names of the servers that run, sorted."""
        return [name for name in self.names if not self.servers[name].gone]

    def statuses(self, name):
        """Return what gossip on *name* says of each server, by its name."""
        return {view.name.partition(".")[0]: view.status for view in self.servers[name].gossip.members()}

    def standings(self, name):
        """Return who is in the group by the log of *name*, and whether each votes."""
        return votes_of(self.servers[name].engine.storage.configurations.newest)

    def disorder(self):
        """Return why the servers that run are not one group, with one leader, of voters that see each other alive."""
        live, leader = self.live(), self.leads()
        if leader is None:
            return "nobody leads"
        for name in live:
            alive = [other for other, status in sorted(self.statuses(name).items()) if status is Status.ALIVE]
            if alive != live:
                return f"{name} sees {alive} alive of {live}"
            status = self.servers[name].agent.status()
            if status.leader is None or status.leader.name != leader.name:
                return f"{name} follows {status.leader}, and {leader.name} leads"
            if status.standing is not Standing.VOTER:
                return f"{name} does not vote: {status.standing}"
        voters = sorted(name for name, votes in self.standings(leader.name).items() if votes)
        return "" if voters == live else f"{voters} vote, and {live} are there"

    # Called by the servers.

    def left(self, server, boots):
        """End the process that has left, unless it died before."""
        self._later(0.0, lambda: self.kill(server.name) if not server.gone and server.boots == boots else None)

    def connect_soon(self):
        """Let Raft connect to a server that begins."""
        self._later(self.rng.uniform(0.3, 0.5), self._connect)

    def send_packet(self, source, target, data):
        self._note(source, target, data)
        lost = self._air.random() < self.packet_loss
        due = self._air.uniform(*LATENCY_SECONDS) + self.delays.get((source, target), 0.0)
        if not lost and (source, target) not in self.cut:
            self._later(due, lambda: self._take_packet(source, target, data))

    def open_stream(self, source, target, payload, settle):
        """Bring *payload* to *target* over a new connection, and what comes of it to *settle*; nothing comes of a cut."""
        self._note(source, target, payload)
        there, back = ((pair, self.delays.get(pair, 0.0)) for pair in ((source, target), (target, source)))

        def respond(answer):
            if back[0] not in self.cut:
                self._later(self._air.uniform(*LATENCY_SECONDS) + back[1], lambda: settle(answer))

        def arrive():
            server = self.servers[target]
            if self.cut & {there[0], back[0]}:
                return
            if target in self.paused:
                self._hold(target, arrive)
            elif server.sockets is None:
                respond(ConnectionRefusedError(111, "refused"))
            else:
                server.spawn(server.sockets.answer(payload, respond))

        self._later(2 * self._air.uniform(*LATENCY_SECONDS) + there[1], arrive)

    def _note(self, source, target, data):
        self.digest.update(f"{self.now!r} {source}>{target} ".encode() + data)

    def _take_packet(self, source, target, data):
        server = self.servers[target]
        if target in self.paused:
            self._hold(target, lambda: self._take_packet(source, target, data))
        elif server.sockets is not None:
            server.sockets.arrived(source, data)
