"""Extracts the values for series from Nomad's API responses.

Pure. Each function takes decoded JSON. If that is invalid, it raises a BodyError that names the field. Source:
responses recorded from Nomad 2.0.5; hashicorp/raft api.go (Stats), whose values are all strings; Nomad, HTTP API
(plugins, volumes).
"""

import math
import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from sys import intern
from typing import Annotated, Any, NamedTuple

import msgspec

from telemetry.nomad.drain_bodies import DrainDetails
from telemetry.nomad.drivers import NAME_LETTERS_MAX, Driver, drivers_of
from telemetry.shared.compiled import compiled

OTHER = "other"
"""The label value for any unknown status. It bounds the number of series."""

JOB_STATUSES = ("pending", "running", "dead")
DEPLOYMENT_STATUSES = (
    "running", "paused", "initializing", "pending", "blocked", "unblocking", "successful", "failed", "cancelled",
)  # fmt: skip
EVALUATION_STATUSES = ("pending", "blocked", "complete", "failed", "canceled")
NODE_STATUSES = ("initializing", "ready", "down", "disconnected")
ELIGIBILITIES = ("eligible", "ineligible")

TROUBLES_MAX = 50
"""Maximum items reported from one list, such as unhealthy plugins. This bounds the number of series."""

VERSION_LETTERS_MAX = 64
"""Maximum length of a server's version label."""

GONE = frozenset({"down", "disconnected"})
"""The statuses of a lost client."""
_COUNTED = Annotated[int, msgspec.Meta(ge=0)]
_DURATION = re.compile(r"(?:\d+(?:\.\d+)?(?:h|ms|m|s|us|µs|μs|ns))+\Z")
_DURATION_PART = re.compile(r"(\d+(?:\.\d+)?)(h|ms|m|s|us|µs|μs|ns)")
_RAFT_PEER = re.compile(r"\{Suffrage:(\w+) ID:(\S{1,255}) Address:([^\s}]{0,300})\}")
_UNIT_SECONDS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ns": 1e-9}


class BodyError(ValueError):
    """A response does not have the format that Nomad uses for that path."""


class NotAServer(BodyError):
    """The responding agent is a client, so it has no server state."""


class RaftPeer(NamedTuple):
    """A server in the Raft configuration. *address* is its RPC address."""

    raft_id: str
    address: str
    is_voter: bool = True
    raft_address: str = ""
    """Only Outrider's agent has a Raft port. It knows no RPC address of a server that it has not heard from."""


@dataclass(frozen=True, slots=True)
class OwnView:
    """A server's self-reported state.

    `last_contact_seconds` is 0 on a leader, and infinite if the server never had contact with one. `version` is empty
    if unknown.
    """

    member: str
    leads: bool
    leader_address: str
    term: int
    last_index: int
    commit_index: int
    applied_index: int
    log_entries: int
    last_contact_seconds: float
    voters: int
    members: Mapping[str, int]
    expect: int
    version: str
    datacenter: str = ""
    raft_id: str = ""
    address: str = ""
    """The RPC address that it advertises."""
    peers: tuple[RaftPeer, ...] = ()
    region: str = ""


@dataclass(frozen=True, slots=True)
class Autopilot:
    """Autopilot's health report. *leader* is the leader's member name, or empty without a leader.

    *voters_healthy* is None for a few seconds after an election, while the response lists no servers.
    """

    leader: str
    healthy: bool
    failure_tolerance: int
    voters_healthy: int | None
    members: frozenset[tuple[str, str, str]] = frozenset()
    """Name, Raft ID and state of each server."""
    contacts: Mapping[str, str] = field(default_factory=dict)
    """`LastContact` of each follower, by name. Nomad repeats the last value while it cannot reach the follower."""


class Client(NamedTuple):
    """The labels that identify a client."""

    name: str
    node_id: str


class ListedClient(msgspec.Struct, frozen=True, gc=False):
    """A client in Nomad's list. *takes_work* says that it is ready and eligible."""

    name: str
    node_id: str
    host: str
    zone: str
    pool: str
    status: str
    takes_work: bool
    detected: tuple[str, ...] = ()
    undetected: tuple[tuple[str, str], ...] = ()
    """Name and message of each undetected driver that is not disabled. `detected` holds only names."""
    unhealthy: tuple[str, ...] = ()
    """The detected drivers that are unhealthy."""
    is_eligible: bool = True
    modified_index: int = 0
    version: str = ""
    drain: DrainDetails | None = None


