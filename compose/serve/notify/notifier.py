"""Sends the messages of one region to each service. Thread-safe, and without threads of its own."""

import logging
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from compose.serve.incidents import texts
from compose.serve.incidents.feed import MEMBERS_PER_SECOND, STEP_SECONDS, IncidentFeed
from compose.serve.incidents.incident import Incident
from compose.serve.incidents.notifications import Notification
from compose.serve.notify.answers import NotifyAnswers
from compose.serve.notify.due import Deciding, DueMessage, note_sent
from compose.serve.notify.memory import NotifyMemory
from compose.serve.notify.schedule import HUNG_SECONDS, Attempt, RetrySchedule, Waiting
from compose.serve.notify.service import NotifyService, NotSent, SendOutcome, deliver
from compose.serve.notify.stored import StoredNotifications, encoded
from telemetry.alerting.causes import counted
from telemetry.shared.durations import duration_in_words
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

SAVE_SECONDS = 10.0
"""How often the file is written if no message was sent."""
_UNEXPECTED = "an unexpected error occurred; see the log"


class NotifyProblem(NamedTuple):
    """A reason why notifications may not arrive, and for how long it has lasted."""

    text: str
    seconds: float


class _Sending(NamedTuple):
    """A message on its way. *note* stores that it has arrived, or with False that it may have."""

    notification: Notification
    note: Callable[[bool], None]


