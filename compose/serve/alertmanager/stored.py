"""The incidents for Alertmanager, as a file or a peer has them. Format 3 has more fields than format 2."""

from collections.abc import Iterable
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from compose.serve.alertmanager.links import IncidentLinks
from compose.serve.alertmanager.wanted import own_group
from compose.serve.incidents.incident import Incident
from compose.serve.incidents.migration import FormerEntry, incidents_of
from compose.serve.incidents.stored import packed, unpacked
from telemetry.nomad.masking import public_url
from telemetry.shared.formats import PEER_NUMBER, Format, stamp_in, stamped


class _PostedIncidents(msgspec.Struct):
    incidents: list[Incident] = []
    links: dict[str, IncidentLinks] = {}
    """Only in the file. Whoever can read them can acknowledge."""


class _FormerOutbox(msgspec.Struct):
    version: Literal[1]
    entries: list[FormerEntry] = []


_DECODER = msgspec.json.Decoder(_PostedIncidents)
_FORMER_DECODER = msgspec.json.Decoder(_FormerOutbox)


class StoredDelivery(NamedTuple):
    """The incidents, and their links by the incidents' keys."""

    incidents: list[Incident]
    links: dict[str, IncidentLinks]


def encoded(incidents: Iterable[Incident], links: dict[str, IncidentLinks] | None = None) -> bytes:
    """Return *incidents* and their *links* as the content of the file."""
    return Format.OUTBOX.encoded(_PostedIncidents(packed(incidents), links or {}))


def encoded_for_peer(incidents: Iterable[Incident]) -> bytes:
    """Return *incidents* as a peer copies them."""
    return stamped(_PostedIncidents(packed(incidents)), PEER_NUMBER)


def decoded(content: bytes) -> list[Incident]:
    """Return the incidents in *content*. Raises msgspec.MsgspecError."""
    return decoded_with_links(content).incidents


def decoded_with_links(content: bytes) -> StoredDelivery:
    """Return all that *content* has. Raises msgspec.MsgspecError."""
    stored = _decoded_former(content) if stamp_in(content).number == 1 else _decoded_present(content)
    incidents = [_with_public_runbooks(_without_told(incident)) for incident in stored.incidents]
    return StoredDelivery(incidents, stored.links)


def _decoded_present(content: bytes) -> StoredDelivery:
    stored = _DECODER.decode(content)
    return StoredDelivery(unpacked(stored.incidents), stored.links)


def _decoded_former(content: bytes) -> StoredDelivery:
    migrated = incidents_of(_FORMER_DECODER.decode(content).entries, own_group, _is_firing, has_posts=True)
    return StoredDelivery([replace(incident, told={"": told}) for incident, told in migrated], {})


def _with_public_runbooks(incident: Incident) -> Incident:
    """Up to release 0.7.0, a runbook kept its login. A post keeps its labels, because Alertmanager needs them for its end."""
    for member in incident.members.values():
        team, severity, runbook = member.record.owner
        member.record = replace(member.record, owner=(team, severity, public_url(runbook)))
    return incident


def _without_told(incident: Incident) -> Incident:
    """Up to release 0.7.0, an incident stored what Alertmanager was told, and a member could be named without an alert."""
    for told in incident.told.values():
        incident.was_attempted |= bool(told.first_at)
        for post in incident.posts:
            post.posted_at = told.down.get(post.member, told.first_at)
            if post.resolved_at:
                post.is_owed, post.is_unheard = False, True  # That release would not have sent its page again.
            elif told.is_late:
                post.resolved_at = post.posted_at
    incident.told = {}
    return incident


def _is_firing(entry: FormerEntry) -> bool:
    return entry.announced_at is not None and entry.resolved_at is None