@dataclass(frozen=True, slots=True)
class NodeCounts:
    """Client counts for every (status, eligibility) pair, and the number of draining clients.

    *in_service* excludes clients that went down while ineligible or were replaced by a newer client of the same name. *down*
    has the name and ID of in-service clients that are down or disconnected. *ready* has the sorted IDs of ready
    clients.
    """

    kinds: Mapping[tuple[str, str], int]
    draining: int
    in_service: int = 0
    down: frozenset[tuple[str, str]] = frozenset()
    ready: tuple[str, ...] = ()
    drains: tuple[Client, ...] = ()
    """The draining clients, the oldest drain first."""
    unhealthy_drivers: tuple[tuple[str, str, str, str], ...] = ()
    """Name and ID of a client, its driver, and the driver's message."""
    clients: tuple[ListedClient, ...] = ()
    is_current: bool = False
    """Whether the list came from the leader."""


@dataclass(frozen=True, slots=True)
class Troubles:
    """Counts of unhealthy items, keyed by the labels of their series. Healthy items have no entry."""

    counts: Mapping[tuple[str, ...], int]
    """At most `TROUBLES_MAX` plugins."""
    is_sound: Mapping[str, bool] = field(default_factory=dict)
    """For every plugin in the response, whether it has no unhealthy item."""


def leader_address(body: Any) -> str:
    """Return the leader's address, empty for none."""
    return typed(body, str)


def own_view(body: Any) -> OwnView:
    """Parse a server's /v1/agent/self response. Raises NotAServer if the agent is a client."""
    if (typed(body, _AnySelf).stats.get("nomad") or {}).get("server") != "true":
        raise NotAServer("this agent is not a server; name the address of a server's HTTP API")
    found = typed(body, _Self)
    raft, serf = found.stats.raft, found.stats.serf
    stored = dict(each.partition("=")[::2] for each in raft.raft_addresses.split())
    return OwnView(
        member=found.member.Name,
        leads=found.stats.nomad.leader,
        leader_address=found.stats.nomad.leader_addr,
        term=raft.term,
        last_index=raft.last_log_index,
        commit_index=raft.commit_index,
        applied_index=raft.applied_index,
        log_entries=max(0, raft.last_log_index - raft.last_snapshot_index),
        last_contact_seconds=contact_seconds(raft.last_contact),
        voters=raft.latest_configuration.count("Suffrage:Voter"),
        members={"alive": max(0, serf.members - serf.failed - serf.left), "failed": serf.failed, "left": serf.left},
        expect=found.member.expect,
        version=found.member.tag("build")[:VERSION_LETTERS_MAX],
        datacenter=found.member.tag("dc")[:NAME_LETTERS_MAX],
        region=found.member.tag("region")[:NAME_LETTERS_MAX],
        raft_id=found.member.raft_id,
        address=found.member.rpc_address,
        peers=tuple(
            RaftPeer(raft_id, address, suffrage == "Voter", stored.get(raft_id, ""))
            for suffrage, raft_id, address in _RAFT_PEER.findall(raft.latest_configuration)[:TROUBLES_MAX]
        ),
    )


def autopilot(body: Any) -> Autopilot:
    """Return what /v1/operator/autopilot/health says, healthy or not."""
    found = typed(body, Health)
    servers = found.Servers or []
    return Autopilot(
        leader=next((server.Name for server in servers if server.Leader), ""),
        healthy=found.Healthy,
        failure_tolerance=found.FailureTolerance,
        voters_healthy=sum(server.Voter and server.Healthy for server in servers) if servers else None,
        members=frozenset(
            (server.Name[:NAME_LETTERS_MAX], server.ID[:NAME_LETTERS_MAX], server.state)
            for server in servers[:TROUBLES_MAX]
        ),
        contacts={each.Name: str(each.LastContact) for each in servers[:TROUBLES_MAX] if not each.Leader},
    )


