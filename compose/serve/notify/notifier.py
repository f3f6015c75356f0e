"""The notifications of one region, from its records to each service. Thread-safe, and without threads of its own."""

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from compose.serve.delivery.sender import ENTRIES_PER_SECOND, STEP_SECONDS, Source
from compose.serve.notify import texts
from compose.serve.notify.backlog import Backlog
from compose.serve.notify.grouping import Groups
from compose.serve.notify.notifications import Stored, encoded
from compose.serve.notify.service import NotifyService, NotSent, deliver
from telemetry.jobs.sight import Blindness
from telemetry.judging.causes import counted
from telemetry.judging.records import duration
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

RETRY_SECONDS = 5.0
PATIENT_SECONDS = 300.0
SLOW_RETRY_SECONDS = 30.0
"""The pause between attempts once a service has failed for `PATIENT_SECONDS`. Some services ban an eager sender."""
HUNG_SECONDS = 10.0
SAVE_SECONDS = 10.0
"""How often the file is written if no message was added or sent."""


class Trouble(NamedTuple):
    """A reason why notifications may not arrive, and for how long it has lasted."""

    text: str
    seconds: float


class _Delay(NamedTuple):
    """A message that a service has not accepted yet. *reason* is empty during the first attempt."""

    since: float
    reason: str = ""


class Notifier:
    """One thread repeats `write`, and one for each service repeats `send`. *store* replaces the file."""

    def __init__(self, source: Source, stored: Stored, store: Callable[[bytes], object]) -> None:
        self.services: Sequence[NotifyService] = ()
        self.names_cluster = False
        """Whether commands name the cluster, which only a settings file can confirm."""
        self._source = source
        self._groups = Groups(source.outbox, stored.open_groups, source.clock.wall())
        self._backlog = Backlog(stored.unsent, stored.services)
        self._delays: dict[str, _Delay] = {}
        self._is_removed = False
        self._store = store
        self._saving = threading.Lock()
        self._saved = b""
        self._save_problem = ""
        self._saved_at = source.clock.monotonic()
        self._written_at = source.clock.monotonic()

    def follow(self, services: Sequence[NotifyService]) -> None:
        """Notify *services* from now on."""
        with self._source.lock:
            self.services = services
            self._backlog.follow([service.id for service in services], self._groups.open.values())

    def write(self) -> float:
        """Queue the notifications that are due. Return the seconds until the next call."""
        source = self._source
        place = source.board.place()
        if not self.names_cluster:
            place = replace(place, cluster="")
        has_news = False
        with source.lock:
            if not self._is_removed:
                source.follow()
            now = source.clock.wall()
            is_blind = source.board.sight.blindness(now) not in {None, Blindness.NO_LEADER, Blindness.STARTING}
            for notification in self._groups.due(now, place, is_blind=is_blind):
                self._backlog.add(notification)
                has_news = True
        self._written_at = source.clock.monotonic()
        if has_news or self._written_at - self._saved_at >= SAVE_SECONDS:
            self.save()
        return max(STEP_SECONDS, len(source.outbox.entries) / ENTRIES_PER_SECOND)

    def expire_all(self) -> None:
        """End every alert, because the region has been removed from the settings."""
        with self._source.lock:
            self._is_removed = True
            self._source.outbox.end_all(self._source.clock.wall())
        self.write()

    def send(self, service: NotifyService) -> float:
        """Send the oldest message that *service* lacks. Return the seconds until the next call."""
        source = self._source
        with source.lock:
            unsent = self._backlog.first(service.id)
            if unsent is None:
                self._delays.pop(service.id, None)
                return STEP_SECONDS
            is_over = self._groups.is_over(unsent.notification)
        notification = texts.as_sent(unsent.notification, source.clock.wall(), is_over=is_over)
        delay = self._delays.setdefault(service.id, _Delay(source.clock.monotonic()))
        is_lasting = source.clock.monotonic() - delay.since >= PATIENT_SECONDS
        if not delay.reason:
            self.save()  # After a crash, a pager must get the same key again.
        try:
            deliver(service, notification)
        except NotSent as error:
            if str(error) != delay.reason:
                log.warning("cannot notify, will try again service=%r error=%r", service.name, str(error))
            self._delays[service.id] = _Delay(delay.since, str(error))
            return SLOW_RETRY_SECONDS if is_lasting else RETRY_SECONDS
        with source.lock:
            self._backlog.accepted(unsent, service.id)
            self._delays.pop(service.id, None)
        self.save()
        log.info("notified service=%r title=%r", service.name, notification.title)
        return service.pause_seconds

    def save(self) -> None:
        """Write the file if it has changed. A full disk delays no notification."""
        with self._saving:
            with self._source.lock:
                stored = Stored(
                    entries=list(self._source.outbox.entries.values()),
                    open_groups=self._groups.open,
                    unsent=self._backlog.unsent,
                    services=self._backlog.services,
                )
                content = encoded(stored)
            self._saved_at = self._source.clock.monotonic()
            try:
                if content != self._saved:
                    self._store(content)
            except NotWritten as error:
                if not self._save_problem:
                    log.warning("the notifications cannot be saved error=%r", str(error))
                self._save_problem = "notifications cannot be saved, so a restart can lose or repeat some; see the log"
            else:
                self._saved = content
                self._save_problem = ""

    @property
    def has_unsent(self) -> bool:
        """Whether a service lacks a message."""
        return any(self._backlog.count(service.id) for service in self.services)

    def troubles(self) -> Iterator[Trouble]:
        """Yield each reason why notifications may not arrive."""
        now = self._source.clock.monotonic()
        if now - self._written_at >= HUNG_SECONDS:
            yield Trouble("no notifications are being written; see the log", now - self._written_at)
        if self._save_problem:
            yield Trouble(self._save_problem, 0.0)
        for service in self.services:
            delay = self._delays.get(service.id)
            if delay is None or not (delay.reason or now - delay.since >= HUNG_SECONDS):
                continue
            seconds = now - delay.since
            unsent = counted(self._backlog.count(service.id), "message")
            reason = delay.reason or "it does not answer"
            yield Trouble(
                f"{service.name} has been failing for {duration(seconds)}: {reason}. Unsent: {unsent}", seconds
            )
