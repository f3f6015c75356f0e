"""Where the HTTP API of a server may be, from what the other agents say of it; pure.

A member of the cluster tells its address and its port for RPC, and not that for HTTP.
"""

from collections.abc import Iterator, Mapping
from typing import Any, TypeVar

from telemetry.nomad.bodies import Member, typed
from telemetry.shared.address import join_host_port

ALIVE, LEFT = "alive", "left"
_HTTP_PORT, _RPC_PORT = 4646, 4647
_Given = TypeVar("_Given", Member, Mapping[str, Any])


def servers_among(members: list[_Given], region: str) -> list[_Given]:
    """Return the servers of *region* by their names; without those that left, and with those that failed."""
    found: dict[str, _Given] = {}
    for given, member in zip(members, typed(members, list[Member]), strict=True):
        if member.serves(region) and member.Status != LEFT and (member.agent not in found or member.Status == ALIVE):
            found[member.agent] = given
    return [found[name] for name in sorted(found)]


def name_of(member: Member | Mapping[str, Any]) -> str:
    """Return the name of the agent, which members have with its region behind it."""
    return typed(member, Member).agent


def http_addresses(member: Member | Mapping[str, Any], asked: Mapping[str, Any], node: str) -> Iterator[str]:
    """Yield where the HTTP API of *member* may be, the likeliest first, each once.

    *asked* is the configuration of the agent that named it: most clusters have the same ports everywhere, and several
    agents of one machine have the same distance between them. *node* is the address of a client of its name and host.
    """
    ports = asked.get("Ports") or {}
    http = int(ports.get("HTTP") or _HTTP_PORT)
    # A client has a port for RPC in its configuration, too, and does not listen there.
    is_server = bool((asked.get("Server") or {}).get("Enabled"))
    distance = http - int(ports.get("RPC") or _RPC_PORT) if is_server else _HTTP_PORT - _RPC_PORT
    member = typed(member, Member)
    host, theirs = member.Addr, int(member.tag("port") or _RPC_PORT)
    own = str((asked.get("AdvertiseAddrs") or {}).get("HTTP") or "") if asked.get("NodeName") == member.agent else ""
    candidates = (node, own, join_host_port(host, theirs + distance), join_host_port(host, http))
    yield from dict.fromkeys(each for each in candidates if each)
