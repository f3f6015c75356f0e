"""Tracks the servers and clients of live clusters, and keeps the last good lists while no server responds.

One thread calls `Discovery.round`. Any thread may read, because the state is replaced atomically. Servers are tried in
turn, listed servers first. Source: Nomad, HTTP API /v1/agent/members (policy agent:read), /v1/nodes and /v1/node/:id
(policy node:read).
"""

import logging
import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiUnreachable, NomadApi
from telemetry.catalogue import discovery as catalogue
from telemetry.catalogue.metric import Metric
from telemetry.metrics.exposition import Family, encode, header, prefix, row
from telemetry.nomad.bodies import Node, http_address, typed
from telemetry.scrape.configuration import Job, target_group
from telemetry.scrape.description import AgentRole, ClusterDescription, Region, Target
from telemetry.scrape.members import (
    ABSENT_ANSWERS,
    KnownTargets,
    beside_listed,
    clients_in,
    left_among,
    node_in,
    servers_in,
)
from telemetry.shared.clock import Clock

ROUND_SECONDS = 15.0
TIMEOUT_SECONDS = 3.0
"""Timeout for one request, so that a hung server cannot use up a round."""
FOLLOWED = (AgentRole.SERVER, AgentRole.CLIENT)

Connect = Callable[[str, str], NomadApi]

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class RegionRole:
    """One role in one region of one cluster."""

    cluster: str
    region: str
    role: AgentRole


@dataclass(frozen=True, slots=True)
class PlaceState:
    """The discovery state of one `RegionRole`. *answered_at* is monotonic, and None before the first response."""

    known: KnownTargets = field(default_factory=KnownTargets)
    answered_at: float | None = None
    rounds_failed: int = 0
    problem: str = ""


