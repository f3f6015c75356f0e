"""The latest responses from Nomad, each with its source and time. Readers write them; evaluators and scrapes read them.

`RegionState` has no clock. Callers pass *now* in monotonic seconds, and *wall* in Unix seconds for alert records.
"""

import dataclasses
import math
import threading
from collections import deque
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import Subject
from telemetry.alerting.results import Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.apis.certificate import Validity
from telemetry.catalogue import conditions as condition_series
from telemetry.catalogue import exporter, outrider
from telemetry.cluster import conditions, raft, standalone
from telemetry.cluster.clients import ClientEvaluator
from telemetry.cluster.connections import NewConnections
from telemetry.cluster.figures import FIGURES
from telemetry.cluster.identity import ClusterIdentity, JobAccess
from telemetry.cluster.quorum import GONE, RUNNING
from telemetry.cluster.servers import ServerEvaluator, ServerEvidence
from telemetry.jobs.unwatched import JobCoverage, ReadAccess, evaluate_unwatched
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.jobs.workload import Workload
from telemetry.metrics.registry import Sampled
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot, Client, ListedClient, NodeCounts, Troubles
from telemetry.nomad.probe_failures import ProbeFailure
from telemetry.nomad.source import OF_EACH_SERVER, OF_THE_CLUSTER, Source
from telemetry.shared.commands import Place
from telemetry.watching.state import own_troubles
from telemetry.watching.state.drivers import Had, with_lost_drivers
from telemetry.watching.state.peer_views import PeerViews
from telemetry.watching.state.reads import ClusterReading, PolledServer, Reads
from telemetry.watching.state.saved_state import SavedState
from telemetry.watching.state.series import (
    Expiry,
    Found,
    ServerView,
    certificate_series,
    cluster_series,
    server_series,
)
from telemetry.watching.state.settings import CLIENTS_ASKED, ExporterSettings
from telemetry.watching.state.sources import ConsulSettings
from telemetry.watching.state.status import RegionStatus, unhealthy_clients
from telemetry.watching.state.verdict_series import VerdictSeries

TASKS = (
    "server",
    "probe",
    "autopilot",
    "lists",
    "jobs",
    "checks",
    "consul",
    "state",
    "conditions",
    "test job",
    "judge",
    "peers",
    "causes",
)
"""The kinds of readers. "server" and "probe" run once per server."""

SHORTAGE_SECONDS = 20.0
"""How long a shortage of descriptors counts after it was last seen. Near the limit, only some requests fail."""


