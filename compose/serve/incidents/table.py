"""Keeps the members of a region's incidents up to date. Pure, and not thread-safe.

A subject is a member of one incident at a time. A missing record ends nothing, and neither do new settings.
"""

import hashlib
import math
from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec.structs import replace

from alert_rules.choices.settings import Severity
from compose.serve.incidents.incident import Incident, Member, MemberId, cause_of, member_id
from compose.serve.messages.writer import Messages
from telemetry.alerting.alerts import AT_RISK, JOB_DOWN
from telemetry.alerting.health import BAD, Good
from telemetry.alerting.records import (
    AlertRecord,
    Brief,
    CauseDetails,
    Ending,
    IncidentDetails,
    RecordKey,
    SharedIncident,
    Subject,
)
from telemetry.watching.present import Present

KEY_PREFIX = "outrider-"
TEAM_SUFFIX = " for the team"
MISSED_TITLE = "Jobs were down while Outrider could not see them"

Membership = tuple[Incident, Member]


class IncidentTable:
    """*own_group* names the group of a record that is in no shared incident."""

    def __init__(
        self, messages: Messages, incidents: Iterable[Incident], own_group: Callable[[AlertRecord], str]
    ) -> None:
        self.messages = messages
        self.incidents = {incident.key: incident for incident in incidents}
        self._own_group = own_group
        self.followed_from = math.inf
        """An older record may have been in an incident that this table has never had."""
        self._handled: set[MemberId] = set()
        """The open records that an incident has had."""
        self._open_groups: dict[str, Incident] = {}
        self._memberships: dict[MemberId, Incident] = {}
        self.index()

    def follow(
        self, present: Present, is_mine: Callable[[AlertRecord], bool], *, by_team: bool = False
    ) -> list[Membership]:
        """Update the members whose record *is_mine* to decide. Return those that have just got a record to report.

        With *by_team*, each team's missed outages get their own incident.
        """
        self.index()
        members = ((incident, member) for incident in self.incidents.values() for member in incident.members.values())
        mine = [(incident, member) for incident, member in members if not member.has_left and is_mine(member.record)]
        opened = [(incident, member) for incident, member in mine if self._update(incident, member, present)]
        for incident in self._unannounced(is_mine):
            self._drop_named(incident, present)
        records = {member_id(each): each for each in present.open_records}
        outsiders = [each for name, each in records.items() if name not in self._memberships and is_mine(each)]
        opened += (self.admit(each, present.now) for each in outsiders if self._is_news(each, present))
        missed = [each for each in present.missed_outages() if is_mine(each) and not self.incident_of(each)]
        opened += self._admit_missed(missed, present, by_team=by_team)
        for incident in self._unannounced(is_mine):
            self._name_failing_jobs(incident, present)
        self._note_handled(records, present.now)
        return opened

    def index(self) -> None:
        """Call it after `incidents` has been changed from outside."""
        going_on = [incident for incident in self.incidents.values() if not incident.is_over]
        self._open_groups = {incident.group: incident for incident in going_on}
        self._memberships = {
            name: incident
            for incident in going_on
            for name, member in incident.members.items()
            if not member.has_left and not incident.is_for_team
        }

    def incident_of(self, record: AlertRecord) -> Incident | None:
        """Return the incident in which the subject of *record* is a member."""
        return self._memberships.get(member_id(record))

    def team_copy_of(self, record: AlertRecord) -> Incident | None:
        """Return the incident in which the team of *record* has its own copy of the page."""
        return self._open_groups.get(self._own_group(record) + TEAM_SUFFIX)

    def admit(self, record: AlertRecord, now: float, *, is_for_team: bool = False) -> Membership:
        """Make *record* a member of the incident of its group, and open that if there is none."""
        group = self._group_of(record, is_for_team=is_for_team)
        incident = self._open_groups.get(group) or self._open(record, now, is_for_team=is_for_team)
        self._open_groups[group] = incident
        name = member_id(record)
        earlier = incident.members.get(name)
        if earlier is not None and not earlier.has_left:
            return incident, earlier
        member = Member(
            record=record,
            is_page=self._is_page(record),
            joined_at=now,
            caused_by=cause_of(record),
            is_relapse=any(name in told.over for told in incident.told.values()),
        )
        incident.members[name] = member
        incident.forget(name)
        if not is_for_team:
            self._memberships[name] = incident
        return incident, member

    def admit_ended(self, record: AlertRecord, fits: Callable[[Incident], bool], *, is_for_team: bool) -> Membership:
        """Make *record* a member that has left, in an incident of its group that *fits*, or else in a new one."""
        group = self._group_of(record, is_for_team=is_for_team)
        fitting = (each for each in self.incidents.values() if each.group == group and fits(each))
        incident = next(fitting, None) or self._open(record, record.opened_at, is_for_team=is_for_team)
        member = Member(record=record, is_page=self._is_page(record), joined_at=record.opened_at, has_left=True)
        return incident, incident.members.setdefault(member_id(record), member)

    def end_all(self, now: float) -> None:
        """Let every member expire, whatever its health."""
        for incident in self.incidents.values():
            for member in incident.members.values():
                if not member.has_left:
                    member.record = replace(member.record, ended_at=now, ending=Ending.EXPIRED)

    def records(self) -> Iterator[AlertRecord]:
        """Yield the open records of all members."""
        members = (member for incident in self.incidents.values() for member in incident.members.values())
        return (member.record for member in members if member.is_open and not member.has_left)

    def _group_of(self, record: AlertRecord, *, is_for_team: bool) -> str:
        if is_for_team:
            return self._own_group(record) + TEAM_SUFFIX
        return record.incident if record.together else self._own_group(record)

    def _open(self, record: AlertRecord, now: float, *, is_for_team: bool) -> Incident:
        group = self._group_of(record, is_for_team=is_for_team)
        shared = None if is_for_team else shared_of(record)
        identity = repr((self.messages.cluster, self.messages.region, group, now, len(self.incidents)))
        key = KEY_PREFIX + hashlib.sha256(identity.encode()).hexdigest()[:24]
        incident = Incident(key=key, group=group, shared=shared, is_for_team=is_for_team)
        self.incidents[key] = incident
        return incident

    def _admit_missed(self, missed: Sequence[AlertRecord], present: Present, *, by_team: bool) -> list[Membership]:
        """Open one incident for the outages that were over when `serve` could see again. Its first message is late."""
        if not missed or JOB_DOWN.name not in self.messages.rules:
            return []
        reports = sorted(report for incident in self.incidents.values() for report in _reported_jobs(incident))
        named_at = {job: at for at, job in reports}
        records = [_in_missed_incident(each, each.owner[0] if by_team else "") for each in missed]
        present.note_reported(records)
        return [self.admit(each, present.now) for each in records if named_at.get(each.job, 0.0) < each.brief.since]

    def _note_handled(self, open_ids: Iterable[MemberId], now: float) -> None:
        self.followed_from = min(self.followed_from, now)
        self._handled = {name for name in open_ids if name in self._handled or name in self._memberships}

    def _is_news(self, record: AlertRecord, present: Present) -> bool:
        """An older record that this process cannot confirm may belong to an incident that has ended."""
        is_new = record.opened_at >= self.followed_from and member_id(record) not in self._handled
        return record.alert in self.messages.rules and (is_new or present.health(record) is BAD)

    def _is_page(self, record: AlertRecord) -> bool:
        return self.messages.severity(record) == Severity.CRITICAL.value

    def _update(self, incident: Incident, member: Member, present: Present) -> bool:
        """Give *member* its latest record. Return whether that is about an outage that it had no record of."""
        before, was_open = member.record, member.is_open
        latest = present.open_record(before.key)
        if before.alert not in self.messages.rules:
            if not before.ended_at:
                ending = Ending.TURNED_OFF if before.is_known else Ending.EXPIRED
                member.record = replace(before, ended_at=present.now, ending=ending)
            return False
        if latest is not None and member.is_only_named and not incident.is_announced:
            return False  # No message has named it yet, so the alert store chooses its incident.
        if latest is not None and (was_open or latest.opened_at > before.ended_at or present.health(latest) is BAD):
            is_other = _is_another_alert(before, latest, member, self.messages)
            if is_other or _blames_another_server(before, latest, member):
                incident.forget(member_id(latest))
            member.record, member.is_only_named = latest, False
            if is_other or not was_open:
                member.is_page, member.caused_by = self._is_page(latest), cause_of(latest)
        elif member.is_only_named:
            member.record = _with_health(before, present)
        else:
            member.record = _with_end(before, present.ended_record(before.key))
        _follow_cause(member, present)
        return member.is_open and not was_open

    def _unannounced(self, is_mine: Callable[[AlertRecord], bool]) -> list[Incident]:
        shared = (each for each in self._open_groups.values() if each.shared and not each.is_announced)
        return [incident for incident in shared if all(is_mine(each.record) for each in incident.members.values())]

    def _drop_named(self, incident: Incident, present: Present) -> None:
        """Also drop a missed outage whose job a page names, because it would hold back the message about the others."""
        has_missed = any(member.record.is_of_missed_outage for member in incident.members.values())
        named = self._only_named_jobs() if has_missed else ()

        def is_dropped(member: Member) -> bool:
            job = member.record.job
            return member.is_only_named or (
                member.record.is_of_missed_outage and (present.has_page(job) or job in named)
            )

        for name in [name for name, member in incident.members.items() if is_dropped(member)]:
            del incident.members[name]
            if self._memberships.get(name) is incident:
                del self._memberships[name]

    def _only_named_jobs(self) -> set[Subject]:
        """Return the jobs that a page has called down before their own alert opened."""
        return {
            member.record.job
            for incident in self._open_groups.values()
            for name, member in incident.members.items()
            if member.is_only_named and member.is_page and any(name in told.down for told in incident.told.values())
        }

    def _name_failing_jobs(self, incident: Incident, present: Present) -> None:
        """The first message also names the jobs with the same cause that fail now, and whose alerts are pending."""
        shared = incident.shared
        first = next((member for member in incident.members.values() if member.is_open), None)
        if shared is None or shared.details is None or shared.is_unlisted or first is None:
            return
        alert = first.record.alert if first.record.job else JOB_DOWN.name
        if alert not in self.messages.rules or not (first.record.job or shared.is_page):
            return
        for job in shared.details.jobs:
            for subject in present.failing(alert, job):
                record = named_record(RecordKey(alert, subject), first.record, is_only_group=present.is_only_group(job))
                name = member_id(record)
                if name not in self._memberships:
                    incident.members[name] = self.named_member(record, present.now)
                    self._memberships[name] = incident

    def named_member(self, record: AlertRecord, now: float) -> Member:
        """Return a member for a `named_record`."""
        caused_by = () if record.culprit == record.job else record.culprit
        is_page = self._is_page(record)
        return Member(record=record, is_page=is_page, joined_at=now, caused_by=caused_by, is_only_named=True)


