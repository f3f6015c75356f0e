"""What all remote procedures share."""

from dataclasses import dataclass
from enum import Enum

from agent.model.base import DEFAULT_NAMESPACE, Model


class Request(Model, frozen=True):
    """The fields of every request. A blocking query waits until its tables are above `min_query_index`."""

    region: str = "global"
    namespace: str = DEFAULT_NAMESPACE
    min_query_index: int = 0
    max_query_time_seconds: float = 0.0
    allow_stale: bool = False
    prefix: str = ""
    forwarded: bool = False
    """Set by a server that forwards the request. Its receiver answers or refuses, and never forwards it again."""
    request_id: str = ""
    """Identifies a write, so that one that is repeated after a lost answer counts once."""
    auth_token: str = ""
    from_region: str = ""
    """Set by a server that sends the request to another region. It is never sent on to a third."""
    sent_home: bool = False
    """Set on a write that a region hands to the authoritative one."""


class Response(Model, frozen=True):
    """The fields of every response: its index, and how fresh it is."""

    index: int = 0
    last_contact_seconds: float = 0.0
    known_leader: bool = True


class Access(Enum):
    """Who may answer a request."""

    WRITE = "write"
    """Only the leader; other servers forward the request."""
    READ = "read"
    """The leader, or with `allow_stale` any server."""
    LEADER_LOCAL = "leader_local"
    """Only the leader, from its memory: broker, plan queue, heartbeats."""
    LOCAL = "local"
    """The server that was asked."""


@dataclass(frozen=True, slots=True)
class Method[Q: Request, R: Response]:
    """One remote procedure: `Endpoint.Name` with the types of its request and response."""

    name: str
    request: type[Q]
    response: type[R]
    access: Access
