"""Writes what the members of an incident mean now, in the fields that each way of sending prints."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from compose.serve.incidents.incident import Incident, Member
from compose.serve.incidents.news import is_named_by_group
from compose.serve.messages.fields import Message, end_of, job_name, name_of
from compose.serve.messages.shared import Mentioned, SharedWriter, lead_of
from compose.serve.messages.writer import Messages
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord, SharedIncident
from telemetry.shared.commands import Place
from telemetry.watching.present import Present

FRESH_SECONDS = 20.0
"""A younger record has the present cause already."""


def lead_among(members: Sequence[Member], present: Present) -> Member:
    """Return the member with which a message about *members* begins."""
    chosen = lead_of(Mentioned(each.record, each.is_page, present.health(each.record) is BAD) for each in members)
    return next(member for member in members if member.record is chosen.record)


@dataclass(frozen=True, slots=True)
class Describer:
    """Its commands go to *place*, and *instance* names this `serve`."""

    messages: Messages
    present: Present
    place: Place
    instance: str

    def of_record(self, record: AlertRecord) -> Message:
        """Return the message about one record."""
        return self._message(self.restated(record))

    def of_down(self, incident: Incident, lead: Member, down: Sequence[Member], *, is_first: bool) -> Message:
        """Return the message that calls these members *down*."""
        if incident.shared is None:
            return self.of_record(lead.record)
        message = self.writer(incident.shared).about(lead.record, [each.record for each in down], is_first=is_first)
        return self.with_link(message, incident, lead)

    def of_end(self, incident: Incident, lead: Member, over: Sequence[Member]) -> Message:
        """Return the last message of *incident*."""
        if incident.shared is None:
            return self.of_record(lead.record)
        message = self.writer(incident.shared).end(lead.record, [member.record for member in over])
        return self.with_link(message, incident, lead)

    def as_member(self, message: Message, incident: Incident, member: Member) -> Message:
        """Return the own *message* of a member of a shared incident. Such an incident calls whole jobs over."""
        record = member.record
        if message.end and record.alert == JOB_DOWN.name and not is_named_by_group(incident, member):
            name = job_name(record.job) if message.end.is_recovery else name_of(record)
            message = replace(message, end=end_of([record], name))
        if record.incident != incident.group and self.messages.team(record):
            # `with_link` would name another member, which this team must not see.
            return replace(message, link=self._message(incident.as_labelled(record)).link)
        return self.with_link(message, incident, member)

    def writer(self, shared: SharedIncident) -> SharedWriter:
        """Return the writer of a shared incident."""
        return SharedWriter(shared=shared, message_of=self._message, restated=self.restated)

    def restated(self, record: AlertRecord) -> AlertRecord:
        """Return *record* with its present cause."""
        is_fresh = bool(record.cause) and abs(self.present.now - record.opened_at) < FRESH_SECONDS
        return record if is_fresh else self.present.restated(record)

    def with_link(self, message: Message, incident: Incident, lead: Member) -> Message:
        """Link to *incident*, even if the alert store has given the record of *lead* another number."""
        if lead.record.incident == incident.group:
            return message
        members = incident.members.values()
        own = next((each.record for each in members if each.record.incident == incident.group), lead.record)
        return replace(message, link=self._message(incident.as_labelled(own)).link)

    def _message(self, record: AlertRecord) -> Message:
        return self.messages.message(record, self.place, self.instance)
