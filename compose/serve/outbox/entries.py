"""The entries of the outbox, and the file that stores them. Times are Unix seconds."""

from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import AUDIENCE, FOR_OPERATORS, FOR_TEAM, INCIDENT, TOGETHER
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.stored import packed, unpacked

Fingerprint = frozenset[tuple[str, str]]
"""Alertmanager tells alerts apart by all their labels."""


def fingerprint_of(labels: Mapping[str, str]) -> Fingerprint:
    """Return the identity of an alert in Alertmanager."""
    return frozenset(labels.items())


class OutboxEntry(msgspec.Struct, kw_only=True, omit_defaults=True):
    """One alert for Alertmanager. It waits, then fires from `announced_at`, and is resolved from `resolved_at`."""

    labels: dict[str, str]
    """They never change once the entry fires, because Alertmanager would report it as resolved."""
    record: AlertRecord
    starts_at: float
    announced_at: float | None = None
    resolved_at: float | None = None
    is_relapse: bool = False
    """Whether a message of its incident has reported the same alert as over."""
    is_owed: bool = False
    """Whether no Alertmanager has had it for long enough to notify. If so, it fires even after its record has ended."""
    was_silenced: bool = False
    """Whether a silence of `--notify` has covered it after its last message."""
    holders: dict[str, str] = {}
    """The Alertmanagers that have yet to notify its end, each with the start time of the process that got it."""

    @property
    def is_waiting(self) -> bool:
        """Whether no Alertmanager should have it yet."""
        return self.announced_at is None and self.resolved_at is None

    @property
    def is_firing(self) -> bool:
        """Whether it should fire in Alertmanager. Its record may have ended already."""
        return self.announced_at is not None and self.resolved_at is None

    @property
    def is_late(self) -> bool:
        """Whether it fires only because nobody has been notified of its ended outage."""
        return self.is_firing and self.is_owed and bool(self.record.ended_at)

    @property
    def is_recovered_group(self) -> bool:
        """Whether it is about an outage of a task group that has ended with a recovery."""
        record = self.record
        return record.alert == JOB_DOWN.name and bool(record.ended_at) and record.ending is Ending.RECOVERED

    @property
    def is_page(self) -> bool:
        """Whether it is critical."""
        return self.labels.get("severity") == Severity.CRITICAL.value

    @property
    def audiences(self) -> set[str]:
        """The kinds of receivers that get it."""
        return {self.labels[AUDIENCE]} if AUDIENCE in self.labels else {FOR_TEAM, FOR_OPERATORS}

    @property
    def incident(self) -> str:
        """The shared incident in whose messages it appears, or ""."""
        is_listed = TOGETHER in self.labels and FOR_OPERATORS in self.audiences
        return self.labels.get(INCIDENT, "") if is_listed else ""


class _OutboxFile(msgspec.Struct, tag_field="version", tag=1):
    entries: list[OutboxEntry] = []


_DECODER = msgspec.json.Decoder(_OutboxFile)


def encoded(entries: Iterable[OutboxEntry]) -> bytes:
    """Return the content of the outbox's file."""
    return msgspec.json.encode(_OutboxFile(packed_entries(list(entries))))


def decoded(content: bytes) -> list[OutboxEntry]:
    """Return the entries in *content*. Raises msgspec.MsgspecError."""
    return unpacked_entries(_DECODER.decode(content).entries)


def packed_entries(entries: list[OutboxEntry]) -> list[OutboxEntry]:
    """Return *entries* in the form that is stored."""
    return _with_records(entries, packed(entry.record for entry in entries))


def unpacked_entries(entries: list[OutboxEntry]) -> list[OutboxEntry]:
    """Undo `packed_entries`."""
    return _with_records(entries, unpacked([entry.record for entry in entries]))


def _with_records(entries: list[OutboxEntry], records: list[AlertRecord]) -> list[OutboxEntry]:
    return [replace(entry, record=record) for entry, record in zip(entries, records, strict=True)]
