"""Evaluates clients and zones from Nomad's node list. A client that Nomad lists as ready is not down.

The exception is an election, after which Nomad lists dead clients as ready for five minutes. Each client is then
unconfirmed (`doubted`) until it responds to a server or to this process.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind, counted, named_clients
from telemetry.alerting.evidence import ClusterEvidence, LossReport
from telemetry.alerting.lifecycle import GAP_SECONDS
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending, Subject, listed
from telemetry.alerting.results import Clear, Finding, Gone, Result
from telemetry.alerting.shared_causes import CAUSE_SECONDS
from telemetry.alerting.store import AlertStore
from telemetry.cluster import client_texts, shared_ids
from telemetry.cluster.known_clients import OUTAGE_SECONDS, KnownClient
from telemetry.cluster.quorum import RUNNING
from telemetry.cluster.replacements import with_new_id, with_replacements
from telemetry.cluster.servers import ServerEvaluator
from telemetry.nomad.bodies import GONE, ListedClient, NodeCounts

HEARTBEAT_SECONDS = 20.0
"""The least time from a client's last heartbeat until Nomad marks it down."""
TOGETHER_SECONDS = 15.0
"""Extra wait before the alert about a single client, in case more clients follow.

Nomad marks clients that died together as down up to 20 s apart.
"""
FIRST_AGE_SECONDS = 8.0
"""The assumed age of the clients in the first list. They are usually old, but a new cluster may still be starting."""
RECONNECT_SECONDS = 90.0
"""How long to wait for an unconfirmed client if a firewall may block direct probes.

The client must then respond through a server, and it can take 40 s to give up on a hung server.
"""
LISTED_SECONDS = 360.0
"""A client that Nomad still lists as ready after this long sends heartbeats, even if there was an election."""
STRANDED_SECONDS = 30.0
"""How long after its loss a client that answers still shows that its zone is up. It may be waiting for a hung server."""
DOUBTED_MAX = 500
"""Maximum clients probed after an election."""
VISIT_SECONDS = 3.0
"""How long NomadManyClientsDown waits to learn the clients' jobs and whether their agents still run."""
CLIENTS_MAX = 1_000
"""Maximum clients that get an individual warning. This bounds the number of series."""

_ALERTS = (alerts.ZONE_DOWN, alerts.MANY_CLIENTS_DOWN, alerts.CLIENT_DOWN, alerts.CLIENT_ID_SHARED)


class _NamedClients(NamedTuple):
    """The last result of `by_subject`, with its inputs. Several readers ask every second."""

    nodes: NodeCounts
    hosts: Mapping[str, str]
    clients: Mapping[Subject, ListedClient]


