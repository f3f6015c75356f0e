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
from telemetry.alerting.alerts import AT_RISK, JOB_OUTAGES, JOB_WAS_DOWN
from telemetry.alerting.health import BAD
from telemetry.alerting.records import (
    AlertRecord,
    Ending,
    IncidentDetails,
    SharedIncident,
    Subject,
)
from telemetry.watching.present import Present

KEY_PREFIX = "outrider-"
COMPANY_SECONDS = 10.0
"""How long a first page waits for the pending jobs with the same cause. It fits into the promised 50 s."""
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

    def follow(self, present: Present, is_mine: Callable[[AlertRecord], bool], *, by_team: bool = False) -> None:
        """Update the members whose record *is_mine* to decide.

        With *by_team*, each team gets its own notice about missed outages.
        """
        self.index()
        for incident in self.incidents.values():
            for member in incident.members.values():
                if not member.has_left and is_mine(member.record):
                    self._update(incident, member, present)
        for incident in self._unannounced(is_mine):
            self._drop_paged(incident, present)
        records = {member_id(each): each for each in present.open_records}
        for name, record in records.items():
            if name not in self._memberships and is_mine(record) and self._is_news(record, present):
                self.admit(record, present.now)
        missed = [each for each in present.missed_outages() if is_mine(each) and not self.incident_of(each)]
        self._admit_notices(missed, present, by_team=by_team)
        self._note_handled(records, present.now)

    def index(self) -> None:
        """Call it after `incidents` has been changed from outside."""
        going_on = [incident for incident in self.incidents.values() if not incident.is_over]
        self._open_groups = {incident.group: incident for incident in going_on}
        self._memberships = {
            name: incident for incident in going_on for name, member in incident.members.items() if not member.has_left
        }

    def incident_of(self, record: AlertRecord) -> Incident | None:
        """Return the incident in which the subject of *record* is a member."""
        return self._memberships.get(member_id(record))

    def admit(self, record: AlertRecord, now: float) -> Membership:
        """Make *record* a member of the incident of its group, and open that if there is none."""
        group = self._group_of(record)
        incident = self._open_groups.get(group) or self._open(record, now)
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
        self._memberships[name] = incident
        return incident, member

    def admit_ended(self, record: AlertRecord, now: float) -> Membership:
        """Make *record* a member that has left, in an incident of its own."""
        incident = self._open(record, now)
        member = Member(record=record, is_page=self._is_page(record), joined_at=record.opened_at, has_left=True)
        incident.members[member_id(record)] = member
        return incident, member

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

    def kept_records(self) -> Iterator[tuple[AlertRecord, SharedIncident]]:
        """Yield each record whose own cause is not that of its shared incident."""
        for incident in self.incidents.values():
            if shared := incident.shared:
                records = (member.record for member in incident.members.values())
                yield from ((record, shared) for record in records if record.incident != shared.incident)

    def _group_of(self, record: AlertRecord) -> str:
        return record.incident if record.together else self._own_group(record)

    def _open(self, record: AlertRecord, now: float) -> Incident:
        group = self._group_of(record)
        identity = repr((self.messages.cluster, self.messages.region, group, now, len(self.incidents)))
        key = KEY_PREFIX + hashlib.sha256(identity.encode()).hexdigest()[:24]
        incident = Incident(key=key, group=group, shared=shared_of(record))
        self.incidents[key] = incident
        return incident

    def _admit_notices(self, missed: Sequence[AlertRecord], present: Present, *, by_team: bool) -> None:
        """Group the outages that were over when `serve` could see again, but for those that a message has named."""
        if not missed or JOB_WAS_DOWN.name not in self.messages.rules:
            return
        reports = sorted(report for incident in self.incidents.values() for report in _reported_jobs(incident))
        named_at = {job: at for at, job in reports}
        records = [_in_missed_incident(each, each.owner[0] if by_team else "") for each in missed]
        present.note_reported(records)
        for record in records:
            if named_at.get(record.job, 0.0) < record.brief.since:
                self.admit(record, present.now)

    def _note_handled(self, open_ids: Iterable[MemberId], now: float) -> None:
        self.followed_from = min(self.followed_from, now)
        self._handled = {name for name in open_ids if name in self._handled or name in self._memberships}

    def _is_news(self, record: AlertRecord, present: Present) -> bool:
        """An older record that this process cannot confirm may belong to an incident that has ended."""
        is_new = record.opened_at >= self.followed_from and member_id(record) not in self._handled
        return record.alert in self.messages.rules and (is_new or present.health(record) is BAD)

    def _is_page(self, record: AlertRecord) -> bool:
        return self.messages.severity(record) == Severity.CRITICAL.value

    def _update(self, incident: Incident, member: Member, present: Present) -> None:
        """Give *member* its latest record."""
        before, was_open = member.record, member.is_open
        latest = present.open_record(before.key)
        if before.alert not in self.messages.rules:
            if not before.ended_at:
                ending = Ending.TURNED_OFF if before.is_known else Ending.EXPIRED
                member.record = replace(before, ended_at=present.now, ending=ending)
            return
        if latest is not None and (was_open or latest.opened_at > before.ended_at or present.health(latest) is BAD):
            is_other = _is_another_alert(before, latest, self.messages)
            if is_other or _blames_another_server(before, latest, member):
                incident.forget(member_id(latest))
            member.record = latest
            if is_other or not was_open:
                member.is_page, member.caused_by = self._is_page(latest), cause_of(latest)
        else:
            member.record = _with_end(before, present.ended_record(before.key))
        _follow_cause(member, present)

    def _unannounced(self, is_mine: Callable[[AlertRecord], bool]) -> list[Incident]:
        shared = (each for each in self._open_groups.values() if each.shared and not each.is_announced)
        return [incident for incident in shared if all(is_mine(each.record) for each in incident.members.values())]

    def _drop_paged(self, incident: Incident, present: Present) -> None:
        """Take each job that has a page by now out of an unsent notice, which would say that it needs no repair."""
        for name, member in list(incident.members.items()):
            if member.record.definition.is_notice and present.has_page(member.record.job):
                del incident.members[name]
                if self._memberships.get(name) is incident:
                    del self._memberships[name]


