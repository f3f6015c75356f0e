"""Writes entries as the alerts of Alertmanager's API. Pure."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from msgspec.structs import replace

from alert_rules.alerts import SPECS, causes_first
from alert_rules.queries.dialect import FOR_TEAM
from compose.alertmanager.api import ListedAlert, PostedAlert
from compose.serve.alertmanager.inhibitors import VALID_SECONDS
from compose.serve.outbox import timing
from compose.serve.outbox.entries import Fingerprint, OutboxEntry
from compose.serve.outbox.leads import Lead, incident_lead
from compose.serve.outbox.message import Message, minute
from compose.serve.outbox.messages import AFFECTED_JOBS, Messages
from compose.serve.outbox.outbox import Outbox
from compose.serve.outbox.stamps import STAMP, Signature, stamp_of
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.thresholds import Thresholds
from telemetry.shared.commands import Place
from telemetry.shared.durations import go_duration

NEW, OVER = "new", "over"
"""The values of the annotation `change`, which the templates of a shared incident read."""
NEW_SECONDS = 120.0
"""How long a job counts as new. A later message is a repeat."""

_OF_INHIBITOR = "`outrider serve` inhibits other alerts through this one, which notifies nobody."
_RANKS = {spec.alert: rank for rank, spec in enumerate(causes_first(SPECS))}


class IncidentRole(NamedTuple):
    """The part of an entry in the next message of its shared incident."""

    change: str = ""
    """The annotation `change`."""
    lead: Lead | None = None
    """Set if the entry speaks for the whole incident."""

    @property
    def content(self) -> tuple[object, ...]:
        """What decides the annotations. If it changes, the entry is posted again."""
        if self.lead is None:
            return (self.change,)
        members = [(member.record.key, member.record.ended_at, member.is_down) for member in self.lead.members]
        return self.change, self.lead.is_first, members


NO_ROLE = IncidentRole()


def roles(
    outbox: Outbox, now: float, is_private: Callable[[OutboxEntry], bool]
) -> Iterator[tuple[Fingerprint, OutboxEntry, IncidentRole]]:
    """Yield each entry with its role. An entry that *is_private* must name no other job."""
    updated_at = {}
    leads = {}
    for incident, members in timing.by_incident(outbox.entries.values()).items():
        if not incident:
            continue
        last = timing.last_message_at(members)
        is_update = last - timing.first_message_at(members) > timing.FIRST_MESSAGE_SECONDS
        if is_update and now - last < NEW_SECONDS:
            updated_at[incident] = last
        visible = [entry for entry in members if not outbox.is_muted(entry)]
        shown = [entry for entry in visible if entry.is_firing] or [
            each for each in visible if each.resolved_at == last
        ]
        if shown := [entry for entry in shown if not is_private(entry)]:
            leads[incident] = incident_lead(outbox, visible, shown, is_first=not is_update)
    for fingerprint, entry in outbox.entries.items():
        if not entry.incident:
            yield fingerprint, entry, NO_ROLE
            continue
        lead = leads.get(entry.incident)
        change = _change(outbox, entry, updated_at.get(entry.incident))
        yield fingerprint, entry, IncidentRole(change, lead if lead and lead.entry is entry else None)


def _change(outbox: Outbox, entry: OutboxEntry, updated_at: float | None) -> str:
    if not outbox.is_down(entry):
        return OVER
    is_new = updated_at is not None and updated_at - (entry.announced_at or 0.0) < timing.FIRST_MESSAGE_SECONDS
    return NEW if is_new else ""


def is_private(entry: OutboxEntry, thresholds: Thresholds) -> bool:
    """Return whether *entry* reaches a team that may not see the other jobs of its incident."""
    return FOR_TEAM in entry.audiences and thresholds.is_private(entry.record.definition, entry.record.owner)


def order(entry: OutboxEntry) -> tuple[bool, int]:
    """Sort firing alerts before ends, and let an inhibiting alert begin first and end last.

    A restarted Alertmanager notifies as soon as a group has one alert, and so before it has read the others.
    """
    rank = _RANKS.get(entry.record.alert, 0)
    return (False, rank) if entry.is_firing else (True, -rank)


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertWriter:
    """Writes alerts. *now* is the time on Alertmanager's clock, which decides whether an alert has ended."""

    messages: Messages
    thresholds: Thresholds
    place: Place
    instance: str
    now: float
    host_time: float
    """The same moment on this host. A proxy can misreport *now*, so a firing alert outlasts both."""
    record_time: float
    """The same moment on the clock of the records."""

    def alert(self, entry: OutboxEntry, role: IncidentRole) -> PostedAlert:
        """Return the alert of a firing or resolved *entry*."""
        starts_at = min(entry.starts_at, self.now)
        ends_at = max(self.now, self.host_time) + RETENTION_SECONDS
        if entry.resolved_at is not None:
            ends_at = max(starts_at, min(entry.record.ended_at, self.now))
        return PostedAlert(
            labels=entry.labels,
            annotations=self._annotations(entry, role),
            starts_at=_moment(starts_at),
            ends_at=_moment(ends_at),
            generator_url=f"{self.messages.settings.links.serve_url}/",
        )

    def short_alert(self, entry: OutboxEntry) -> PostedAlert:
        """Return the alert of *entry* without any text that a proxy may have refused."""
        summary = f"{entry.record.alert}. Its full text was refused. Run outrider why"
        return replace(self.alert(entry, NO_ROLE), annotations={"summary": summary}, generator_url="")

    def inhibitor(self, fingerprint: Fingerprint, *, is_firing: bool) -> PostedAlert:
        """Return an inhibitor, or its end."""
        starts_at = self.now - VALID_SECONDS
        ends_at = self.now + VALID_SECONDS if is_firing else starts_at
        return PostedAlert(
            labels=dict(sorted(fingerprint)),
            annotations={"summary": _OF_INHIBITOR},
            starts_at=_moment(starts_at),
            ends_at=_moment(ends_at),
        )

    def end_of_fallback(self, fallback: ListedAlert) -> PostedAlert:
        """Return the end of an alert that a dead or frozen Prometheus has left behind."""
        ends_at = max(fallback.starts_at, _moment(self.now))
        return PostedAlert(
            labels=fallback.labels, annotations=fallback.annotations, starts_at=fallback.starts_at, ends_at=ends_at
        )

    def _annotations(self, entry: OutboxEntry, role: IncidentRole) -> dict[str, str]:
        record = entry.record
        messages = self.messages
        message = messages.message(record, self.place, self.instance)
        if role.lead:
            message = role.lead.widened(message)
        printed = _printed(message.as_late() if entry.is_late else message)
        if record.alert not in messages.rules:
            return printed | {"summary": f"{record.alert} has been turned off."}
        annotations = messages.annotations(record, self.place, self.instance) | printed
        if is_private(entry, self.thresholds):
            annotations.pop(AFFECTED_JOBS, None)
        if entry.incident and record.shared_incident:
            annotations["incident_start"] = minute(record.shared_incident.opened_at)
            if record.ended_at:
                annotations["incident_duration"] = go_duration(record.ended_at - record.shared_incident.opened_at)
        if entry.is_late:
            late = f"This message is late. The alert ended at {minute(record.ended_at)}."
            annotations["summary"] = f"{late} {annotations['summary']}"
        if role.change:
            annotations["change"] = role.change
        if entry.is_firing:
            confirms = not record.ended_at and not record.unknown_since
            signature = Signature(self.instance, round(self.record_time), confirms)
            annotations[STAMP] = stamp_of(
                entry, annotations["description"], (messages.cluster, messages.region), signature
            )
        return annotations


def _printed(message: Message) -> dict[str, str]:
    """Return the annotations that `message.tmpl` prints."""
    fields = {
        "effect": message.effect,
        "place": message.place,
        "cause": message.cause,
        "example": message.example,
        "next_step": message.step,
        "command": message.command,
        "affected": ", ".join(message.affected),
        "evidence": message.evidence,
        "other_causes": " ".join(message.other_causes),
        "since": minute(message.since),
        "name": message.name,
        "leads": "yes" if message.is_of_incident else "",
    }
    if end := message.end:
        fields |= {
            "ending": end.word,
            "outcome": end.outcome,
            "ended": end.detail,
            "name_with_end": message.name_with_end,
        }
    return {name: text for name, text in fields.items() if text}


def _moment(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)