class ClientEvaluator:
    """The evaluator of a region's clients. *known* is by node ID."""

    def __init__(
        self, alert_store: AlertStore, servers: ServerEvaluator, known: Mapping[str, KnownClient] | None = None
    ) -> None:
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
        self.evidence = ClusterEvidence(unreachable=self._unreachable_since())
        self.term = servers.term
        """The Raft term of the last node list. It is stored, so that a stop just after an election hides no dead client."""
        self._occupied: Collection[str] = ()
        self._alive = 0
        self._reported: set[str] = set()
        self._seen_lost: set[str] = set()
        """The clients that were lost in the node list before the present one."""
        self._first_listed_at = 0.0
        self._dark_since: dict[str, float] = {}
        self._alert_store = alert_store
        self._servers = servers
        self._nodes: NodeCounts | None = None
        self._named: _NamedClients | None = None
        self._ready: dict[str, list[str]] = {}
        self._shared_ids: list[Finding] = []
        self._just_lost: dict[str, list[str]] = {}
        self.missing: list[ListedClient] = []
        """The lost clients that are not `replaced`, the latest loss first."""
        self.replaced: set[Subject] = set()
        """The target names of the lost clients that have a replacement, and need no warning."""

    def stored(self) -> dict[str, KnownClient]:
        """Return the state to keep. A restart after an election must not end the search for the clients that died."""
        return {node: replace(client, doubted_at=self.doubted.get(node)) for node, client in self.known.items()}

    def by_subject(self, nodes: NodeCounts) -> Mapping[Subject, ListedClient]:
        """Return the clients by their name in alerts. Of several with one name, the last to change counts."""
        named, hosts = self._named, self.hosts
        if named is None or named.nodes is not nodes or named.hosts is not hosts:
            ordered = sorted(nodes.clients, key=lambda client: (client.status not in GONE, client.modified_index))
            named = self._named = _NamedClients(nodes, hosts, {self._subject(client): client for client in ordered})
        return named.clients

    def suspects(self) -> dict[str, list[str]]:
        """Return the ready clients of each zone with no responding server, or else those that were just lost.

        If the zone had the leader, Nomad lists its dead clients as ready for five minutes.
        """
        return {zone: self._ready.get(zone) or self._just_lost.get(zone, []) for zone in self._servers.dark_zones()}

    def asked(self, reached: Mapping[str, bool | None], now: float, *, has_route: bool) -> None:
        """Record which unconfirmed clients responded. *has_route* means that this process reaches another client.

        About a client that cannot be asked, Nomad's list is believed again after `LISTED_SECONDS`.
        """
        wait = HEARTBEAT_SECONDS if has_route else RECONNECT_SECONDS
        unasked = {node for node, answer in reached.items() if answer is None} - self._unreachable
        self.doubted = {
            node: since
            for node, since in self.doubted.items()
            if not reached.get(node) and not (node in unasked and now - since >= LISTED_SECONDS)
        }
        self._unreachable |= {
            each for each, since in self.doubted.items() if reached.get(each) is False and now - since >= wait
        }
        self._nodes = None

    def evaluate(self, nodes: NodeCounts | None, now: float) -> None:
        """Evaluate the client and zone alerts. *nodes* is None if there is no current node list."""
        if nodes is None:
            self._alert_store.evaluate(dict.fromkeys(_ALERTS), now)
            return
        if self.term != self._servers.term:  # A start without state may follow an election too.
            self.doubted |= dict.fromkeys(nodes.ready[:DOUBTED_MAX], now)
        self.term = self._servers.term
        if nodes is not self._nodes or self._occupied != self.evidence.occupied:
            self._take(nodes, now)
        self._doubt_reported(now)
        zones = self._zones(now)
        self._assign_causes(zones, now)
        # The servers' zones are unknown if the token may not read the agents.
        knows_zones = self._servers.knows_servers and bool(self._servers.known)
        self._alert_store.evaluate({alerts.ZONE_DOWN: [*self._zones_back(), *zones] if knows_zones else None}, now)
        # A zone's page covers its clients, and an agent that is also a server is reported as a server.
        covered = self._alert_store.notified(alerts.ZONE_DOWN)
        if self._alert_store.thresholds.is_enabled(alerts.ZONE_DOWN):
            covered |= {each.subject for each in zones if each.may_open}
        known, gone = self._servers.known, self._servers.quorum.gone
        servers = {known[name].member.rpartition(".")[0] for name in gone & known.keys()}
        alone = [each for each in self.missing if (each.zone,) not in covered and each.name not in servers]
        many = self._many(alone, now)
        self.evidence.many_lost = next((result for result in many if isinstance(result, Finding)), None)
        self._alert_store.evaluate({alerts.MANY_CLIENTS_DOWN: many}, now)
        self._alert_store.evaluate({alerts.CLIENT_DOWN: [*self._back(nodes), *self._single(alone, now)]}, now)
        ends = shared_ids.ends(self._alert_store.open(alerts.CLIENT_ID_SHARED), nodes.clients)
        self._alert_store.evaluate({alerts.CLIENT_ID_SHARED: [*ends, *self._shared_ids]}, now)

    def _take(self, nodes: NodeCounts, now: float) -> None:
        """Update what is known about each client from a new node list."""
        self._nodes = nodes
        self._occupied = self.evidence.occupied
        listed_as_ready = {client.node_id for client in nodes.clients if client.status == "ready"}
        self.doubted = {node: since for node, since in self.doubted.items() if node in listed_as_ready}
        self._unreachable &= self.doubted.keys()

        before = self.known
        self._seen_lost = {node for node, known in before.items() if known.lost_at is not None}
        newcomer = self._newcomer(now)
        live_names = shared_ids.live_names(nodes.clients)
        updated = {}
        for client in nodes.clients:
            known = self._updated(before.get(client.node_id, newcomer), client, now)
            updated[client.node_id] = shared_ids.with_machine(known, client, live_names, now)
        self.known = updated
        self._shared_ids = shared_ids.findings(self.known)[:CLIENTS_MAX]
        self._count_alive(nodes)
        self._find_missing(nodes)
        self.evidence.cordoned = self._just_cordoned(nodes, before, now)
        self._share_evidence(nodes)

    def _newcomer(self, now: float) -> KnownClient:
        """Return the state of a client that has not been listed before."""
        if self.known or self._first_listed_at:
            return KnownClient(joined_at=now, lost_at=0.0)
        self._first_listed_at = now
        return KnownClient(joined_at=now - FIRST_AGE_SECONDS, lost_at=0.0)

    def _updated(self, known: KnownClient, client: ListedClient, now: float) -> KnownClient:
        is_unreachable = client.node_id in self._unreachable
        if client.status not in GONE and not is_unreachable:
            return KnownClient(known.joined_at, machines=known.machines, shared_at=known.shared_at)
        return replace(
            known,
            lost_at=now if known.lost_at is None else known.lost_at,
            is_unreachable=is_unreachable,
            is_cordoned=not client.is_eligible and (known.is_cordoned or client.node_id in self._occupied),
        )

    def _count_alive(self, nodes: NodeCounts) -> None:
        alive = [client for client in nodes.clients if self.known[client.node_id].lost_at is None]
        self._alive = len(alive)
        self._ready = {}
        for client in alive:
            if client.takes_work:
                self._ready.setdefault(client.zone, []).append(client.node_id)

    def _find_missing(self, nodes: NodeCounts) -> None:
        """Divide the lost clients into those that are missing and those that have been replaced."""
        lost = [client for client in nodes.clients if self._counts_as_lost(client, nodes)]
        lost.sort(key=self._lost_at, reverse=True)
        self.known = with_replacements(self.known, lost, nodes.clients, self._paged(lost))
        self.missing = [each for each in lost if not self._is_replaced(each)]
        self.replaced = {self._subject(each) for each in lost[:CLIENTS_MAX] if self._is_replaced(each)}
        self.replaced -= {self._subject(each) for each in self.missing}  # A replacement of the same name has died too.

    def _paged(self, lost: list[ListedClient]) -> set[str]:
        """Return the IDs of the *lost* clients that an open page reports."""
        zones = self._alert_store.notified(alerts.ZONE_DOWN)
        paged = {client.node_id for client in lost if (client.zone,) in zones}
        if self._alert_store.thresholds.is_enabled(alerts.MANY_CLIENTS_DOWN):
            for record in self._alert_store.open(alerts.MANY_CLIENTS_DOWN).values():
                paged.update(record.evidence.names)
        return paged

    def _is_replaced(self, client: ListedClient) -> bool:
        known = self.known[client.node_id]
        return bool(known.replaced_by) and (not known.needs_warning or client.pool in self.elastic_pools)

    def _counts_as_lost(self, client: ListedClient, nodes: NodeCounts) -> bool:
        """An ineligible client was taken out on purpose, unless it still ran allocations."""
        known = self.known[client.node_id]
        if known.lost_at is None:
            return False
        if not client.is_eligible:
            return known.is_cordoned
        # Without the time of a loss, only a newer client of the same name shows that the client was replaced.
        return bool(known.lost_at) or (client.name, client.node_id) in nodes.down

    def _just_cordoned(self, nodes: NodeCounts, before: Mapping[str, KnownClient], now: float) -> dict[str, float]:
        """Return the ineligible clients that have just been lost, each with the time."""
        found = {}
        for client in nodes.clients:
            node = client.node_id
            lost_at = self.known[node].lost_at
            if client.is_eligible or lost_at is None or now - lost_at > CAUSE_SECONDS:
                continue
            was_alive = node in before and before[node].lost_at is None
            if was_alive or node in self.evidence.cordoned:
                found[node] = lost_at
        return found

    def _share_evidence(self, nodes: NodeCounts) -> None:
        """Give the evaluators of jobs what they need to know about the clients."""
        evidence = self.evidence
        evidence.ready = nodes.ready
        evidence.missing = {client.node_id for client in self.missing if client.pool not in self.elastic_pools}
        evidence.expected = {*evidence.missing, *(node for zone in self._ready.values() for node in zone)}
        evidence.unreachable = self._unreachable_since()
        evidence.gone = {node: known.lost_at for node, known in self.known.items() if known.lost_at is not None}
        evidence.disconnected = [client.node_id for client in nodes.clients if client.status == "disconnected"]
        evidence.with_new_id = set(with_new_id(self.known, nodes.clients))
        evidence.names = {client.node_id: client.name for client in nodes.clients}
        evidence.versions = {client.node_id: client.version for client in nodes.clients}
        evidence.drivers = {(node, driver) for _, node, driver, _ in nodes.unhealthy_drivers}

    def _doubt_reported(self, now: float) -> None:
        """Probe the clients of a peer's record that Nomad lists as ready. The peer may have seen an election."""
        reported = {each.argument for each in self._alert_store.open(alerts.CLIENT_DOWN).values()}
        reported.update(*(each.evidence.names for each in self._alert_store.open(alerts.MANY_CLIENTS_DOWN).values()))
        new = [node for node in reported - self._reported if node in self.known and self.known[node].lost_at is None]
        self.doubted |= dict.fromkeys(set(new) - self._seen_lost - self.doubted.keys(), now)
        self._reported = reported

    def _unreachable_since(self) -> dict[str, float]:
        return {node: (self.known[node].lost_at or 0.0) - HEARTBEAT_SECONDS for node in self._unreachable}

    def _assign_causes(self, zones: list[Finding], now: float) -> None:
        """Assign a cause to each lost client. A zone outage remains the cause even after the zone's servers return."""
        lost = {node: each for node, each in self.evidence.lost.items() if now - each.since <= OUTAGE_SECONDS}
        fresh = {each.node_id: at for each in self.missing if now - (at := self._lost_at(each)) <= CAUSE_SECONDS}
        answers = {each.answers for each in self._visits(fresh)} - {None}
        kind = CauseKind.CUT if answers == {True} else CauseKind.CLIENTS
        names = [each.name for each in self.missing if each.node_id in fresh]
        cause = Cause(kind, named_clients(names), clients=len(names))
        for node, at in fresh.items():
            if node not in lost or lost[node].kind is not CauseKind.ZONE or at - lost[node].since > CAUSE_SECONDS:
                lost[node] = cause._replace(since=at)
        for zone in zones:
            if zone.cause and zone.may_open:
                lost |= dict.fromkeys(self._gone_in(zone.cause.name, now), zone.cause)
        self.evidence.lost = lost

    def _gone_in(self, zone: str, now: float) -> list[str]:
        lost = (each for each in self.missing if each.zone == zone and now - self._lost_at(each) <= OUTAGE_SECONDS)
        return [*self._ready.get(zone, ()), *(each.node_id for each in lost)]

    def _visits(self, nodes: Collection[str]) -> list[LossReport]:
        """Return the investigation results for the current loss of *nodes*."""
        visits, lost = self.evidence.visits or {}, self.evidence.lost
        return [
            visits[each] for each in nodes if each in visits and each in lost and visits[each].of == lost[each].since
        ]

    def _zones(self, now: float) -> list[Finding]:
        found, dark = [], self._servers.dark_zones()
        if not self._servers.quorum.having(*RUNNING):
            # This process may be cut off. Its connections to the servers then come back one by one.
            self._alert_store.restart_pending(alerts.ZONE_DOWN)
        paged = {
            zone: each.shared_incident.since
            for (zone,), each in self._alert_store.open(alerts.ZONE_DOWN).items()
            if each.shared_incident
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
                cause = Cause(
                    CauseKind.ZONE, zone, since, f"{counted(len(servers), 'server')}, {counted(len(gone), 'client')}"
                )
                text = f"Servers that do not answer: {listed(servers)}. Unreachable clients: {len(gone)}."
                jobs = _jobs(self._visits(gone))
                found.append(Finding((zone,), text, cause=cause, may_open=is_proven, jobs=jobs))
        return found

    def _zones_back(self) -> Iterator[Result]:
        """Clear each zone in which a server or a client answers, or whose servers have all been removed."""
        servers, dark = self._servers, self._servers.dark_zones()
        zones = {each.zone for each in servers.known.values() if not each.has_left}
        for subject in self._alert_store.open(alerts.ZONE_DOWN):
            zone = subject[0]
            if zone in zones and (zone not in dark or (self._ready.get(zone) and self.reached.get(zone))):
                yield Clear(subject)
            elif zone not in zones and servers.quorum.answers.keys() <= servers.known.keys():
                yield Clear(subject, Ending.REMOVED)

    def _many(self, alone: list[ListedClient], now: float) -> list[Result]:
        alert, thresholds = alerts.MANY_CLIENTS_DOWN, self._alert_store.thresholds
        record = self._alert_store.open(alert).get(())
        # When a zone partly recovers, this alert takes over the clients that are still down.
        earlier = [record] if record else []
        earlier += self._alert_store.ended(alerts.ZONE_DOWN, (record.opened_at if record else now) - OUTAGE_SECONDS)
        start, lost = min((each.opened_at for each in earlier), default=now), []
        counted_before = set(record.evidence.names if record else ())
        for client in self.missing if record else alone:
            if self.known[client.node_id].replaced_by:
                continue
            if self._lost_at(client) and self._lost_at(client) >= start - OUTAGE_SECONDS:
                start = min(start, self._lost_at(client))
                lost.append(client)
            # A process without state does not know when the clients of a peer's record were lost.
            elif record and (client.node_id in counted_before or not (counted_before or self._lost_at(client))):
                lost.append(client)
        unlisted = {node for node in counted_before if node not in self.known}
        if not self._are_many(len(lost)):
            return [*self._many_ended(record, len(lost), len(unlisted))] if record else []
        evidence = AlertEvidence(tuple(sorted(unlisted.union(each.node_id for each in lost))))
        text = f"Nomad lost {len(lost)} of {self._alive + len(lost)} clients: {listed(each.name for each in lost)}."
        if self._unreachable:
            text += " After an election, Nomad lists lost clients as ready for five minutes."
        cause, visits = self.evidence.lost.get(lost[0].node_id), self._visits([each.node_id for each in lost])
        if cause and cause.kind is CauseKind.CUT:
            text += " Their agents still run, but do not reach the servers."
        if cause and cause.kind is CauseKind.ZONE:
            cause = None  # The zone is partly back.
        is_new = self.evidence.visits is not None and now - self._lost_at(lost[0]) < VISIT_SECONDS
        may_open = not (is_new and len(visits) < thresholds.number(alert, "clients"))
        jobs, age = _jobs(visits), self._age(lost[0], now)
        by_name = {client.name: visit for client in lost for visit in self._visits([client.node_id])}
        brief = client_texts.brief_of_many(by_name, [client.name for client in lost], text)
        return [
            Finding(
                (), text, cause=cause, age_seconds=age, may_open=may_open, jobs=jobs, evidence=evidence, brief=brief
            )
        ]

    def _are_many(self, lost: int) -> bool:
        least, share = (
            self._alert_store.thresholds.number(alerts.MANY_CLIENTS_DOWN, each) for each in ("clients", "share")
        )
        return lost >= least and lost / (self._alive + lost) >= share

    def _many_ended(self, record: AlertRecord, lost: int, unlisted: int) -> Iterator[Result]:
        """Evaluate a record whose listed clients are few. A client that Nomad dropped counts until a new one joins."""
        used = {*record.evidence.names, *(each.replaced_by for each in self.known.values())}
        # The clients of the first list have no known age.
        since = max([record.opened_at, self._first_listed_at])
        joined = sum(
            each.lost_at is None and each.joined_at > since and node not in used for node, each in self.known.items()
        )
        lost += max(0, unlisted - joined)
        if self._are_many(lost) or not (self.known or record.evidence.names):
            yield Gone()
        elif not self._are_many(
            lost + len((self.doubted.keys() - self._unreachable).intersection(record.evidence.names))
        ):
            ends = {self._ending(node) if node in self.known else Ending.REPLACED for node in record.evidence.names}
            yield Clear((), next((each for each in Ending if each in ends), Ending.RECOVERED))

    def _back(self, nodes: NodeCounts) -> Iterator[Result]:
        """Evaluate the clients with an open record that are not missing."""
        records = self._alert_store.open(alerts.CLIENT_DOWN)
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
            elif record.argument in self.known and len(self.known[record.argument].machines) > 1 and client is None:
                yield Clear(subject, Ending.REPLACED)  # Another machine has taken its ID.
            elif record.argument in self.known:
                yield Clear(subject, self._ending(record.argument) or Ending.REMOVED)
            elif client is not None or record.has_newcomer:
                yield Clear(subject, Ending.REPLACED)
            else:
                yield Gone(subject)

    def _ending(self, node: str) -> Ending | None:
        """Return why a listed client is not missing, or None if it is missing."""
        known = self.known[node]
        if known.lost_at is None:
            return Ending.RECOVERED
        return Ending.REPLACED if known.replaced_by else None if node in self.evidence.missing else Ending.REMOVED

    def _finding(self, client: ListedClient, now: float) -> Finding:
        subject = self._subject(client)
        state = (
            "No server reaches the client."
            if client.status == "ready"
            else f"Nomad lists the client as {client.status}."
        )
        newcomer = self.known[client.node_id].replaced_by
        if newcomer in self.evidence.names:
            state += f" Client {self.evidence.names[newcomer]} is new in its node pool, but may not be a replacement."
        visit = next(iter(self._visits([client.node_id])), None)
        brief = client_texts.brief_of_one(subject[0], visit, state)
        return Finding(
            subject,
            f"{brief.cause} {state}".strip(),
            client.node_id,
            cause=self.evidence.lost.get(client.node_id),
            age_seconds=self._age(client, now),
            extra_for_seconds=TOGETHER_SECONDS,
            zone=client.zone,
            evidence=AlertEvidence(names=(newcomer,) if newcomer else ()),
            brief=brief,
        )

    def _single(self, alone: list[ListedClient], now: float) -> list[Finding]:
        warned = self._alert_store.open(alerts.CLIENT_DOWN)
        clients = [each for each in self.missing if self._subject(each) in warned]
        if not self._alert_store.notified(alerts.MANY_CLIENTS_DOWN):
            clients += [each for each in alone if self._subject(each) not in warned]
        watched = [client for client in clients if client.pool not in self.elastic_pools]
        return [self._finding(client, now) for client in watched[:CLIENTS_MAX]]

    def _subject(self, client: ListedClient) -> Subject:
        """Return the name under which Prometheus scrapes *client*, because silences and the fall-back use that name."""
        names = [] if client.name in self.hosts else [name for name, host in self.hosts.items() if host == client.host]
        return (names[0] if len(names) == 1 else client.name,)

    def _age(self, client: ListedClient, now: float) -> float:
        """Return the initial age of a finding: the heartbeat timeout for a client that was just lost, or else 0.

        A client that is still missing when a page resolves may be starting, so it gets the full `for`.
        """
        return HEARTBEAT_SECONDS if now - self._lost_at(client) <= GAP_SECONDS else 0.0

    def _lost_at(self, client: ListedClient) -> float:
        return self.known[client.node_id].lost_at or 0.0


def _jobs(visits: list[LossReport]) -> set[Subject]:
    """Return the jobs of all *visits*. Clients that were lost together share one set of jobs."""
    return {job for jobs in {each.jobs for each in visits} for job in jobs}
