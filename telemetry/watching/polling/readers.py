"""Readers for per-server data and for cluster-wide data. Each runs in one thread.

A reader's `step()` runs the reads that are due, stores the results in `RegionState`, and returns the seconds to sleep.
All reads except autopilot and nodes are stale reads. A server without a leader answers those at once from local state,
while other reads hang for 5 s. Source: measured on Nomad 2.0.5.
"""

import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any

from telemetry.apis.certificate import CertificateError, authority_of, shown_by
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.nomad import bodies
from telemetry.nomad.bodies import BodyError, NotAServer
from telemetry.nomad.source import LISTS, Source, index_only
from telemetry.scrape.description import Target
from telemetry.shared.clock import Clock
from telemetry.watching.polling.forwarding import Forwarding
from telemetry.watching.polling.kept_sessions import KeptSessions
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal, Trouble, is_denied, is_final
from telemetry.watching.state.region_clock import RegionClock
from telemetry.watching.state.series import Expiry, Found, ServerView
from telemetry.watching.state.settings import LEADERLESS_POLL_SECONDS, ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS

PAGE_ITEMS = 200
"""A page of 200 nodes is 0.3 MB of JSON and a few MB decoded, which keeps memory use low on a large cluster."""

NODES_PER_SECOND = 500
LONG_ITEMS = 5_000
"""Status counts are refreshed half as often for a list with more items than this."""

TRIES = 2
"""How many servers to try before a read is deferred to the next round."""

AVOIDED_SECONDS = 30.0
"""How long a server is tried last after it failed a cluster-wide read."""

CERTIFICATE_SECONDS = 60.0
"""How often a certificate is read. Each read costs a handshake, but a renewal should resolve the alert soon."""

UNHEALTHY = 429
"""Autopilot's HTTP status when the cluster is unhealthy. The body has the usual format."""

_ALL_NAMESPACES = {"namespace": "*"}
_CSI = {Source.PLUGINS: {"type": "csi"}, Source.VOLUMES: {**_ALL_NAMESPACES, "type": "csi"}}


class Reading:
    """Times and counts reads, and logs their failures. It records nothing once *stop* is set.

    This keeps a hung reader from overwriting the results of its replacement.
    """

    def __init__(
        self,
        region_state: RegionState,
        journal: Journal,
        clock: Clock,
        stop: threading.Event | None = None,
        kept_sessions: KeptSessions | None = None,
    ) -> None:
        self.kept_sessions = kept_sessions or KeptSessions(clock)
        self.region_state = region_state
        self.journal = journal
        self.clock = clock
        self.region_clock = clock if isinstance(clock, RegionClock) else RegionClock(clock)
        self.forwarding = Forwarding(clock)
        self._stop = stop or threading.Event()

    @property
    def is_over(self) -> bool:
        """Whether the readers have been stopped."""
        return self._stop.is_set()

    def read[T](self, server: str, source: Source, ask: Callable[[], T]) -> T | Trouble:
        """Return the result of *ask*, or the ApiFailure or BodyError that it raised."""
        began = self.clock.monotonic()
        try:
            value = ask()
        except (ApiFailure, BodyError) as error:
            if not self.is_over:
                now = self.clock.monotonic()
                self.region_state.ended(server, source, now, now - began, failed=True, denied=is_denied(error))
                self.journal.failed(server, source, error)
            return error
        if not self.is_over:
            now = self.clock.monotonic()
            self.region_state.ended(server, source, now, now - began, failed=False, denied=False)
            self.journal.succeeded(server, source)
        return value


class Sessions(dict[str, NomadApi]):
    """A session with each server, by its name. A session connects at its first request."""

    def __init__(self, settings: ExporterSettings, timeout_seconds: float, clock: Clock) -> None:
        for server in settings.servers:
            self[server.name] = NomadApi(settings.api_of(server, timeout_seconds), clock=clock)

    def close(self) -> None:
        """Close the connections."""
        for api in self.values():
            api.close()