def awaits_company(incident: Incident, present: Present) -> bool:
    """Return whether the first message about jobs waits for other jobs that fail with the same cause."""
    details = incident.shared.details if incident.shared else None
    members = incident.members.values()
    if details is None or incident.is_announced or not members or not all(member.record.job for member in members):
        return False
    first = min(members, key=lambda member: member.joined_at)
    if not 0 <= present.now - first.joined_at < COMPANY_SECONDS:
        return False
    return any(present.failing(first.record.alert, job) for job in details.jobs)


def shared_of(record: AlertRecord) -> SharedIncident | None:
    """Return the shared incident whose labels *record* has, if any."""
    shared = record.shared_incident
    if not record.together:
        return None
    if shared is None:
        return SharedIncident(record.incident, record.about, "", record.opened_at, record.opened_at, is_page=False)
    return replace(shared, incident=record.incident, title=record.about)


def _reported_jobs(incident: Incident) -> Iterator[tuple[float, Subject]]:
    """Yield each job that has a page or a notice, with the last time that it was called down."""
    for name, member in incident.members.items():
        if member.record.definition in JOB_OUTAGES:
            times = (told.last_called_down(name) for told in incident.told.values())
            yield max((member.joined_at, *times)), member.record.job


def _in_missed_incident(record: AlertRecord, team: str) -> AlertRecord:
    """The incident lists no jobs, because a team's alert would show that list."""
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
    brief = replace(record.brief, recovered_at=ended.brief.recovered_at, end_note=ended.brief.end_note)
    return replace(record.with_brief(brief), ended_at=ended.ended_at, ending=ended.ending)


def _is_another_alert(before: AlertRecord, latest: AlertRecord, messages: Messages) -> bool:
    """A later record is news if it has another team or severity, or if it reports more failed runs or spent budget."""
    if latest.opened_at <= before.opened_at:
        return False
    has_begun_to_fail = before.evidence.usual_share is None and latest.evidence.usual_share is not None
    routes = {(messages.team(record), messages.severity(record)) for record in (before, latest)}
    has_spent_more = latest.evidence.spent > before.evidence.spent
    return len(routes) > 1 or has_begun_to_fail or has_spent_more or latest.evidence.is_summary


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
