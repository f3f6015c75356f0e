"""Keeps the job data of a region current, and detects when it is stale.

The reader opens the event stream before it reads the lists, so it misses no change. It probes the server every two
seconds, because the stream does not report an expired token, a lost leader or a new namespace. It also re-reads the
lists periodically, and when `FreshReads` finds the stream behind. Without a stream, it reads the lists whenever they
change.
"""

import logging
from dataclasses import dataclass, field
from functools import partial

from telemetry.apis.nomad_api import ApiError, ApiUnreachable, NomadApi
from telemetry.jobs.events import subjects_of
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.visibility import STALE_SECONDS, StaleReason
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import decode_events
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.source import ANY_NAMESPACE, Source
from telemetry.watching.polling.event_stream import LINES_MAX, SILENCE_SECONDS, TOPICS, Stream
from telemetry.watching.polling.fresh_reads import FreshReads
from telemetry.watching.polling.job_lists import PAGE_ITEMS, JobLists, NoLeader
from telemetry.watching.polling.readers import AVOIDED_SECONDS, Reading
from telemetry.watching.state.journal import DENIED, Trouble
from telemetry.watching.state.settings import LEADERLESS_POLL_SECONDS, ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS, ConsulSearch, ConsulSettings

__all__ = ["LINES_MAX", "PAGE_ITEMS", "SILENCE_SECONDS", "TOPICS", "JobsReader"]

log = logging.getLogger(__name__)

WAIT_SECONDS = 0.5
"""The longest pause between two steps. An alert can wait this long for its fresh read."""
PROBE_SECONDS = 2.0
PROBE_TIMEOUT_SECONDS = 5.0
AGAIN_SECONDS = 5.0
"""Retry interval after a failed attempt. Reading the lists costs the servers more than all other reads."""
DENIED_SECONDS = 5.0
COMPARE_SHARE = 0.01
"""The share of time that re-reading the lists may take. A large cluster's lists are therefore read less often."""
STREAM_AGAIN_SECONDS = 60.0
"""Retry interval for a refused stream."""
DELETED_SECONDS = 3_600.0
"""How long a deleted namespace still counts as watched, so that every Prometheus sees its alerts resolve."""


@dataclass(slots=True)
class _Connection:
    """The connection to one server. *news* holds changes found in the lists that the stream has not delivered yet."""

    lists: JobLists
    probes: JobLists
    fresh: FreshReads
    listed: frozenset[str] = frozenset()
    allowed: frozenset[str] = frozenset()
    stream: Stream | None = None
    indexes: tuple[int, ...] = ()
    probe_due: float = 0.0
    renew_due: float = 0.0
    news: set[str | JobKey] = field(default_factory=set)


