"""The `Answers` of `serve --notify`, which stores them with the incidents. Thread-safe."""

import logging
from collections.abc import Callable, Mapping

from msgspec.structs import replace

from compose.serve.answering import links
from compose.serve.answering.answers import HAS_ENDED, QUIET_SECONDS, IncidentState, NotAnswered, in_force
from compose.serve.answering.silences import LocalSilence, SilenceKind, fault_of, new_silence
from compose.serve.incidents.incident import Acknowledgement, Incident, Member, member_id
from compose.serve.incidents.notifications import NotificationState, NotifiedIncident
from compose.serve.incidents.sent import AnswerKind
from compose.serve.incidents.table import KEY_PREFIX, Membership
from compose.serve.notify import pacing
from compose.serve.notify.audience import is_told
from compose.serve.notify.due import DueMessage
from compose.serve.notify.memory import NotifyMemory
from telemetry.alerting.records import AlertRecord

log = logging.getLogger("outrider.serve")

SILENCES_MAX = 200


class NotifyAnswers:
    """*save* writes the file, and returns whether that has worked."""

    problem = ""

    def __init__(self, memory: NotifyMemory, save: Callable[[], bool]) -> None:
        self._memory = memory
        self._feed = memory.feed
        self._save = save

    @property
    def has_signed_links(self) -> bool:
        """Whether the link in a message lets its reader answer."""
        return self._memory.has_signed_links

    def of_link(self, query: Mapping[str, str]) -> IncidentState | None:
        """Return the incident for which *query* was signed; None if the link is forged or has expired."""
        memory = self._memory
        with self._feed.lock:
            memory.forget_links(self._feed.clock.wall())
            return self._state(links.key_in(query, memory.secret)) if memory.has_signed_links else None

    def of_key(self, key: str) -> IncidentState | None:
        """Return the incident with this *key*."""
        with self._feed.lock:
            return self._state(key)

    def of_record(self, record: AlertRecord) -> IncidentState | None:
        """Return the incident in which the open *record* was notified, if it was."""
        with self._feed.lock:
            incident = None if record.ended_at else self._feed.table.incident_of(record)
            state = self._state(incident.key) if incident else None
            return state if state and not state.notified.end else None

    def quiet_until(self, record: AlertRecord) -> float:
        """Return until when *record* is silenced, or 0."""
        with self._feed.lock:
            incident = self._feed.table.incident_of(record)
            return self._quiet_until(incident, incident.members[member_id(record)]) if incident else 0.0

    def acknowledge(self, key: str, person: str) -> None:
        """Stop the repeats of an incident's present outage, for a day at most. Raises NotAnswered."""
        with self._feed.lock:
            state = self._open(key)
            given = state.acknowledgement or Acknowledgement(self._feed.clock.wall(), person)
            self._memory.incidents[key].acknowledgement = given
            if state.acknowledgement is None:
                self._feed.sent.add_answer(state.records, AnswerKind.ACKNOWLEDGED, person, given.at)
        log.info("acknowledged title=%r by=%r", state.notified.told.title, person)
        self._store()

    def undo_acknowledgement(self, key: str, person: str) -> None:
        """Let an incident repeat again. Raises NotAnswered."""
        with self._feed.lock:
            state = self._open(key)
            self._memory.incidents[key].acknowledgement = None
            if state.acknowledgement is not None:
                self._feed.sent.add_answer(state.records, AnswerKind.UNDONE, person, self._feed.clock.wall())
        log.info("undid the acknowledgement title=%r by=%r", state.notified.told.title, person)
        self._store()

    def quiet(self, key: str, person: str) -> None:
        """Silence an incident for the next hour. Raises NotAnswered."""
        with self._feed.lock:
            state = self._open(key)
            incident = self._memory.incidents[key]
        told = state.notified.told
        number = (incident.group,) if incident.shared else ()
        self.add(
            replace(
                new_silence(SilenceKind.INCIDENT, number, self.now(), QUIET_SECONDS, person),
                id=key.removeprefix(KEY_PREFIX)[:12],  # A second tap replaces the first silence.
                comment=told.subject,
                faults=tuple(sorted(set(map(fault_of, state.records)))),
                covers_pages=told.state is NotificationState.CRITICAL,
            )
        )
        self._feed.sent.add_answer(state.records, AnswerKind.QUIET, person, self._feed.clock.wall())

    def now(self) -> float:
        """Return the time on the clock of the incidents."""
        return self._feed.clock.wall()

    def add(self, silence: LocalSilence) -> None:
        """Add *silence*, in place of one with the same ID. Raises NotAnswered."""
        with self._feed.lock:
            others = [each for each in self._memory.silences if each.id != silence.id]
            if len(others) >= SILENCES_MAX:
                raise NotAnswered(f"the region has {SILENCES_MAX} silences, which is the limit; end one first")
            self._memory.silences = [*others, silence]
        log.info("silenced kind=%s subject=%r by=%r", silence.kind.value, silence.subject, silence.created_by)
        self._store()

    def end(self, silence_id: str, person: str) -> None:
        """End a silence now. Raises NotAnswered."""
        with self._feed.lock:
            members = self._open_members()
            covered = [each for each in members if any(hour.id == silence_id for hour in self._quiet_hours([each]))]
            self._memory.silences = [each for each in self._memory.silences if each.id != silence_id]
        if covered:
            self._feed.sent.add_answer(
                [member.record for _, member in covered], AnswerKind.QUIET_ENDED, person, self.now()
            )
        log.info("ended a silence id=%s by=%r", silence_id, person)
        self._store()

    def silences(self) -> list[LocalSilence]:
        """Return the active silences, sorted by their end."""
        with self._feed.lock:
            return sorted(self._memory.active_silences(), key=lambda silence: silence.ends_at)

    def _open(self, key: str) -> IncidentState:
        state = self._state(key)
        if state is None or state.notified.end or key not in self._memory.incidents:
            raise NotAnswered(HAS_ENDED)
        return state

    def _state(self, key: str) -> IncidentState | None:
        notified = self._memory.links.get(key)
        if notified is None:
            return None
        incident = self._memory.incidents.get(key)
        if incident is None or notified.end:
            relapses = [each for each in self._open_members() if fault_of(each[1].record) in notified.faults]
            return self._with_members(key, replace(notified), relapses)
        members = [
            (incident, each) for name, each in incident.members.items() if each.is_open and is_told(incident, name)
        ]
        state = self._with_members(key, self._as_of_now(incident, notified), members)
        return state._replace(acknowledgement=in_force(incident.acknowledgement, incident, self._feed.present()))

    def _as_of_now(self, incident: Incident, notified: NotifiedIncident) -> NotifiedIncident:
        """An update may be minutes away, and the link must not call a job down that works."""
        deciding = self._memory.deciding()
        told = max(incident.told.values(), key=lambda told: told.sent_at)
        found = pacing.present_message(incident, told, deciding.audience, deciding.present) if told.down else None
        if found is None or not found.down:
            return replace(notified)
        return replace(notified, told=self._memory.written(incident, told, DueMessage(found), deciding))

    def _open_members(self) -> list[Membership]:
        incidents = self._memory.incidents.values()
        return [(incident, member) for incident in incidents for member in incident.members.values() if member.is_open]

    def _with_members(self, key: str, notified: NotifiedIncident, members: list[Membership]) -> IncidentState:
        quiet_until = min((self._quiet_until(*each) for each in members), default=0.0)
        records = [member.record for _, member in members]
        return IncidentState(key, notified, records, quiet_until, quiet_hours=self._quiet_hours(members))

    def _quiet_hours(self, members: list[Membership]) -> tuple[LocalSilence, ...]:
        hours = (each for each in self._memory.active_silences() if each.kind is SilenceKind.INCIDENT)
        return tuple(hour for hour in hours if any(hour.covers(*each, is_notified=True) for each in members))

    def _quiet_until(self, incident: Incident, member: Member) -> float:
        is_notified = is_told(incident, member_id(member.record))
        silences = self._memory.active_silences()
        return max(
            (each.ends_at for each in silences if each.covers(incident, member, is_notified=is_notified)), default=0.0
        )

    def _store(self) -> None:
        if not self._save():
            raise NotAnswered(
                "the change applies, but it cannot be saved, so a restart would undo it; see the log of `outrider serve`"
            )
