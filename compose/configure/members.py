"""Where the HTTP API of a server may be, from what the other agents say of it; pure.

A member of the cluster tells its address and its port for RPC, and not that for HTTP.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from telemetry.shared.address import join_host_port

ALIVE, LEFT = "alive", "left"
_HTTP_PORT, _RPC_PORT = 4646, 4647


def servers_among(members: list[Mapping[str, Any]], region: str) -> list[Mapping[str, Any]]:
    """Return the servers of *region* by their names; without those that left, and with those that failed."""
    found: dict[str, Mapping[str, Any]] = {}
    for member in members:
        tags = member.get("Tags") or {}
        if tags.get("role") != "nomad" or tags.get("region") != region or member.get("Status") == LEFT:
            continue
        name = name_of(member)
        if name not in found or member.get("Status") == ALIVE:
            found[name] = member
    return [found[name] for name in sorted(found)]


def name_of(member: Mapping[str, Any]) -> str:
    """Return the name of the agent, which members have with its region behind it."""
    return str(member["Name"]).removesuffix(f".{member['Tags']['region']}")


def http_addresses(member: Mapping[str, Any], asked: Mapping[str, Any], node: str) -> Iterator[str]:
    """Yield where the HTTP API of *member* may be, the likeliest first, each once.

    *asked* is the configuration of the agent that named it: most clusters have the same ports everywhere, and several
    agents of one machine have the same distance between them. *node* is the address of a client of its name and host.
    """
    ports = asked.get("Ports") or {}
    http = int(ports.get("HTTP") or _HTTP_PORT)
    # A client has a port for RPC in its configuration, too, and does not listen there.
    is_server = bool((asked.get("Server") or {}).get("Enabled"))
    distance = http - int(ports.get("RPC") or _RPC_PORT) if is_server else _HTTP_PORT - _RPC_PORT
    host = str(member["Addr"])
    theirs = int(member["Tags"].get("port") or _RPC_PORT)
    own = str((asked.get("AdvertiseAddrs") or {}).get("HTTP") or "") if asked.get("NodeName") == name_of(member) else ""
    candidates = (node, own, join_host_port(host, theirs + distance), join_host_port(host, http))
    yield from dict.fromkeys(each for each in candidates if each)