class Discovery:
    """Discovers the agents of every region in *description*, or just of the region *only*.

    *connect* opens a session from a region and an agent's address; a mapping has one such function for each cluster.
    If *asks_found* is False, only listed servers are queried, so that a plaintext token is never sent to an address
    known only from gossip.
    """

    def __init__(
        self,
        description: ClusterDescription,
        connect: Connect | Mapping[str, Connect],
        clock: Clock,
        *,
        earlier: Mapping[RegionRole, KnownTargets] | None = None,
        absent_answers: int = ABSENT_ANSWERS,
        asks_found: bool = True,
        only: Region | None = None,
    ) -> None:
        self._description = description
        self._followed = description.regions if only is None else (only,)
        self._connect = connect if isinstance(connect, Mapping) else dict.fromkeys(description.clusters, connect)
        self._clock = clock
        self._absent_answers = absent_answers
        self._asks_found = asks_found
        self._regions = {
            RegionRole(region.cluster or description.cluster, region.name, role): region
            for region in self._followed
            for role in FOLLOWED
        }
        self._states = {place: PlaceState((earlier or {}).get(place, KnownTargets())) for place in self._regions}
        self._addresses: dict[RegionRole, dict[str, tuple[int, str]]] = {}
        """Caches each node's modify index and HTTP address, by node ID."""
        self._counted_twice: frozenset[str] = frozenset()

    def round(self) -> bool:
        """Query every region once, and return whether all reads succeeded. Cluster errors are never raised."""
        states = dict(self._states)
        for region in self._followed:
            cluster = region.cluster or self._description.cluster
            servers, clients = (RegionRole(cluster, region.name, role) for role in FOLLOWED)
            self._ask_region(region, servers, clients, states)
        self._states = states
        self._log_counted_twice()
        return all(not state.problem for state in states.values())

    def is_known(self, place: RegionRole) -> bool:
        """Return whether the cluster ever answered, in this run or an earlier one."""
        state = self._states[place]
        return state.answered_at is not None or bool(state.known.targets)

    @property
    def states(self) -> Mapping[RegionRole, PlaceState]:
        """The state of each place."""
        return self._states

    def places(self, **wanted: str) -> list[RegionRole]:
        """Return the places that match the filter *wanted* (cluster, region, role)."""
        return [
            place
            for place in self._states
            if all(wanted.get(name, text) == text for name, text in _texts(place).items())
        ]

    def found(self, place: RegionRole) -> list[dict[str, Any]]:
        """Return the targets that are not listed in outrider.yaml, as Prometheus reads them."""
        both = self._found_as_both(place) if self._description.has_servers_and_clients else frozenset()
        return [
            target_group(place.cluster, place.region, place.role, target, is_both=target.address in both)
            for target in self._beside_listed(place)
            if place.role is AgentRole.SERVER or target.address not in both
        ]

    def groups(self, place: RegionRole) -> list[dict[str, Any]]:
        """Return every target: first those in outrider.yaml, then the discovered ones."""
        region = self._regions[place]
        both = region.servers_and_clients
        listed = [
            target_group(place.cluster, place.region, place.role, target, is_both=target in both)
            for target in region.scraped(place.role)
        ]
        return listed + self.found(place)

    def found_of(self, job: Job) -> list[dict[str, Any]] | None:
        """Return the discovered targets of a scrape job, or None until all its regions have responded."""
        places = [
            RegionRole(region.cluster or self._description.cluster, region.name, job.role) for region in job.regions
        ]
        if not all(self.is_known(place) for place in places):
            return None
        return [group for place in places for group in self.found(place)]

    def metrics(self, **wanted: str) -> bytes:
        """Return the series of the places that match *wanted*, in Prometheus' text format."""
        now = self._clock.monotonic()
        rows: dict[Metric, Callable[[RegionRole, PlaceState], float]] = {
            catalogue.TARGETS: lambda place, _: len(self.groups(place)),
            catalogue.LIST_AGE_SECONDS: lambda _, state: (
                math.inf if state.answered_at is None else now - state.answered_at
            ),
            catalogue.ROUNDS_FAILED_TOTAL: lambda _, state: state.rounds_failed,
        }
        states = {place: self._states[place] for place in self.places(**wanted)}
        return encode(
            Family(
                header(metric, metric.name),
                [
                    row((prefix(metric.name, _texts(place).items()),), (float(value(place, state)),))
                    for place, state in states.items()
                    if metric is not catalogue.TARGETS or self.is_known(place)
                ],
            )
            for metric, value in rows.items()
        )

    def _beside_listed(self, place: RegionRole) -> list[Target]:
        return beside_listed(self._states[place].known.targets.values(), self._regions[place], place.role)

    def _found_as_both(self, place: RegionRole) -> frozenset[str]:
        """Return the addresses that were found as servers and as clients of the region of *place*."""
        servers, clients = (self._beside_listed(replace(place, role=role)) for role in FOLLOWED)
        return frozenset(server.address for server in servers) & {client.address for client in clients}

    def _log_counted_twice(self) -> None:
        """Log each agent that is a target as a server and again as a client: the rules then count it twice."""
        targets = [
            (group["labels"]["instance"], group["targets"][0]) for place in self._states for group in self.groups(place)
        ]
        times = Counter(address for _, address in targets)
        twice = frozenset(name for name, address in targets if times[address] > 1)
        for name in sorted(twice - self._counted_twice):
            _log.warning(
                "event=counted_twice agent=%s reason='it is both server and client; list it under servers and under "
                "clients in outrider.yaml, with the same address, and run outrider build'",
                name,
            )
        self._counted_twice = twice

    def _ask_region(
        self, region: Region, servers: RegionRole, clients: RegionRole, states: dict[RegionRole, PlaceState]
    ) -> None:
        """Update *states* from the first server that responds. Retry any failed read on the next server."""
        missing = {servers: self._servers, clients: self._clients}
        problems = dict.fromkeys(missing, "no server is known; list one in outrider.yaml")
        for address in self._servers_to_ask(region, states[servers].known):
            with self._connect[servers.cluster](region.name, address) as api:
                for place, ask in list(missing.items()):
                    try:
                        knows_leader = _knows_leader(api, region.name)
                        found, left = ask(api, place, knows_leader=knows_leader)
                    except (ApiFailure, LookupError, TypeError, ValueError) as failure:
                        problems[place] = f"{address}: {failure or type(failure).__name__}"
                        if isinstance(failure, ApiUnreachable):
                            problems |= dict.fromkeys(missing, problems[place])
                            break
                    else:
                        states[place] = self._answered(states[place], found, left, knows_leader=knows_leader)
                        _log_change(place, self._states[place].problem, "")
                        del missing[place]
            if not missing:
                return
        for place in missing:
            states[place] = replace(
                states[place], problem=problems[place], rounds_failed=states[place].rounds_failed + 1
            )
            _log_change(place, self._states[place].problem, problems[place])

    def _answered(
        self, state: PlaceState, found: Iterable[Target], left: frozenset[str], *, knows_leader: bool
    ) -> PlaceState:
        known = state.known.after(found, left=left, knows_leader=knows_leader, absent_answers=self._absent_answers)
        return replace(state, known=known, answered_at=self._clock.monotonic(), problem="")

    def _servers_to_ask(self, region: Region, known: KnownTargets) -> Iterator[str]:
        yield from (target.address for target in region.servers)
        if not self._asks_found:
            return
        for target in beside_listed(known.targets.values(), region, AgentRole.SERVER):
            yield target.address

    def _servers(self, api: NomadApi, place: RegionRole, **_: bool) -> tuple[list[Target], frozenset[str]]:
        return servers_in(api.get("/v1/agent/members").value["Members"], self._regions[place])

    def _clients(self, api: NomadApi, place: RegionRole, *, knows_leader: bool) -> tuple[list[Target], frozenset[str]]:
        """A server that has restarted replays its log, and meanwhile lists clients that are long gone.

        So only the leader's list changes the targets. Without a leader, a stale list is better than none.
        """
        stubs = typed(api.get("/v1/nodes", {"region": place.region}, stale=not knows_leader).value or [], list[Node])
        if not knows_leader and self._states[place].known.targets:
            return [], frozenset()
        before = self._addresses.get(place, {})
        now = {stub.ID: _address_of(api, place, stub, before) for stub in stubs}
        self._addresses[place] = now
        nodes = [node_in(stub, now[stub.ID][1]) for stub in stubs]
        return clients_in(nodes), left_among(nodes)


