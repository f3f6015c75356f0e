"""The file of `--notify`. Format 3 has more fields than format 2."""

from typing import Literal

import msgspec
from msgspec.structs import replace

from compose.serve.answering.silences import LocalSilence
from compose.serve.incidents.incident import Acknowledgement, Incident, Told, Unconfirmed, member_id
from compose.serve.incidents.migration import FormerEntry, incidents_of
from compose.serve.incidents.notifications import Notification, NotificationState, NotifiedIncident
from compose.serve.incidents.stored import packed, unpacked
from compose.serve.notify.audience import own_group
from compose.serve.notify.reminders import PAGE_GAPS
from telemetry.nomad.masking import without_logins
from telemetry.shared.formats import Format, stamp_in


class StoredNotifications(msgspec.Struct, kw_only=True):
    """One write stores the incidents with their records, their answers and what each service was told."""

    incidents: list[Incident] = []
    links: dict[str, NotifiedIncident] = {}
    services: list[str] = []
    silences: list[LocalSilence] = []
    link_secret: bytes = b""
    running_at: float = 0.0
    """When it was written, or 0 if no later message can be missing from it."""


class _Unsent(msgspec.Struct, kw_only=True):
    notification: Notification
    services: list[str]
    unconfirmed: dict[str, int] = {}


class _Notified(NotifiedIncident, kw_only=True):
    reminded_at: float
    repeats: int = 0
    acknowledged_at: float = 0.0
    acknowledged_by: str = ""
    run: str = ""
    runs: int = 0
    run_causes: tuple[str, ...] = ()


class _FormerNotifications(msgspec.Struct, kw_only=True):
    """Releases 0.5.0 and 0.6.0 stored the last message of each group, and a queue of written messages."""

    version: Literal[1]
    entries: list[FormerEntry] = []
    open_groups: dict[str, Notification] = {}
    unsent: list[_Unsent] = []
    services: list[str] = []
    incidents: dict[str, _Notified] = {}
    silences: list[LocalSilence] = []
    link_secret: bytes = b""


_DECODER = msgspec.json.Decoder(StoredNotifications)
_FORMER_DECODER = msgspec.json.Decoder(_FormerNotifications)
_FORMER_HOLDER = "notify"


def encoded(stored: StoredNotifications) -> bytes:
    """Return the content of the file."""
    return Format.NOTIFICATIONS.encoded(replace(stored, incidents=packed(stored.incidents)))


def decoded(content: bytes) -> StoredNotifications:
    """Return what *content* has. Raises msgspec.MsgspecError."""
    number = stamp_in(content).number
    if number <= 2:
        content = without_logins(content)
    if number == 1:
        return _migrated(_FORMER_DECODER.decode(content))
    stored = _DECODER.decode(content)
    return replace(stored, incidents=unpacked(stored.incidents))


def _migrated(former: _FormerNotifications) -> StoredNotifications:
    incidents = []
    for incident, told in incidents_of(former.entries, own_group, lambda entry: _FORMER_HOLDER in entry.holders):
        if (last := former.open_groups.get(incident.group)) is not None:
            _continue(incident, told, last, former)
        elif incident.is_over:
            continue  # Its end has been written.
        incidents.append(incident)
    links = {key: _link_of(notified) for key, notified in former.incidents.items()}
    for last in former.open_groups.values():
        links.setdefault(last.incident, NotifiedIncident(told=replace(last, alerts=()), opened_at=last.at))
    known = {incident.key for incident in incidents}
    for unsent in former.unsent:
        # An incident that has ended has no members left.
        message = unsent.notification
        if message.incident not in known:
            link = links.setdefault(message.incident, NotifiedIncident(told=message, opened_at=message.at))
            link.owed += [(service, message) for service in unsent.services]
            link.end = link.end if message.state.is_firing else message
    return StoredNotifications(
        incidents=incidents,
        links=links,
        services=former.services,
        silences=former.silences,
        link_secret=former.link_secret,
    )


def _continue(incident: Incident, told: Told, last: Notification, former: _FormerNotifications) -> None:
    """Give *incident* the key, the answer and the repeats of the group whose *last* message it had."""
    incident.key = last.incident
    notified = former.incidents.get(last.incident) or _Notified(
        told=last, opened_at=last.at, reminded_at=last.at, repeats=len(PAGE_GAPS)
    )
    if notified.acknowledged_at:
        incident.acknowledgement = Acknowledgement(notified.acknowledged_at, notified.acknowledged_by)
    told = replace(
        told,
        is_page=last.state is NotificationState.CRITICAL,
        keys=last.keys,
        sent_at=last.at,
        reminded_at=notified.reminded_at,
        repeats=notified.repeats,
        run=notified.run,
        runs=notified.runs,
        run_causes=notified.run_causes,
    )
    for member in incident.members.values():
        member.is_page |= told.is_page and not incident.shared and member_id(member.record) in told.down
    for service in former.services:
        lacking = [each for each in former.unsent if each.notification.incident == last.incident]
        lacking = [each for each in lacking if service in each.services]
        is_loud = any(each.notification.is_loud for each in lacking)
        unconfirmed = Unconfirmed(copies=0, is_loud=is_loud) if lacking else None
        incident.told[service] = replace(told, down=dict(told.down), over=dict(told.over), unconfirmed=unconfirmed)


def _link_of(notified: _Notified) -> NotifiedIncident:
    return NotifiedIncident(told=notified.told, end=notified.end, faults=notified.faults, opened_at=notified.opened_at)
