"""The network interface whose address allocations get. Source: Nomad, client/fingerprint/network.go."""

import ipaddress
from collections.abc import Mapping, Sequence

from agent.client.fingerprint.base import Finding, HostFiles, whole
from agent.config.schema import HostNetwork
from agent.model.node import NodeNetwork

SPEED_FALLBACK_MBITS = 1000
"""For interfaces without a speed, such as loopback and most virtual ones; Nomad's default too."""

LOOPBACK = "lo"

Addresses = Mapping[str, Sequence[tuple[str, str]]]
"""(address, netmask) pairs by interface; an IPv6 address may have a zone."""


def default_device(routes: str) -> str:
    """Return the interface of the default route in /proc/net/route, or ""."""
    best = ""
    metric = -1
    for line in routes.splitlines()[1:]:
        fields = line.split()
        if len(fields) < 8 or fields[1] != "00000000" or fields[7] != "00000000":
            continue
        if metric < 0 or whole(fields[6]) < metric:
            best, metric = fields[0], whole(fields[6])
    return best


def networks_of(device: str, pairs: Sequence[tuple[str, str]], mbits: int) -> tuple[NodeNetwork, ...]:
    """Return the networks of *device*, IPv4 first, without link-local IPv6 addresses, which others cannot use."""
    found = []
    for address, _mask in pairs:
        ip = ipaddress.ip_address(address.partition("%")[0])
        if ip.version == 6 and ip.is_link_local:
            continue
        cidr = f"{ip}/{ip.max_prefixlen}"
        found.append((ip.version, NodeNetwork(mode="host", device=device, cidr=cidr, ip=str(ip), mbits=mbits)))
    return tuple(network for _, network in sorted(found, key=lambda item: item[0]))


def fingerprint(files: HostFiles, addresses: Addresses, wanted: str) -> Finding:
    """Return the networks of the interface *wanted*, else of the default route's, else of loopback."""
    device = wanted or default_device(files.text("/proc/net/route"))
    if device not in addresses:
        device = LOOPBACK
    speed = whole(files.text(f"/sys/class/net/{device}/speed"))
    networks = networks_of(device, addresses.get(device, ()), speed if speed > 0 else SPEED_FALLBACK_MBITS)
    attributes = {"unique.network.ip-address": networks[0].ip} if networks else {}
    return Finding(attributes=attributes, networks=networks)


def host_networks(wanted: Mapping[str, HostNetwork], addresses: Addresses) -> dict[str, dict[str, str]]:
    """Return each `host_network` with its address, which is empty if the host has none that matches."""
    own = [each for device, pairs in addresses.items() for each in networks_of(device, pairs, 0)]
    found = {}
    for name, network in wanted.items():
        matching = (
            each.ip
            for each in own
            if network.interface in {"", each.device}
            and ipaddress.ip_address(each.ip) in ipaddress.ip_network(network.cidr or each.cidr, strict=False)
        )
        given = {
            "Name": name,
            "CIDR": network.cidr,
            "Interface": network.interface,
            "ReservedPorts": network.reserved_ports,
        }
        found[name] = given | {"Address": next(matching, "")}
    return found
