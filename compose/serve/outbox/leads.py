"""Chooses the entry that speaks for a shared incident. Pure."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.incident_message import IncidentMember, incident_message, lead_of
from compose.serve.outbox.message import Message
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.records import Subject


class Lead(NamedTuple):
    """The *entry* whose message describes all *members*. *is_first* holds until the incident's first update."""

    entry: OutboxEntry
    member: IncidentMember
    members: Sequence[IncidentMember]
    is_first: bool
    muted_jobs: Collection[Subject]

    def widened(self, message: Message) -> Message:
        """Return the *message* of the entry as that of the whole incident."""
        return incident_message(self.members, self.member, message, is_first=self.is_first, muted_jobs=self.muted_jobs)


def incident_lead(
    outbox: Outbox, entries: Sequence[OutboxEntry], shown: Sequence[OutboxEntry], *, is_first: bool
) -> Lead:
    """Return the lead of the incident with these *entries*. It is one of those that the next message has *shown*."""

    def member(entry: OutboxEntry) -> IncidentMember:
        return IncidentMember(
            entry.record, entry.is_page, outbox.is_down(entry), has_left=entry.resolved_at is not None
        )

    chosen = lead_of(map(member, shown))
    lead = next(entry for entry in shown if entry.record is chosen.record)
    return Lead(lead, chosen, [member(entry) for entry in entries], is_first, outbox.muted_jobs())
