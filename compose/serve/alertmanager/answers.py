"""The `Answers` with Alertmanager. Thread-safe. No request to Alertmanager holds the lock of the incidents."""

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, Silence
from compose.alertmanager_api.job_patterns import is_pattern
from compose.alertmanager_api.maintenance import (
    MaintenanceError,
    NotListedError,
    Plan,
    Where,
    plan_agent,
    plan_job,
    plan_region,
    plan_unlisted,
)
from compose.alertmanager_api.silence_words import affects
from compose.serve.alertmanager.acknowledging import Acknowledging
from compose.serve.alertmanager.links import notified_of
from compose.serve.alertmanager.posting import Posting
from compose.serve.answering import silenced
from compose.serve.answering.answers import HAS_ENDED, QUIET_SECONDS, IncidentState, NotAnswered
from compose.serve.answering.listing import ShownSilence, SilenceList, SilenceReader, shown_silences
from compose.serve.answering.silenced import SilencedAnswer, moment
from compose.serve.answering.silences import LocalSilence, SilenceKind, fault_of
from compose.serve.incidents import news
from compose.serve.incidents.incident import Acknowledgement, Incident, Member, Post, member_id
from compose.serve.incidents.news import News
from compose.serve.incidents.sent import AnswerKind
from compose.serve.incidents.table import Membership
from compose.settings.file import Settings
from telemetry.alerting.records import AlertRecord

log = logging.getLogger("outrider.serve")


class _OfRegion(NamedTuple):
    """The silences of one *source* that can affect the region."""

    source: Sequence[Silence] = ()
    answers: Sequence[SilencedAnswer] = ()
    rows: Sequence[ShownSilence] = ()
    ahead_seconds: float = 0.0


