"""The threads and the file of one region's notifications."""

import socket
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from compose.serve.incidents.feed import STEP_SECONDS, IncidentFeed
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.writer import Messages
from compose.serve.notify.audience import own_group
from compose.serve.notify.inhibitions import Inhibitions
from compose.serve.notify.notifier import Notifier
from compose.serve.notify.service import NotifyService
from compose.serve.notify.stored import StoredNotifications, decoded
from compose.serve.sending.threads import repeat_in_thread
from compose.serve.storage.state import RegionFiles
from compose.serve.storage.state_folder import KeptFile
from compose.settings.file import Settings
from telemetry.alerting.alerts import OUTAGE
from telemetry.shared.formats import Format
from telemetry.shared.region_log import log_for
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import File, NotWritten, Way, write_files
from telemetry.watching.exporter import RegionExporter

STOP_SECONDS = 5.0
"""How long a stop waits for a request, whose message would otherwise be sent again."""
SLOW_SECONDS = 2.0
"""After this long, a request goes on in the background, and the service gets the messages of other incidents."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Standalone:
    """The settings of a `serve` that has no Prometheus and no Alertmanager."""

    services: tuple[NotifyService, ...] = ()
    dead_mans_switch: str = field(default="", repr=False)
    has_listed_servers: bool = False
    """False if `serve` has found the servers through NOMAD_ADDR."""
    knows_servers: bool = True
    """False while it watches only NOMAD_ADDR, because it could not find them."""
    tls_server_names: Mapping[str, str] = field(default_factory=dict)
    """The name in the servers' certificates, for each federated region that `serve` has found."""


class RegionNotifications:
    """Notifies of the alerts of *exporter*. One thread calls `follow` and `stop`."""

    is_cut_off = False
    """No fall-back could take over."""

    def __init__(self, exporter: RegionExporter, state: RegionFiles, settings: Settings) -> None:
        self._state = state
        file = StateFile(state.notifications_file, Format.NOTIFICATIONS)
        stored = file.read(decoded) or StoredNotifications()
        if self._take_stop_mark():
            stored.running_at = 0.0
        table = IncidentTable(self._messages(settings), stored.incidents, own_group)
        self._feed = IncidentFeed(table=table, region_state=exporter.region_state, clock=exporter.clock)
        self.file = KeptFile(file)
        self.notifier = Notifier(self._feed, stored, self.file.write, self._request, socket.gethostname())
        self._senders: dict[str, threading.Thread] = {}
        self._writer: threading.Thread | None = None
        self._is_stopped = False

    def follow(self, settings: Settings, standalone: Standalone) -> None:
        """Use these settings from now on."""
        messages = self._messages(settings)
        with self._feed.lock:
            self._feed.table.messages = messages
        self.notifier.memory.names_cluster = standalone.has_listed_servers
        self.notifier.follow(
            standalone.services, has_signed_links=settings.serve is None or settings.serve.signed_links is not False
        )
        for service in standalone.services:
            if service.id not in self._senders:
                self._senders[service.id] = repeat_in_thread(
                    self._state, partial(self._send, service.id), self._is_running
                )
        if self._writer is None:
            self._writer = repeat_in_thread(self._state, self.notifier.write, self._is_running)

    def stop(self, *, ends_alerts: bool = False) -> None:
        """Stop sending. The alerts stay open, unless *ends_alerts*."""
        clock = self._feed.clock
        deadline = clock.monotonic() + STOP_SECONDS
        if ends_alerts:
            self.notifier.expire_all()
            while self.notifier.has_unsent and clock.monotonic() < deadline:
                threading.Event().wait(STEP_SECONDS)
        self._is_stopped = True
        for thread in self._senders.values():
            thread.join(max(0.0, deadline - clock.monotonic()))
        while self.notifier.is_sending and clock.monotonic() < deadline:
            threading.Event().wait(STEP_SECONDS)
        if self._writer is not None:
            self._writer.join(max(0.0, deadline - clock.monotonic()))
        if self.notifier.save() and self._feed.size:
            with suppress(NotWritten):  # The next start then pages once more.
                write_files([File(self._state.stop_mark, b"", Way.REPLACE, mode=0o600)])

    @property
    def feed(self) -> IncidentFeed:
        """The stored incidents. The web pages read them under its lock."""
        return self._feed

    @property
    def messages(self) -> Messages:
        """Writes the messages of the region."""
        return self._feed.table.messages

    @property
    def has_open_outage(self) -> bool:
        """Whether the end of a page about the whole region has yet to be written."""
        with self._feed.lock:
            return not Inhibitions(self._feed.table.incidents.values()).firing.isdisjoint(OUTAGE)

    def problems(self) -> list[str]:
        """Say why notifications may not arrive."""
        return [problem.text for problem in self.notifier.problems()]

    def metrics(self) -> bytes:
        """Return no series, because no rule reads them."""
        return b""

    def _take_stop_mark(self) -> bool:
        """Return whether the last process has stored all that it sent. A full disk still lets a file be removed."""
        try:
            self._state.stop_mark.unlink()
        except OSError:
            return False
        return True

    def _send(self, service_id: str) -> float:
        """The thread of a removed service stays idle, so that two threads never send to one service."""
        service = next((service for service in self.notifier.services if service.id == service_id), None)
        return self.notifier.send(service) if service else STEP_SECONDS

    def _request(self, send: Callable[[], None]) -> None:
        def run() -> None:
            log_for(self._state.cluster, self._state.region)
            send()

        thread = threading.Thread(target=run, name="notification", daemon=True)
        thread.start()
        thread.join(SLOW_SECONDS)

    def _is_running(self) -> bool:
        return not self._is_stopped

    def _messages(self, settings: Settings) -> Messages:
        return Messages(settings.rules, self._state.cluster, self._state.region, {})
