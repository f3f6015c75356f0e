"""The current status of a region's servers and clients, for display. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from telemetry.cluster.clients import ClientEvaluator
from telemetry.cluster.quorum import Quorum
from telemetry.cluster.quorum_texts import LastSeen
from telemetry.nomad.bodies import NodeCounts


class RegionStatus(NamedTuple):
    """*clients* lists (name, state) of problem clients, or is None if unknown."""

    leaders: tuple[str, ...]
    quorum: Quorum
    seen: Mapping[str, LastSeen]
    clients: list[tuple[str, str]] | None

    @property
    def leader(self) -> str:
        """The names of the servers that act as leader."""
        return ", ".join(self.leaders)

    @property
    def sole_leader(self) -> str | None:
        """The leader, or "" without one. None if that is unknown, as while a deposed leader still claims to lead."""
        if len(self.leaders) == 1:
            return self.leaders[0]
        return "" if self.quorum.is_leaderless else None


def unhealthy_clients(nodes: NodeCounts, evaluator: ClientEvaluator) -> list[tuple[str, str]]:
    """Return the name and the state of each client in trouble."""
    names = evaluator.evidence.names
    return sorted(
        [
            *((each.name, "is unreachable" if each.takes_work else f"is {each.status}") for each in evaluator.missing),
            *((name, f"has an unhealthy driver {driver}") for name, _, driver, _ in nodes.unhealthy_drivers),
            *((names.get(node, node), "has a full disk") for node in evaluator.evidence.full_disks),
            *((name, "is draining") for name, _ in nodes.drains),
        ]
    )
