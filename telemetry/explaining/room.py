"""Says what a group without room needs, what is free, and which client would fit. Alerts and `why` share it. Pure."""

from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase

from telemetry.nomad.capacity import ClientRoom, Constraint, Demand, Resource, SizedNode

_IMPLICIT = ("${attr.nomad.", "${attr.os.signals}")
"""Nomad adds these constraints itself, and nearly every client meets them."""


def room_text(demand: Demand, rooms: Sequence[ClientRoom] | None, namespace: str | None = None) -> str:
    """Return up to three sentences. With *namespace*, they name no job of another namespace."""
    suitable = [room for room in rooms or () if _may_suit(demand, room.node)]
    eligible = [room for room in suitable if room.node.takes_work]
    return " ".join((*_shortage(demand, eligible, namespace), *_spare(demand, suitable)))


def _shortage(demand: Demand, eligible: Sequence[ClientRoom], namespace: str | None) -> Iterator[str]:
    for resource, needed in demand.amounts.items() if eligible else ():
        best = max(eligible, key=lambda room: room.free[resource])
        if best.free[resource] < needed:
            yield f"It needs {needed} {resource.value}, and the most free is {best.free[resource]}, on {best.node.Name:.45}."
            return
    roomy = [room for room in eligible if demand.amounts <= room.free]
    if roomy and all(_taken_ports(demand, room) for room in roomy):
        room = roomy[0]
        port = _taken_ports(demand, room)[0]
        its_namespace, job = room.ports[port]
        holder = (
            f"Job {its_namespace}/{job:.60}" if namespace in {None, its_namespace} else "A job in another namespace"
        )
        yield f"{holder} holds port {port} on {room.node.Name:.45}."
    elif amounts := [f"{demand.amounts[each]} {each.value}" for each in Resource if demand.amounts[each]]:
        yield f"It needs {', '.join(amounts)}."


def _spare(demand: Demand, suitable: Sequence[ClientRoom]) -> Iterator[str]:
    fitting = (room.node for room in suitable if demand.amounts <= room.free and not _taken_ports(demand, room))
    unused = [node for node in fitting if not node.takes_work]
    if not unused:
        return
    node = min(unused, key=lambda node: (node.Status != "ready", node.Drain, node.Name))
    state = node.Status
    if state == "ready":
        state = "draining" if node.Drain else "ineligible"
    is_sure = not demand.has_other_needs and all(_meets(node, constraint) for constraint in demand.constraints)
    yield f"Client {node.Name:.45} {'would' if is_sure else 'may'} fit, but is {state}."


def _taken_ports(demand: Demand, room: ClientRoom) -> list[int]:
    return [port for port in demand.ports if port in room.ports]


def _may_suit(demand: Demand, node: SizedNode) -> bool:
    is_in_datacenter = any(fnmatchcase(node.Datacenter, pattern) for pattern in demand.datacenters)
    is_excluded = any(_meets(node, constraint) is False for constraint in demand.constraints)
    has_drivers = demand.drivers <= set(node.listed.detected)
    return is_in_datacenter and demand.pool in {"all", node.NodePool} and has_drivers and not is_excluded


def _meets(node: SizedNode, constraint: Constraint) -> bool | None:
    """Return None if the node list cannot tell."""
    if constraint.LTarget.startswith(_IMPLICIT):
        return True
    values = {
        "${node.unique.name}": node.Name,
        "${node.unique.id}": node.ID,
        "${node.class}": node.NodeClass,
        "${node.datacenter}": node.Datacenter,
    }
    if constraint.LTarget not in values or "${" in constraint.RTarget:
        return None
    is_equal = values[constraint.LTarget] == constraint.RTarget
    if constraint.Operand in {"=", "==", "is"}:
        return is_equal
    return not is_equal if constraint.Operand in {"!=", "not"} else None
