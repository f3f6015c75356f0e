"""Evaluates clients and zones from Nomad's node list. A client that Nomad lists as ready is not down.

The exception is an election, after which Nomad lists dead clients as ready for five minutes. Each client is then
unconfirmed (`doubted`) until it responds to a server or to this process.
"""

import logging
from bisect import bisect_left
from collections.abc import Collection, Mapping

import msgspec
from msgspec.structs import replace

from telemetry.judging import alerts
from telemetry.judging.causes import Cause, CauseKind, Signs, Visit, counted
from telemetry.judging.incidents import CAUSE_SECONDS
from telemetry.judging.ledger import GAP_SECONDS, Ledger
from telemetry.judging.records import Finding, Subject, listed
from telemetry.judging.servers import Servers
from telemetry.nomad.bodies import ListedClient, NodeCounts

log = logging.getLogger(__name__)

HEARTBEAT_SECONDS = 20.0
"""The least time from a client's last heartbeat until Nomad marks it down."""
TOGETHER_SECONDS = 15.0
"""Extra wait before the alert about a single client, in case more clients follow.

Nomad marks clients that died together as down up to 20 s apart.
"""
OUTAGE_SECONDS = 600.0
"""Losses that are at most this far apart are one outage. After an election, Nomad needs five minutes to notice a loss."""
AHEAD_SECONDS = 300.0
"""How long before a loss an autoscaler may start the replacement."""
YOUNGER_SECONDS = 10.0
"""A replacement must have joined this much later than the lost client. Clients that start together do not qualify."""
FIRST_AGE_SECONDS = 8.0
"""The assumed age of the clients in the first list. They are usually old, but a new cluster may still be starting."""
RECONNECT_SECONDS = 90.0
"""How long to wait for an unconfirmed client if a firewall may block direct probes.

The client must then respond through a server, and it can take 40 s to give up on a hung server.
"""
DOUBTED_MAX = 500
"""Maximum clients probed after an election."""
VISIT_SECONDS = 3.0
"""How long NomadManyClientsDown waits to learn the clients' jobs and whether their agents still run."""
CLIENTS_MAX = 1_000
"""Maximum clients that get an individual warning. This bounds the number of series."""


class KnownClient(msgspec.Struct, frozen=True, omit_defaults=True):
    """A client's saved state. Nomad's node list has no timestamps."""

    joined_at: float
    lost_at: float | None = None
    """0 for a client that was down when it was first seen."""
    replaced_by: str = ""
    is_unreachable: bool = False
    """Whether it counts as lost although Nomad lists it as ready."""