def named_record(key: RecordKey, first: AlertRecord, *, is_only_group: bool) -> AlertRecord:
    """Return a record without texts, for a subject that the message about *first* names too."""
    _, severity, _ = first.owner
    return AlertRecord(
        alert=key.alert,
        subject=key.subject,
        opened_at=first.opened_at,
        number=1,
        incident=first.incident,
        together=first.together,
        about=first.about,
        shared_incident=first.shared_incident,
        owner=("", severity, ""),
        details=CauseDetails(brief=Brief(since=first.brief.since, is_only_group=is_only_group)),
    )


def shared_of(record: AlertRecord) -> SharedIncident | None:
    """Return the shared incident whose labels *record* has, if any."""
    shared = record.shared_incident
    if not record.together:
        return None
    if shared is None:
        return SharedIncident(record.incident, record.about, "", record.opened_at, record.opened_at, is_page=False)
    return replace(shared, incident=record.incident, title=record.about)


def _reported_jobs(incident: Incident) -> Iterator[tuple[float, Subject]]:
    """Yield each job that has a page, or that a delivered message has named, with the last time that it was called down."""
    for name, member in incident.members.items():
        was_named = any(name in told.down or name in told.over for told in incident.told.values())
        if member.record.alert == JOB_DOWN.name and (was_named or not member.is_only_named):
            times = (told.last_called_down(name) for told in incident.told.values())
            yield max((member.joined_at, *times)), member.record.job


