"""A drill cluster's network: relays in front of each server's RPC, gossip and Raft ports, and for scrapes.

All callers reach a server at the same advertised addresses, because these are stored in the Raft log. So a relay
identifies a caller by the process that owns the connection, and a packet's sender by its source port. Prometheus has
separate relays: a cut between agents leaves `up` at 1, and a cut of scrapes does not affect the cluster.
"""

import asyncio
import os
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any, Self

from compose.lab.local.settings import LocalAgent, LocalSettings
from tests.drill.links import LOOPBACK, PORTS_PER_SERVER, Cut, Link, Pair, PortBlock, Relays

PROMETHEUS = "prometheus"
_TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
_LOOPBACK_IN_PROC = ("0100007F", "0000000000000000FFFF00000100007F")
"""127.0.0.1 in the IPv4 and IPv6 socket tables of /proc. gRPC opens IPv6 sockets even for IPv4 addresses."""
_NOBODY = ""
_SEVERAL = "?"
"""Linux gives one source port to connections with different destinations. Such a connection must not pass a cut."""

CallersOf = Callable[[Collection[int]], Mapping[int, str]]
"""Maps source ports to the agents that own the connections. Unknown or closed connections are omitted."""


class AdvertisedRelays(Relays):
    """Relays on each server's advertised ports. The caller determines which link a connection uses.

    Callers are looked up only when needed: for all connections when a link is cut, and for new connections during the
    cut. Clients of dead servers retry a hundred times a second, so connections that arrive during one lookup share the
    next. A server advertises three consecutive ports, one for each kind of relay.
    """

    def __init__(
        self,
        targets: Mapping[str, PortBlock],
        callers: Collection[str],
        base_port: int,
        callers_of: CallersOf,
    ) -> None:
        self._targets = dict(targets)
        self._callers = tuple(sorted(set(callers)))
        self._callers_of = callers_of
        self._searching = asyncio.Lock()
        self._wanted: set[int] = set()
        self._found: Mapping[int, str] = {}
        self.blocks = {
            name: PortBlock(serf=base_port + PORTS_PER_SERVER * number + 1)
            for number, name in enumerate(sorted(targets))
        }
        super().__init__(product([_NOBODY, *self._callers], targets), type(self).__name__)

    def _link_to(self, server: str) -> Callable[[int], Coroutine[Any, Any, Link]]:
        async def find(port: int) -> Link:
            nobody = self._links[_NOBODY, server]
            if all(self._links[caller, server].cut is None for caller in self._callers):
                return nobody
            caller = await self._caller_from(port)
            return Link(Cut.REFUSE) if caller == _SEVERAL else self._links.get((caller, server), nobody)

        return find

    async def _caller_from(self, port: int) -> str:
        self._wanted.add(port)
        async with self._searching:
            # The lock is FIFO, so all waiters read their result before the next lookup replaces it.
            if port in self._wanted:
                ports, self._wanted = self._wanted, set()
                self._found = await asyncio.to_thread(self._callers_of, ports)
            return self._found.get(port, _NOBODY)

    async def _set(self, pairs: tuple[Pair, ...], how: Cut | None) -> None:
        if how is not None:
            await self._tell_apart({server for _, server in pairs})
        await super()._set(pairs, how)

    async def _tell_apart(self, servers: Collection[str]) -> None:
        """Identify the callers of all unassigned connections to *servers*, and move each to the right link."""
        unknown = {(server, one) for server in servers for one in self._links[_NOBODY, server].connections}
        callers = await asyncio.to_thread(self._callers_of, {connection.port for _, connection in unknown})
        for server, connection in unknown:
            caller = callers.get(connection.port)
            if caller == _SEVERAL:
                connection.end()
            elif (caller, server) in self._links and connection in self._links[_NOBODY, server].connections:
                connection.move(self._links[caller or _NOBODY, server])


