"""Prepares incidents for a file or a peer. Pure."""

from collections.abc import Iterable

from msgspec.structs import replace

from compose.serve.incidents.incident import Incident, Member
from telemetry.alerting.records import AlertRecord


def packed(incidents: Iterable[Incident]) -> list[Incident]:
    """Return *incidents* with each shared cause only once. An incident can have thousands of members."""
    return [
        replace(incident, members={name: _packed(member, incident) for name, member in incident.members.items()})
        if incident.shared
        else incident
        for incident in incidents
    ]


def unpacked(incidents: list[Incident]) -> list[Incident]:
    """Undo `packed`."""
    for incident in incidents:
        for member in incident.members.values():
            if member.record.shared_incident is None and _has_its_labels(member.record, incident):
                member.record = replace(member.record, shared_incident=incident.shared)
    return incidents


def _packed(member: Member, incident: Incident) -> Member:
    if not _has_its_labels(member.record, incident):
        return member
    return replace(member, record=replace(member.record, shared_incident=None))


def _has_its_labels(record: AlertRecord, incident: Incident) -> bool:
    return incident.shared is not None and bool(record.together) and record.incident == incident.shared.incident
