"""What `RegionState` keeps of each server and of each read. Times are monotonic seconds."""

from dataclasses import dataclass, field

from telemetry.cluster.connections import NewConnections
from telemetry.nomad.answers import Answer
from telemetry.nomad.probe_failures import ProbeFailure
from telemetry.watching.state.series import Expiry, Found, ServerView


@dataclass(slots=True)
class PolledServer:
    """The last known state of a server."""

    since: float
    polled: bool = False
    reachable: bool = False
    view: ServerView = field(default_factory=ServerView)
    viewed_at: float = 0.0
    expiry: Expiry | None = None
    answer: Answer = Answer.UNCLEAR
    failure: ProbeFailure | None = None
    answered_at: float = 0.0
    new_connections: NewConnections = field(default_factory=NewConnections)


@dataclass(slots=True)
class Reads:
    """The reads of one source from one server."""

    ended: int = 0
    failed: int = 0
    seconds: float = 0.0
    succeeded_at: float | None = None


@dataclass(frozen=True, slots=True)
class ClusterReading:
    """The result of a cluster-wide read, with the responding server and the time."""

    server: str
    found: Found
    at: float