class Notifier:
    """One thread repeats `write`, and one for each service repeats `send`.

    *store* replaces the file. *request* calls a function that talks to a service, and may return before a slow one ends.
    """

    def __init__(
        self,
        feed: IncidentFeed,
        stored: StoredNotifications,
        store: Callable[[bytes], object],
        request: Callable[[Callable[[], None]], object],
        instance: str = "",
    ) -> None:
        self.services: Sequence[NotifyService] = ()
        self.memory = NotifyMemory(feed, stored, instance)
        self.answers = NotifyAnswers(self.memory, self.save)
        self._feed = feed
        self._waiting = defaultdict[str, dict[str, Waiting]](dict)
        """For each service, the incidents that had a message at the last step."""
        self._schedules = defaultdict[str, RetrySchedule](RetrySchedule)
        self._broken_at: dict[str, float] = {}
        self._request = request
        self._store = store
        self._saving = threading.Lock()
        self._saved = b""
        self._save_problem = ""
        self._saved_at = self._written_at = feed.clock.monotonic()

    def follow(self, services: Sequence[NotifyService], *, has_signed_links: bool = True) -> None:
        """Notify *services* from now on."""
        with self._feed.lock:
            self.memory.has_signed_links = has_signed_links
            self.services = services
            self.memory.follow([service.id for service in services])

    def write(self) -> float:
        """Find the messages that are due. Return the seconds until the next call."""
        feed = self._feed
        with feed.lock:
            before = self._unsent()
            deciding = self.memory.step()
            broken: set[str] = set()
            owing = [key for key, link in self.memory.links.items() if link.owed]
            for service in self.services:
                keys = (*owing, *self.memory.incidents)
                found = ((key, self._guarded(key, service, deciding, broken)) for key in keys)
                self._waiting[service.id] = {key: waiting for key, waiting in found if waiting}
            self._broken_at = {key: self._broken_at[key] for key in broken}
            has_news = not self._unsent() <= before
        self._written_at = feed.clock.monotonic()
        if has_news or self._written_at - self._saved_at >= SAVE_SECONDS:
            self.save()
        return max(STEP_SECONDS, feed.size / MEMBERS_PER_SECOND)

    def expire_all(self) -> None:
        """End every alert, because the region has been removed from the settings."""
        with self._feed.lock:
            self.memory.is_removed = True
            self._feed.end_all()
        self.write()

    def send(self, service: NotifyService) -> float:
        """Write and send the next message that is due for *service*. Return the seconds until the next call."""
        with self._feed.lock:
            schedule = self._schedules[service.id]
            while attempt := schedule.begin(self._waiting[service.id], self._feed.clock.monotonic()):
                try:
                    sending = self._sending(attempt.incident, service)
                except Exception:
                    # An attempt that never ends is never repeated.
                    failure = NotSent(_UNEXPECTED, SendOutcome.TRY_AGAIN)
                    if schedule.failed(attempt, failure, self._feed.clock.monotonic()):
                        log.exception("cannot write the message of an incident key=%s", attempt.incident)
                    return STEP_SECONDS
                if sending:
                    break
                del self._waiting[service.id][attempt.incident]
                schedule.cancel(attempt)
            else:
                return STEP_SECONDS
        self._request(partial(self._deliver, service, attempt, sending))
        return service.pause_seconds

    def _guarded(self, key: str, service: NotifyService, deciding: Deciding, broken: set[str]) -> Waiting | None:
        """A fault in one incident must not hold back the others. Its key is added to *broken*."""
        try:
            return self._waiting_of(key, service, deciding)
        except Exception:
            if key not in self._broken_at:
                log.exception("cannot decide the messages of an incident key=%s", key)
            self._broken_at.setdefault(key, self._feed.clock.monotonic())
            broken.add(key)
            return None

    def _waiting_of(self, key: str, service: NotifyService, deciding: Deciding) -> Waiting | None:
        memory = self.memory
        incident = memory.incidents.get(key)
        if incident is None:
            owed = self._owed(key, service)
            return Waiting(is_end=not owed.state.is_firing) if owed else None
        told = memory.told(incident, service.id)
        due = deciding.due(incident, told, is_pager=service.is_pager)
        if due is None:
            return None
        if due.is_only_for_programs and not service.needs_every_end:
            notification = memory.written(incident, told, due, deciding)
            memory.note_attempt(incident, due, notification)  # The incident's link shows the end.
            note_sent(incident, told, due, notification.at, is_confirmed=True)
            return None
        copies = told.unconfirmed.copies if told.unconfirmed and due.is_copy else 0
        return Waiting(is_loud=due.news.is_loud, is_end=not due.news.down, copies=copies)

    def _owed(self, key: str, service: NotifyService) -> Notification | None:
        link = self.memory.links.get(key)
        return next((message for owner, message in (link.owed if link else ()) if owner == service.id), None)

    def _sending(self, key: str, service: NotifyService) -> _Sending | None:
        memory = self.memory
        if (incident := memory.incidents.get(key)) is None:
            owed = self._owed(key, service)
            if owed is None:
                return None
            return _Sending(texts.as_late(owed), lambda _: memory.links[key].owed.remove((service.id, owed)))
        deciding = memory.deciding()
        told = memory.told(incident, service.id)
        due = deciding.due(incident, told, is_pager=service.is_pager)
        if due is None:
            return None
        notification = memory.written(incident, told, due, deciding)
        memory.note_attempt(incident, due, notification)
        return _Sending(notification, partial(self._note, incident, service, due, notification.at))

    def _note(self, incident: Incident, service: NotifyService, due: DueMessage, at: float, is_confirmed: bool) -> None:
        memory = self.memory
        if service.id not in memory.services:
            return  # A removed service gets no end, so the incident must not wait for one.
        # A muted incident can end and be forgotten during a slow request. The service still needs its end.
        memory.incidents.setdefault(incident.key, incident)
        note_sent(incident, memory.told(incident, service.id), due, at, is_confirmed=is_confirmed)
        # The report counts what one person gets, however many services there are.
        if is_confirmed and service.id == min(self.services, key=_is_for_programs, default=service).id:
            self._feed.sent.add(due.news)

    def _deliver(self, service: NotifyService, attempt: Attempt, sending: _Sending) -> None:
        title = sending.notification.title
        try:
            self.save()  # After a crash, a pager must get the same key again, and a relapse must be news.
            refusal = deliver(service, sending.notification, attempt.earlier)
        except NotSent as error:
            self._note_failure(service, attempt, sending, error)
            return
        except Exception:
            self._note_failure(service, attempt, sending, NotSent(_UNEXPECTED, SendOutcome.REFUSED))
            raise
        with self._feed.lock:
            sending.note(True)
            self._schedules[service.id].succeeded(attempt)
            self._look_again(attempt.incident, service)
        self.save()
        log.info("notified service=%r title=%r", service.name, title)
        if refusal:
            log.warning("only the title was accepted service=%r error=%r", service.name, refusal)

    def _note_failure(self, service: NotifyService, attempt: Attempt, sending: _Sending, error: NotSent) -> None:
        with self._feed.lock:
            is_new = self._schedules[service.id].failed(attempt, error, self._feed.clock.monotonic())
            if error.outcome is SendOutcome.UNCONFIRMED:
                sending.note(False)
                self._look_again(attempt.incident, service)
        self.save()
        if is_new:
            title = sending.notification.title
            log.warning("cannot notify, will try again service=%r error=%r title=%r", service.name, str(error), title)

    def _look_again(self, key: str, service: NotifyService) -> None:
        if waiting := self._waiting_of(key, service, self.memory.deciding()):
            self._waiting[service.id][key] = waiting
        else:
            self._waiting[service.id].pop(key, None)

    def _unsent(self) -> set[str]:
        return {key for service in self.services for key in self._waiting[service.id]}

    def save(self) -> bool:
        """Write the file if it has changed, and return whether it is current. A full disk delays no notification."""
        with self._saving:
            with self._feed.lock:
                content = encoded(self.memory.stored())
            self._saved_at = self._feed.clock.monotonic()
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
            return not self._save_problem

    @property
    def has_unsent(self) -> bool:
        """Whether a service lacks a message."""
        with self._feed.lock:
            return bool(self._unsent())

    @property
    def is_sending(self) -> bool:
        """Whether a request to a service has not ended yet."""
        with self._feed.lock:
            return any(schedule.is_sending for schedule in self._schedules.values())

    def problems(self) -> Iterator[NotifyProblem]:
        """Yield each reason why notifications may not arrive."""
        now = self._feed.clock.monotonic()
        if now - self._written_at >= HUNG_SECONDS:
            yield NotifyProblem("no notifications are being written; see the log", now - self._written_at)
        if broken_at := list(self._broken_at.values()):
            yield NotifyProblem("the messages of an incident cannot be written; see the log", now - min(broken_at))
        if self._save_problem:
            yield NotifyProblem(self._save_problem, 0.0)
        for service in self.services:
            with self._feed.lock:
                delay = self._schedules[service.id].longest_delay(now)
                unsent = counted(len(self._waiting[service.id]), "message")
            if delay is None:
                continue
            seconds = now - delay.since
            yield NotifyProblem(
                f"{service.name} has been failing for {duration_in_words(seconds)}: {delay.reason}. Unsent: {unsent}",
                seconds,
            )


def _is_for_programs(service: NotifyService) -> tuple[bool, bool]:
    """Sort chats and phones before webhooks, and those before pagers."""
    return service.is_pager, service.needs_every_end