class ServerReader:
    """Reads one server's state, its view of the leader, and its certificate expiry."""

    task = "server"

    def __init__(self, target: Target, settings: ExporterSettings, reading: Reading) -> None:
        self._name = target.name
        self._settings = settings
        self._reading = reading
        self._api = NomadApi(settings.api_of(target, settings.timeout_seconds), clock=reading.clock)
        self._certificate_due = 0.0

    def close(self) -> None:
        """Close the connection."""
        self._api.close()

    def step(self) -> float:
        """Poll the server once."""
        clock, region_state = self._reading.clock, self._reading.region_state
        began = clock.monotonic()
        view, reachable = self._view()
        now = clock.monotonic()
        if not self._reading.is_over:
            region_state.polled(self._name, view, now, reachable=reachable)
            if view.own is not None:
                self._reading.journal.led(self._name, view.own.term, leads=view.leads)
            if self._settings.scheme == "https" and now >= self._certificate_due:
                expiry = expiry_of(self._api.settings, clock)
                region_state.certified(self._name, expiry)
                self._certificate_due = now + CERTIFICATE_SECONDS if expiry is not None else 0.0
        interval = self._settings.poll_seconds
        if view.has_leader is False:
            interval = min(interval, LEADERLESS_POLL_SECONDS)
        return max(0.0, began + interval - now)

    def _view(self) -> tuple[ServerView, bool]:
        """Return the server's view, and whether the server responded."""
        leader = self._read(Source.LEADER, bodies.leader_address, stale=True)
        if isinstance(leader, ApiUnreachable):
            return ServerView(), False
        own = self._read(Source.SELF, bodies.own_view)
        if isinstance(own, NotAServer):
            return ServerView(), True
        return ServerView(
            None if isinstance(leader, Exception) else leader, None if isinstance(own, Exception) else own
        ), True

    def _read[T](self, source: Source, understand: Callable[[Any], T], *, stale: bool = False) -> T | Trouble:
        def ask() -> T:
            clock = self._reading.region_clock
            began, answer = clock.monotonic(), self._api.get(source.path, stale=stale)
            clock.heard(self._name, answer.served_at, clock.monotonic() - began)
            return understand(answer.value)

        return self._reading.read(self._name, source, ask)


class _ClusterReader:
    """Reads cluster-wide data from the leader, and falls back to another server after a failure."""

    def __init__(self, settings: ExporterSettings, reading: Reading, timeout_seconds: float) -> None:
        self._settings = settings
        self._reading = reading
        self._apis = Sessions(settings, timeout_seconds, reading.clock)
        self._failed_at: dict[str, float] = {}

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()

    def read(self, source: Source, ask: Callable[[str, NomadApi], Found]) -> bool:
        """Store the result of *ask* in the region state. Return False if the read should be retried soon."""
        now = self._reading.clock.monotonic()
        avoided = {name for name, at in self._failed_at.items() if now - at < AVOIDED_SECONDS}
        names = [name for name in self._reading.region_state.candidates() if name in self._apis]
        for name in sorted(names, key=avoided.__contains__)[:TRIES]:
            found = self._reading.read(name, source, lambda name=name: ask(name, self._apis[name]))  # type: ignore[misc]
            if self._reading.is_over:
                return True
            if not isinstance(found, Exception):
                self._reading.region_state.found(name, source, found, self._reading.clock.monotonic())
                return True
            if is_final(found):
                self._reading.region_state.forget(source)
                return True
            self._failed_at[name] = now
        return False


class AutopilotReader(_ClusterReader):
    """Reads autopilot health while any server knows a leader. Without a leader, the read would hang for 5 s."""

    task = "autopilot"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading, settings.timeout_seconds)

    def step(self) -> float:
        """Read autopilot health once."""
        began = self._reading.clock.monotonic()
        if not self._reading.region_state.knows_leader():
            self._reading.region_state.forget(Source.AUTOPILOT)
            return LEADERLESS_POLL_SECONDS
        if not self.read(Source.AUTOPILOT, _autopilot):
            self._reading.region_state.forget(Source.AUTOPILOT)
        return max(0.0, began + self._settings.poll_seconds - self._reading.clock.monotonic())


