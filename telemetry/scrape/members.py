"""Converts a cluster's gossip members and nodes to scrape targets. Pure.

Which agents are targets:

    server  alive, leaving, failed    yes: a dead server must keep `up == 0`, or no rule sees that it is missing
            left                      no: it left gracefully, or autopilot or an operator removed it
            not in the list           yes, until it is missing from three consecutive responses
    client  initializing, ready, down, disconnected
                                      yes, as for servers, until an operator purges it or Nomad
                                      garbage-collects it a day later
            not in the list           yes, until it is missing from three consecutive responses
            down and ineligible       no, unless it is still draining: an operator or an autoscaler took it out of service
            down, and a newer client has its name or address
                                      no: the machine was reinstalled

A response from a server without a leader does not count as an absence, because a server that has just started sees
only itself and an empty state. Agents listed in outrider.yaml are always targets, and are not handled here.
Source: Serf's member states; Nomad, node status and `node_gc_threshold`.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from telemetry.nomad import bodies
from telemetry.scrape.description import AgentRole, Region, Target
from telemetry.shared.address import join_host_port

ABSENT_ANSWERS = 3
"""A target is removed after it is missing from this many consecutive responses."""
DEFAULT_PORT = 4646
_GONE = "left"
_ALIVE = "alive"
_IS_BACK = "ready"


@dataclass(frozen=True, slots=True)
class DiscoveredNode:
    """A client from /v1/nodes. *address* is the host:port of its HTTP API."""

    id: str
    name: str
    address: str
    datacenter: str
    status: str
    create_index: int
    has_left: bool = False
    """Whether the client is down and ineligible, and not being drained."""


def servers_in(
    members: Sequence[bodies.ListedMember | Mapping[str, Any]], region: Region
) -> tuple[list[Target], frozenset[str]]:
    """Return the servers of *region* in a body of /v1/agent/members, and the names of those that left.

    Gossip has no HTTP port, so the most common port of the listed servers is used.
    """
    port = usual_port(region)
    left = set()
    by_address: dict[str, tuple[bool, Target]] = {}
    for member in bodies.typed(members, list[bodies.ListedMember]):
        if not member.serves(region.name):
            continue
        name, status, address = member.agent, member.Status, join_host_port(member.Addr, port)
        if status == _GONE:
            left.add(name)
        elif address not in by_address or (status == _ALIVE and not by_address[address][0]):
            # Servers on one host differ only in the HTTP port, which gossip omits. They must be listed in
            # outrider.yaml.
            by_address[address] = status == _ALIVE, Target(name=name, address=address, datacenter=member.tag("dc"))
    return [target for _, target in by_address.values()], frozenset(left)


def node_in(stub: bodies.Node | Mapping[str, Any], address: str) -> DiscoveredNode:
    """Convert one entry of /v1/nodes. *address* is its HTTP address, because the list has no port."""
    node = bodies.typed(stub, bodies.Node)
    is_draining = node.LastDrain is not None and node.LastDrain.Status == "draining"
    has_left = not is_draining and (node.Status, node.SchedulingEligibility) == ("down", "ineligible")
    address = address or join_host_port(node.Address, DEFAULT_PORT)
    return DiscoveredNode(node.ID, node.Name, address, node.Datacenter, node.Status, node.CreateIndex, has_left)


def left_among(nodes: Iterable[DiscoveredNode]) -> frozenset[str]:
    """Return the names of the clients that were taken out of service."""
    return frozenset(node.name for node in nodes if node.has_left)


def clients_in(nodes: Iterable[DiscoveredNode]) -> list[Target]:
    """Return a target for each client, with unique names and addresses.

    Series with identical labels would collide. If clients share a name, ready clients replace the others. If several
    are ready, their IDs are appended to the name.
    """
    # A client without an address cannot be scraped. Skip it and keep the others.
    there = (node for node in nodes if not node.has_left and not node.address.startswith(":"))
    by_address = {node.address: node for node in sorted(there, key=_liveness_rank)}
    by_name: dict[str, list[DiscoveredNode]] = {}
    for node in sorted(by_address.values(), key=_liveness_rank):
        by_name.setdefault(node.name, []).append(node)
    targets = []
    for name, known in sorted(by_name.items()):
        kept = [node for node in known if node.status == _IS_BACK] or known[-1:]
        for node in sorted(kept, key=lambda each: each.id):
            instance = name if len(kept) == 1 else f"{name}-{node.id[:8]}"
            targets.append(Target(name=instance, address=node.address, datacenter=node.datacenter))
    return targets


def usual_port(region: Region) -> int:
    """Return the HTTP port of most of the listed servers, 4646 where none is listed."""
    ports = sorted(int(target.address.rpartition(":")[2]) for target in region.servers)
    return max(ports, key=ports.count) if ports else DEFAULT_PORT


@dataclass(frozen=True, slots=True)
class KnownTargets:
    """The targets of one role in one region, each with its count of consecutive absences."""

    targets: Mapping[str, Target] = field(default_factory=dict)
    """The targets by name."""
    absences: Mapping[str, int] = field(default_factory=dict)

    @classmethod
    def of(cls, targets: Iterable[Target]) -> KnownTargets:
        """Return the state for *targets* from an earlier run."""
        return cls({target.name: target for target in targets})

    def after(
        self,
        found: Iterable[Target],
        *,
        left: frozenset[str] = frozenset(),
        knows_leader: bool,
        absent_answers: int = ABSENT_ANSWERS,
    ) -> KnownTargets:
        """Return the state after a response that listed *found*. Targets in *left* are removed immediately."""
        now = {target.name: target for target in found}
        addresses = {target.address for target in now.values()}
        absences: dict[str, int] = {}
        for name, target in self.targets.items():
            if name in now or name in left or target.address in addresses:
                continue
            missed = self.absences.get(name, 0) + knows_leader
            if missed < absent_answers:
                now[name] = target
                absences[name] = missed
        return KnownTargets(dict(sorted(now.items())), absences)


def beside_listed(targets: Iterable[Target], region: Region, role: AgentRole) -> list[Target]:
    """Return *targets* without those whose name or address is listed in *region*, in the order of their names."""
    listed = region.targets(role)
    names, addresses = {target.name for target in listed}, {target.address for target in listed}
    left_over = (target for target in targets if target.name not in names and target.address not in addresses)
    return sorted(left_over, key=lambda target: target.name)


def _liveness_rank(node: DiscoveredNode) -> tuple[bool, int, str]:
    """Return a sort key that puts the node most likely to be current last."""
    return node.status == _IS_BACK, node.create_index, node.id
