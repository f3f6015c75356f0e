"""What was read last, of whom and when: written by the readers' threads, read by a scrape.

Holds no clock: every moment is handed in, in seconds of one monotonic clock.
"""

import logging
import math
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field

from telemetry.catalogue import exporter, outrider
from telemetry.exporting.series import Expiry, Found, ServerView, certificate_series, cluster_series, server_series
from telemetry.exporting.settings import CLIENTS_ASKED, ExporterSettings
from telemetry.exporting.sight import Sight
from telemetry.exporting.source import OF_EACH_SERVER, OF_THE_CLUSTER, Source
from telemetry.exporting.verdicts import Answer, Evidence, State, Verdicts
from telemetry.exporting.workload import Workload
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Autopilot, Client, NodeCounts

log = logging.getLogger(__name__)

TASKS = ("server", "probe", "autopilot", "lists", "jobs", "checks", "consul", "state", "conditions", "test job")
"""The kinds of readers; each server has one of the first two."""


@dataclass(slots=True)
class _Server:
    """What is known of a server."""

    since: float
    polled: bool = False
    reachable: bool = False
    view: ServerView = field(default_factory=ServerView)
    viewed_at: float = 0.0
    expiry: Expiry | None = None
    answer: Answer = Answer.UNCLEAR
    answered_at: float = 0.0


@dataclass(slots=True)
class _Reads:
    """The reads of one source from one server."""

    ended: int = 0
    failed: int = 0
    seconds: float = 0.0
    succeeded_at: float | None = None


@dataclass(frozen=True, slots=True)
class _Reading:
    """What a source of the cluster gave, by which server, and when."""

    server: str
    found: Found
    at: float


