"""What the report on noise and the web pages need to know about an alert, and its record does not say. Pure."""

from collections.abc import Callable, Iterable, Mapping

import msgspec
from msgspec.structs import replace

from telemetry.alerting.alerts import CLIENT_DOWN
from telemetry.alerting.records import AlertRecord, Subject

RecordId = tuple[float, str, Subject]

_PLANNED_SECONDS = 30.0
"""A silence that covers an alert this soon was there before it. The history is written every few seconds."""


class AlertTally(msgspec.Struct, frozen=True, omit_defaults=True):
    """*pool* is the node pool of a lost client, which Nomad forgets when it collects the client."""

    record: RecordId
    messages: int = 0
    pool: str = ""
    is_planned: bool = False
    """Whether a silence has covered the alert from its start, for as long as it was open."""


def record_id(record: AlertRecord) -> RecordId:
    """Return what tells *record* from all others, open or ended."""
    return record.opened_at, record.alert, record.subject


def updated_tallies(
    tallies: Iterable[AlertTally],
    kept: Iterable[AlertRecord],
    sent: Iterable[AlertRecord],
    pools: Mapping[Subject, str],
) -> list[AlertTally]:
    """Return the tallies of the *kept* records. *sent* has a record for each new message, and *pools* is by client."""
    found = {tally.record: tally for tally in tallies}
    for key in map(record_id, sent):
        tally = found.get(key, AlertTally(key))
        found[key] = replace(tally, messages=tally.messages + 1)
    updated = []
    for record in kept:
        key = record_id(record)
        if record.alert == CLIENT_DOWN.name and not record.ended_at and record.subject in pools:
            found[key] = replace(found.get(key, AlertTally(key)), pool=pools[record.subject])
        if key in found:
            updated.append(found[key])
    return updated


def with_planned(
    tallies: Iterable[AlertTally],
    still_open: Iterable[AlertRecord],
    is_silenced: Callable[[AlertRecord], bool],
    now: float,
) -> list[AlertTally]:
    """Return *tallies* with `is_planned` up to date. *is_silenced* may ask Alertmanager, so it is called last."""
    found = {tally.record: tally for tally in tallies}
    for record in still_open:
        key = record_id(record)
        tally = found.get(key, AlertTally(key))
        is_new = now - record.opened_at <= _PLANNED_SECONDS
        is_planned = (tally.is_planned or is_new) and is_silenced(record)
        if is_planned != tally.is_planned:
            found[key] = replace(tally, is_planned=is_planned)
    return list(found.values())
