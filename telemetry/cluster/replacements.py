"""Finds the new clients that take the place of lost ones. Pure.

Only the same name shows that a client was replaced. Any other new client of the node pool makes up for the lost
capacity, so the loss does not page. But that client may have been added for more room, so the loss still warns.
"""

import logging
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.cluster.known_clients import OUTAGE_SECONDS, KnownClient
from telemetry.nomad.bodies import ListedClient

log = logging.getLogger(__name__)

AHEAD_SECONDS = 300.0
"""How long before a loss an autoscaler may start the replacement."""
YOUNGER_SECONDS = 10.0
"""A replacement must have joined this much later than the lost client. Clients that start together do not qualify."""


class _Arrival(NamedTuple):
    """A client that is alive. They sort by their age, the oldest first."""

    joined_at: float
    node_id: str
    host: str


def with_replacements(
    known: Mapping[str, KnownClient],
    lost: Sequence[ListedClient],
    clients: Collection[ListedClient],
    paged: Container[str],
) -> dict[str, KnownClient]:
    """Return *known* with a replacement for each client that has one. A new client replaces one lost client.

    *lost* has the latest loss first. *paged* has the IDs of the clients that an open page reports.
    """
    updated = dict(known)
    if not lost:
        return updated
    by_name: dict[str, list[_Arrival]] = defaultdict(list)
    by_pool: dict[str, list[_Arrival]] = defaultdict(list)
    for client in sorted(clients, key=lambda each: known[each.node_id].joined_at):
        if known[client.node_id].lost_at is None:
            arrival = _Arrival(known[client.node_id].joined_at, client.node_id, client.host)
            by_name[client.name].append(arrival)
            if client.takes_work:
                by_pool[client.pool].append(arrival)

    used_at = _used_at(updated, [client for client in lost if not known[client.node_id].needs_warning])
    for client in lost:
        before = known[client.node_id]
        if before.replaced_by and not before.needs_warning:
            continue
        if namesake := _first_free(before, _successors(client, by_name[client.name]), used_at):
            updated[client.node_id] = replace(before, replaced_by=namesake, needs_warning=False)
            used_at[namesake] = before.lost_at or 0.0
            log.info("a lost client is back under a new ID client=%r id=%s", client.name, namesake)

    used_at = _used_at(updated, lost)
    for client in lost:
        before = updated[client.node_id]
        if not before.replaced_by and (newcomer := _first_free(before, by_pool[client.pool], used_at)):
            updated[client.node_id] = replace(before, replaced_by=newcomer, needs_warning=client.node_id not in paged)
            used_at[newcomer] = before.lost_at or 0.0
    return updated


def with_new_id(known: Mapping[str, KnownClient], clients: Collection[ListedClient]) -> Iterator[str]:
    """Yield the old ID of each client that is alive under another one."""
    alive = [client for client in clients if known[client.node_id].lost_at is None]
    names = {client.node_id: client.name for client in alive}
    machines = {(client.name, client.host) for client in alive}
    for client in clients:
        state = known[client.node_id]
        has_namesake = names.get(state.replaced_by) == client.name and not state.needs_warning
        # A client that was down in the first list has no known age, and so no replacement.
        has_same_machine = state.lost_at == 0 and (client.name, client.host) in machines
        if has_namesake or has_same_machine:
            yield client.node_id


def _successors(lost: ListedClient, namesakes: Sequence[_Arrival]) -> Sequence[_Arrival]:
    """A name that several clients have proves nothing without the address."""
    if len(namesakes) == 1:
        return namesakes
    return [arrival for arrival in namesakes if arrival.host == lost.host]


def _used_at(known: Mapping[str, KnownClient], lost: Sequence[ListedClient]) -> dict[str, float]:
    """Return for each replacement when the last client that it replaces was lost."""
    states = (known[client.node_id] for client in reversed(lost))
    return {state.replaced_by: state.lost_at or 0.0 for state in states}


def _first_free(lost: KnownClient, arrivals: Sequence[_Arrival], used_at: Mapping[str, float]) -> str:
    """Return the ID of the oldest of the *arrivals* that can replace *lost*, or ""."""
    lost_at = lost.lost_at or 0.0
    earliest = max(lost.joined_at + YOUNGER_SECONDS, lost_at - AHEAD_SECONDS)
    first = bisect_left(arrivals, earliest, key=lambda arrival: arrival.joined_at)
    for arrival in arrivals[first:]:
        # A new client can count again if the last client that it replaced was lost much earlier.
        if arrival.node_id not in used_at or used_at[arrival.node_id] < lost_at - OUTAGE_SECONDS:
            return arrival.node_id
    return ""