def _address_of(api: NomadApi, place: RegionRole, stub: Node, before: Mapping[str, tuple[int, str]]) -> tuple[int, str]:
    """Return a node's index and HTTP address. The list has no port, so read the node whenever it has changed."""
    node_id, index = stub.ID, stub.ModifyIndex
    known = before.get(node_id)
    if known is not None and known[0] == index:
        return known
    try:
        return index, http_address(api.get(f"/v1/node/{node_id}", {"region": place.region}, stale=True).value)
    except ApiError:
        # The node was just garbage-collected, or this server lags behind. Retry in the next round.
        return -1, known[1] if known else ""


def _knows_leader(api: NomadApi, region: str) -> bool:
    """Return whether the server knows a leader. Without a leader, a non-stale read would block for five seconds."""
    try:
        return bool(api.get("/v1/status/leader", {"region": region}, stale=True).value)
    except ApiError:
        return False


def _texts(place: RegionRole) -> dict[str, str]:
    return {"cluster": place.cluster, "region": place.region, "role": place.role.value}


def _log_change(place: RegionRole, before: str, now: str) -> None:
    """Log when discovery for *place* starts failing or recovers."""
    where = " ".join(f"{name}={text}" for name, text in _texts(place).items())
    if now and not before:
        _log.warning("event=cluster_silent %s kept=last_list reason=%r", where, now)
    elif before and not now:
        _log.warning("event=cluster_answers %s", where)