class Clients:
    """The judge of a region's clients. *known* is by node ID."""

    def __init__(self, ledger: Ledger, servers: Servers, known: Mapping[str, KnownClient] | None = None) -> None:
        self.known = dict(known or {})
        self.elastic_pools: Collection[str] = ()
        self.hosts: Mapping[str, str] = {}
        """The host of each client that outrider.yaml lists, by the name of its target."""
        self.reached: Mapping[str, bool] = {}
        """For each zone with no responding server, whether a ready client responds to this process or a server."""
        self.doubted = {node_id: 0.0 for node_id, each in self.known.items() if each.is_unreachable}
        """Maps each client that has not responded since an election to the time of that election."""
        self._unreachable = set(self.doubted)
        self.signs = Signs()
        self._term = 0
        self._dark_since: dict[str, float] = {}
        self._ledger = ledger
        self._servers = servers
        self._nodes: NodeCounts | None = None
        self._ready: dict[str, list[str]] = {}
        self.missing: list[ListedClient] = []
        self.replaced: set[Subject] = set()
        """The target names of the lost clients that have a replacement."""

    def suspects(self) -> dict[str, list[str]]:
        """Return the ready clients of each zone with no responding server.

        If the zone had the leader, Nomad lists its dead clients as ready for five minutes.
        """
        return {zone: self._ready.get(zone, []) for zone in self._servers.dark_zones()}

    def asked(self, reached: Mapping[str, bool | None], now: float, *, has_route: bool) -> None:
        """Record which unconfirmed clients responded. *has_route* means that this process reaches another client."""
        wait = HEARTBEAT_SECONDS if has_route else RECONNECT_SECONDS
        self.doubted = {node_id: since for node_id, since in self.doubted.items() if not reached.get(node_id)}
        self._unreachable |= {
            each for each, since in self.doubted.items() if reached.get(each) is False and now - since >= wait
        }
        self._nodes = None

    def judge(self, nodes: NodeCounts | None, now: float) -> None:
        """Evaluate the client and zone alerts. *nodes* is None if there is no current node list."""
        if nodes is None:
            self._ledger.judge(dict.fromkeys((alerts.ZONE_DOWN, alerts.MANY_CLIENTS_DOWN, alerts.CLIENT_DOWN)), now)
            return
        if self._term not in {0, self._servers.term}:
            self.doubted |= dict.fromkeys(nodes.ready[:DOUBTED_MAX], now)
        self._term = self._servers.term
        if nodes is not self._nodes:
            self._take(nodes, now)
        zones = self._zones(now)
        self._sign(zones, now)
        # The servers' zones are unknown if the token may not read the agents.
        self._ledger.judge({alerts.ZONE_DOWN: zones if self._servers.known else None}, now)
        # A zone's page covers its clients, and an agent that is also a server is reported as a server.
        covered = self._ledger.notified(alerts.ZONE_DOWN)
        if self._ledger.thresholds.is_enabled(alerts.ZONE_DOWN):
            covered |= {each.subject for each in zones if each.may_open}
        known, gone = self._servers.known, self._servers.tally.gone
        servers = {known[name].member.rpartition(".")[0] for name in gone & known.keys()}
        alone = [each for each in self.missing if (each.zone,) not in covered and each.name not in servers]
        alive = nodes.in_service - len(nodes.down) - len(self._unreachable)
        self._ledger.judge({alerts.MANY_CLIENTS_DOWN: self._many(alone, alive, now)}, now)
        self._ledger.judge({alerts.CLIENT_DOWN: self._single(alone, now)}, now)

    def _take(self, nodes: NodeCounts, now: float) -> None:
        working = {each.node_id for each in nodes.clients if each.takes_work}
        self.doubted = {node_id: since for node_id, since in self.doubted.items() if node_id in working}
        self._unreachable &= self.doubted.keys()
        down, before = {node_id for _, node_id in nodes.down} | self._unreachable, self.known
        joined_at = now if before or self._nodes else now - FIRST_AGE_SECONDS
        self._nodes, self.known, self._ready = nodes, {}, {}
        for client in nodes.clients:
            known = before.get(client.node_id) or KnownClient(joined_at, lost_at=0.0)
            if client.node_id not in down:
                known = KnownClient(known.joined_at)
            elif known.lost_at is None:
                known = replace(known, lost_at=now)
            self.known[client.node_id] = replace(known, is_unreachable=client.node_id in self._unreachable)
            if client.takes_work and client.node_id not in down:
                self._ready.setdefault(client.zone, []).append(client.node_id)
        lost = sorted((each for each in nodes.clients if each.node_id in down), key=self._lost_at, reverse=True)
        self._find_replacements(lost, nodes.clients)
        self.missing = [each for each in lost if not self.known[each.node_id].replaced_by]
        self.replaced = {self._subject(each) for each in lost[:CLIENTS_MAX] if self.known[each.node_id].replaced_by}
        self.signs.ready = nodes.ready
        self.signs.names = {each.node_id: each.name for each in nodes.clients}
        self.signs.drivers = {each[1:3] for each in nodes.unhealthy_drivers}

    def _sign(self, zones: list[Finding], now: float) -> None:
        """Assign a cause to each lost client. A zone outage remains the cause even after the zone's servers return."""
        lost = {node: each for node, each in self.signs.lost.items() if now - each.since <= OUTAGE_SECONDS}
        fresh = {each.node_id: at for each in self.missing if now - (at := self._lost_at(each)) <= CAUSE_SECONDS}
        answers = {each.answers for each in self._visits(fresh)} - {None}
        kind, hosts = CauseKind.CUT if answers == {True} else CauseKind.CLIENTS, counted(len(fresh), "client")
        for node, at in fresh.items():
            if node not in lost or lost[node].kind is not CauseKind.ZONE or at - lost[node].since > CAUSE_SECONDS:
                lost[node] = Cause(kind, since=at, hosts=hosts)
        for zone in zones:
            if zone.origin and zone.may_open:
                lost |= dict.fromkeys(self._gone_in(zone.origin.name, now), zone.origin)
        self.signs.lost = lost

    def _gone_in(self, zone: str, now: float) -> list[str]:
        lost = (each for each in self.missing if each.zone == zone and now - self._lost_at(each) <= OUTAGE_SECONDS)
        return [*self._ready.get(zone, ()), *(each.node_id for each in lost)]

    def _visits(self, nodes: Collection[str]) -> list[Visit]:
        """Return the investigation results for the current loss of *nodes*."""
        visits, lost = self.signs.visits or {}, self.signs.lost
        return [
            visits[each] for each in nodes if each in visits and each in lost and visits[each].of == lost[each].since
        ]

    def _find_replacements(self, lost: list[ListedClient], clients: Collection[ListedClient]) -> None:
        """A new client replaces one lost client of its node pool. *lost* has the latest loss first."""
        pools: dict[str, list[tuple[float, str]]] = {}
        for each in sorted(clients, key=lambda each: self.known[each.node_id].joined_at):
            if each.takes_work and each.node_id not in self._unreachable:
                pools.setdefault(each.pool, []).append((self.known[each.node_id].joined_at, each.node_id))
        used_at = {self.known[each.node_id].replaced_by: self._lost_at(each) for each in reversed(lost)}
        for client in lost:
            known, lost_at, pool = self.known[client.node_id], self._lost_at(client), pools.get(client.pool, [])
            first = bisect_left(pool, (max(known.joined_at + YOUNGER_SECONDS, lost_at - AHEAD_SECONDS), ""))
            # A new client can count as a replacement again if the last client that it replaced was lost much earlier.
            free = (new for _, new in pool[first:] if new not in used_at or used_at[new] < lost_at - OUTAGE_SECONDS)
            if not known.replaced_by and (found := next(free, "")):
                self.known[client.node_id], used_at[found] = replace(known, replaced_by=found), lost_at
                log.info("a lost client counts as replaced, and raises no alert client=%r by=%s", client.name, found)

    def _zones(self, now: float) -> list[Finding]:
        found, dark = [], self._servers.dark_zones()
        paged = {
            zone: each.shared.since for (zone,), each in self._ledger.open(alerts.ZONE_DOWN).items() if each.shared
        }
        before, self._dark_since = self._dark_since | paged, {}
        for zone, servers in dark.items():
            is_reached = self.reached.get(zone) if self._ready.get(zone) else False
            gone = self._gone_in(zone, now)
            is_proven = is_reached is False and bool(gone) and self._servers.tolerated is not None
            if not is_reached:
                since = self._dark_since[zone] = before.get(zone, now)
                origin = Cause(
                    CauseKind.ZONE, zone, since, f"{counted(len(servers), 'server')}, {counted(len(gone), 'client')}"
                )
                cause = f"Servers that do not answer: {listed(servers)}. Unreachable clients: {len(gone)}."
                jobs = _jobs(self._visits(gone))
                found.append(Finding((zone,), cause, origin=origin, may_open=is_proven, jobs=jobs))
        return found

    def _many(self, alone: list[ListedClient], alive: int, now: float) -> list[Finding]:
        alert, thresholds = alerts.MANY_CLIENTS_DOWN, self._ledger.thresholds
        record = self._ledger.open(alert).get(())
        # When a zone partly recovers, this alert takes over the clients that are still down.
        earlier = [record] if record else []
        earlier += self._ledger.ended(alerts.ZONE_DOWN, (record.opened_at if record else now) - OUTAGE_SECONDS)
        start, lost = min((each.opened_at for each in earlier), default=now), []
        for client in self.missing if record else alone:
            if self._lost_at(client) and self._lost_at(client) >= start - OUTAGE_SECONDS:
                start = min(start, self._lost_at(client))
                lost.append(client)
        total = alive + len(lost)
        if len(lost) < thresholds.number(alert, "clients") or len(lost) / total < thresholds.number(alert, "share"):
            return []
        cause = f"Nomad lost {len(lost)} of {total} clients: {listed(each.name for each in lost)}."
        if self._unreachable:
            cause += " After an election, Nomad lists lost clients as ready for five minutes."
        origin, visits = self.signs.lost.get(lost[0].node_id), self._visits([each.node_id for each in lost])
        if origin and origin.kind is CauseKind.CUT:
            cause += " Their agents still run, but do not reach the servers."
        if origin and origin.kind is CauseKind.ZONE:
            origin = None  # The zone is partly back.
        is_new = self.signs.visits is not None and now - self._lost_at(lost[0]) < VISIT_SECONDS
        may_open = not (is_new and len(visits) < thresholds.number(alert, "clients"))
        jobs = _jobs(visits)
        return [Finding((), cause, origin=origin, age_seconds=self._age(lost[0], now), may_open=may_open, jobs=jobs)]

    def _single(self, alone: list[ListedClient], now: float) -> list[Finding]:
        warned = self._ledger.open(alerts.CLIENT_DOWN)
        clients = [each for each in self.missing if self._subject(each) in warned]
        if not self._ledger.notified(alerts.MANY_CLIENTS_DOWN):
            clients += [each for each in alone if self._subject(each) not in warned]
        return [
            Finding(
                self._subject(each),
                "No server reaches the client." if each.takes_work else f"Nomad lists the client as {each.status}.",
                each.node_id,
                origin=self.signs.lost.get(each.node_id),
                age_seconds=self._age(each, now),
                wait_seconds=TOGETHER_SECONDS,
                zone=each.zone,
            )
            for each in clients
            if each.pool not in self.elastic_pools
        ][:CLIENTS_MAX]

    def _subject(self, client: ListedClient) -> Subject:
        """Return the name under which Prometheus scrapes *client*, because silences and the fall-back use that name."""
        names = [] if client.name in self.hosts else [name for name, host in self.hosts.items() if host == client.host]
        return (names[0] if len(names) == 1 else client.name,)

    def _age(self, client: ListedClient, now: float) -> float:
        """Return the initial age of a finding: the heartbeat timeout for a client that was just lost, or else 0.

        A client that is still missing when a page resolves may be starting, so it gets the full wait.
        """
        return HEARTBEAT_SECONDS if now - self._lost_at(client) <= GAP_SECONDS else 0.0

    def _lost_at(self, client: ListedClient) -> float:
        return self.known[client.node_id].lost_at or 0.0


def _jobs(visits: list[Visit]) -> set[Subject]:
    """Return the jobs of all *visits*. Clients that were lost together share one set of jobs."""
    return {job for jobs in {each.jobs for each in visits} for job in jobs}
