"""Prepares incidents for a file or a peer. Pure."""

from collections.abc import Iterable, Mapping

from msgspec import ValidationError
from msgspec.structs import replace

from compose.serve.incidents.incident import Incident, Member, MemberId, Told, member_id
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.stored import renamed


def packed(incidents: Iterable[Incident]) -> list[Incident]:
    """Return *incidents* with each shared cause only once. An incident can have thousands of members."""
    return [
        replace(incident, members={name: _packed(member, incident) for name, member in incident.members.items()})
        if incident.shared
        else incident
        for incident in incidents
    ]


def unpacked(incidents: list[Incident]) -> list[Incident]:
    """Undo `packed`. Raises ValidationError if an incident is damaged."""
    for incident in incidents:
        _check(incident)
        _rename_members(incident)
        for member in incident.members.values():
            if member.record.shared_incident is None and _has_its_labels(member.record, incident):
                member.record = replace(member.record, shared_incident=incident.shared)
    return incidents


def _check(incident: Incident) -> None:
    """A damaged name is still valid JSON. It would make every step fail, also for the other incidents."""
    names = {post.member for post in incident.posts}.union(*(told.down for told in incident.told.values()))
    has_own_names = all(name == member_id(member.record) for name, member in incident.members.items())
    if not (has_own_names and names <= incident.members.keys()):
        message = f"incident {incident.key} names a member that it does not have"
        raise ValidationError(message)


def _rename_members(incident: Incident) -> None:
    """Give the members today's alert names. A post keeps its labels, because Alertmanager needs them for its end."""
    for member in incident.members.values():
        member.record = renamed(member.record)
    names = {name: member_id(member.record) for name, member in incident.members.items()}
    if all(former == name for former, name in names.items()):
        return
    incident.members = {names[name]: member for name, member in incident.members.items()}
    for post in incident.posts:
        post.member = names[post.member]
    for told in incident.told.values():
        _rename_told(told, names)


def _rename_told(told: Told, names: Mapping[MemberId, MemberId]) -> None:
    def new_name(name: MemberId) -> MemberId:
        return names.get(name, name)

    told.down = {new_name(name): at for name, at in told.down.items()}
    told.over = {new_name(name): at for name, at in told.over.items()}
    told.left_out = frozenset(map(new_name, told.left_out))
    told.owed_over = tuple(map(new_name, told.owed_over))
    if told.unconfirmed:
        told.unconfirmed = replace(told.unconfirmed, over=tuple(map(new_name, told.unconfirmed.over)))


def _packed(member: Member, incident: Incident) -> Member:
    if not _has_its_labels(member.record, incident):
        return member
    return replace(member, record=replace(member.record, shared_incident=None))


def _has_its_labels(record: AlertRecord, incident: Incident) -> bool:
    return incident.shared is not None and bool(record.together) and record.incident == incident.shared.incident
