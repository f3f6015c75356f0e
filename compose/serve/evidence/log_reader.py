"""Reads the servers' warnings after an alert about an agent has opened. No alert waits for its thread."""

import logging
import threading
from collections.abc import Iterable
from contextlib import closing
from typing import NamedTuple

from compose.serve.evidence.server_logs import (
    ALERTS,
    READ_SECONDS,
    LogEntry,
    ServerLogs,
    agents_of,
    entries_of,
    log_opening_of,
    repeated_errors,
)
from telemetry.alerting.records import AlertRecord
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.nomad.probe_failures import failure_of
from telemetry.nomad.refusals import is_refusal
from telemetry.scrape.description import Target
from telemetry.shared.clock import Clock
from telemetry.watching.exporter import RegionExporter
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger("outrider.serve")

PAUSE_SECONDS = 1.0
BYTES_MAX = 256 * 1024
"""For each server. A client with a rejected certificate causes about 100 kB in 30 s."""
SERVERS_MAX = 5
RECORDS_MAX = 50
"""The most records that one read explains. The others wait for the next read."""
_MONITOR = {"log_level": "warn", "log_json": "true", "plain": "true"}
_NO_SERVER = "The servers' logs were not read, because no server answered."


class ServerLog(NamedTuple):
    """The result of reading one server."""

    entries: list[LogEntry]
    problem: str = ""


def read_log(settings: ExporterSettings, server: Target, seconds: float = READ_SECONDS) -> ServerLog:
    """Return what *server* logs in the next *seconds*, up to `BYTES_MAX`."""
    stream = bytearray()
    problem = ""
    try:
        with NomadApi(settings.api_of(server, settings.timeout_seconds)) as api:
            # Nomad can begin the stream before it refuses the token, and that looks like a quiet log.
            api.get("/v1/agent/self", decode=len)
            with closing(api.follow_for("/v1/agent/monitor", _MONITOR, seconds)) as parts:
                for part in parts:
                    stream += part
                    if len(stream) >= BYTES_MAX:
                        break
    except ApiFailure as error:
        problem = _problem(server.name, error)
    return ServerLog(entries_of(server.name, bytes(stream[:BYTES_MAX])), problem)


def _problem(server: str, error: ApiFailure) -> str:
    if is_refusal(error):
        return f"Server {server} refused to show its log. The token of `outrider serve` needs `agent:read`."
    if isinstance(error, ApiError):
        return f"The log of server {server} was not read: HTTP status {error.status}."
    failure = failure_of(error)
    return f"The log of server {server} was not read: it {failure.value if failure else 'sent an unreadable answer'}."


class ServerLogCollector:
    """The server logs of one region's alerts. Thread-safe."""

    def __init__(self, exporter: RegionExporter, stored: Iterable[ServerLogs], clock: Clock) -> None:
        self._exporter = exporter
        self._clock = clock
        self._explained = {logs.opening for logs in stored}
        self._settings: ExporterSettings | None = None
        self._lock = threading.Lock()
        self._taken: list[ServerLogs] = []
        self._stop = threading.Event()
        threading.Thread(target=self._run, name="server logs", daemon=True).start()

    def follow(self, settings: ExporterSettings | None) -> None:
        """Read from the servers of *settings*. None turns the reads off."""
        self._settings = settings

    def stop(self) -> None:
        """Start no further read."""
        self._stop.set()

    def hand_over(self) -> list[ServerLogs]:
        """Return the logs that were read since the last call."""
        with self._lock:
            taken, self._taken = self._taken, []
        return taken

    def _run(self) -> None:
        while not self._stop.wait(PAUSE_SECONDS):
            try:
                self._step()
            except Exception:
                log.exception("task failed task=evidence")

    def _step(self) -> None:
        settings = self._settings
        records = self._due() if settings else []
        if settings is None or not records:
            return
        self._explained.update(map(log_opening_of, records))
        region_state = self._exporter.region_state
        quorum = self._exporter.status().quorum
        clients = region_state.clients(self._clock.monotonic()) or {}
        answering = region_state.candidates()[:SERVERS_MAX]
        logs = _read_all(settings, [server for server in settings.servers if server.name in answering])
        entries = [entry for server_log in logs for entry in server_log.entries]
        problems = tuple(server_log.problem for server_log in logs if server_log.problem) if logs else (_NO_SERVER,)
        for record in records:
            errors = repeated_errors(entries, agents_of(record, quorum, clients))
            with self._lock:
                self._taken.append(ServerLogs(log_opening_of(record), self._clock.wall(), errors, problems))

    def _due(self) -> list[AlertRecord]:
        alert_store = self._exporter.region_state.alert_store
        records = [record for alert in ALERTS for record in alert_store.open(alert).values()]
        self._explained.intersection_update(map(log_opening_of, records))
        return [record for record in records if log_opening_of(record) not in self._explained][:RECORDS_MAX]


def _read_all(settings: ExporterSettings, servers: list[Target]) -> list[ServerLog]:
    """Read all *servers* at once. Python waits for a pool's threads at exit, so these are daemon threads."""
    logs: dict[str, ServerLog] = {}

    def read(server: Target) -> None:
        logs[server.name] = read_log(settings, server)

    threads = [threading.Thread(target=read, args=(server,), name="server log", daemon=True) for server in servers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [logs[name] for name in sorted(logs)]