class JobsReader:
    """Keeps the `Workload` of a region in sync with the servers. Not thread-safe."""

    task = "jobs"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._visibility = reading.region_state.visibility
        saved_state = reading.region_state.saved_state()
        self._workload = reading.region_state.workload or Workload(
            (),
            saved_state.groups,
            reading.region_state.alert_store,
            saved_state.vanished,
            saved_state.runs,
            saved_state.consul_clients,
        )
        self._workload.alert_store.require_fresh_reads(self._visibility.read_times)
        self._workload.recorder = settings.recorder
        self._workload.budgets = settings.budgets
        self._workload.configure(
            settings.job_defaults,
            settings.elastic_pools,
            has_consul=isinstance(settings.consul, ConsulSettings),
            finds_consul=isinstance(settings.consul, ConsulSearch),
            thresholds=settings.thresholds,
        )
        self._connection: _Connection | None = None
        self._server = ""
        self._failed_at: dict[str, float] = {}
        self._started = reading.clock.monotonic()
        self._listed_at = dict.fromkeys(self._visibility.watched | self._visibility.denied, self._started)
        self._logged = ""

    def close(self) -> None:
        """Close the connections and the stream."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.lists.close()
            connection.probes.close()
            if connection.stream is not None:
                connection.stream.close()

    def step(self) -> float:
        """Connect, or process the events that arrive within `WAIT_SECONDS`."""
        now = self._reading.clock.monotonic()
        was_connected = self._connection is not None
        if not was_connected:
            names = self._reading.region_state.candidates()
            if not names:
                if now - self._started > STALE_SECONDS:
                    self._lose(StaleReason.UNREACHABLE)
                return LEADERLESS_POLL_SECONDS
            self._server = min(names, key=lambda name: max(now - AVOIDED_SECONDS, self._failed_at.get(name, -now)))
        elif self._connection is not None and self._connection.stream is not None:
            self._connection.stream.wait(WAIT_SECONDS)
        try:
            read = self._reading.read(self._server, Source.WORKLOAD, self._follow if was_connected else self._connect)
        except Exception:
            # The error may have lost events, so reconnect.
            self.close()
            self._lose(StaleReason.UNREADABLE)
            raise
        if read is None:
            return WAIT_SECONDS if self._connection is not None and self._connection.stream is None else 0.0
        self.close()
        self._failed_at[self._server] = now
        reason = _stale_reason(read)
        if reason is StaleReason.NO_LEADER and 2 * len(self._reading.region_state.candidates()) <= len(
            self._settings.servers
        ):
            # The unreachable servers may have a leader, and in that case no other alert fires.
            reason = StaleReason.UNREACHABLE
        self._lose(reason)
        if was_connected or reason in {StaleReason.NO_LEADER, StaleReason.UNREACHABLE}:
            return LEADERLESS_POLL_SECONDS
        return DENIED_SECONDS if reason is StaleReason.DENIED else AGAIN_SECONDS

    def _lose(self, reason: StaleReason) -> None:
        if not self._reading.is_over:
            self._visibility.lose(reason)

    def _api(self, timeout_seconds: float) -> NomadApi:
        target = next(each for each in self._settings.servers if each.name == self._server)
        return NomadApi(self._settings.api_of(target, timeout_seconds), clock=self._reading.clock)

    def _connect(self) -> None:
        """Find out what the token may read, open the stream and read the lists."""
        lists, probes = (
            JobLists(self._api(seconds), lambda: self._reading.is_over, self._settings.observer)
            for seconds in (LIST_TIMEOUT_SECONDS, PROBE_TIMEOUT_SECONDS)
        )
        fresh = FreshReads(probes, self._workload, self._visibility.read_times, self._reading.clock)
        connection = self._connection = _Connection(lists, probes, fresh)
        connection.listed = probes.namespaces()
        self._find_allowed(connection)
        probes.catch_up()
        index = max(probes.indexes())
        is_partial = not probes.allows(ANY_NAMESPACE) or not connection.listed <= connection.allowed
        connection.stream = None if is_partial else self._open("*", index)
        if not is_partial and connection.stream is None:
            one = self._open(min(connection.listed & connection.allowed), index)
            if one is not None:
                # The stream for `*` failed because the server was slow, or because the token is denied one namespace by
                # name. No list shows such a denial, so try again.
                one.close()
                connection.stream = self._open("*", index)
                is_partial = connection.stream is None
        self._compare(connection)
        if not self._reading.is_over:
            self._visibility.is_partial = is_partial
            self._reading.region_state.workload = self._workload
            self._log_mode(connection, is_partial=is_partial)
        self._confirm(connection)

    def _open(self, namespace: str, index: int) -> Stream | None:
        stream = Stream(self._api(LIST_TIMEOUT_SECONDS), namespace, index)
        return stream if stream.open() else None

    def _find_allowed(self, connection: _Connection) -> None:
        now = self._reading.clock.monotonic()
        self._listed_at |= dict.fromkeys(connection.listed, now)
        allowed = {name for name in self._listed_at if connection.probes.allows(name)}
        if not allowed & connection.listed:
            raise ApiError(DENIED, "the token cannot read jobs in any namespace")
        for name in allowed - connection.listed:
            if now - self._listed_at[name] > DELETED_SECONDS:
                del self._listed_at[name]
                allowed.discard(name)
        connection.allowed = frozenset(allowed)

    def _follow(self) -> None:
        """Apply the received events, then run any probe or list read that is due."""
        connection, now = self._connection, self._reading.clock.monotonic()
        assert connection is not None
        self._take_events(connection)
        is_behind = connection.fresh.needs_lists()
        connection.fresh.check()
        if now < connection.probe_due and not is_behind:
            return
        self._reading.region_state.differed(len(connection.news))
        connection.news = set()
        if connection.probes.namespaces() != connection.listed or (
            connection.stream is None and now >= connection.renew_due
        ):
            # Nomad expands `*` only when a stream is opened.
            self.close()
            self._connect()
            return
        if connection.stream is None:
            before = connection.allowed
            self._find_allowed(connection)
            if is_behind or connection.allowed != before or connection.probes.indexes() != connection.indexes:
                self._read_lists(connection)
        elif is_behind or now >= connection.renew_due:
            connection.news = self._compare(connection)
        self._confirm(connection)

    def _compare(self, connection: _Connection) -> set[str | JobKey]:
        began = self._reading.clock.monotonic()
        news = self._read_lists(connection)
        now = self._reading.clock.monotonic()
        pause = max(self._settings.list_seconds, min((now - began) / COMPARE_SHARE, 600.0))
        connection.renew_due = now + (STREAM_AGAIN_SECONDS if connection.stream is None else pause)
        return news

    def _read_lists(self, connection: _Connection) -> set[str | JobKey]:
        if connection.stream is None:
            connection.probes.catch_up()  # Without a stream, a server restart would go unnoticed.
            connection.indexes = connection.probes.indexes()
        # Keep confirming the view while the lists are read. In a large region it would otherwise go stale.
        meanwhile = partial(self._keep_current, connection) if connection.stream and connection.probe_due else None
        checkpoint = connection.fresh.checkpoint()
        news = connection.lists.read_into(self._workload, connection.allowed, self._reading.clock.wall(), meanwhile)
        connection.fresh.listed(checkpoint)
        return news

    def _keep_current(self, connection: _Connection) -> None:
        self._take_events(connection)
        connection.fresh.check()
        if self._reading.clock.monotonic() >= connection.probe_due:
            connection.probes.namespaces()
            self._confirm(connection)

    def _take_events(self, connection: _Connection) -> None:
        began = self._reading.clock.wall()
        for line in connection.stream.take() if connection.stream is not None else ():
            events = decode_events(line)
            self._workload.apply(events, self._reading.clock.wall())
            if events:
                connection.fresh.streamed(events[-1].Index)
            if self._workload.needs_lists:
                connection.renew_due = 0.0
            for event in events:
                if self._settings.observer and (item := event.Payload.allocation or event.Payload.evaluation):
                    self._settings.observer(item)
            connection.news.difference_update(subjects_of(events) if connection.news else ())
        self._visibility.followed_until = began

    def _confirm(self, connection: _Connection) -> None:
        """Confirm that the view is current."""
        self._take_events(connection)
        connection.probe_due = self._reading.clock.monotonic() + PROBE_SECONDS
        if not self._reading.is_over:
            self._visibility.denied = (
                self._visibility.denied | self._visibility.watched
            ) & self._listed_at.keys() - connection.allowed
            self._visibility.confirm(connection.allowed, self._reading.clock.wall())

    def _log_mode(self, connection: _Connection, *, is_partial: bool) -> None:
        """Log how the jobs are watched, when that changes."""
        text = ""
        if is_partial:
            names = ",".join(sorted(connection.allowed & connection.listed))
            text = f"the token allows only some namespaces, so jobs in the others are not watched watched={names}"
        elif connection.stream is None:
            text = "the server sends no event stream, so the lists are read after every change; set enable_event_broker = true"
        if text and text != self._logged:
            log.warning("%s", text)
        self._logged = text


def _stale_reason(problem: Trouble) -> StaleReason:
    if isinstance(problem, NoLeader) or (isinstance(problem, ApiError) and "No cluster leader" in problem.body):
        return StaleReason.NO_LEADER
    if isinstance(problem, ApiUnreachable):
        return StaleReason.UNREACHABLE
    return StaleReason.DENIED if is_refusal(problem) else StaleReason.UNREADABLE
