"""How a person answers the notifications of one region: by acknowledging, or with a silence. Thread-safe."""

import logging
import secrets
from collections.abc import Callable, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from compose.serve.notify import links
from compose.serve.notify.grouping import Groups, group_of_record
from compose.serve.notify.notifications import NotificationState, NotifiedIncident
from compose.serve.notify.silences import LocalSilence, SilenceKind, fault_of
from compose.serve.outbox.feed import OutboxFeed
from telemetry.alerting.records import AlertRecord, Subject

log = logging.getLogger("outrider.serve")

QUIET_SECONDS = 3_600.0
SILENCES_MAX = 200


class NotAnswered(Exception):
    """An answer has had no effect, or will not survive a restart. The message says why, and what to do."""


class IncidentState(NamedTuple):
    """A notified incident as it is now. *quiet_until* is 0 unless silences cover all its open *records*.

    After its end, *records* are those of a relapse, which a silence may have kept from the person.
    """

    key: str
    notified: NotifiedIncident
    records: list[AlertRecord]
    quiet_until: float


class Answers:
    """*save* writes the file, and returns whether that has worked."""

    def __init__(self, feed: OutboxFeed, groups: Groups, save: Callable[[], bool]) -> None:
        self._feed = feed
        self._groups = groups
        self._notified = groups.notified
        self._save = save

    def of_link(self, query: Mapping[str, str]) -> IncidentState | None:
        """Return the incident for which *query* was signed; None if the link is forged or has expired."""
        with self._feed.lock:
            self._notified.forget_expired(self._feed.clock.wall())
            return self._state(links.key_in(query, self._notified.secret)) if self._groups.has_signed_links else None

    def of_key(self, key: str) -> IncidentState | None:
        """Return the incident with this *key*."""
        with self._feed.lock:
            return self._state(key)

    def of_record(self, record: AlertRecord) -> IncidentState | None:
        """Return the incident in which the open *record* was notified, if it was."""
        with self._feed.lock:
            last = self._groups.open.get(group_of_record(record))
            return self._state(last.incident) if last and not record.ended_at else None

    def quiet_until(self, record: AlertRecord) -> float:
        """Return until when *record* is silenced, or 0."""
        with self._feed.lock:
            entries = (entry for entry in self._feed.outbox.entries.values() if entry.record.key == record.key)
            return max(map(self._groups.quiet_until, entries), default=0.0) if self._notified.silences else 0.0

    def acknowledge(self, key: str, person: str) -> None:
        """Stop the repeats of an incident. Raises NotAnswered."""
        with self._feed.lock:
            incident = self._notified.incidents[self._open(key).key]
            if not incident.acknowledged_at:
                incident.acknowledged_at, incident.acknowledged_by = self._feed.clock.wall(), person
        log.info("acknowledged title=%r by=%r", incident.told.title, person)
        self._store()

    def quiet(self, key: str, person: str) -> None:
        """Silence an incident for the next hour. Raises NotAnswered."""
        with self._feed.lock:
            state = self._open(key)
        told = state.notified.told
        silence = self.new_silence(SilenceKind.INCIDENT, _number_of(state.records), QUIET_SECONDS, person)
        self.add(
            replace(
                silence,
                id=key.removeprefix(links.KEY_PREFIX)[:12],  # A second tap replaces the first silence.
                comment=told.subject,
                faults=tuple(sorted(set(map(fault_of, state.records)))),
                covers_pages=told.state is NotificationState.CRITICAL,
            )
        )

    def new_silence(self, kind: SilenceKind, subject: Subject, seconds: float, person: str) -> LocalSilence:
        """Return a silence that begins now. It has no effect until it is added."""
        now = self._feed.clock.wall()
        return LocalSilence(
            id=secrets.token_hex(6), kind=kind, subject=subject, starts_at=now, ends_at=now + seconds, created_by=person
        )

    def add(self, silence: LocalSilence) -> None:
        """Add *silence*, in place of one with the same ID. Raises NotAnswered."""
        with self._feed.lock:
            others = [each for each in self._notified.silences if each.id != silence.id]
            if len(others) >= SILENCES_MAX:
                raise NotAnswered(f"the region has {SILENCES_MAX} silences, which is the limit; end one first")
            self._notified.silences = [*others, silence]
        log.info("silenced kind=%s subject=%r by=%r", silence.kind.value, silence.subject, silence.created_by)
        self._store()

    def end(self, silence_id: str, person: str) -> None:
        """End a silence now. Raises NotAnswered."""
        with self._feed.lock:
            self._notified.silences = [each for each in self._notified.silences if each.id != silence_id]
        log.info("ended a silence id=%s by=%r", silence_id, person)
        self._store()

    def silences(self) -> list[LocalSilence]:
        """Return the active silences, sorted by their end."""
        with self._feed.lock:
            return sorted(self._notified.active(self._feed.clock.wall()), key=lambda silence: silence.ends_at)

    def _open(self, key: str) -> IncidentState:
        state = self._state(key)
        if state is None or state.notified.end:
            raise NotAnswered("the incident has ended, so nothing was changed")
        return state

    def _state(self, key: str) -> IncidentState | None:
        notified = self._notified.incidents.get(key)
        if notified is None:
            return None
        entries = self._groups.entries_of(key)
        if notified.end:
            faults = set(notified.faults)
            entries = [entry for entry in self._feed.outbox.entries.values() if fault_of(entry.record) in faults]
        entries = [entry for entry in entries if not entry.record.ended_at]
        quiet_until = min(map(self._groups.quiet_until, entries), default=0.0)
        return IncidentState(key, replace(notified), [entry.record for entry in entries], quiet_until)

    def _store(self) -> None:
        if not self._save():
            raise NotAnswered(
                "the change applies, but it cannot be saved, so a restart would undo it; see the log of `outrider serve`"
            )


def _number_of(records: list[AlertRecord]) -> Subject:
    return next(((record.incident,) for record in records if record.together), ())
