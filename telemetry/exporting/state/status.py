"""The current status of a region's servers and clients, for display. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from telemetry.judging.clients import Clients
from telemetry.judging.quorum import Quorum
from telemetry.judging.quorum_texts import Seen
from telemetry.nomad.bodies import NodeCounts


class Status(NamedTuple):
    """*clients* lists (name, state) of problem clients, or is None if unknown."""

    leader: str
    quorum: Quorum
    seen: Mapping[str, Seen]
    clients: list[tuple[str, str]] | None


def troubled_clients(nodes: NodeCounts, judge: Clients) -> list[tuple[str, str]]:
    """Return the name and the state of each client in trouble."""
    names = judge.signs.names
    return sorted(
        [
            *((each.name, "is unreachable" if each.takes_work else f"is {each.status}") for each in judge.missing),
            *((name, f"has an unhealthy driver {driver}") for name, _, driver, _ in nodes.unhealthy_drivers),
            *((names.get(node, node), "has a full disk") for node in judge.signs.full_disks),
            *((name, "is draining") for name, _ in nodes.drains),
        ]
    )