def node_counts(items: Iterable[Any]) -> NodeCounts:
    """Return how many clients there are of each kind, from the items of /v1/nodes."""
    counts: Counter[tuple[str, str]] = Counter()
    draining = 0
    nodes: list[Node] = [item if isinstance(item, Node) else typed(item, _JudgedNode) for item in items]
    for node in nodes:
        counts[_known(node.Status, NODE_STATUSES), _known(node.SchedulingEligibility, ELIGIBILITIES)] += 1
        draining += node.Drain
    zeros = dict.fromkeys(((status, word) for status in NODE_STATUSES for word in ELIGIBILITIES), 0)
    alive = [node for node in nodes if node.Status not in GONE]
    newest = {node.Name: node for node in sorted(nodes, key=lambda node: (node.CreateIndex, node.Status not in GONE))}
    down = frozenset(
        node.client for node in newest.values() if node.Status in GONE and node.SchedulingEligibility != "ineligible"
    )
    ready = tuple(sorted(node.ID for node in alive if node.Status == "ready"))
    return NodeCounts(
        zeros | counts,
        draining,
        in_service=len(alive) + len(down),
        down=down,
        ready=ready,
        drains=_drains(nodes),
        unhealthy_drivers=_unhealthy_drivers(nodes),
        clients=tuple(node.listed for node in nodes),
    )


def http_address(body: Any) -> str:
    """Return where a client's agent listens, from the body of /v1/node/ID."""
    return typed(body, NodeDetails).HTTPAddr


def _drains(nodes: list[Node]) -> tuple[Client, ...]:
    draining = (((node.LastDrain or DrainDetails()).StartedAt, node.client) for node in nodes if node.Drain)
    return tuple(client for _, client in sorted(draining))


def _unhealthy_drivers(nodes: list[Node]) -> tuple[tuple[str, str, str, str], ...]:
    """Clients that are out of service do not count: operators drain a client before they upgrade its Docker."""
    found = (
        (*node.client, name[:NAME_LETTERS_MAX], driver.HealthDescription[:NAME_LETTERS_MAX])
        for node in nodes
        if node.takes_work
        for name, driver in (node.Drivers or {}).items()
        if driver is not None and driver.Detected and not driver.Healthy
    )
    return tuple(sorted(found)[:TROUBLES_MAX])


def decode_nodes(body: bytes) -> Any:
    """Return a page of /v1/nodes with only the fields that `node_counts` needs."""
    return _page(body, list[_JudgedNode])


def _page(body: bytes, kind: type) -> Any:
    try:
        return msgspec.json.decode(body, type=compiled(kind))
    except msgspec.ValidationError:
        return msgspec.json.decode(body)  # `typed` then names the wrong field


def decode_statuses(body: bytes) -> Any:
    """Return a page of a list with only the fields that `statuses` and paging need, which is several times faster."""
    return _page(body, list[_WithStatus])


def statuses(items: Iterable[Any], known: tuple[str, ...]) -> dict[str, int]:
    """Count *items* by status. Statuses that are not in *known* count as `OTHER`."""
    counts = Counter((item if isinstance(item, _WithStatus) else typed(item, _WithStatus)).Status for item in items)
    return {status: counts.pop(status, 0) for status in known} | {OTHER: counts.total()}


def plugins_missing(items: Iterable[Any]) -> Troubles:
    """Return how many controllers and nodes are expected and not healthy, by (plugin, component)."""
    missing: dict[tuple[str, ...], int] = {}
    is_sound = {}
    for plugin in sorted((typed(item, _Plugin) for item in items), key=lambda plugin: plugin.ID):
        short = {
            (plugin.ID, "controller"): plugin.ControllersExpected - plugin.ControllersHealthy,
            (plugin.ID, "node"): plugin.NodesExpected - plugin.NodesHealthy,
        }
        is_sound[plugin.ID] = max(short.values()) <= 0
        if not is_sound[plugin.ID] and len({name for name, _ in missing}) < TROUBLES_MAX:
            missing |= {labels: count for labels, count in short.items() if count > 0}
    return Troubles(missing, is_sound)


def volumes_unschedulable(items: Iterable[Any]) -> Troubles:
    """Return the number of unschedulable volumes per plugin, because a plugin's volumes fail together.

    The key is (plugin, namespace, volume), and names the plugin's first such volume.
    """
    first: dict[str, tuple[str, str]] = {}
    counts: Counter[str] = Counter()
    for item in items:
        volume = typed(item, _Volume)
        counts[volume.PluginID] += not volume.Schedulable
        if not volume.Schedulable:
            name = volume.Namespace, volume.ID
            first[volume.PluginID] = min(name, first.get(volume.PluginID, name))
    named: dict[tuple[str, ...], int] = {(each, *first[each]): counts[each] for each in sorted(first)[:TROUBLES_MAX]}
    return Troubles(named, {plugin: not count for plugin, count in counts.items()})