class AlertmanagerAnswers:
    """*api* asks the first Alertmanager that answers, because they replicate silences. *upkeep_problem* is the senders'."""

    def __init__(
        self,
        posting: Posting,
        settings: Settings,
        api: Alertmanagers,
        reader: SilenceReader,
        upkeep_problem: Callable[[], str],
    ) -> None:
        self._posting = posting
        self._feed = posting.feed
        self._settings = settings
        self._api = api
        self._reader = reader
        self._upkeep_problem = upkeep_problem
        self._last = _OfRegion()

    @property
    def has_signed_links(self) -> bool:
        """Whether the link in a message lets its reader answer."""
        return self._posting.links.are_signed

    @property
    def problem(self) -> str:
        """Why the silences and acknowledgements that it gives may be wrong, or ""."""
        return self._reader.recent(self._api).problem or self._upkeep_problem()

    def now(self) -> float:
        """Return the time on the clock of the incidents."""
        return self._feed.clock.wall()

    def of_link(self, query: Mapping[str, str]) -> IncidentState | None:
        """Return the incident for which *query* was signed; None if the link is forged or has expired."""
        key = self._posting.links.key_in(query)
        return self.of_key(key) if key else None

    def of_key(self, key: str) -> IncidentState | None:
        """Return the incident with this *key*."""
        known = self._recent()
        with self._feed.lock:
            return self._state(key, known)

    def of_record(self, record: AlertRecord) -> IncidentState | None:
        """Return the incident in which the open *record* was posted, if it was."""
        with self._feed.lock:
            incident = None if record.ended_at else self._feed.table.incident_of(record)
        state = self.of_key(incident.key) if incident else None
        return state if state and not state.notified.end else None

    def quiet_until(self, record: AlertRecord) -> float:
        """Return until when *record* is silenced, or 0."""
        known = self._recent()
        with self._feed.lock:
            incident = self._feed.table.incident_of(record)
            return self._quiet_until([(incident, incident.members[member_id(record)])], known) if incident else 0.0

    def acknowledge(self, key: str, person: str) -> None:
        """Stop the repeats of an incident's present outage, for a day at most. Raises NotAnswered."""
        self._acknowledge(key, person, self._fresh())

    def undo_acknowledgement(self, key: str, person: str) -> None:
        """Let an incident repeat again. Raises NotAnswered."""
        known = self._fresh()
        with self._feed.lock:
            state, part = self._open(key, known)
            given = [answer.silence for answer in _acknowledgements_of(part, known)]
        if given:
            self._change(ended=given)
            self._note(state, AnswerKind.UNDONE, person, self.now())

    def quiet(self, key: str, person: str) -> None:
        """Acknowledge an incident, and hold back new alerts about its jobs for an hour. Raises NotAnswered."""
        known = self._fresh()
        state, part = self._acknowledge(key, person, known)
        with self._feed.lock:
            shared = part.shared.incident if part.shared and key == part.key else ""
            alerts = [post.labels for post in _firing(part)]
            wanted = silenced.quiet_matchers(alerts, shared, self._feed.table.messages)
        now = self.now()
        starts_at, ends_at = (moment(now + known.ahead_seconds + seconds) for seconds in (0.0, QUIET_SECONDS))
        comment = silenced.quiet_comment(person, now, state.notified.told.subject)
        added = [
            Silence(matchers=matchers, starts_at=starts_at, ends_at=ends_at, created_by=person, comment=comment)
            for matchers in wanted
        ]
        earlier = [answer.silence for answer in known.answers if answer.is_quiet and answer.silence.matchers in wanted]
        self._change(added=added, ended=earlier)
        self._note(state, AnswerKind.QUIET, person, now)

    def add(self, silence: LocalSilence) -> None:
        """Add the silences that `outrider silence` adds for the same subject. Raises NotAnswered."""
        try:
            plan = self._plan(silence)
        except MaintenanceError as error:
            raise NotAnswered(str(error)) from None
        ahead_seconds = self._fresh().ahead_seconds
        self._change(
            added=[
                Silence(
                    matchers=matchers,
                    starts_at=moment(silence.starts_at + ahead_seconds),
                    ends_at=moment(silence.ends_at + ahead_seconds),
                    created_by=silence.created_by,
                    comment=silence.comment or "maintenance",
                )
                for _, matchers in plan.silences
            ]
        )
        log.info("silenced kind=%s subject=%r by=%r", silence.kind.value, silence.subject, silence.created_by)

    def end(self, silence_id: str, person: str) -> None:
        """End a silence now, with those that were added together with it. Raises NotAnswered."""
        rows = [row for row in self._fresh().rows if any(part.id == silence_id for part in row.parts)]
        with self._feed.lock:
            covered = [
                member.record for each, member in self._open_members() if self._quiet_hours([(each, member)], rows)
            ]
        self._change(ended=[part for row in rows for part in row.parts])
        if covered:
            self._feed.sent.add_answer(covered, AnswerKind.QUIET_ENDED, person, silenced.answer_time(self.now()))
        log.info("ended a silence id=%s by=%r", silence_id, person)

    def silences(self) -> list[LocalSilence]:
        """Return the active silences, sorted by their end."""
        now = self.now()
        return [row.shown for row in self._recent().rows if now < row.shown.ends_at]

    def _acknowledge(self, key: str, person: str, known: _OfRegion) -> tuple[IncidentState, Incident]:
        with self._feed.lock:
            state, part = self._open(key, known)
            if state.acknowledgement:
                return state, part
            if state.obstacle:
                raise NotAnswered(f"nothing was changed, because {state.obstacle}")
            now = self.now()
            silence = self._acknowledging(known).new_silence(part, _firing(part), person)
        self._change(added=[silence])
        self._note(state, AnswerKind.ACKNOWLEDGED, person, now)
        return state, part

    def _recent(self) -> _OfRegion:
        return self._of_region(self._reader.recent(self._api))

    def _fresh(self) -> _OfRegion:
        found = self._reader.fresh(self._api)
        if found.problem:
            raise NotAnswered(f"nothing was changed, because Alertmanager's silences cannot be read: {found.problem}")
        return self._of_region(found)

    def _of_region(self, found: SilenceList) -> _OfRegion:
        last = self._last
        if found.silences is last.source:
            return last
        messages = self._feed.table.messages
        own = [each for each in found.silences if affects(each, self._settings, messages.cluster, messages.region)]
        asked_at = self.now() - (self._feed.clock.monotonic() - found.asked_at)
        ahead_seconds = silenced.ahead_seconds(found.served_at, asked_at)
        rows = shown_silences(own, self._settings, ahead_seconds)
        self._last = known = _OfRegion(found.silences, silenced.answers_in(own), rows, ahead_seconds)
        return known

    def _change(self, *, added: Iterable[Silence] = (), ended: Iterable[Silence] = ()) -> None:
        try:
            for silence in added:
                self._api.add_silence(silence)
            for silence in ended:
                self._api.end_silence(silence.id)
        except AlertmanagerError as error:
            raise NotAnswered(f"the silence could not be changed: {error}") from None
        finally:
            self._reader.fresh(self._api)

    def _note(self, state: IncidentState, kind: AnswerKind, person: str, now: float) -> None:
        log.info("answered how=%s title=%r by=%r", kind.value, state.notified.told.title, person)
        self._feed.sent.add_answer(state.records, kind, person, silenced.answer_time(now))

    def _plan(self, silence: LocalSilence) -> Plan:
        messages = self._feed.table.messages
        where = Where(region=messages.region, cluster=messages.cluster)
        if silence.kind is SilenceKind.JOB:
            namespace, job = silence.subject
            if is_pattern(job) and not silence.is_pattern:
                raise NotAnswered("the job's ID reads as a pattern, which can match other jobs; use `outrider silence`")
            return plan_job(self._settings, namespace, job, where)
        if silence.kind is not SilenceKind.AGENT:
            return plan_region(self._settings, messages.region, messages.cluster)
        try:
            return plan_agent(self._settings, silence.subject[0], where, with_risk=silence.with_risk)
        except NotListedError:
            return plan_unlisted(self._settings, silence.subject[0], where)

    def _acknowledging(self, known: _OfRegion) -> Acknowledging:
        return Acknowledging(self._posting.wanted(self._posting.present()), known.ahead_seconds)

    def _open(self, key: str, known: _OfRegion) -> tuple[IncidentState, Incident]:
        part = self._posting.links.part_of(key)
        if part is None or not _firing(part):
            raise NotAnswered(HAS_ENDED)
        return self._state_of_open(key, part, known), part

    def _state(self, key: str, known: _OfRegion) -> IncidentState | None:
        part = self._posting.links.part_of(key)
        if part is not None and _firing(part):
            return self._state_of_open(key, part, known)
        describer = self._posting.describer()
        self._posting.links.note_ends(describer)
        links = self._posting.links.stored.get(key)
        if links is None or links.ended is None:
            return None
        members = self._open_members()
        relapses = [(each, member) for each, member in members if fault_of(member.record) in links.ended.faults]
        return IncidentState(
            key=key,
            notified=replace(links.ended),
            records=[member.record for _, member in relapses],
            quiet_until=self._quiet_until(relapses, known),
            quiet_hours=self._quiet_hours(relapses, known.rows),
        )

    def _open_members(self) -> list[Membership]:
        incidents = self._feed.table.incidents.values()
        return [(incident, member) for incident in incidents for member in incident.members.values() if member.is_open]

    def _state_of_open(self, key: str, part: Incident, known: _OfRegion) -> IncidentState:
        acknowledging, describer = self._acknowledging(known), self._posting.describer()
        posted = news.members_of(part, {post.member: None for post in _firing(part)})
        members = (member for each in self._with_other_groups(part) for member in each.members.values())
        down = [member for member in members if member.is_open and not member.has_left] or posted
        failing = [member for member in down if not (part.shared and describer.present.seems_to_work(member.record))]
        ordinary = (each for row in known.rows if row.shown.kind is not SilenceKind.INCIDENT for each in row.parts)
        return IncidentState(
            key=key,
            notified=notified_of(part, News(down=failing or down), describer),
            records=[member.record for member in down if member.is_open],
            quiet_until=self._quiet_until([(part, member) for member in down], known),
            quiet_hours=self._quiet_hours([(part, member) for member in down], known.rows),
            acknowledgement=self._given(part, known, acknowledging),
            delays_end=any(silence.covers(post.labels) for silence in ordinary for post in part.posts),
            obstacle=acknowledging.obstacle_to(_firing(part)),
        )

    def _with_other_groups(self, part: Incident) -> list[Incident]:
        """The groups of a job share a message, but each has its own incident unless that is a shared one."""
        if part.shared:
            return [part]

        def faults(incident: Incident) -> set[tuple[object, ...]]:
            return {(fault_of(each.record), each.record.owner) for each in incident.members.values()}

        own = faults(part)
        others = (each for each in self._feed.table.incidents.values() if not each.shared and each is not part)
        return [part, *(each for each in others if _firing(each) and faults(each) == own)]

    def _given(self, part: Incident, known: _OfRegion, acknowledging: Acknowledging) -> Acknowledgement | None:
        now = self.now() + known.ahead_seconds
        for answer in _acknowledgements_of(part, known):
            if now < answer.silence.ends_at.timestamp() and acknowledging.applies(answer):
                return answer.acknowledgement
        return None

    def _quiet_until(self, members: Iterable[Membership], known: _OfRegion) -> float:
        """Return until when all *members* are silenced, or 0."""
        ends = []
        for incident, member in members if known.rows else ():
            end = max((each.ends_at for each in self._covering(incident, member, known.rows)), default=0.0)
            if end <= self.now():
                return 0.0
            ends.append(end)
        return min(ends, default=0.0)

    def _quiet_hours(self, members: Iterable[Membership], rows: Iterable[ShownSilence]) -> tuple[LocalSilence, ...]:
        hours = [row for row in rows if row.shown.kind is SilenceKind.INCIDENT and self.now() < row.shown.ends_at]
        covering = (silence for each in (members if hours else ()) for silence in self._covering(*each, hours))
        return tuple(dict.fromkeys(covering))

    def _covering(self, incident: Incident, member: Member, rows: Iterable[ShownSilence]) -> list[LocalSilence]:
        record = incident.as_labelled(member.record)
        labels = silenced.as_held_back(
            self._feed.table.messages.labels(record, self._posting.instance, member.caused_by)
        )
        return [row.shown for row in rows if any(part.covers(labels) for part in row.parts)]


def _acknowledgements_of(incident: Incident, known: _OfRegion) -> list[SilencedAnswer]:
    given = (answer for answer in known.answers if not answer.is_quiet)
    return [answer for answer in given if any(answer.silence.covers(post.labels) for post in _firing(incident))]


def _firing(incident: Incident) -> list[Post]:
    return [post for post in incident.posts if post.is_firing]
