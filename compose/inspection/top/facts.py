"""What is known of a region at one moment, made of the bodies that agents and Prometheus answered with. Pure.

Only a leader can say how far its followers are: without one, servers are told by gossip and by the last configuration
of Raft. Source: bodies of a Nomad 2.0.5, healthy and without a leader.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from telemetry.nomad.bodies import Gossip, Health, Node, RaftConfiguration, go_seconds, typed

ALIVE = "alive"
"""Gossip's word for a member that answers."""
UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Server:
    """A server of the region. What only a leader knows is None where none said it."""

    name: str
    address: str
    """Of its RPC."""
    status: str
    """Of gossip: alive, leaving, left or failed; "unknown" for a voter that gossip does not know."""
    is_leader: bool = False
    is_voter: bool = False
    is_healthy: bool | None = None
    contact_seconds: float | None = None
    """Since the leader last heard it."""
    entries_behind: int | None = None
    """Of the leader's log, that it has not acknowledged."""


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
    """The job (as namespace/job), server, client or region that it names, "" for none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """A region at one moment. None stands for what nobody said; *notes* say why."""

    region: str
    asked: str
    """URL of the agent that answered."""
    at: float
    """Unix seconds."""
    leader: str
    """Name of the leader, else its address; "" when there is none."""
    leader_since: float | None = None
    """Unix seconds, as Prometheus saw it."""
    is_since_sure: bool = True
    """False when it led already at the first moment that was looked at."""
    servers: tuple[Server, ...] = ()
    needed: int | None = None
    expected: int | None = None
    tolerance: int | None = None
    """How many more servers may be lost, says the leader."""
    nodes: Nodes | None = None
    waiting: int | None = None
    """Evaluations that no scheduler has finished."""
    blocked: int | None = None
    """Evaluations that wait for capacity."""
    alerts: tuple[Alert, ...] | None = None
    has_prometheus: bool = False
    """Whether one was asked, answer or not."""
    notes: tuple[str, ...] = ()

    @property
    def alive(self) -> int | None:
        """How many voters gossip calls alive; of all servers, where no configuration is known. None without gossip."""
        if all(server.status == UNKNOWN for server in self.servers):
            return None
        voters = [server for server in self.servers if server.is_voter] or list(self.servers)
        return sum(server.status == ALIVE for server in voters)


@dataclass(slots=True)
class Bodies:
    """What was answered; None where it was not asked for, or refused."""

    members: Gossip | None = None
    raft: RaftConfiguration | None = None
    autopilot: Health | None = None
    nodes: Sequence[Node] | None = None
    evaluations: Sequence[Mapping[str, Any]] | None = None
    notes: list[str] = field(default_factory=list)
    peers: Sequence[str] | None = None
    """The addresses in the Raft configuration, if the token may not read *raft*. They do not say who votes."""

    def __post_init__(self) -> None:
        # Callers may also give decoded JSON.
        kinds: Any = tuple[Gossip | None, RaftConfiguration | None, Health | None, list[Node] | None]
        given = self.members, self.raft, self.autopilot, self.nodes
        self.members, self.raft, self.autopilot, self.nodes = typed(given, kinds)


def servers_of(bodies: Bodies, region: str, leader_address: str) -> tuple[Server, ...]:
    """Return the servers of *region* by name: those that gossip knows, and voters that it does not."""
    health = {each.ID: each for each in (bodies.autopilot and bodies.autopilot.Servers) or ()}
    voters = {each.ID: each for each in (bodies.raft and bodies.raft.Servers) or ()}
    last = max((each.LastIndex for each in health.values()), default=0)
    found = {own: (each.Node or own, each.Address, UNKNOWN) for own, each in voters.items()}
    found |= {own: (each.Name or own, each.Address, each.SerfStatus or UNKNOWN) for own, each in health.items()}
    for member in (bodies.members or Gossip()).servers(region):
        address = f"{member.tag('rpc_addr') or member.Addr}:{member.tag('port')}"
        found[member.tag("id") or member.Name] = member.Name, address, member.Status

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
            # Of a server that is gone the leader keeps nothing.
            entries_behind=last - reported.LastIndex if reported and reported.LastIndex else None,
        )

    return tuple(sorted((server(own, *each) for own, each in found.items()), key=lambda each: each.name))


def needed_of(bodies: Bodies) -> int | None:
    """Return how many servers are a majority of the voters, None when the voters are not known."""
    voters = sum(each.Voter for each in (bodies.raft and bodies.raft.Servers) or ())
    voters = voters or len((bodies.autopilot and bodies.autopilot.Voters) or bodies.peers or ())
    return voters // 2 + 1 if voters else None


def expected_of(bodies: Bodies, region: str) -> int | None:
    """Return the `bootstrap_expect` that the servers of *region* were started with, None when none says one."""
    return max((each.expect for each in (bodies.members or Gossip()).servers(region)), default=0) or None


def nodes_of(bodies: Bodies) -> Nodes | None:
    """Return the clients by status, None when nobody said."""
    if bodies.nodes is None:
        return None
    up = [node for node in bodies.nodes if node.Status != "down"]
    return Nodes(
        by_status=dict(sorted(Counter(node.Status for node in bodies.nodes).items())),
        ineligible=sum(node.SchedulingEligibility == "ineligible" and not node.Drain for node in up),
        draining=sum(node.Drain for node in up),
    )


def count_of(bodies: Bodies, status: str) -> int | None:
    """Return how many evaluations have *status*, None when nobody said."""
    if bodies.evaluations is None:
        return None
    return len({each["ID"] for each in bodies.evaluations if each["Status"] == status})


def leads_since(points: Iterable[tuple[float, float]], step_seconds: float) -> float | None:
    """Return when the last unbroken run of *points* (Unix seconds, value) began, None when there is none.

    Two that are further apart than one and a half steps are two runs.
    """
    began = before = None
    for at, _ in points:
        if before is None or at - before > 1.5 * step_seconds:
            began = at
        before = at
    return began
