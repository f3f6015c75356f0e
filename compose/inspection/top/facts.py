"""A snapshot of a region, built from agent and Prometheus responses. Pure.

Only a leader knows how far its followers lag. Without a leader, the servers come from gossip and the last Raft
configuration. Source: responses of Nomad 2.0.5, both healthy and without a leader.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from telemetry.cluster.quorum import GONE, Quorum
from telemetry.nomad.bodies import Gossip, Health, Node, RaftConfiguration, go_seconds, typed

ALIVE = "alive"
"""The gossip status of a reachable member."""
UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Server:
    """A server of the region. Fields that only a leader knows are None if no leader reported them."""

    name: str
    address: str
    """The RPC address."""
    status: str
    """The gossip status: alive, leaving, left or failed. "unknown" for a voter that is not a gossip member."""
    is_leader: bool = False
    is_voter: bool = False
    is_healthy: bool | None = None
    contact_seconds: float | None = None
    """Time since the leader's last contact with this server."""
    entries_behind: int | None = None
    """Log entries that this server has not acknowledged."""
    trouble: str = ""
    """How it fails to answer, such as "refuses connections". Gossip needs up to 66 s to notice that."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Nodes:
    """How many clients there are by status, and how many of them get no new work."""

    by_status: Mapping[str, int]
    ineligible: int = 0
    draining: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Alert:
    """An alert that fires."""

    name: str
    severity: str
    about: str
    """The job (as namespace/job), server, client or region that the alert is about; "" if there is none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """A snapshot of a region. Unknown values are None, and *notes* explain why."""

    cluster: str = ""
    """Empty without settings that name the cluster."""
    region: str
    asked: str
    """URL of the agent that answered."""
    at: float
    """Unix seconds."""
    leader: str
    """Name of the leader, else its address; "" when there is none."""
    leader_since: float | None = None
    """When the leader was elected according to Prometheus, in Unix seconds."""
    is_since_sure: bool = True
    """False if the server was already leader at the start of the observed period."""
    servers: tuple[Server, ...] = ()
    needed: int | None = None
    expected: int | None = None
    tolerance: int | None = None
    """How many more server failures the region tolerates."""
    nodes: Nodes | None = None
    waiting: int | None = None
    """Evaluations that no scheduler has finished."""
    blocked: int | None = None
    """Evaluations that wait for capacity."""
    alerts: tuple[Alert, ...] | None = None
    has_prometheus: bool = False
    """Whether Prometheus was queried, even if it did not respond."""
    notes: tuple[str, ...] = ()

    @property
    def alive(self) -> int | None:
        """The number of voters that are alive, or of servers if the voters are unknown. None without gossip data."""
        if all(server.status == UNKNOWN for server in self.servers):
            return None
        voters = [server for server in self.servers if server.is_voter] or list(self.servers)
        return sum(server.status == ALIVE and not server.trouble for server in voters)


@dataclass(slots=True)
class Bodies:
    """The API responses. A field is None if its request was skipped or denied."""

    members: Gossip | None = None
    raft: RaftConfiguration | None = None
    autopilot: Health | None = None
    nodes: Sequence[Node] | None = None
    evaluations: Sequence[Mapping[str, Any]] | None = None
    notes: list[str] = field(default_factory=list)
    peers: Sequence[str] | None = None
    """The Raft peer addresses, used if the token may not read *raft*. They do not show which peers are voters."""

    def __post_init__(self) -> None:
        # Callers may also give decoded JSON.
        kinds: Any = tuple[Gossip | None, RaftConfiguration | None, Health | None, list[Node] | None]
        given = self.members, self.raft, self.autopilot, self.nodes
        self.members, self.raft, self.autopilot, self.nodes = typed(given, kinds)


def servers_of(bodies: Bodies, region: str, leader_address: str) -> tuple[Server, ...]:
    """Return the servers of *region* by name: the gossip members, plus voters that are missing from gossip."""
    health = {each.ID: each for each in (bodies.autopilot and bodies.autopilot.Servers) or ()}
    voters = {each.ID: each for each in (bodies.raft and bodies.raft.Servers) or ()}
    last = max((each.LastIndex for each in health.values()), default=0)
    found = {own: (each.Node or own, each.Address, UNKNOWN) for own, each in voters.items()}
    found |= {own: (each.Name or own, each.Address, each.SerfStatus or UNKNOWN) for own, each in health.items()}
    for member in (bodies.members or Gossip()).servers(region):
        found[member.tag("id") or member.Name] = member.Name, member.rpc_address, member.Status

    def server(own: str, name: str, address: str, status: str) -> Server:
        reported, voter = health.get(own), voters.get(own) or health.get(own)
        return Server(
            name=name,
            address=address,
            status=status,
            is_leader=bool(leader_address) and address == leader_address,
            is_voter=voter.Voter if voter else not health and address in (bodies.peers or ()),
            is_healthy=reported.Healthy if reported else None,
            contact_seconds=go_seconds(reported.LastContact) if reported else None,
            # The leader reports no index for a server that is gone.
            entries_behind=last - reported.LastIndex if reported and reported.LastIndex else None,
        )

    return tuple(sorted((server(own, *each) for own, each in found.items()), key=lambda each: each.name))


def with_answers(servers: Iterable[Server], quorum: Quorum) -> tuple[Server, ...]:
    """Return *servers* with what the quorum shows from their own answers."""
    judged = {each.member: each for each in quorum.servers.values()}

    def completed(server: Server) -> Server:
        if (own := judged.get(server.name)) is None:
            return server
        is_voter = own.raft_id in quorum.voters if quorum.voters else server.is_voter
        return replace(
            server, is_voter=is_voter, trouble=own.answer.value * (own.answer in GONE and server.status == ALIVE)
        )

    return tuple(map(completed, servers))


def expected_of(bodies: Bodies, region: str) -> int | None:
    """Return the `bootstrap_expect` of the servers of *region*; None if no server reports it."""
    return max((each.expect for each in (bodies.members or Gossip()).servers(region)), default=0) or None


def nodes_of(bodies: Bodies) -> Nodes | None:
    """Return the clients by status; None if unknown."""
    if bodies.nodes is None:
        return None
    up = [node for node in bodies.nodes if node.Status != "down"]
    return Nodes(
        by_status=dict(sorted(Counter(node.Status for node in bodies.nodes).items())),
        ineligible=sum(node.SchedulingEligibility == "ineligible" and not node.Drain for node in up),
        draining=sum(node.Drain for node in up),
    )


def count_of(bodies: Bodies, status: str) -> int | None:
    """Return how many evaluations have *status*; None if unknown."""
    if bodies.evaluations is None:
        return None
    return len({each["ID"] for each in bodies.evaluations if each["Status"] == status})


def leads_since(points: Iterable[tuple[float, float]], step_seconds: float) -> float | None:
    """Return when the last unbroken run of *points* (Unix seconds, value) began; None if there are no points.

    A gap of more than one and a half steps starts a new run.
    """
    began = before = None
    for at, _ in points:
        if before is None or at - before > 1.5 * step_seconds:
            began = at
        before = at
    return began
