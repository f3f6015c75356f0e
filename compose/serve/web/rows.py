"""Folds the incidents of one outage into one row. Pure.

An incident is what was notified together. One outage can have several: a job's page and its warnings, or a lost quorum
and the alerts that it inhibits.
"""

import math
from bisect import bisect_right, insort
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from alert_rules.alerts import BY_NAME as SPECS
from compose.serve.evidence.recorded import BEFORE_SECONDS, RecordedIncident
from telemetry.alerting.alerts import BY_NAME, ZONE_DOWN
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.shared_causes import CAUSE_SECONDS


class OutageRow(NamedTuple):
    """The incident that gives an outage its title, and the other incidents of that outage."""

    main: RecordedIncident
    others: list[RecordedIncident]

    @property
    def whole(self) -> RecordedIncident:
        """All records of the outage."""
        return RecordedIncident([record for each in (self.main, *self.others) for record in each.records])


_Index = dict[object, list[tuple[AlertRecord, OutageRow]]]
"""The records of each row's main incident, by job, alert and shared cause, the oldest first."""


def rows_of(incidents: Iterable[RecordedIncident]) -> list[OutageRow]:
    """Return one row for each outage, the newest first."""
    rows: list[OutageRow] = []
    index: _Index = defaultdict(list)
    for incident in sorted(incidents, key=_rank):
        if (row := _row_of(incident, index)) is not None:
            row.others.append(incident)
            continue
        rows.append(OutageRow(incident, []))
        for record in incident.records:
            insort(index[record.job or record.alert], (record, rows[-1]), key=_start)
        if key := _cause_of(incident.first):
            insort(index[key], (max(incident.records, key=_end), rows[-1]), key=_start)
    return sorted(rows, key=lambda row: -row.main.first.opened_at)


def rows_since(incidents: Sequence[RecordedIncident], since: float) -> list[OutageRow]:
    """Return the rows of the outages that are open or have ended at *since* or later, the newest first.

    The incidents of a row overlap, so no row reaches back across a moment without an incident.
    """
    ends = [incident.ended_at or math.inf for incident in incidents]
    starts = [incident.first.opened_at for incident in incidents]
    quiet_at = since
    for end, start in sorted(zip(ends, starts, strict=True), reverse=True):
        if end < quiet_at:
            break
        quiet_at = min(quiet_at, start)
    rows = rows_of(incident for incident, end in zip(incidents, ends, strict=True) if end >= quiet_at)
    return [row for row in rows if (row.whole.ended_at or math.inf) >= since]


def _rank(incident: RecordedIncident) -> tuple[bool, int, bool, float]:
    """Sort causes before their consequences."""
    is_critical = any(BY_NAME[each.alert].is_critical for each in incident.records)
    inhibitors = min(len(SPECS[each.alert].silenced_by) for each in incident.records)
    return not is_critical, inhibitors, not incident.first.shared_incident, incident.first.opened_at


def _row_of(incident: RecordedIncident, index: _Index) -> OutageRow | None:
    """Return the row that explains every record of *incident*."""
    for row in _explaining(incident.first, index):
        if all(any(each is row for each in _explaining(record, index)) for record in incident.records):
            return row
    return None


def _explaining(record: AlertRecord, index: _Index) -> Iterator[OutageRow]:
    """Yield the rows with an alert at the same time that has the job or the cause of *record*, or inhibits it."""
    for key in (_cause_of(record), *((record.job,) if record.job else SPECS[record.alert].silenced_by)):
        entries = index.get(key, [])
        place = bisect_right(entries, record.opened_at, key=_start)
        for cause, row in entries[max(place - 1, 0) : place + 1]:
            overlaps = cause.opened_at <= _end(record) and record.opened_at <= _end(cause)
            # An open alert must not hide in a resolved row.
            is_shown = bool(record.ended_at) or not cause.ended_at
            if overlaps and is_shown and _belongs(record, cause):
                yield row


def _cause_of(record: AlertRecord) -> str:
    """Return the key of a known shared cause. An incident without one has a key that begins with its alert's name."""
    key = record.shared_incident.key if record.shared_incident else ""
    return "" if key.partition(" ")[0] in BY_NAME else key


def _belongs(record: AlertRecord, cause: AlertRecord) -> bool:
    if record.shared_incident and cause.shared_incident and _cause_of(record) == cause.shared_incident.key:
        return abs(record.shared_incident.since - cause.shared_incident.since) <= CAUSE_SECONDS
    if not record.job:
        return cause.alert != ZONE_DOWN.name or record.zone in {"", *cause.subject}
    # A warning that is much older than the other alert is about another fault.
    is_during_page = BY_NAME[cause.alert].is_critical and cause.opened_at <= record.opened_at
    return is_during_page or abs(cause.opened_at - record.opened_at) <= BEFORE_SECONDS


def _start(entry: tuple[AlertRecord, OutageRow]) -> float:
    return entry[0].opened_at


def _end(record: AlertRecord) -> float:
    return record.ended_at or math.inf
