"""Writes what the members of an incident mean now, in the fields that each way of sending prints."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from compose.serve.incidents.incident import Incident, Member
from compose.serve.messages.fields import Message
from compose.serve.messages.shared import Mentioned, SharedWriter, lead_of
from compose.serve.messages.writer import Messages
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord, SharedIncident
from telemetry.shared.commands import Place
from telemetry.watching.present import Present

FRESH_SECONDS = 20.0
"""A younger record has the present cause already."""


def lead_among(members: Sequence[Member], present: Present) -> Member:
    """Return the member with which a message about *members* begins."""
    with_texts = [member for member in members if not member.is_only_named] or members
    chosen = lead_of(Mentioned(each.record, each.is_page, present.health(each.record) is BAD) for each in with_texts)
    return next(member for member in with_texts if member.record is chosen.record)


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
        members = (each for each in incident.members.values() if not each.is_only_named)
        own = next((each.record for each in members if each.record.incident == incident.group), lead.record)
        return replace(message, link=self._message(incident.as_labelled(own)).link)

    def _message(self, record: AlertRecord) -> Message:
        return self.messages.message(record, self.place, self.instance)
