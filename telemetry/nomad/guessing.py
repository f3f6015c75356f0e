"""Guesses a server's HTTP address. A gossip member advertises its address and RPC port, but not its HTTP port. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any

from telemetry.nomad.bodies import ListedMember, typed
from telemetry.shared.address import join_host_port

_HTTP_PORT, _RPC_PORT = 4646, 4647


def http_addresses(member: ListedMember | Mapping[str, Any], asked: Mapping[str, Any], node: str) -> Iterator[str]:
    """Yield the distinct candidates for the HTTP address of *member*, most likely first.

    *asked* is the queried agent's configuration. Most clusters use the same ports everywhere, and agents that share a
    machine use the same offset between RPC and HTTP ports. *node* is the address of a client with the same name and
    host.
    """
    ports = asked.get("Ports") or {}
    http = int(ports.get("HTTP") or _HTTP_PORT)
    # A client's configuration also has an RPC port, but the client does not listen on it.
    is_server = bool((asked.get("Server") or {}).get("Enabled"))
    distance = http - int(ports.get("RPC") or _RPC_PORT) if is_server else _HTTP_PORT - _RPC_PORT
    member = typed(member, ListedMember)
    host, theirs = member.Addr, int(member.tag("port") or _RPC_PORT)
    # Servers of different regions can have the same name.
    is_elsewhere = bool(asked.get("Region")) and asked["Region"] != member.tag("region")
    is_asked = asked.get("NodeName") == member.agent and not is_elsewhere
    own = str((asked.get("AdvertiseAddrs") or {}).get("HTTP") or "") if is_asked else ""
    candidates = (node, own, join_host_port(host, theirs + distance), join_host_port(host, http))
    yield from dict.fromkeys(each for each in candidates if each)
