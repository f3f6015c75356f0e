"""The incidents for Alertmanager, as a file or a peer has them. Version 2 is written; version 1 is read too."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from compose.serve.alertmanager.links import IncidentLinks
from compose.serve.alertmanager.wanted import own_group
from compose.serve.incidents.incident import Incident
from compose.serve.incidents.migration import FormerEntry, incidents_of
from compose.serve.incidents.stored import packed, unpacked


class _PostedIncidents(msgspec.Struct, tag_field="version", tag=2):
    incidents: list[Incident] = []
    links: dict[str, IncidentLinks] = {}
    """Only in the file. Whoever can read them can acknowledge."""


class _FormerOutbox(msgspec.Struct, tag_field="version", tag=1):
    entries: list[FormerEntry] = []


_DECODER = msgspec.json.Decoder(_PostedIncidents | _FormerOutbox)


class StoredDelivery(NamedTuple):
    """The incidents, and their links by the incidents' keys."""

    incidents: list[Incident]
    links: dict[str, IncidentLinks]


def encoded(incidents: Iterable[Incident], links: dict[str, IncidentLinks] | None = None) -> bytes:
    """Return *incidents* and their *links* as JSON."""
    return msgspec.json.encode(_PostedIncidents(packed(incidents), links or {}))


def decoded(content: bytes) -> list[Incident]:
    """Return the incidents in *content*. Raises msgspec.MsgspecError."""
    return decoded_with_links(content).incidents


def decoded_with_links(content: bytes) -> StoredDelivery:
    """Return all that *content* has. Raises msgspec.MsgspecError."""
    stored: _PostedIncidents | _FormerOutbox = _DECODER.decode(content)
    if isinstance(stored, _PostedIncidents):
        return StoredDelivery(list(map(_without_told, unpacked(stored.incidents))), stored.links)
    migrated = incidents_of(stored.entries, own_group, _is_firing, has_posts=True)
    return StoredDelivery([_without_told(replace(incident, told={"": told})) for incident, told in migrated], {})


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
