"""The incidents for Alertmanager, as a file or a peer has them. Version 2 is written; version 1 is read too."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from compose.serve.alertmanager.audience import AUDIENCE_ID, own_group
from compose.serve.alertmanager.links import IncidentLinks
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
        return StoredDelivery(unpacked(stored.incidents), stored.links)
    migrated = incidents_of(stored.entries, own_group, _is_firing, has_posts=True)
    incidents = [msgspec.structs.replace(incident, told={AUDIENCE_ID: told}) for incident, told in migrated]
    return StoredDelivery(incidents, {})


def _is_firing(entry: FormerEntry) -> bool:
    return entry.announced_at is not None and entry.resolved_at is None