def _in_missed_incident(record: AlertRecord, team: str) -> AlertRecord:
    """The incident lists no jobs, because a team's own copy of the alert would show that list."""
    at = record.opened_at
    number = hashlib.sha256(f"{at} {team}".encode()).hexdigest()[:8]
    shared = SharedIncident(number, MISSED_TITLE, "missed", at, at, is_page=False, details=IncidentDetails())
    return replace(record, incident=number, together="yes", about=MISSED_TITLE, shared_incident=shared)


def _with_end(record: AlertRecord, ended: AlertRecord | None) -> AlertRecord:
    """Return *record* with the end of its own outage, or of a later one."""
    if ended is None or ended.ended_at == record.ended_at:
        return record
    if ended.opened_at < record.opened_at and ended.ended_at < (record.ended_at or record.opened_at):
        return record
    brief = replace(record.brief, recovered_at=ended.brief.recovered_at)
    return replace(record.with_brief(brief), ended_at=ended.ended_at, ending=ended.ending)


def _with_health(named: AlertRecord, present: Present) -> AlertRecord:
    """No evaluator ends a `named_record`."""
    health = present.health(named)
    if named.ended_at or not isinstance(health, Good):
        return named
    brief = replace(named.brief, recovered_at=round(health.since))
    return replace(named.with_brief(brief), ended_at=present.now, ending=health.ending)


def _is_another_alert(before: AlertRecord, latest: AlertRecord, member: Member, messages: Messages) -> bool:
    """A later record is news if it has another team or severity, or if a failed run has become an outage."""
    if member.is_only_named or latest.opened_at <= before.opened_at:
        return False
    has_begun_to_fail = before.evidence.usual_share is None and latest.evidence.usual_share is not None
    routes = {(messages.team(record), messages.severity(record)) for record in (before, latest)}
    return len(routes) > 1 or has_begun_to_fail


def _blames_another_server(before: AlertRecord, latest: AlertRecord, member: Member) -> bool:
    is_new = latest.alert == AT_RISK.name and latest.opened_at > before.opened_at
    return is_new and not set(cause_of(latest)) <= set(member.caused_by)


def _follow_cause(member: Member, present: Present) -> None:
    record = member.record
    if record.alert == AT_RISK.name:
        member.caused_by = cause_of(record) or member.caused_by  # A server that returns is not a voter at once.
    elif _outlasts(record, member.caused_by, present):
        member.caused_by = ()


def _outlasts(record: AlertRecord, cause: Subject, present: Present) -> bool:
    return bool(cause) and present.is_cause_over(cause) and present.health(record) is BAD