def counted(body: Any) -> int:
    """Return the number that /v1/evaluations/count answers with."""
    return typed(body, _Count).Count


def contact_seconds(text: str) -> float:
    """Return the seconds of Raft's `last_contact`: a Go duration, "0" on a leader, "never" for infinitely long."""
    if text == "never":
        return math.inf
    if (seconds := go_seconds(text or "0")) is None:
        raise BodyError(f"last_contact is {text!r}, which is not a duration")
    return seconds


def go_seconds(text: object) -> float | None:
    """Return the seconds of a duration as Go prints it, such as "1m0s" or "21.4ms"; None for anything else."""
    if not isinstance(text, str) or not _DURATION.match(text):
        return 0.0 if text == "0" else None
    return math.fsum(float(number) * _UNIT_SECONDS[unit] for number, unit in _DURATION_PART.findall(text))


def _known(word: str, words: tuple[str, ...]) -> str:
    return word if word in words else OTHER


def typed[T](body: Any, kind: type[T]) -> T:
    """Return decoded JSON as a *kind*. Raises BodyError."""
    try:
        return msgspec.convert(body, compiled(kind), strict=False)
    except msgspec.ValidationError as error:
        raise BodyError(f"the response is not in Nomad's format: {error}") from error


class _AnySelf(msgspec.Struct, frozen=True):
    stats: dict[str, dict[str, Any] | None]
    """An empty section is null, such as `vault` on Nomad 1.7 to 1.9 without Vault."""


class _NomadStats(msgspec.Struct, frozen=True):
    leader: bool
    leader_addr: str = ""


class _RaftStats(msgspec.Struct, frozen=True):
    term: _COUNTED
    last_log_index: _COUNTED
    commit_index: _COUNTED
    applied_index: _COUNTED
    last_snapshot_index: _COUNTED
    last_contact: str
    latest_configuration: str
    raft_addresses: str = ""


class _SerfStats(msgspec.Struct, frozen=True):
    members: _COUNTED
    failed: _COUNTED = 0
    left: _COUNTED = 0


class _Stats(msgspec.Struct, frozen=True):
    nomad: _NomadStats
    raft: _RaftStats
    serf: _SerfStats


class ListedMember(msgspec.Struct, frozen=True):
    """A server as gossip knows it."""

    Name: str
    Tags: dict[str, str] | None = None
    Addr: str = ""
    Port: int = 0
    Status: str = ""

    def tag(self, name: str, default: str = "") -> str:
        """Return the value of a tag."""
        return (self.Tags or {}).get(name, default)

    def serves(self, region: str) -> bool:
        """Return whether it is a Nomad server of *region*."""
        return (self.tag("role"), self.tag("region")) == ("nomad", region)

    @property
    def agent(self) -> str:
        """The name of its agent. Gossip appends the region."""
        return self.Name.removesuffix(f".{self.tag('region')}")

    @property
    def rpc_address(self) -> str:
        """The address at which other servers call it."""
        host = self.tag("rpc_addr") or self.Addr
        return f"[{host}]:{self.tag('port')}" if ":" in host else f"{host}:{self.tag('port')}"

    @property
    def raft_id(self) -> str:
        """Its ID in Raft. Before version 3 of the protocol, that is its address."""
        return self.rpc_address if self.tag("raft_vsn") in {"1", "2"} else self.tag("id")

    @property
    def vote(self) -> str:
        """A key that identifies the server's vote, or "" if it has no vote.

        In Nomad Enterprise, the servers of a redundancy zone share one vote, and read replicas do not vote.
        """
        return "" if self.tag("nonvoter") else self.tag("ap_zone") or self.Name

    @property
    def expect(self) -> int:
        """Its `bootstrap_expect`; 0 if it has none."""
        return int(self.tag("expect")) if self.tag("expect").isdecimal() else 0


def votes(servers: Iterable[ListedMember]) -> int:
    """Return how many of *servers* are meant to vote."""
    return len({each.vote for each in servers} - {""})


