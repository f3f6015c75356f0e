"""Guesses a server's HTTP address from its gossip data; pure.

A member advertises its address and RPC port, but not its HTTP port.
"""

from collections.abc import Iterator, Mapping
from typing import Any, TypeVar

from telemetry.nomad.bodies import Member, typed
from telemetry.shared.address import join_host_port

ALIVE, LEFT = "alive", "left"
_HTTP_PORT, _RPC_PORT = 4646, 4647
_Given = TypeVar("_Given", Member, Mapping[str, Any])


def servers_among(members: list[_Given], region: str) -> list[_Given]:
    """Return the servers of *region* by name, including failed servers but not those that left."""
    found: dict[str, _Given] = {}
    for given, member in zip(members, typed(members, list[Member]), strict=True):
        if member.serves(region) and member.Status != LEFT and (member.agent not in found or member.Status == ALIVE):
            found[member.agent] = given
    return [found[name] for name in sorted(found)]


def name_of(member: Member | Mapping[str, Any]) -> str:
    """Return the agent's name without the region suffix of the member name."""
    return typed(member, Member).agent


def http_addresses(member: Member | Mapping[str, Any], asked: Mapping[str, Any], node: str) -> Iterator[str]:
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
    member = typed(member, Member)
    host, theirs = member.Addr, int(member.tag("port") or _RPC_PORT)
    own = str((asked.get("AdvertiseAddrs") or {}).get("HTTP") or "") if asked.get("NodeName") == member.agent else ""
    candidates = (node, own, join_host_port(host, theirs + distance), join_host_port(host, http))
    yield from dict.fromkeys(each for each in candidates if each)