class RpcRelays(AdvertisedRelays):
    """A relay in front of each server's RPC port."""

    async def _open(self) -> None:
        for server, block in self.blocks.items():
            await self._relay_port(block.ports[0], self._targets[server].ports[0], self._link_to(server))


class RaftRelays(AdvertisedRelays):
    """A relay in front of each server's Raft port."""

    async def _open(self) -> None:
        for server, block in self.blocks.items():
            await self._relay_port(block.ports[2], self._targets[server].ports[2], self._link_to(server))


class GossipRelays(AdvertisedRelays):
    """A relay in front of each server's serf port, for TCP and UDP."""

    _doors: dict[str, asyncio.DatagramTransport]

    async def _open(self) -> None:
        self._doors = {}
        for server, block in self.blocks.items():
            await self._relay_port(block.serf, self._targets[server].serf, self._link_to(server))
            door, _ = await asyncio.get_running_loop().create_datagram_endpoint(
                partial(_Door, partial(self._pass_on, server)), local_addr=(LOOPBACK, block.serf)
            )
            self._doors[server] = door
            self._datagrams.append(door)

    def _pass_on(self, receiver: str, packet: bytes, port: int) -> None:
        """Forward a packet that came from *port*. The receiver sees the sender's advertised port as its source."""
        sender = next((name for name, block in self._targets.items() if block.serf == port), _NOBODY)
        if sender and self._links[sender, receiver].cut is None:
            self._doors[sender].sendto(packet, (LOOPBACK, self._targets[receiver].serf))


class _Door(asyncio.DatagramProtocol):
    """Forwards each packet together with its source port."""

    def __init__(self, pass_on: Callable[[bytes, int], None]) -> None:
        self._pass_on = pass_on

    def datagram_received(self, data: bytes, addr: tuple[str | Any, int]) -> None:
        self._pass_on(data, addr[1])


class ScrapeRelays(Relays):
    """A relay in front of each agent's HTTP port, used only by Prometheus."""

    def __init__(self, targets: Mapping[str, int], base_port: int) -> None:
        self._targets = dict(targets)
        self.routes = {name: base_port + number for number, name in enumerate(targets)}
        super().__init__([(PROMETHEUS, name) for name in targets], "scrape-relays")

    async def _open(self) -> None:
        for name, port in self.routes.items():
            link = self._links[PROMETHEUS, name]

            async def give(_port: int, link: Link = link) -> Link:
                return link

            await self._relay_port(port, self._targets[name], give)


@dataclass(frozen=True, slots=True)
class Routes:
    """The relay ports through which a cluster's processes reach each other; see `LocalSettings`."""

    rpc: Mapping[str, int]
    scrapes: Mapping[str, int]


