"""The network namespace of an allocation in `bridge` or `none` mode, made with the programs ip and iptables.

Every step can be repeated, so that an agent continues after a restart.
"""

import asyncio
import contextlib
import ipaddress
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from agent.client import commands
from agent.model.alloc import PortMapping

NAME = "outrider"
SUBNET = ipaddress.ip_network("172.26.64.0/20")
"""Nomad's default."""

_GATEWAY = SUBNET[1]
_LEASES = Path("/run/outrider/addresses")
"""Links from addresses to allocations, shared by all agents of the host."""

_SHARED_RULES = (
    f"POSTROUTING -t nat -s {SUBNET} ! -o {NAME} -j MASQUERADE",
    f"POSTROUTING -t nat -s {SUBNET} -o {NAME} -m conntrack --ctstate DNAT -j MASQUERADE",
    f"POSTROUTING -t nat -s 127.0.0.0/8 -o {NAME} -j MASQUERADE",
    f"FORWARD -i {NAME} -j ACCEPT",
    f"FORWARD -o {NAME} -m conntrack --ctstate DNAT,ESTABLISHED,RELATED -j ACCEPT",
    # route_localnet, which ports on 127.0.0.1 need, must not open the host's loopback to tasks.
    f"INPUT -i {NAME} -d 127.0.0.0/8 -m conntrack ! --ctstate ESTABLISHED,RELATED -j DROP",
)


def is_possible() -> bool:
    """Return whether this host can isolate networks; blocks."""
    has_programs = all(map(shutil.which, ("ip", "iptables", "nsenter")))
    return has_programs and commands.succeeds("unshare", "--net", "ip", "link", "add", NAME, "type", "bridge")


def namespace_of(alloc_id: str) -> Path:
    """Return the file of the allocation's namespace."""
    return Path("/run/netns") / alloc_id


def address_of(alloc_id: str) -> str:
    """Return the allocation's address on the bridge, or "" while it has none."""
    return next((link.name for link in _LEASES.glob("*") if link.resolve().name == alloc_id), "")


class Bridge:
    """Makes and removes namespaces, one at a time. Its methods raise OSError."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    async def make(self, alloc_id: str, ports: Sequence[PortMapping], *, connected: bool, pid: int = 0) -> None:
        """Make the namespace, or adopt that of the process *pid*; if *connected*, join the bridge and forward *ports*."""
        async with self._lock:
            await _ip(f"netns attach {alloc_id} {pid}" if pid else f"netns add {alloc_id}")
            await _ip(f"-n {alloc_id} link set lo up")
            if not connected:
                return
            address, outer = address_of(alloc_id) or _lease(alloc_id), f"veth{alloc_id[:8]}"
            await _ip(f"link add {NAME} type bridge", f"addr replace {_GATEWAY}/{SUBNET.prefixlen} dev {NAME}")
            await _ip(
                f"link set {NAME} address 02:00:ac:1a:40:01 up",
                f"link add {outer} type veth peer name eth0 netns {alloc_id}",
            )
            await _ip(f"link set {outer} master {NAME} up", f"link set {outer} type bridge_slave hairpin on")
            # The MAC address is derived from the IP address, so that neighbours need not learn a new one.
            mac = f"02:00:{ipaddress.ip_address(address).packed.hex(':')}"
            inside = (
                f"addr replace {address}/{SUBNET.prefixlen} dev eth0",
                f"link set eth0 address {mac} up",
                f"route replace default via {_GATEWAY}",
            )
            await _ip(*(f"-n {alloc_id} {each}" for each in inside))
            for setting in ("ip_forward", f"conf/{NAME}/route_localnet"):
                await asyncio.to_thread(Path(f"/proc/sys/net/ipv4/{setting}").write_text, "1")
            for rule in (*_SHARED_RULES, *_forwards(address, ports)):
                try:
                    await commands.run("iptables", "-w", "-C", *rule.split())
                except OSError:
                    await commands.run("iptables", "-w", "-I", *rule.split())

    async def remove(self, alloc_id: str, ports: Sequence[PortMapping]) -> None:
        """Remove whatever `make` has made for the allocation."""
        async with self._lock:
            address = address_of(alloc_id)
            rules = [f"iptables -w -D {rule}" for rule in _forwards(address, ports)] if address else []
            for command in (*rules, f"ip link delete veth{alloc_id[:8]}", f"ip netns delete {alloc_id}"):
                with contextlib.suppress(OSError):
                    await commands.run(*command.split())
            if address:
                (_LEASES / address).unlink()


async def _ip(*lines: str) -> None:
    for line in lines:
        try:
            await commands.run("ip", *line.split(), env={"PATH": os.environ.get("PATH", os.defpath)})
        except OSError as error:
            if "File exists" not in str(error):
                raise


def _forwards(address: str, ports: Sequence[PortMapping]) -> list[str]:
    return [
        f"{chain} -t nat -d {port.host_ip} -p {protocol} --dport {port.value} -j DNAT --to {address}:{port.to or port.value}"
        for port in ports
        for chain in ("PREROUTING", "OUTPUT")
        for protocol in ("tcp", "udp")
    ]


def _lease(alloc_id: str) -> str:
    _LEASES.mkdir(parents=True, exist_ok=True)
    for address in list(SUBNET.hosts())[1:]:
        with contextlib.suppress(FileExistsError):
            (_LEASES / str(address)).symlink_to(alloc_id)
            return str(address)
    raise OSError(f"every address of {SUBNET} is in use")
