"""The messages and answers of incidents, as the incident history stores them. Pure.

No title is stored, because it can name jobs that a visitor may not see.
"""

from collections.abc import Collection, Iterable

import msgspec

from compose.serve.evidence.tallies import RecordId, record_id
from compose.serve.incidents.sent import Exchange
from telemetry.alerting.records import AlertRecord

EXCHANGES_MAX = 10_000
"""The file is written whole. An entry has about 120 bytes."""
_PERSON_LETTERS_MAX = 200


class StoredExchange(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """A message or an answer."""

    records: tuple[RecordId, ...]
    """One record of each incident that it was about."""
    kind: str
    """The value of a `MessageKind` or an `AnswerKind`. It is a string, because a newer release can have more kinds."""
    at: float
    person: str = ""
    is_page: bool = False


def incident_key(record: AlertRecord) -> object:
    """Return a value that the records of one incident share."""
    if record.shared_incident:
        return record.shared_incident.incident
    return record.alert, record.job or record.subject


def stored_exchange(exchange: Exchange) -> StoredExchange:
    """Return *exchange* in a size that does not grow with the jobs of its incident."""
    by_incident = {incident_key(record): record for record in exchange.records}
    return StoredExchange(
        records=tuple(map(record_id, by_incident.values())),
        kind=exchange.kind.value,
        at=exchange.at,
        person=exchange.person[:_PERSON_LETTERS_MAX],
        is_page=exchange.is_page,
    )


def exchanges_about(exchanges: Iterable[StoredExchange], records: Collection[RecordId]) -> list[StoredExchange]:
    """Return the *exchanges* that are about one of *records*."""
    return [exchange for exchange in exchanges if any(record in records for record in exchange.records)]
