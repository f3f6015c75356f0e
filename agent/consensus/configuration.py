"""Raft membership: the servers and voters at each index of the log. Pure.

Each change is an entry that holds the whole new configuration. The newest one takes effect when it is appended,
committed or not, and is reverted if its entry is truncated (Raft dissertation, 4.1). Consecutive configurations differ
by one server, so their majorities always overlap.
"""

from collections.abc import Iterable, Mapping
from typing import Annotated

import msgspec

from agent.consensus.codec import CodecError, CommandKind
from agent.consensus.raft_log import LogEntry
from agent.consensus.replicator import Peer
from agent.errors import NotFound, RequestRefused
from telemetry.shared.compiled import compiled

SERVERS_MAX = 64
"""Larger than any real cluster. A configuration with more servers is corrupt."""

_Text = Annotated[str, msgspec.Meta(max_length=255)]


class ConfiguredServer(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """One server. `server_id`, `name` and `rpc_address` are empty while nothing but its Raft address is known."""

    server_id: _Text
    name: _Text
    raft_address: _Text
    rpc_address: _Text
    voter: bool

    @classmethod
    def of(cls, peer: Peer, *, voter: bool) -> ConfiguredServer:
        """Convert *peer* to a configuration entry."""
        return cls(peer.server_id, peer.name, peer.raft_address, peer.rpc_address, voter)

    @property
    def peer(self) -> Peer:
        """The server as a `Peer`, the type that the rest of the agent uses."""
        return Peer(self.server_id, self.name, self.raft_address, self.rpc_address)


class Configuration(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The servers of a group; empty on a server that is waiting to be added."""

    servers: Annotated[tuple[ConfiguredServer, ...], msgspec.Meta(max_length=SERVERS_MAX)]

    @property
    def voters(self) -> tuple[ConfiguredServer, ...]:
        return tuple(server for server in self.servers if server.voter)

    def find(self, text: str) -> ConfiguredServer:
        """Return the server with the id or address *text*; raises NotFound."""
        for server in self.servers:
            if text and text in {server.server_id, server.raft_address, server.rpc_address}:
                return server
        raise NotFound(f'"{text}" was not found in the Raft configuration')

    def of(self, peer: Peer) -> ConfiguredServer | None:
        """Return the entry for *peer*, matched by id, or by address if no id is known; None for a non-member."""
        for server in self.servers:
            if server.server_id and peer.server_id:
                if server.server_id == peer.server_id:
                    return server
            elif server.raft_address == peer.raft_address:
                return server
        return None

    def with_server(self, peer: Peer, *, voter: bool) -> Configuration:
        """Return this configuration with *peer* added, or its vote changed.

        Raises RequestRefused if another server has the same address, because two servers must not answer as one. Also
        raises it while another server's id is unknown.
        """
        taken = next((s for s in self.servers if s.raft_address == peer.raft_address), None)
        if taken is not None and taken.server_id not in {"", peer.server_id}:
            raise RequestRefused(
                f"{peer.raft_address} is the address of server {taken.server_id} in the Raft configuration; "
                "remove that one first"
            )
        known = self.of(peer)
        kept = tuple(server for server in self.servers if server not in {known, taken})
        nameless = next((server for server in kept if not server.server_id), None)
        if nameless is not None and known is None:
            # It may be the same server under another address, and would vote twice.
            raise RequestRefused(
                f"the server at {nameless.raft_address} was not heard yet, so that its id is not known; "
                "start it, or remove it first"
            )
        if len(kept) >= SERVERS_MAX:
            raise RequestRefused(f"the Raft configuration holds {len(kept)} servers already")
        return Configuration((*kept, ConfiguredServer.of(peer, voter=voter)))

    def without(self, peer: Peer) -> Configuration:
        """Return this configuration without *peer*; raises RequestRefused when no voter would be left."""
        gone = self.of(peer)
        left = Configuration(tuple(server for server in self.servers if server != gone))
        if not left.voters:
            raise RequestRefused("no server would be left that votes: a Raft configuration keeps at least one")
        return left


def first_configuration(me: Peer, others: Mapping[str, str] | None) -> Configuration:
    """Return the bootstrap's voters. *others* has ids by address, or is None for a server that waits to be added.

    Where an id is empty, any server at that address has the vote, even one with a new disk.
    """
    servers = [ConfiguredServer(known, "", address, "", voter=True) for address, known in (others or {}).items()]
    return Configuration(() if others is None else (ConfiguredServer.of(me, voter=True), *servers))


def encode_configuration(configuration: Configuration) -> bytes:
    """Encode *configuration* for a snapshot, or for a log entry after the type byte."""
    return msgspec.msgpack.encode(configuration)


def decode_configuration(data: bytes) -> Configuration:
    """Return the configuration in *data*; raises CodecError."""
    try:
        return msgspec.msgpack.decode(data, type=compiled(Configuration))
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise CodecError(f"not a Raft configuration: {error}") from error


def configurations_in(entries: Iterable[LogEntry]) -> list[tuple[int, Configuration]]:
    """Return the configurations in *entries*, with their indexes; raises CodecError."""
    return [
        (index, decode_configuration(command[1:]))
        for command, index, _ in entries
        if command[0] == CommandKind.CONFIGURATION
    ]


class Configurations:
    """The configuration in effect at each log index, starting with the bootstrap configuration *first*.

    Indexes increase. `first` is not in the log and has index 0.
    """

    def __init__(self, first: Configuration) -> None:
        self._history = [(0, first)]

    @property
    def newest(self) -> Configuration:
        """The configuration in effect."""
        return self._history[-1][1]

    @property
    def newest_index(self) -> int:
        """The log index of the newest configuration; 0 for the bootstrap configuration."""
        return self._history[-1][0]

    def append(self, index: int, configuration: Configuration) -> None:
        """Add the configuration at *index*, which must be the newest."""
        if index <= self.newest_index:
            raise ValueError(f"a configuration of entry {index} after that of {self.newest_index}")
        self._history.append((index, configuration))

    def truncate_from(self, index: int) -> bool:
        """Drop the configurations at or after *index*; return whether there were any."""
        before = len(self._history)
        self._history = [self._history[0], *(pair for pair in self._history[1:] if pair[0] < index)]
        return len(self._history) != before

    def compact_to(self, index: int) -> None:
        """Drop the configurations that were superseded at or before the committed *index*."""
        self._history = [self.at(index), *(pair for pair in self._history if pair[0] > index)]

    def at(self, index: int) -> tuple[int, Configuration]:
        """Return the configuration in effect after the entry at *index*, and the index of its entry."""
        return [self._history[0], *(pair for pair in self._history[1:] if pair[0] <= index)][-1]

    def restart(self, index: int, configuration: Configuration) -> None:
        """Start from the configuration of a snapshot at *index*, and keep newer ones."""
        self._history = [(index, configuration), *(pair for pair in self._history[1:] if pair[0] > index)]
