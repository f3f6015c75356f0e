"""Runs all fingerprinters and builds a node from their results."""

import hashlib
import importlib.metadata
import os
import socket
from collections.abc import Mapping

import msgspec
import psutil

from agent.client import bridge
from agent.client.fingerprint import cpu, host, memory, network, nomad, storage
from agent.client.fingerprint.base import Finding, HostFiles
from agent.client.settings import ClientSettings
from agent.model.base import NodeID
from agent.model.node import (
    DriverInfo,
    Node,
    NodeDisk,
    NodeMemory,
    NodeResources,
    ReservedCpu,
    ReservedNetworks,
    ReservedResources,
)

UNIQUE = "unique."
"""Attributes and meta with this prefix identify a host, and are not part of a node's class."""


def version() -> str:
    """Return the agent's installed version; "0.0.0" if it runs from a source tree."""
    try:
        return importlib.metadata.version("outrider")
    except importlib.metadata.PackageNotFoundError:
        return "0.0.0"


def findings(settings: ClientSettings, files: HostFiles) -> list[Finding]:
    """Return the results of all fingerprinters for this host. Reads files, so not on the event loop."""
    uname = os.uname()
    return [
        cpu.fingerprint(files, uname.machine, os.cpu_count() or 1, settings.cpu_total_compute),
        memory.fingerprint(files, settings.memory_total_mb),
        storage.fingerprint(files, settings.alloc_dir),
        network.fingerprint(files, _addresses(), settings.network_interface),
        host.fingerprint(
            files, system=uname.sysname, release=uname.release, machine=uname.machine, hostname=uname.nodename
        ),
        nomad.fingerprint(version(), settings.http_addr),
        Finding(attributes={"network.bridge": "true"} if bridge.is_possible() else {}),
    ]


def node_of(
    settings: ClientSettings,
    node_id: NodeID,
    secret_id: str,
    found: list[Finding],
    drivers: Mapping[str, DriverInfo],
) -> Node:
    """Return the node that this client registers; later results override earlier ones."""
    attributes: dict[str, str] = {}
    resources = NodeResources(min_dynamic_port=settings.dynamic_ports[0], max_dynamic_port=settings.dynamic_ports[1])
    for finding in found:
        attributes.update(finding.attributes)
        resources = msgspec.structs.replace(
            resources,
            cpu=finding.cpu or resources.cpu,
            memory=finding.memory or resources.memory,
            disk=finding.disk or resources.disk,
            networks=list(finding.networks) or resources.networks,
        )
    attributes.update({f"driver.{name}": "1" for name, info in drivers.items() if info.healthy})
    node = Node(
        id=node_id,
        name=settings.node_name,
        datacenter=settings.datacenter,
        node_class=settings.node_class,
        node_pool=settings.node_pool,
        http_addr=settings.http_addr,
        tls_enabled=settings.tls_enabled,
        attributes=attributes,
        meta=dict(settings.meta),
        drivers=dict(drivers),
        node_resources=resources,
        reserved_resources=_reserved(settings),
        secret_id=secret_id,
        host_networks=network.host_networks(settings.host_networks, _addresses()) or None,
        host_volumes={
            name: {"Name": name, "Path": str(each.path), "ReadOnly": each.read_only}
            for name, each in settings.host_volumes.items()
        },
    )
    return msgspec.structs.replace(node, computed_class=computed_class(node))


def computed_class(node: Node) -> str:
    """Return a hash that is equal for nodes that no constraint can tell apart, except by `unique.*`."""
    attributes = {key: value for key, value in node.attributes.items() if not key.startswith(UNIQUE)}
    meta = {key: value for key, value in node.meta.items() if not key.startswith(UNIQUE)}
    text = msgspec.json.encode([node.datacenter, node.node_class, node.node_pool, attributes, meta], order="sorted")
    return f"v1:{int.from_bytes(hashlib.blake2b(text, digest_size=8).digest(), 'big')}"


def _reserved(settings: ClientSettings) -> ReservedResources:
    reserved = settings.reserved
    return ReservedResources(
        cpu=ReservedCpu(cpu_shares=reserved.cpu),
        memory=NodeMemory(memory_mb=reserved.memory),
        disk=NodeDisk(disk_mb=reserved.disk),
        networks=ReservedNetworks(reserved_host_ports=reserved.reserved_ports),
    )


def _addresses() -> dict[str, list[tuple[str, str]]]:
    families = {socket.AF_INET, socket.AF_INET6}
    return {
        device: [(item.address, item.netmask or "") for item in items if item.family in families]
        for device, items in psutil.net_if_addrs().items()
    }