class RegionState:
    """The state that readers and scrapes share."""

    def __init__(self, settings: ExporterSettings, now: float, wall: float = 0.0) -> None:
        self.started_at = wall
        self.cluster_evaluated_at = -math.inf
        self.jobs_evaluated_at = -math.inf
        self._settings = settings
        self._lock = threading.Lock()
        self._started = now
        self._servers: dict[str, PolledServer] = {}
        self._reads: dict[tuple[str, Source], Reads] = {}
        self._cluster: dict[Source, ClusterReading] = {}
        self._read_at: dict[Source, float] = {}
        self._denied: dict[Source, bool] = {}
        """Whether each source was refused when it was last read or refused."""
        self._shown: dict[str, tuple[list[Sampled], float]] = {}
        self.client_expiries: dict[str, Expiry] = {}
        """By node ID. One reader replaces the whole value."""
        self._reported = {each.alert: (list[Result](), -math.inf) for each in FIGURES}
        self._scraped_at = deque([-math.inf, -math.inf], maxlen=2)
        self._keyrings: dict[str, tuple[bool, float]] = {}
        self.left_on_drains: Mapping[str, str] = {}
        """The allocations on each draining client, in words, by node ID."""
        self._failures = dict.fromkeys(TASKS, 0)
        self.workload: Workload | None = None
        """The jobs, once they have been read. They are kept across reloads and while Nomad cannot be read."""
        self.visibility = Visibility()
        self.found_consul: ConsulSettings | None = None
        """The Consul that has listed allocations of this region, if no setting names one."""
        self.troubles = own_troubles.OwnTroubles()
        self._elections = raft.Elections()
        self._shortage = ""
        self._shortage_until = -math.inf
        self._differences = 0
        saved_state = settings.saved_state or SavedState()
        self._stored = saved_state
        self._drivers: Had = saved_state.drivers
        self._listed: tuple[NodeCounts, NodeCounts] | None = None
        """The last node list, before and after adding the lost drivers."""
        self.alert_store = AlertStore(saved_state.records, saved_state.pending)
        self.alert_store.awaits_peer = bool(settings.peers)
        self.peers = PeerViews(wall, has_peers=bool(settings.peers))
        self._server_evaluator = ServerEvaluator(self.alert_store, saved_state.servers, saved_state.term)
        self._identity = ClusterIdentity(self.alert_store, saved_state.signing_keys)
        self._client_evaluator = ClientEvaluator(self.alert_store, self._server_evaluator, saved_state.clients)
        self.evidence = self._client_evaluator.evidence
        self._verdicts = VerdictSeries(self.alert_store, self._server_evaluator, self._client_evaluator)
        self._clients_answer = Answer.UNCLEAR, now
        self._nodes: tuple[NodeCounts, float] | None = None
        self.client_addresses = saved_state.client_addresses
        """The HTTP addresses of a few clients by their ID. They are stored, because a restart may come during an outage."""
        self.watch(settings, now)

    def watch(self, settings: ExporterSettings, now: float) -> None:
        """Switch to the servers in *settings*, keeping the state of those already watched."""
        names = [server.name for server in settings.servers]
        with self._lock:
            self._settings = settings
            self.alert_store.thresholds, self._client_evaluator.elastic_pools = (
                settings.thresholds,
                settings.elastic_pools,
            )
            self._server_evaluator.knows_servers = settings.knows_servers
            self._client_evaluator.hosts = {
                each.name: each.address.rpartition(":")[0].strip("[]") for each in settings.clients
            }
            self._servers = {name: self._servers.get(name) or PolledServer(now) for name in names}
            self._reads = {
                (name, source): self._reads.get((name, source)) or Reads() for name in names for source in Source
            }
            self._cluster = {source: seen for source, seen in self._cluster.items() if seen.server in self._servers}

    def ended(self, server: str, source: Source, now: float, seconds: float, *, failed: bool, denied: bool) -> None:
        """Record a finished read."""
        with self._lock:
            if denied or not failed:
                self._denied[source] = denied
            reads = self._reads.get((server, source))
            if reads is None:
                return
            reads.ended += 1
            reads.failed += failed
            reads.seconds = seconds
            if not failed:
                reads.succeeded_at = self._read_at[source] = now

    def polled(self, server: str, view: ServerView, now: float, *, reachable: bool) -> None:
        """Record the result of polling *server*."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.polled, known.reachable, known.view, known.viewed_at = True, reachable, view, now
                if view.own is not None:
                    self._server_evaluator.viewed(server, view.own)
                    self.visibility.note_term(view.own.term if view.leads else 0)
                    if self._stored.term not in {0, view.own.term}:
                        self.visibility.note_missed_election()

    def probed(self, server: str, answer: Answer, now: float, failure: ProbeFailure | None = None) -> None:
        """Record the response of *server* to the leader probe."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.answer, known.answered_at = answer, now
                known.failure = failure
                if answer not in RUNNING:
                    known.new_connections = NewConnections()

    def new_connections(self, server: str) -> NewConnections | None:
        """Return how *server* has treated new connections, or None if it does not answer the leader probe."""
        with self._lock:
            known = self._servers.get(server)
            return known.new_connections if known is not None and known.answer in RUNNING else None

    def connected(self, server: str, before: NewConnections, after: NewConnections) -> None:
        """Record an attempt to connect to *server*, unless the leader probe has failed in the meantime."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None and known.new_connections is before:
                known.new_connections = after

    @property
    def is_blocked(self) -> bool:
        """Whether some servers run, but none accepts new connections."""
        return self._server_evaluator.quorum.is_blocked

    def note_shortage(self, shortage: str, now: float) -> None:
        """Record why this process cannot open a socket."""
        with self._lock:
            self._shortage = shortage
            self._shortage_until = now + SHORTAGE_SECONDS

    @property
    def shortage(self) -> str:
        """Why this process has lately been unable to open a socket, or ""."""
        return self._shortage

    def clients_probed(self, answer: Answer, now: float) -> None:
        """Record the clients' response to the leader probe."""
        with self._lock:
            self._clients_answer = answer, now

    def needs_clients(self, now: float) -> bool:
        """Whether only clients can tell if there is a leader: no server reports one, and not every server answers."""
        with self._lock:
            answers = list(self._answers(now).values())
            expected = max(self._settings.expected_servers, len(answers))
            is_probed = any(server.answered_at for server in self._servers.values())
        return is_probed and Answer.LEADER not in answers and answers.count(Answer.NO_LEADER) < expected

    def ready_clients(self) -> tuple[str, ...]:
        """Return the IDs of a few ready clients, with extras in case some are also servers."""
        with self._lock:
            return () if self._nodes is None else self._nodes[0].ready[: CLIENTS_ASKED + len(self._servers)]

    def clients(self, now: float) -> Mapping[Subject, ListedClient] | None:
        """Return the clients by their name in alerts, or None without a current node list."""
        with self._lock:
            nodes = self._current_nodes(now)
        return None if nodes is None else self._client_evaluator.by_subject(nodes)

    def suspects(self) -> dict[str, list[str]]:
        """Return the IDs of the ready clients of each zone in which no server answers, while the region has a leader."""
        with self._lock:
            return {} if self._server_evaluator.tolerated is None else self._client_evaluator.suspects()

    def zones_probed(self, reached: dict[str, bool]) -> None:
        """Record whether a client responds in each zone from `suspects`."""
        with self._lock:
            self._client_evaluator.reached = reached

    def doubted(self) -> list[str]:
        """Return the IDs of the clients that have not answered after the last election, while the region has a leader."""
        with self._lock:
            return [] if self._server_evaluator.tolerated is None else list(self._client_evaluator.doubted)

    def doubted_probed(self, reached: dict[str, bool | None], wall: float, *, has_route: bool) -> None:
        """Record which clients from `doubted` respond."""
        with self._lock:
            self._client_evaluator.asked(reached, wall, has_route=has_route)

    def certified(self, server: str, expiry: Expiry | None) -> None:
        """Record the certificate expiry of *server*, or None if it presented no certificate."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.expiry = expiry

    def found(self, server: str, source: Source, found: Found, now: float) -> None:
        """Record the result of reading the cluster-wide *source* from *server*."""
        with self._lock:
            if server in self._servers:
                found = self._with_lost_drivers(found) if isinstance(found, NodeCounts) else found
                self._cluster[source] = ClusterReading(server, found, now)
                if isinstance(found, NodeCounts) and found.is_current:
                    self._nodes = found, now

    def forget(self, source: Source) -> None:
        """Discard the result of *source*, because it is outdated."""
        with self._lock:
            self._cluster.pop(source, None)

    def show(self, topic: str, samples: list[Sampled], until: float = math.inf) -> None:
        """Replace the exported samples of *topic*. They expire at *until*."""
        with self._lock:
            self._shown[topic] = samples, until

    def report(self, alert: AlertDefinition, results: list[Result], until: float) -> None:
        """Store what a reader says about *alert*. It expires at *until*."""
        with self._lock:
            self._reported[alert] = results, until

    def scraped(self, now: float) -> None:
        """Record a request for the series."""
        with self._lock:
            self._scraped_at.append(now)

    def is_scraped_since(self, since: float) -> bool:
        """Return whether the series were requested twice after *since*. A single request can come from a person."""
        with self._lock:
            return self._scraped_at[0] >= since

    def keyring_read(self, server: str, until: float, *, is_broken: bool) -> None:
        """Record whether *server* lacks a root key. The result expires at *until*."""
        with self._lock:
            self._keyrings = {name: each for name, each in self._keyrings.items() if name in self._servers}
            self._keyrings[server] = is_broken, until

    def signing_keys_read(self, keys: frozenset[str], wall: float) -> None:
        """Record the IDs of the cluster's signing keys."""
        with self._lock:
            self._identity.read(keys, wall)

    def draining(self) -> tuple[Client, ...]:
        """Return the draining clients, the oldest drain first."""
        with self._lock:
            seen = self._cluster.get(Source.NODES)
        return seen.found.drains if seen is not None and isinstance(seen.found, NodeCounts) else ()

    def task_failed(self, task: str) -> None:
        """Count an unexpected error."""
        with self._lock:
            self._failures[task] += 1

    def failures_of(self, task: str) -> int:
        """Return how often *task* has failed."""
        with self._lock:
            return self._failures[task]

    def differed(self, count: int) -> None:
        """Count changes that the event stream missed."""
        with self._lock:
            self._differences += count

    def knows_leader(self) -> bool:
        """Whether any server that answers knows of a leader."""
        with self._lock:
            return any(server.view.has_leader for server in self._servers.values())

    def candidates(self) -> list[str]:
        """Return the reachable servers: the leader first, then those that know a leader. Empty before the first poll.

        Among those with a leader, a server that accepts no new connections comes last.
        """
        with self._lock:
            standing = [
                (
                    not (server.view.leads or server.view.has_leader),
                    server.new_connections.is_blocked,
                    not server.view.leads,
                    place,
                    name,
                )
                for place, (name, server) in enumerate(self._servers.items())
                if server.reachable
            ]
        return [name for *_, name in sorted(standing)]

    def evaluate(self, now: float, wall: float) -> None:
        """Evaluate every alert that is not about a job."""
        with self._lock:
            settings, alert_store = self._settings, self.alert_store
            if now > self._shortage_until:
                self._shortage = ""
            nodes = self._current_nodes(now)
            plugins, volumes = (self._current(each, Troubles, now) for each in (Source.PLUGINS, Source.VOLUMES))
            self._server_evaluator.evaluate(self._with_identity(self._evidence(now), wall), wall)
            self._client_evaluator.evaluate(nodes, wall)
            if settings.knows_servers:
                alert_store.evaluate(
                    conditions.of_servers(self._broken_keyrings(now), self._servers, alert_store), wall
                )
            alert_store.evaluate(
                {alert: found if now <= until else None for alert, (found, until) in self._reported.items()}, wall
            )
            alert_store.evaluate(conditions.of_clients(nodes, self.left_on_drains, alert_store), wall)
            alert_store.evaluate(conditions.of_storage(plugins, volumes, alert_store), wall)
            alert_store.evaluate(own_troubles.of_process(self.troubles, alert_store), wall)
            if settings.is_standalone:
                credentials = self.troubles.credentials.copy() if settings.warns_of_credentials else {}
                expiring = {alerts.CREDENTIAL_EXPIRING: own_troubles.of_credentials(credentials, alert_store)}
                alert_store.evaluate({**self._of_certificates(nodes, now), **self._of_raft(now), **expiring}, wall)
            elif left_over := standalone.left_to_prometheus(alert_store):
                alert_store.evaluate(left_over, wall)
            self._verdicts.update(nodes, wall, settings.linger_seconds)
            self.cluster_evaluated_at = now

    def _of_raft(self, now: float) -> Results:
        settings = self._settings
        if not settings.knows_servers:
            return {}
        views = {name: view.own for name, view in self._views(now).items() if view.own}
        # A rolling restart can cause one election for each server.
        limit = max(self.alert_store.thresholds.number(alerts.LEADER_FLAPPING, "elections"), settings.expected_servers)
        flapping = self._elections.evaluate(views, now, limit=limit, window_seconds=settings.events_seconds)
        return {alerts.LEADER_FLAPPING: flapping, **raft.of_servers(views, self._servers, self.alert_store)}

    def _with_identity(self, evidence: ServerEvidence, wall: float) -> ServerEvidence:
        access = JobAccess(self.visibility.confirmed_at, is_denied=self.visibility.lost is StaleReason.DENIED)
        has_leader = Answer.LEADER in {*evidence.servers.values(), evidence.clients}
        return dataclasses.replace(evidence, end_of_outage=self._identity.evaluate(access, wall, has_leader=has_leader))

    def _of_certificates(self, nodes: NodeCounts | None, now: float) -> Results:
        if not self._settings.knows_servers:
            return {}
        servers = {name: _certificates(server.expiry, now) for name, server in self._servers.items()}
        clients = None if nodes is None else self._client_evaluator.by_subject(nodes)
        of_clients = {node_id: _certificates(expiry, now) for node_id, expiry in self.client_expiries.items()}
        return standalone.of_certificates(servers, clients, of_clients, self.alert_store)

    def evaluate_visibility(self, wall: float) -> None:
        """Evaluate the warnings about what this process cannot see."""
        visibility, workload = self.visibility, self.workload
        view = (
            workload.view(wall, visibility)
            if workload
            else JobCoverage(reasons=[visibility.lost or StaleReason.STARTING])
        )
        with self._lock:
            is_denied = {source.value: each for source, each in self._denied.items()}
            access = ReadAccess(
                is_denied=is_denied, has_outage=self._server_evaluator.has_outage, shortage=self._shortage
            )
        self.alert_store.evaluate(evaluate_unwatched(view, visibility, access, self.alert_store), wall)

    def status(self, now: float) -> RegionStatus:
        """Return the servers and clients as they were last evaluated."""
        with self._lock:
            quorum, tolerated, nodes = (
                self._server_evaluator.quorum,
                self._server_evaluator.tolerated,
                self._current_nodes(now),
            )
            leaders = quorum.having(Answer.LEADER).intersection(self._evidence(now).leaders)
            clients = unhealthy_clients(nodes, self._client_evaluator) if nodes and tolerated is not None else None
            return RegionStatus(tuple(sorted(leaders)), quorum, self._server_evaluator.seen(), clients)

    def saved_state(self) -> SavedState:
        """Return the state to keep across a restart."""
        jobs = self._stored
        if (workload := self.workload) is not None:
            jobs = SavedState(
                groups=workload.stored(),
                vanished=workload.vanished(),
                runs=workload.stored_runs(),
                consul_clients=workload.consul_clients(),
            )
        with self._lock:
            servers, clients = dict(self._server_evaluator.known), self._client_evaluator.stored()
            records, drivers = self.alert_store.records(), dict(self._drivers)
            return replace(
                jobs,
                records=records,
                servers=servers,
                clients=clients,
                client_addresses=self.client_addresses,
                drivers=drivers,
                term=self._client_evaluator.term or self._server_evaluator.term,
                signing_keys=sorted(self._identity.keys),
                pending=self.alert_store.stored_pending(),
            )

    def sample(self, now: float) -> list[Sampled]:
        """Return the current samples, except those for the process, the jobs and the alert records."""
        with self._lock:
            return [*self._cluster_samples(now), *self._verdicts.samples, *self._own_samples(now)]

    def place(self) -> Place:
        """Return the place for printed commands: the first listed server that works.

        Following the leader would change the text of every open alert at each election.
        """
        with self._lock:
            listed = self._settings.servers
            led = [each for each in listed if self._servers[each.name].answer is Answer.LEADER]
            running = [each for each in listed if self._servers[each.name].answer is Answer.NO_LEADER]
            accepting = [each for each in led if not self._servers[each.name].new_connections.is_blocked]
            server = (accepting or led or running or listed)[0]
            return self._settings.place(server, self._server_evaluator.region)

    def check_invariants(self) -> None:
        """Assert what must always hold; for tests."""
        with self._lock:
            assert set(self._reads) == {(name, source) for name in self._servers for source in Source}
            assert all(seen.server in self._servers for seen in self._cluster.values())
            assert all(0 <= reads.failed <= reads.ended for reads in self._reads.values())

    def _with_lost_drivers(self, nodes: NodeCounts) -> NodeCounts:
        if self._listed is None or self._listed[0] is not nodes:
            completed, had = with_lost_drivers(nodes, self._drivers)
            self._listed, self._drivers = (nodes, completed), had if nodes.is_current else self._drivers
        return self._listed[1]

    def _current_nodes(self, now: float) -> NodeCounts | None:
        return self._nodes[0] if self._nodes and now - self._nodes[1] <= self._settings.list_kept_seconds else None

    def _broken_keyrings(self, now: float) -> dict[str, bool]:
        read = self._keyrings.items()
        return {name: is_broken for name, (is_broken, until) in read if now <= until and name in self._servers}

    def _is_fresh(self, at: float, now: float) -> bool:
        return now - at <= self._settings.view_kept_seconds

    def _answers(self, now: float) -> dict[str, Answer]:
        return {
            name: server.answer if self._is_fresh(server.answered_at, now) else Answer.UNCLEAR
            for name, server in self._servers.items()
        }

    def _views(self, now: float) -> dict[str, ServerView]:
        return {name: each.view for name, each in self._servers.items() if self._is_fresh(each.viewed_at, now)}

    def _readings(self, now: float) -> dict[Source, ClusterReading]:
        views, lists = self._settings.view_kept_seconds, self._settings.list_kept_seconds
        return {
            source: seen
            for source, seen in self._cluster.items()
            if now - seen.at <= (views if source is Source.AUTOPILOT else lists)
        }

    def _current[Kind: (Autopilot, Troubles)](self, source: Source, kind: type[Kind], now: float) -> Kind | None:
        seen = self._readings(now).get(source)
        return seen.found if seen is not None and isinstance(seen.found, kind) else None

    def _evidence(self, now: float) -> ServerEvidence:
        clients, asked_at = self._clients_answer
        viewed = {name: view.own for name, view in self._views(now).items() if view.own}
        leaders = {name: own for name, own in viewed.items() if own.leads}
        answers = self._answers(now)
        return ServerEvidence(
            servers=answers,
            failures={name: server.failure for name, server in self._servers.items() if server.failure},
            clients=clients if now - asked_at <= self._settings.clients_kept_seconds else Answer.UNCLEAR,
            expected=self._settings.expected_servers,
            voters=max((own.voters for own in leaders.values()), default=0),
            leaders=tuple(leaders),
            autopilot=self._current(Source.AUTOPILOT, Autopilot, now),
            unviewed=tuple(self._servers.keys() - viewed.keys()),
            new_connections={
                name: server.new_connections for name, server in self._servers.items() if answers[name] in RUNNING
            },
            has_shortage=bool(self._shortage),
            no_leader_age_seconds=min(
                (now - each.answered_at for name, each in self._servers.items() if answers[name] is Answer.NO_LEADER),
                default=0.0,
            ),
        )

    def _cluster_samples(self, now: float) -> Iterator[Sampled]:
        fresh, views, known = self._readings(now), self._views(now), self._current(Source.AUTOPILOT, Autopilot, now)
        for name, view in views.items():
            yield from server_series(name, view, known)
        for source, seen in fresh.items():
            yield from cluster_series(_speaker(seen, views), source, seen.found)
        for name, server in self._servers.items():
            if server.expiry is not None:
                yield from certificate_series(name, server.expiry, now)
        for name, is_broken in self._broken_keyrings(now).items():
            yield Sampled(condition_series.KEYRING_BROKEN, float(is_broken), (name,))
        for samples, until in self._shown.values():
            yield from samples if now <= until else ()

    def _own_samples(self, now: float) -> Iterator[Sampled]:
        yield Sampled(exporter.SERVERS_WATCHED, float(len(self._servers)))
        for name, server in self._servers.items():
            fresh = now - server.viewed_at <= self._settings.view_kept_seconds
            is_gone = server.answer in GONE
            yield Sampled(exporter.SERVER_REACHABLE, float(server.reachable and fresh and not is_gone), (name,))
            for source in OF_EACH_SERVER:
                succeeded = self._reads[name, source].succeeded_at
                since = server.since if succeeded is None else succeeded
                yield Sampled(exporter.AGE_SECONDS, max(0.0, now - since), (name, source.value))
        for source in OF_THE_CLUSTER:
            since = self._read_at.get(source, self._started)
            yield Sampled(exporter.SOURCE_AGE_SECONDS, max(0.0, now - since), (source.value,))
        for source in Source:
            yield Sampled(exporter.SOURCE_DENIED, float(self._denied.get(source, False)), (source.value,))
        for (name, source), reads in self._reads.items():
            labels = (name, source.value)
            yield Sampled(exporter.READS_TOTAL, float(reads.ended), labels)
            yield Sampled(exporter.READ_FAILURES_TOTAL, float(reads.failed), labels)
            yield Sampled(exporter.READ_SECONDS, reads.seconds, labels)
        yield Sampled(exporter.DIFFERENCES_TOTAL, float(self._differences))
        for task, count in self._failures.items():
            yield Sampled(outrider.TASK_FAILURES_TOTAL, float(count), (task,))


def _certificates(expiry: Expiry | None, now: float) -> standalone.AgentCertificates | None:
    if expiry is None:
        return None
    authority_seconds = None if expiry.authority is None else expiry.authority - now
    return standalone.AgentCertificates(Validity(expiry.certificate - now, expiry.lifetime), authority_seconds)


def _speaker(seen: ClusterReading, views: dict[str, ServerView]) -> str:
    """Return the server to attribute a reading to. Autopilot data comes from the leader, even if it was forwarded."""
    if isinstance(seen.found, Autopilot):
        for name, view in views.items():
            if view.own is not None and view.own.member == seen.found.leader:
                return name
    return seen.server
