"""Groups the records as they are notified.

A job that a message has named stays a member of that incident, even if the alert store gives its record another number.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from compose.serve.evidence.recorded import RecordedIncident
from compose.serve.incidents.feed import IncidentFeed
from telemetry.alerting.records import AlertRecord, RecordKey


class RecordId(NamedTuple):
    """Tells the outages of one subject apart."""

    key: RecordKey
    opened_at: float


def shared_numbers(feed: IncidentFeed) -> dict[RecordId, str]:
    """Return the number of the open shared incident of each member."""
    with feed.lock:
        return {
            id_of(member.record): incident.shared.incident
            for incident in feed.table.incidents.values()
            if incident.shared and not incident.is_over
            for member in incident.members.values()
        }


def regrouped(incidents: Sequence[RecordedIncident], numbers: Mapping[RecordId, str]) -> list[RecordedIncident]:
    """Return *incidents* with each record in the shared incident that *numbers* gives it."""
    joining: dict[str, list[AlertRecord]] = {number: [] for number in map(number_of, incidents) if number}
    staying: list[list[AlertRecord]] = []
    for incident in incidents:
        own = number_of(incident)
        staying.append([])
        for record in incident.records:
            number = numbers.get(id_of(record), own)
            if number != own and number in joining:
                joining[number].append(record)
            else:
                staying[-1].append(record)
    groups = (
        [*records, *sorted(joining.get(number_of(incident), ()), key=lambda record: record.opened_at)]
        for incident, records in zip(incidents, staying, strict=True)
    )
    return [RecordedIncident(records) for records in groups if records]


def number_of(incident: RecordedIncident) -> str:
    """Return the number of a shared incident; "" for any other."""
    shared = incident.first.shared_incident
    return shared.incident if shared else ""


def id_of(record: AlertRecord) -> RecordId:
    """Return the identity of *record*, which its end does not change."""
    return RecordId(record.key, record.opened_at)
