"""The incidents of direct delivery, as a file or a peer has them. Version 2 is written; version 1 is read too."""

from collections.abc import Iterable

import msgspec

from compose.serve.alertmanager.audience import AUDIENCE_ID, own_group
from compose.serve.incidents.former import FormerEntry, incidents_of
from compose.serve.incidents.incident import Incident
from compose.serve.incidents.stored import packed, unpacked


class _PostedIncidents(msgspec.Struct, tag_field="version", tag=2):
    incidents: list[Incident] = []


class _FormerOutbox(msgspec.Struct, tag_field="version", tag=1):
    entries: list[FormerEntry] = []


_DECODER = msgspec.json.Decoder(_PostedIncidents | _FormerOutbox)


def encoded(incidents: Iterable[Incident]) -> bytes:
    """Return *incidents* as JSON."""
    return msgspec.json.encode(_PostedIncidents(packed(incidents)))


def decoded(content: bytes) -> list[Incident]:
    """Return the incidents in *content*. Raises msgspec.MsgspecError."""
    stored: _PostedIncidents | _FormerOutbox = _DECODER.decode(content)
    if isinstance(stored, _PostedIncidents):
        return unpacked(stored.incidents)
    migrated = incidents_of(stored.entries, own_group, _is_firing, has_posts=True)
    return [msgspec.structs.replace(incident, told={AUDIENCE_ID: told}) for incident, told in migrated]


def _is_firing(entry: FormerEntry) -> bool:
    return entry.announced_at is not None and entry.resolved_at is None
