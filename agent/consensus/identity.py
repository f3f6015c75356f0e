"""The cluster id, and the hello message that identifies a server. Pure.

The id is a UUID in one log entry, from the first leader that finds none. It tells clusters with the same region and
names apart. Nomad keeps its ClusterID in the state; ours belongs to the log, because a restored state may come from
another cluster.
"""

import hashlib
import uuid
from collections.abc import Iterable

from agent.consensus.codec import PROTOCOL_MAGIC, PROTOCOL_VERSION, CodecError, CommandKind, Hello
from agent.consensus.raft_log import LogEntry
from agent.consensus.wal_format import CLUSTER_BYTES


def new_cluster_id(server_id: str, term: int, at_seconds: float) -> str:
    """Return a new id. The server's id makes it unique; a random draw would change a simulation's elections."""
    digest = hashlib.sha256(f"{server_id} {term} {at_seconds!r}".encode()).digest()
    return str(uuid.UUID(bytes=digest[:CLUSTER_BYTES], version=4))


def encode_identity(cluster_id: str) -> bytes:
    """Return the command that gives a cluster its id."""
    return bytes([CommandKind.IDENTITY]) + uuid.UUID(cluster_id).bytes


def decode_identity(command: bytes) -> str:
    """Return the id that *command* gives; raises CodecError when it holds none."""
    if len(command) != 1 + CLUSTER_BYTES:
        raise CodecError(f"an id of a cluster has {CLUSTER_BYTES} bytes, not {len(command) - 1}")
    return str(uuid.UUID(bytes=command[1:]))


def gives_identity(entries: Iterable[LogEntry]) -> bool:
    """Return whether any of *entries* sets the cluster id."""
    return any(command[0] == CommandKind.IDENTITY for command, _, _ in entries)


def difference(own: str, other: str) -> str:
    """Return the end of a sentence that says how two clusters differ; empty if they do not, or an id is unknown."""
    if not own or not other or own == other:
        return ""
    return (
        f"belongs to cluster {other}, but this server to cluster {own}: fix retry_join, or to move a server, "
        "stop it and move its folder (data_dir/server, or server.data_dir) aside first"
    )


def hello_of(server_id: str, name: str, addresses: tuple[str, str], region: str) -> Hello:
    """Return a server's hello; *addresses* are the Raft and the RPC address it advertises."""
    return Hello(PROTOCOL_MAGIC, PROTOCOL_VERSION, server_id, name, *addresses, region)


def trouble_with(own: Hello, other: Hello) -> str:
    """Return why the hellos *own* and *other* are incompatible, or "" if they are compatible."""
    if (other.magic, other.version) != (PROTOCOL_MAGIC, PROTOCOL_VERSION):
        return f"it speaks {other.magic!r} version {other.version}, not {PROTOCOL_MAGIC!r} {PROTOCOL_VERSION}"
    if other.region != own.region:
        return f"{other.name} is in region {other.region!r}, but this server is in {own.region!r}"
    if other.server_id == own.server_id:
        return "it has this server's ID: it is this server itself, or its data directory was copied"
    stranger = difference(own.cluster_id, other.cluster_id)
    return f"{other.name} {stranger}" if stranger else ""
