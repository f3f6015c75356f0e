"""Remembers each client's drivers. A dead Podman shows as "undetected", and so does a dead Docker after a restart."""

from collections.abc import Mapping
from dataclasses import replace

from telemetry.nomad.bodies import TROUBLES_MAX, NodeCounts

Had = Mapping[str, tuple[str, ...]]
"""The drivers that were detected on each client, by node ID."""


def with_lost_drivers(nodes: NodeCounts, had: Had) -> tuple[NodeCounts, Had]:
    """Return *nodes* with vanished drivers marked unhealthy, and the new *had*. Forget removed or disabled drivers."""
    remembered, lost = {}, []
    for client in nodes.clients:
        before = had.get(client.node_id, ())
        gone = [each for each in client.undetected if each[0] in before]
        names = (*client.detected, *(name for name, _ in gone))
        remembered[client.node_id] = tuple(sorted(names)) if client.status == "ready" else before
        lost += [(client.name, client.node_id, *each) for each in gone if client.takes_work]
    unhealthy = tuple(sorted((*nodes.unhealthy_drivers, *lost))[:TROUBLES_MAX])
    return replace(nodes, unhealthy_drivers=unhealthy) if lost else nodes, remembered