class Gossip(msgspec.Struct, frozen=True):
    """The body of /v1/agent/members."""

    Members: list[ListedMember] | None = None
    ServerRegion: str = ""

    def servers(self, region: str = "") -> list[ListedMember]:
        """Return the servers of *region*, by default that of the agent. Federated regions gossip together."""
        region = region or self.ServerRegion
        return [each for each in self.Members or () if region in {"", each.tag("region", region)}]


class _Self(msgspec.Struct, frozen=True):
    stats: _Stats
    member: ListedMember


class ServerHealth(msgspec.Struct, frozen=True):
    """A server as autopilot sees it."""

    Name: str
    Leader: bool
    Healthy: bool
    Voter: bool
    ID: str = ""
    SerfStatus: str = ""
    Address: str = ""
    LastContact: str | int = ""
    LastIndex: int = 0

    @property
    def state(self) -> str:
        """One word for its health."""
        if self.SerfStatus == "failed":
            return "failed"
        return "unhealthy" if not self.Healthy else "healthy" if self.Voter else "nonvoter"


class Health(msgspec.Struct, frozen=True):
    """The body of /v1/operator/autopilot/health."""

    Healthy: bool
    FailureTolerance: _COUNTED
    Servers: list[ServerHealth] | None
    Voters: list[str] | None = None


class _Peer(msgspec.Struct, frozen=True):
    ID: str
    Address: str
    Node: str = ""
    Voter: bool = False


class RaftConfiguration(msgspec.Struct, frozen=True):
    """The body of /v1/operator/raft/configuration."""

    Servers: list[_Peer] | None = None


class Node(msgspec.Struct, frozen=True, gc=False):
    """A client in the node list."""

    Status: str
    SchedulingEligibility: str = "eligible"
    Drain: bool = False
    ID: str = ""
    Name: str = ""
    CreateIndex: int = 0
    Drivers: dict[str, Driver | None] | None = None
    LastDrain: DrainDetails | None = None
    Address: str = ""
    Datacenter: str = ""
    NodePool: str = "default"
    ModifyIndex: int = 0
    Version: str = ""

    def __post_init__(self) -> None:
        if self.Drivers:
            msgspec.structs.force_setattr(self, "Drivers", drivers_of(self.Drivers).by_name)

    @property
    def takes_work(self) -> bool:
        """Whether the scheduler may place allocations on it."""
        return (self.Status, self.SchedulingEligibility) == ("ready", "eligible")

    @property
    def listed(self) -> ListedClient:
        """The fields that client alerts need."""
        drivers = drivers_of(self.Drivers)
        return ListedClient(
            name=self.Name[:NAME_LETTERS_MAX],
            node_id=self.ID[:NAME_LETTERS_MAX],
            host=self.Address,
            zone=intern(self.Datacenter[:NAME_LETTERS_MAX]),
            pool=intern(self.NodePool),
            status=intern(self.Status),
            takes_work=self.takes_work,
            detected=drivers.detected,
            undetected=drivers.undetected,
            unhealthy=drivers.unhealthy,
            is_eligible=self.SchedulingEligibility != "ineligible",
            modified_index=self.ModifyIndex,
            version=intern(self.Version),
            drain=self.LastDrain,
        )

    @property
    def client(self) -> Client:
        """The labels that identify the client."""
        return Client(self.Name[:NAME_LETTERS_MAX], self.ID[:NAME_LETTERS_MAX])


class _JudgedNode(Node, frozen=True):
    """A node with `SchedulingEligibility` required. Without that field, a drained client would count as lost."""

    SchedulingEligibility: str


class NodeDetails(msgspec.Struct, frozen=True):
    """The body of /v1/node/ID."""

    HTTPAddr: str


class _WithStatus(msgspec.Struct, frozen=True, gc=False):
    Status: str
    ID: str | None = None
    Namespace: str | None = None


class _Plugin(msgspec.Struct, frozen=True):
    ID: str
    ControllersHealthy: int
    ControllersExpected: int
    NodesHealthy: int
    NodesExpected: int


class _Volume(msgspec.Struct, frozen=True):
    ID: str
    Namespace: str
    PluginID: str
    Schedulable: bool


class _Count(msgspec.Struct, frozen=True):
    Count: _COUNTED
