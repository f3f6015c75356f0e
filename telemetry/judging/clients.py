"""Evaluates clients and zones from Nomad's node list. A client that Nomad lists as ready is not down.

The exception is an election, after which Nomad lists dead clients as ready for five minutes. Each client is then
unconfirmed (`doubted`) until it responds to a server or to this process.
"""

import logging
from bisect import bisect_left
from collections.abc import Collection, Iterator, Mapping

import msgspec
from msgspec.structs import replace

from telemetry.judging import alerts
from telemetry.judging.book import GAP_SECONDS
from telemetry.judging.causes import Cause, CauseKind, Signs, Visit, counted, named_clients
from telemetry.judging.incidents import CAUSE_SECONDS
from telemetry.judging.ledger import Ledger
from telemetry.judging.quorum import RUNNING
from telemetry.judging.records import Basis, Clear, Ending, Finding, Gone, Judgement, Record, Subject, listed
from telemetry.judging.servers import Servers
from telemetry.nomad.bodies import GONE, ListedClient, NodeCounts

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
STRANDED_SECONDS = 30.0
"""How long after its loss a client that answers still shows that its zone is up. It may be waiting for a hung server."""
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
    is_cordoned: bool = False
    """Whether it was lost while it was ineligible, but still ran allocations."""
    doubted_at: float | None = None
    """The election after which it has not answered yet. Set only in stored data."""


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
        self.doubted |= {node: each.doubted_at for node, each in self.known.items() if each.doubted_at is not None}
        self.signs = Signs(unreachable=self._unreachable_since())
        self._term = servers.term
        self._occupied: Collection[str] = ()
        self._alive = 0
        self._reported: set[str] = set()
        self._seen_lost: set[str] = set()
        """The clients that were lost in the node list before the present one."""
        self._first_listed_at = 0.0
        self._dark_since: dict[str, float] = {}
        self._ledger = ledger
        self._servers = servers
        self._nodes: NodeCounts | None = None
        self._ready: dict[str, list[str]] = {}
        self._just_lost: dict[str, list[str]] = {}
        self.missing: list[ListedClient] = []
        self.replaced: set[Subject] = set()
        """The target names of the lost clients that have a replacement."""

    def stored(self) -> dict[str, KnownClient]:
        """Return the state to keep. A restart after an election must not end the search for the clients that died."""
        return {node: replace(client, doubted_at=self.doubted.get(node)) for node, client in self.known.items()}

    def by_subject(self, nodes: NodeCounts) -> dict[Subject, ListedClient]:
        """Return the clients by their name in alerts. Of several with one name, the last to change counts."""
        ordered = sorted(nodes.clients, key=lambda client: (client.status not in GONE, client.modified_index))
        return {self._subject(client): client for client in ordered}

    def suspects(self) -> dict[str, list[str]]:
        """Return the ready clients of each zone with no responding server, or else those that were just lost.

        If the zone had the leader, Nomad lists its dead clients as ready for five minutes.
        """
        return {zone: self._ready.get(zone) or self._just_lost.get(zone, []) for zone in self._servers.dark_zones()}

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
        if nodes is not self._nodes or self._occupied != self.signs.occupied:
            self._take(nodes, now)
        self._doubt_reported(now)
        zones = self._zones(now)
        self._sign(zones, now)
        # The servers' zones are unknown if the token may not read the agents.
        self._ledger.judge({alerts.ZONE_DOWN: [*self._zones_back(), *zones] if self._servers.known else None}, now)
        # A zone's page covers its clients, and an agent that is also a server is reported as a server.
        covered = self._ledger.notified(alerts.ZONE_DOWN)
        if self._ledger.thresholds.is_enabled(alerts.ZONE_DOWN):
            covered |= {each.subject for each in zones if each.may_open}
        known, gone = self._servers.known, self._servers.quorum.gone
        servers = {known[name].member.rpartition(".")[0] for name in gone & known.keys()}
        alone = [each for each in self.missing if (each.zone,) not in covered and each.name not in servers]
        self._ledger.judge({alerts.MANY_CLIENTS_DOWN: self._many(alone, now)}, now)
        self._ledger.judge({alerts.CLIENT_DOWN: [*self._back(nodes), *self._single(alone, now)]}, now)

    def _take(self, nodes: NodeCounts, now: float) -> None:
        working = {each.node_id for each in nodes.clients if each.status == "ready"}
        self.doubted = {node_id: since for node_id, since in self.doubted.items() if node_id in working}
        self._unreachable &= self.doubted.keys()
        is_first = not (self.known or self._first_listed_at)
        joined_at, self._first_listed_at = (now - FIRST_AGE_SECONDS, now) if is_first else (now, self._first_listed_at)
        before, cordoned, self._occupied = self.known, {}, self.signs.occupied
        self._seen_lost = {node for node, each in before.items() if each.lost_at is not None}
        self._nodes, self.known, self._ready, self._alive, lost = nodes, {}, {}, 0, []
        for client in nodes.clients:
            node, is_unreachable = client.node_id, client.node_id in self._unreachable
            known = before.get(node) or KnownClient(joined_at, lost_at=0.0)
            if client.status not in GONE and not is_unreachable:
                self.known[node], self._alive = KnownClient(known.joined_at), self._alive + 1
                if client.takes_work:
                    self._ready.setdefault(client.zone, []).append(node)
                continue
            lost_at = now if known.lost_at is None else known.lost_at
            if not client.is_eligible and (known.lost_at is None or node in self.signs.cordoned):
                cordoned[node] = lost_at
            is_cordoned = not client.is_eligible and (known.is_cordoned or node in self._occupied)
            self.known[node] = replace(known, lost_at=lost_at, is_unreachable=is_unreachable, is_cordoned=is_cordoned)
            # Without the time of a loss, only a newer client of the same name shows that the client was replaced.
            if is_cordoned or (client.is_eligible and (lost_at or (client.name, node) in nodes.down)):
                lost.append(client)
        lost.sort(key=self._lost_at, reverse=True)
        self._find_replacements(lost, nodes.clients)
        self.missing = [each for each in lost if not self.known[each.node_id].replaced_by]
        self.replaced = {self._subject(each) for each in lost[:CLIENTS_MAX] if self.known[each.node_id].replaced_by}
        self.signs.ready = nodes.ready
        self.signs.missing = {each.node_id for each in self.missing if each.pool not in self.elastic_pools}
        self.signs.expected = {*self.signs.missing, *(node for zone in self._ready.values() for node in zone)}
        self.signs.cordoned = {node: at for node, at in cordoned.items() if now - at <= CAUSE_SECONDS}
        self.signs.unreachable = self._unreachable_since()
        self.signs.gone = {node: each.lost_at for node, each in self.known.items() if each.lost_at is not None}
        self.signs.names = {each.node_id: each.name for each in nodes.clients}
        self.signs.drivers = {each[1:3] for each in nodes.unhealthy_drivers}

    def _doubt_reported(self, now: float) -> None:
        """Probe the clients of a peer's record that Nomad lists as ready. The peer may have seen an election."""
        reported = {each.argument for each in self._ledger.open(alerts.CLIENT_DOWN).values()}
        reported.update(*(each.basis.names for each in self._ledger.open(alerts.MANY_CLIENTS_DOWN).values()))
        new = [node for node in reported - self._reported if node in self.known and self.known[node].lost_at is None]
        self.doubted |= dict.fromkeys(set(new) - self._seen_lost - self.doubted.keys(), now)
        self._reported = reported

    def _unreachable_since(self) -> dict[str, float]:
        return {node: (self.known[node].lost_at or 0.0) - HEARTBEAT_SECONDS for node in self._unreachable}

    def _sign(self, zones: list[Finding], now: float) -> None:
        """Assign a cause to each lost client. A zone outage remains the cause even after the zone's servers return."""
        lost = {node: each for node, each in self.signs.lost.items() if now - each.since <= OUTAGE_SECONDS}
        fresh = {each.node_id: at for each in self.missing if now - (at := self._lost_at(each)) <= CAUSE_SECONDS}
        answers = {each.answers for each in self._visits(fresh)} - {None}
        kind = CauseKind.CUT if answers == {True} else CauseKind.CLIENTS
        names = [each.name for each in self.missing if each.node_id in fresh]
        cause = Cause(kind, named_clients(names), clients=len(names))
        for node, at in fresh.items():
            if node not in lost or lost[node].kind is not CauseKind.ZONE or at - lost[node].since > CAUSE_SECONDS:
                lost[node] = cause._replace(since=at)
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
        """A new client replaces one lost client of its name or its node pool. *lost* has the latest loss first."""
        if not lost:
            return
        pools: dict[str, list[tuple[float, str]]] = {}
        names: dict[str, list[tuple[float, str]]] = {}
        for each in sorted(clients, key=lambda each: self.known[each.node_id].joined_at):
            if self.known[each.node_id].lost_at is None:
                names.setdefault(each.name, []).append((self.known[each.node_id].joined_at, each.node_id))
            if each.takes_work and each.node_id not in self._unreachable:
                pools.setdefault(each.pool, []).append((self.known[each.node_id].joined_at, each.node_id))
        used_at = {self.known[each.node_id].replaced_by: self._lost_at(each) for each in reversed(lost)}
        for client in lost:
            known, lost_at = self.known[client.node_id], self._lost_at(client)
            earliest = max(known.joined_at + YOUNGER_SECONDS, lost_at - AHEAD_SECONDS), ""
            kin = names.get(client.name, []), pools.get(client.pool, [])
            younger = (new for each in kin for _, new in each[bisect_left(each, earliest) :])
            # A new client can count as a replacement again if the last client that it replaced was lost much earlier.
            free = (new for new in younger if new not in used_at or used_at[new] < lost_at - OUTAGE_SECONDS)
            if not known.replaced_by and (found := next(free, "")):
                self.known[client.node_id], used_at[found] = replace(known, replaced_by=found), lost_at
                log.info("a lost client counts as replaced, and raises no alert client=%r by=%s", client.name, found)

    def _zones(self, now: float) -> list[Finding]:
        found, dark = [], self._servers.dark_zones()
        if not self._servers.quorum.having(*RUNNING):
            # This process may be cut off. Its connections to the servers then come back one by one.
            self._ledger.restart_wait(alerts.ZONE_DOWN)
        paged = {
            zone: each.shared.since for (zone,), each in self._ledger.open(alerts.ZONE_DOWN).items() if each.shared
        }
        before, self._dark_since = self._dark_since | paged, {}
        recent = [each for each in self.missing if now - self._lost_at(each) <= STRANDED_SECONDS] if dark else []
        self._just_lost = {zone: [each.node_id for each in recent if each.zone == zone] for zone in dark}
        for zone, servers in dark.items():
            is_reached = self.reached.get(zone)
            if not self._ready.get(zone):
                is_reached = bool(is_reached and self._just_lost[zone])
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

    def _zones_back(self) -> Iterator[Judgement]:
        """Clear each zone in which a server or a client answers, or whose servers have all been removed."""
        servers, dark = self._servers, self._servers.dark_zones()
        zones = {each.zone for each in servers.known.values() if not each.has_left}
        for subject in self._ledger.open(alerts.ZONE_DOWN):
            zone = subject[0]
            if zone in zones and (zone not in dark or (self._ready.get(zone) and self.reached.get(zone))):
                yield Clear(subject)
            elif zone not in zones and servers.quorum.answers.keys() <= servers.known.keys():
                yield Clear(subject, Ending.REMOVED)

    def _many(self, alone: list[ListedClient], now: float) -> list[Judgement]:
        alert, thresholds = alerts.MANY_CLIENTS_DOWN, self._ledger.thresholds
        record = self._ledger.open(alert).get(())
        # When a zone partly recovers, this alert takes over the clients that are still down.
        earlier = [record] if record else []
        earlier += self._ledger.ended(alerts.ZONE_DOWN, (record.opened_at if record else now) - OUTAGE_SECONDS)
        start, lost = min((each.opened_at for each in earlier), default=now), []
        counted_before = set(record.basis.names if record else ())
        for client in self.missing if record else alone:
            if self._lost_at(client) and self._lost_at(client) >= start - OUTAGE_SECONDS:
                start = min(start, self._lost_at(client))
                lost.append(client)
            # A process without state does not know when the clients of a peer's record were lost.
            elif record and (client.node_id in counted_before or not (counted_before or self._lost_at(client))):
                lost.append(client)
        unlisted = counted_before - self.known.keys()
        if not self._are_many(len(lost)):
            return [*self._many_ended(record, len(lost), len(unlisted))] if record else []
        basis = Basis(tuple(sorted(unlisted.union(each.node_id for each in lost))))
        cause = f"Nomad lost {len(lost)} of {self._alive + len(lost)} clients: {listed(each.name for each in lost)}."
        if self._unreachable:
            cause += " After an election, Nomad lists lost clients as ready for five minutes."
        origin, visits = self.signs.lost.get(lost[0].node_id), self._visits([each.node_id for each in lost])
        if origin and origin.kind is CauseKind.CUT:
            cause += " Their agents still run, but do not reach the servers."
        if origin and origin.kind is CauseKind.ZONE:
            origin = None  # The zone is partly back.
        is_new = self.signs.visits is not None and now - self._lost_at(lost[0]) < VISIT_SECONDS
        may_open = not (is_new and len(visits) < thresholds.number(alert, "clients"))
        jobs, age = _jobs(visits), self._age(lost[0], now)
        return [Finding((), cause, origin=origin, age_seconds=age, may_open=may_open, jobs=jobs, basis=basis)]

    def _are_many(self, lost: int) -> bool:
        least, share = (self._ledger.thresholds.number(alerts.MANY_CLIENTS_DOWN, each) for each in ("clients", "share"))
        return lost >= least and lost / (self._alive + lost) >= share

    def _many_ended(self, record: Record, lost: int, unlisted: int) -> Iterator[Judgement]:
        """Judge a record whose listed clients are few. A client that Nomad dropped counts until a new one joins."""
        used = {*record.basis.names, *(each.replaced_by for each in self.known.values())}
        # The clients of the first list have no known age.
        since = max([record.opened_at, self._first_listed_at])
        joined = sum(
            each.lost_at is None and each.joined_at > since and node not in used for node, each in self.known.items()
        )
        lost += max(0, unlisted - joined)
        if self._are_many(lost) or not (self.known or record.basis.names):
            yield Gone()
        elif not self._are_many(lost + len((self.doubted.keys() - self._unreachable).intersection(record.basis.names))):
            ends = {self._ending(node) if node in self.known else Ending.REPLACED for node in record.basis.names}
            yield Clear((), next((each for each in Ending if each in ends), Ending.RECOVERED))

    def _back(self, nodes: NodeCounts) -> Iterator[Judgement]:
        """Judge the clients with an open record that are not missing."""
        records = self._ledger.open(alerts.CLIENT_DOWN)
        missing = {self._subject(each) for each in self.missing} if records else set()
        if not records or (records.keys() <= missing and not self.elastic_pools):
            return
        clients = {self._subject(each): each for each in nodes.clients}
        for subject, record in records.items():
            client = clients.get(subject)
            if client is not None and client.pool in self.elastic_pools:
                yield Clear(subject, Ending.TURNED_OFF)
            elif subject in missing or record.argument in self.doubted:
                continue
            elif record.argument in self.known:
                yield Clear(subject, self._ending(record.argument) or Ending.REMOVED)
            else:
                yield Gone(subject) if client is None else Clear(subject, Ending.REPLACED)

    def _ending(self, node: str) -> Ending | None:
        """Return why a listed client is not missing, or None if it is missing."""
        known = self.known[node]
        if known.lost_at is None:
            return Ending.RECOVERED
        return Ending.REPLACED if known.replaced_by else None if node in self.signs.missing else Ending.REMOVED

    def _state_of(self, client: ListedClient) -> str:
        if client.status == "ready":
            return "No server reaches the client."
        state = f"Nomad lists the client as {client.status}."
        if any(visit.answers for visit in self._visits([client.node_id])):
            return (
                f"{state} Its agent still ran then, so its log shows whether the servers are unreachable or refuse it."
            )
        return state

    def _single(self, alone: list[ListedClient], now: float) -> list[Finding]:
        warned = self._ledger.open(alerts.CLIENT_DOWN)
        clients = [each for each in self.missing if self._subject(each) in warned]
        if not self._ledger.notified(alerts.MANY_CLIENTS_DOWN):
            clients += [each for each in alone if self._subject(each) not in warned]
        return [
            Finding(
                self._subject(each),
                self._state_of(each),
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