class Board:
    """The one value that readers and scrapes share."""

    def __init__(self, settings: ExporterSettings, now: float) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._started = now
        self._servers: dict[str, _Server] = {}
        self._reads: dict[tuple[str, Source], _Reads] = {}
        self._cluster: dict[Source, _Reading] = {}
        self._read_at: dict[Source, float] = {}
        self._denied: set[Source] = set()
        self._shown: dict[str, tuple[list[Sampled], float]] = {}
        self._failures = dict.fromkeys(TASKS, 0)
        self.workload: Workload | None = None
        """The jobs, once they have been read. It outlives a reload and every loss of sight."""
        self.sight = Sight()
        self._differences = 0
        self._verdicts = Verdicts()
        self._clients_answer = Answer.UNCLEAR, now
        self._nodes: tuple[NodeCounts, float] | None = None
        self.client_addresses: dict[str, str] = {}
        """The HTTP addresses of a few clients by their ID. They outlive a reload, which may come during an outage."""
        self.watch(settings, now)

    def watch(self, settings: ExporterSettings, now: float) -> None:
        """Watch the servers of *settings* from now on; what is known of those that were watched before stays."""
        names = [server.name for server in settings.servers]
        with self._lock:
            self._settings = settings
            self._servers = {name: self._servers.get(name) or _Server(now) for name in names}
            self._reads = {
                (name, source): self._reads.get((name, source)) or _Reads() for name in names for source in Source
            }
            self._cluster = {source: seen for source, seen in self._cluster.items() if seen.server in self._servers}

    def ended(self, server: str, source: Source, now: float, seconds: float, *, failed: bool, denied: bool) -> None:
        """Take down that a read ended."""
        with self._lock:
            (self._denied.add if denied else self._denied.discard)(source)
            reads = self._reads.get((server, source))
            if reads is None:
                return
            reads.ended += 1
            reads.failed += failed
            reads.seconds = seconds
            if not failed:
                reads.succeeded_at = self._read_at[source] = now

    def polled(self, server: str, view: ServerView, now: float, *, reachable: bool) -> None:
        """Take down what a poll of *server* brought."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.polled, known.reachable, known.view, known.viewed_at = True, reachable, view, now

    def probed(self, server: str, answer: Answer, now: float) -> None:
        """Take down what *server* answered when it was asked for the leader."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.answer, known.answered_at = answer, now
                self._judge(now)

    def clients_probed(self, answer: Answer, now: float) -> None:
        """Take down what the clients answered when they were asked for the leader."""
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
        """Return the IDs of a few ready clients, enough of which are no servers."""
        with self._lock:
            return () if self._nodes is None else self._nodes[0].ready[: CLIENTS_ASKED + len(self._servers)]

    def certified(self, server: str, expiry: Expiry | None) -> None:
        """Take down when the certificate of *server* expires, None when it showed none."""
        with self._lock:
            known = self._servers.get(server)
            if known is not None:
                known.expiry = expiry

    def found(self, server: str, source: Source, found: Found, now: float) -> None:
        """Take down what *source* of the cluster gave, by *server*."""
        with self._lock:
            if server in self._servers:
                self._cluster[source] = _Reading(server, found, now)
                # A server without a leader may have just started, with an old or empty list.
                if isinstance(found, NodeCounts) and self._servers[server].view.has_leader:
                    self._nodes = found, now
                    self._verdicts.judge_clients(found, now, self._settings.hold_seconds)

    def forget(self, source: Source) -> None:
        """Let go of what *source* gave: it is known to be so no longer."""
        with self._lock:
            self._cluster.pop(source, None)

    def show(self, topic: str, samples: list[Sampled], until: float = math.inf) -> None:
        """Export *samples* in place of the earlier ones of *topic*, at most *until* that moment."""
        with self._lock:
            self._shown[topic] = samples, until

    def draining(self) -> tuple[Client, ...]:
        """Return the draining clients, the oldest drain first."""
        with self._lock:
            seen = self._cluster.get(Source.NODES)
        return seen.found.drains if seen is not None and isinstance(seen.found, NodeCounts) else ()

    def task_failed(self, task: str) -> None:
        """Count an error that nobody expected."""
        with self._lock:
            self._failures[task] += 1

    def differed(self, count: int) -> None:
        """Count changes that the event stream did not bring."""
        with self._lock:
            self._differences += count

    def knows_leader(self) -> bool:
        """Whether any server that answers knows of a leader."""
        with self._lock:
            return any(server.view.has_leader for server in self._servers.values())

    def candidates(self) -> list[str]:
        """Return the servers that answer, the leader first, then those that know one; empty before the first poll."""
        with self._lock:
            standing = [
                (not server.view.leads, not server.view.has_leader, place, name)
                for place, (name, server) in enumerate(self._servers.items())
                if server.reachable
            ]
        return [name for *_, name in sorted(standing)]

    def sample(self, now: float) -> list[Sampled]:
        """Return the present value of every series but the process's."""
        with self._lock:
            self._judge(now)
            if self._nodes is not None and now - self._nodes[1] > self._settings.list_kept_seconds:
                self._verdicts.judge_clients(None, now, self._settings.hold_seconds)
            verdicts = self._verdicts.samples(now, self._settings.hold_seconds)
            return [*self._cluster_samples(now), *verdicts, *self._own_samples(now)]

    def check_invariants(self) -> None:
        """Assert what must always hold; for tests."""
        with self._lock:
            assert set(self._reads) == {(name, source) for name in self._servers for source in Source}
            assert all(seen.server in self._servers for seen in self._cluster.values())
            assert all(0 <= reads.failed <= reads.ended for reads in self._reads.values())

    def _is_fresh(self, at: float, now: float) -> bool:
        return now - at <= self._settings.view_kept_seconds

    def _answers(self, now: float) -> dict[str, Answer]:
        return {
            name: server.answer if self._is_fresh(server.answered_at, now) else Answer.UNCLEAR
            for name, server in self._servers.items()
        }

    def _judge(self, now: float) -> None:
        pilot, (clients, asked_at) = self._cluster.get(Source.AUTOPILOT), self._clients_answer
        found = pilot.found if pilot is not None and self._is_fresh(pilot.at, now) else None
        views = (server.view for server in self._servers.values() if self._is_fresh(server.viewed_at, now))
        evidence = Evidence(
            servers=self._answers(now),
            clients=clients if now - asked_at <= self._settings.clients_kept_seconds else Answer.UNCLEAR,
            expected=self._settings.expected_servers,
            voters=next((view.own.voters for view in views if view.own is not None and view.leads), 0),
            autopilot=found if isinstance(found, Autopilot) else None,
        )
        by_text = {
            "the quorum is lost": self._verdicts.quorum_lost,
            "there is no leader": self._verdicts.no_leader,
            "cannot tell whether there is a leader: no server or client gives a usable answer": self._verdicts.unknown,
        }
        before = {text for text, verdict in by_text.items() if verdict.state is State.YES}
        self._verdicts.judge_servers(evidence, now)
        for text, verdict in by_text.items():
            if verdict.state is State.YES and text not in before:
                log.warning("%s servers=%r", text, {name: each.value for name, each in evidence.servers.items()})

    def _cluster_samples(self, now: float) -> Iterator[Sampled]:
        settings = self._settings
        fresh = {
            source: seen
            for source, seen in self._cluster.items()
            if now - seen.at
            <= (settings.view_kept_seconds if source is Source.AUTOPILOT else settings.list_kept_seconds)
        }
        views = {
            name: server.view
            for name, server in self._servers.items()
            if now - server.viewed_at <= settings.view_kept_seconds
        }
        pilot = fresh[Source.AUTOPILOT].found if Source.AUTOPILOT in fresh else None
        known = pilot if isinstance(pilot, Autopilot) else None
        for name, view in views.items():
            yield from server_series(name, view, known)
        for source, seen in fresh.items():
            yield from cluster_series(_speaker(seen, views), source, seen.found)
        for name, server in self._servers.items():
            if server.expiry is not None:
                yield from certificate_series(name, server.expiry, now)
        for samples, until in self._shown.values():
            yield from samples if now <= until else ()

    def _own_samples(self, now: float) -> Iterator[Sampled]:
        yield Sampled(exporter.SERVERS_WATCHED, float(len(self._servers)))
        for name, server in self._servers.items():
            fresh = now - server.viewed_at <= self._settings.view_kept_seconds
            is_gone = server.answer in {Answer.REFUSED, Answer.SILENT}
            yield Sampled(exporter.SERVER_REACHABLE, float(server.reachable and fresh and not is_gone), (name,))
            for source in OF_EACH_SERVER:
                succeeded = self._reads[name, source].succeeded_at
                since = server.since if succeeded is None else succeeded
                yield Sampled(exporter.AGE_SECONDS, max(0.0, now - since), (name, source.value))
        for source in OF_THE_CLUSTER:
            since = self._read_at.get(source, self._started)
            yield Sampled(exporter.SOURCE_AGE_SECONDS, max(0.0, now - since), (source.value,))
        for source in Source:
            yield Sampled(exporter.SOURCE_DENIED, float(source in self._denied), (source.value,))
        for (name, source), reads in self._reads.items():
            labels = (name, source.value)
            yield Sampled(exporter.READS_TOTAL, float(reads.ended), labels)
            yield Sampled(exporter.READ_FAILURES_TOTAL, float(reads.failed), labels)
            yield Sampled(exporter.READ_SECONDS, reads.seconds, labels)
        yield Sampled(exporter.DIFFERENCES_TOTAL, float(self._differences))
        for task, count in self._failures.items():
            yield Sampled(outrider.TASK_FAILURES_TOTAL, float(count), (task,))


def _speaker(seen: _Reading, views: dict[str, ServerView]) -> str:
    """Return whose word it is: autopilot's is the leader's, whoever passed it on."""
    if isinstance(seen.found, Autopilot):
        for name, view in views.items():
            if view.own is not None and view.own.member == seen.found.leader:
                return name
    return seen.server