class Network:
    """All relays of one cluster. Usable as a context manager; `start` raises OSError when a port is taken."""

    def __init__(self, settings: LocalSettings, base_port: int, pids: Callable[[], Mapping[str, int]]) -> None:
        """Use ports starting at *base_port*. *pids* returns the PID of every running agent."""
        servers = _servers(settings)
        self._pids = pids
        self._servers = tuple(server.name for server in servers)
        self._clients = tuple(client.name for client in settings.client_agents)
        blocks = {server.name: PortBlock(server.serf) for server in servers}
        self._rpc = RpcRelays(blocks, [*self._servers, *self._clients], base_port, self._callers_of)
        self._gossip = GossipRelays(blocks, self._servers, base_port, self._callers_of)
        self._raft = RaftRelays(blocks, self._servers, base_port, self._callers_of)
        free = base_port + PORTS_PER_SERVER * len(blocks)
        self._scrapes = ScrapeRelays({agent.name: agent.http for agent in settings.agents}, free)
        self.ports_end = free + len(self._scrapes.routes)

    @property
    def routes(self) -> Routes:
        """The ports of the relays."""
        advertised = {name: block.ports[0] for name, block in self._rpc.blocks.items()}
        return Routes(advertised, self._scrapes.routes)

    def start(self) -> None:
        """Listen on every port, with no link cut."""
        try:
            for relays in self._all:
                relays.start()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Stop all relays; idempotent."""
        for relays in self._all:
            relays.stop()

    def __enter__(self) -> Self:
        """Start and return the network."""
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Stop it."""
        self.stop()

    def isolate(self, names: Iterable[str], how: Cut) -> None:
        """Cut each of *names* from every other server and from all clients, both ways."""
        alone = set(names)
        self._cut([pair for pair in self._agent_pairs if alone.intersection(pair)], how)

    def cut_one_way(self, senders: Iterable[str], receivers: Iterable[str], how: Cut) -> None:
        """Cut the connections that *senders* open to *receivers*. Connections in the other direction keep working."""
        wanted = set(product(senders, receivers))
        self._cut([pair for pair in self._agent_pairs if pair in wanted], how)

    def cut_gossip(self, names: Iterable[str], how: Cut) -> None:
        """Cut the gossip of each of *names* with every other server, both ways, and nothing else."""
        alone = set(names)
        self._gossip.cut_pairs([pair for pair in self._server_pairs if alone.intersection(pair)], how)

    def cut_between_servers(self, how: Cut) -> None:
        """Cut all servers from each other; their clients still reach them."""
        self._cut(self._server_pairs, how)

    def cut_scrapes(self, names: Iterable[str], how: Cut) -> None:
        """Block Prometheus's scrapes of the agents *names*."""
        self._scrapes.cut_pairs([(PROMETHEUS, name) for name in names], how)

    def mend(self) -> None:
        """Restore every link."""
        for relays in self._all:
            relays.heal()

    @property
    def _all(self) -> list[Relays]:
        return [self._rpc, self._gossip, self._raft, self._scrapes]

    @property
    def _agent_pairs(self) -> list[Pair]:
        callers = (*self._servers, *self._clients)
        return [(caller, server) for caller, server in product(callers, self._servers) if caller != server]

    @property
    def _server_pairs(self) -> list[Pair]:
        return [pair for pair in self._agent_pairs if pair[0] in self._servers]

    def _cut(self, pairs: list[Pair], how: Cut) -> None:
        self._rpc.cut_pairs(pairs, how)
        for relays in (self._gossip, self._raft):
            relays.cut_pairs([pair for pair in pairs if pair[0] in self._servers], how)

    def _callers_of(self, ports: Collection[int]) -> dict[int, str]:
        sockets = _sockets_on(ports)
        if missing := set(ports).difference(sockets.values()):
            sockets |= _sockets_on(missing)  # A table that changes while it is read can skip a row.
        held = {socket: name for name, pid in self._pids().items() for socket in sockets.keys() & _sockets_of(pid)}
        callers: dict[int, str] = {}
        for socket, name in held.items():
            callers[sockets[socket]] = name if callers.get(sockets[socket], name) == name else _SEVERAL
        return callers


def _sockets_on(ports: Collection[int]) -> dict[str, int]:
    """Return the /proc names of the loopback sockets whose local port is in *ports*."""
    wanted = {f"{address}:{port:04X}": port for address in _LOOPBACK_IN_PROC for port in ports}
    lines = [line for table in _TABLES if table.exists() for line in table.read_text("ascii").splitlines()[1:]]
    rows = (line.split() for line in lines)
    return {f"socket:[{row[9]}]": wanted[row[1]] for row in rows if row[1] in wanted}


def _sockets_of(pid: int) -> set[str]:
    """Return the open files and sockets of the process *pid*; empty if it has exited."""
    found = set()
    with suppress(OSError):
        for entry in os.scandir(f"/proc/{pid}/fd"):
            with suppress(OSError):
                found.add(str(Path(entry.path).readlink()))
    return found


def _servers(settings: LocalSettings) -> list[LocalAgent]:
    regions = dict.fromkeys(agent.region for agent in settings.agents)
    return [server for region in regions for server in settings.servers_of(region)]
