"""Writes entries as the alerts of Alertmanager's API. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from msgspec.structs import replace

from alert_rules.alerts import SPECS, causes_first
from alert_rules.queries.dialect import FOR_TEAM
from compose.alertmanager.api import ListedAlert, PostedAlert
from compose.serve.alertmanager.inhibitors import VALID_SECONDS
from compose.serve.outbox import timing
from compose.serve.outbox.entries import Fingerprint, OutboxEntry
from compose.serve.outbox.messages import AFFECTED_JOBS, Messages
from compose.serve.outbox.outbox import Outbox
from compose.serve.outbox.stamps import STAMP, Signature, stamp_of
from telemetry.alerting.alerts import BY_NAME, RETENTION_SECONDS
from telemetry.alerting.thresholds import Thresholds
from telemetry.shared.commands import Place
from telemetry.shared.durations import go_duration

NEW, OVER = "new", "over"
"""The values of the annotation `change`, which the templates of a shared incident read."""
NEW_SECONDS = 120.0
"""How long a job counts as new. A later message is a repeat."""

_OF_INHIBITOR = "`outrider serve` inhibits other alerts through this one, which notifies nobody."
_RANKS = {spec.alert: rank for rank, spec in enumerate(causes_first(SPECS))}


def changes(outbox: Outbox, now: float) -> Iterator[tuple[Fingerprint, OutboxEntry, str]]:
    """Yield each entry with its annotation `change`, or with ""."""
    updated_at = {}
    for incident, members in timing.by_incident(outbox.entries.values()).items():
        last = timing.last_message_at(members)
        is_update = last - timing.first_message_at(members) > timing.FIRST_MESSAGE_SECONDS
        if incident and is_update and now - last < NEW_SECONDS:
            updated_at[incident] = last
    for fingerprint, entry in outbox.entries.items():
        change = ""
        if entry.incident and not outbox.is_down(entry):
            change = OVER
        elif (
            entry.incident in updated_at
            and updated_at[entry.incident] - (entry.announced_at or 0.0) < timing.FIRST_MESSAGE_SECONDS
        ):
            change = NEW
        yield fingerprint, entry, change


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

    def alert(self, entry: OutboxEntry, change: str) -> PostedAlert:
        """Return the alert of a firing or resolved *entry*."""
        starts_at = min(entry.starts_at, self.now)
        ends_at = max(self.now, self.host_time) + RETENTION_SECONDS
        if entry.resolved_at is not None:
            ends_at = max(starts_at, min(entry.record.ended_at, self.now))
        return PostedAlert(
            labels=entry.labels,
            annotations=self._annotations(entry, change),
            starts_at=_moment(starts_at),
            ends_at=_moment(ends_at),
            generator_url=f"{self.messages.settings.links.serve_url}/",
        )

    def short_alert(self, entry: OutboxEntry) -> PostedAlert:
        """Return the alert of *entry* without any text that a proxy may have refused."""
        summary = f"{entry.record.alert}. Its full text was refused. Run outrider why"
        return replace(self.alert(entry, ""), annotations={"summary": summary}, generator_url="")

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

    def _annotations(self, entry: OutboxEntry, change: str) -> dict[str, str]:
        record = entry.record
        messages = self.messages
        if record.alert not in messages.rules:
            return {"summary": f"{record.alert} has been turned off."}
        annotations = dict(messages.message(record, self.place, self.instance).annotations)
        if FOR_TEAM in entry.audiences and self.thresholds.is_private(BY_NAME[record.alert], record.owner):
            annotations.pop(AFFECTED_JOBS, None)
        if entry.incident and record.shared_incident:
            annotations["incident_start"] = f"{_moment(record.shared_incident.opened_at):%Y-%m-%d %H:%M} UTC"
            if record.ended_at:
                annotations["incident_duration"] = go_duration(record.ended_at - record.shared_incident.opened_at)
        if entry.is_late:
            late = f"This message is late. The alert ended at {_moment(record.ended_at):%Y-%m-%d %H:%M} UTC."
            annotations["summary"] = f"{late} {annotations['summary']}"
        if change:
            annotations["change"] = change
        if entry.is_firing:
            confirms = not record.ended_at and not record.unknown_since
            signature = Signature(self.instance, round(self.record_time), confirms)
            annotations[STAMP] = stamp_of(
                entry, annotations["description"], (messages.cluster, messages.region), signature
            )
        return annotations


def _moment(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)