class ListsReader(_ClusterReader):
    """Reads nodes, jobs, deployments, evaluations, CSI plugins and volumes every `list_seconds`.

    Paging depends on the node list, so it is read every second, or every ten seconds for 5,000 clients.

    A list is read in full only when a one-item request shows a new index. CSI lists are always read in full, because
    the volume index does not change when a plugin fails.
    """

    task = "lists"

    def __init__(self, settings: ExporterSettings, reading: Reading, sources: Iterable[Source] = LISTS) -> None:
        super().__init__(settings, reading, LIST_TIMEOUT_SECONDS)
        self._due = dict.fromkeys(sources, 0.0)
        self._known: dict[Source, tuple[str, tuple[int, bool], Found]] = {}

    def step(self) -> float:
        """Read the lists that are due."""
        clock = self._reading.clock
        if not self._reading.region_state.candidates():
            return LEADERLESS_POLL_SECONDS
        for source in self._due:
            now = clock.monotonic()
            if self._due[source] > now:
                continue
            done = self.read(source, lambda name, api, source=source: self._ask(source, name, api))  # type: ignore[misc]
            self._due[source] = now + (self._settings.list_seconds if done else self._settings.poll_seconds)
            if done and source in self._known and isinstance(counts := self._known[source][2], Mapping):
                self._due[source] += self._settings.list_seconds * (sum(counts.values()) > LONG_ITEMS)
            if source in self._known and isinstance(nodes := self._known[source][2], bodies.NodeCounts):
                self._due[source] = min(self._due[source], now + max(1.0, len(nodes.clients) / NODES_PER_SECOND))
        return max(0.0, min(self._due.values()) - clock.monotonic())

    def _ask(self, source: Source, name: str, api: NomadApi) -> Found:
        if source is Source.EVALUATIONS:
            counts = _evaluations_counted(api)
            if counts is not None:
                return counts
        if source in _CSI:
            return _understand(source, api.pages(source.path, {**_CSI[source], "stale": ""}, per_page=PAGE_ITEMS))
        params = {} if source is Source.NODES else _ALL_NAMESPACES
        # A restarted server knows the leader at once, but serves an old node list while it replays its log.
        is_current = source is Source.NODES and self._reading.region_state.knows_leader()
        params = params if is_current else {**params, "stale": ""}
        index = api.get(source.path, {**params, **index_only(source.path)}).index
        known = self._known.get(source)
        if known is not None and index and known[:2] == (name, (index, is_current)):
            return known[2]
        decode = bodies.decode_nodes if source is Source.NODES else bodies.decode_statuses
        found = _understand(source, api.pages(source.path, params, per_page=PAGE_ITEMS, decode=decode))
        found = replace(found, is_current=is_current) if isinstance(found, bodies.NodeCounts) else found
        self._known[source] = (name, (index, is_current), found)
        return found


def _autopilot(_name: str, api: NomadApi) -> Found:
    return bodies.autopilot(api.get(Source.AUTOPILOT.path, accept={UNHEALTHY}).value)


def _understand(source: Source, items: Any) -> Found:
    match source:
        case Source.NODES:
            return bodies.node_counts(items)
        case Source.JOBS:
            return bodies.statuses(items, bodies.JOB_STATUSES)
        case Source.DEPLOYMENTS:
            return bodies.statuses(items, bodies.DEPLOYMENT_STATUSES)
        case Source.PLUGINS:
            return bodies.plugins_missing(items)
        case Source.VOLUMES:
            return bodies.volumes_unschedulable(items)
        case _:
            return bodies.statuses(items, bodies.EVALUATION_STATUSES)


def _evaluations_counted(api: NomadApi) -> dict[str, int] | None:
    """Ask the server to count evaluations, because their list is by far the longest. Return None if it cannot."""
    counts: dict[str, int] = {}
    for status in bodies.EVALUATION_STATUSES:
        query = {**_ALL_NAMESPACES, "filter": f'Status == "{status}"'}
        try:
            counts[status] = bodies.counted(api.get(f"{Source.EVALUATIONS.path}/count", query, stale=True).value)
        except ApiError as error:
            if is_denied(error):
                raise
            return None
    return counts


def expiry_of(api: ApiSettings, clock: Clock) -> Expiry | None:
    """Return the expiry of an agent's certificate, even if it has passed, or None if there is no certificate."""
    try:
        certificate = shown_by(api)
    except CertificateError:
        # Other alerts report an unreachable agent.
        return None
    authority = authority_of(certificate, api)
    ahead = clock.monotonic() - clock.wall()
    signed_until = None if authority is None else authority.expires_at + ahead
    return Expiry(certificate.expires_at + ahead, signed_until, certificate.lifetime)
