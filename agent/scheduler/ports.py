"""The ports of a node: which are taken, and which a new allocation gets. Source: Nomad, structs/network.go."""

import random
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import chain

from agent.model.alloc import Allocation, PortMapping
from agent.model.blocks import DEFAULT_NETWORK, Port
from agent.model.node import Node
from agent.scheduler.targets import resolve

Taken = set[tuple[str, int]]
"""Addresses with their ports."""


def held_by(mappings: Iterable[PortMapping]) -> Taken:
    """Return the ports that no other allocation may have."""
    return {(each.host_ip, each.value) for each in mappings if not each.ignore_collision}


def taken_by(allocs: Iterable[Allocation]) -> Taken:
    """Return the ports of the live *allocs*. The client itself waits for ports that stopping allocations hold."""
    return held_by(each for alloc in allocs if alloc.ports and not alloc.terminal for each in alloc.ports)


def address_of(node: Node, network: str) -> str:
    """Return the node's address in a host network, or ""."""
    network = _named(node, network)
    if node.host_networks and network in node.host_networks:
        return str(node.host_networks[network].get("Address", ""))
    networks = node.node_resources.networks
    return networks[0].ip if networks and network in {"", DEFAULT_NETWORK} else ""


def assign(node: Node, ports: Sequence[Port], taken: Taken, rng: random.Random) -> tuple[PortMapping, ...] | str:
    """Return a free port for each of *ports*, or Nomad's message for the failure."""
    found: list[PortMapping] = []
    own: Taken = set()
    low, high = node.node_resources.min_dynamic_port, node.node_resources.max_dynamic_port
    for port in ports:
        address = address_of(node, port.host_network)
        of_network = (node.host_networks or {}).get(_named(node, port.host_network), {}).get("ReservedPorts", "")
        kept = _listed(f"{node.reserved_resources.networks.reserved_host_ports},{of_network}")
        first = port.value or rng.randint(low, high)
        for value in (first,) if port.value else chain(range(first, high + 1), range(low, first)):
            if port.ignore_collision or not (value in kept or (address, value) in taken or (address, value) in own):
                found.append(
                    PortMapping(port.label, value, value if port.to < 0 else port.to, address, port.ignore_collision)
                )
                own |= held_by(found[-1:])
                break
        else:
            reason = (
                f"reserved port collision {port.label}={port.value}" if port.value else "dynamic port selection failed"
            )
            return f"network: {reason}"
    return tuple(found)


def has_plenty(node: Node, needed: int) -> bool:
    """Return whether the node's dynamic range surely has *needed* ports."""
    size = node.node_resources.max_dynamic_port - node.node_resources.min_dynamic_port
    return (
        not node.host_networks and size - len(_listed(node.reserved_resources.networks.reserved_host_ports)) >= needed
    )


def _named(node: Node, network: str) -> str:
    """Return the name of a host network that a job may give as `${meta.KEY}`."""
    return resolve(network, node) or network


@lru_cache(maxsize=64)
def _listed(text: str) -> frozenset[int]:
    """Return the ports of a list such as "22,8500-8600"."""
    spans = ([end.strip() for end in part.split("-")] for part in text.split(","))
    ranges = (range(int(ends[0]), min(int(ends[-1]), 65_535) + 1) for ends in spans if all(map(str.isdecimal, ends)))
    return frozenset(chain.from_iterable(ranges))
