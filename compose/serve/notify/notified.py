"""What people were told about each incident, and how they have answered. Pure, and not thread-safe."""

from collections.abc import Iterator

from msgspec.structs import replace

from compose.serve.notify.notifications import Notification, NotifiedIncident
from compose.serve.notify.reminders import PAGE_GAPS
from compose.serve.notify.silences import LocalSilence
from compose.serve.outbox.entries import OutboxEntry

LINK_SECONDS = 86_400.0
"""How long after its end an incident's link still works."""
ENDED_MAX = 500
"""The file is written whole. Beyond this number, the oldest links expire early."""


class NotifiedIncidents:
    """*incidents* are by the key that all their messages share."""

    def __init__(self, incidents: dict[str, NotifiedIncident], silences: list[LocalSilence], secret: bytes) -> None:
        self.incidents = incidents
        self.silences = silences
        self.secret = secret

    def of(self, last: Notification) -> NotifiedIncident:
        """Return the open incident of *last*. One that an older release has notified gets no early repeat."""
        if last.incident not in self.incidents:
            self.incidents[last.incident] = NotifiedIncident(
                told=replace(last, alerts=()), opened_at=last.at, reminded_at=last.at, repeats=len(PAGE_GAPS)
            )
        return self.incidents[last.incident]

    def note(self, notification: Notification, since: float) -> NotifiedIncident:
        """Record a new *notification* about trouble that began at *since*, and return its incident."""
        told = replace(notification, alerts=())
        new = NotifiedIncident(told=told, opened_at=since, reminded_at=told.at)
        incident = self.incidents.setdefault(told.incident, new)
        if told.state.is_firing:
            incident.told = told
        else:
            incident.end = told
        return incident

    def forget_expired(self, now: float) -> None:
        """Drop the incidents whose links have expired, and the silences that a later time must not revive."""
        self.silences = self.active(now)
        ends = sorted((each.end.at, key) for key, each in self.incidents.items() if each.end)
        for place, (at, key) in enumerate(ends):
            if abs(now - at) >= LINK_SECONDS or place < len(ends) - ENDED_MAX:
                del self.incidents[key]

    def active(self, now: float) -> list[LocalSilence]:
        """Return the silences that apply *now*."""
        return [silence for silence in self.silences if silence.is_active(now)]

    def covering(self, entry: OutboxEntry, now: float, *, is_notified: bool) -> Iterator[LocalSilence]:
        """Yield the silences that keep *entry* quiet."""
        return (each for each in self.silences if each.is_active(now) and each.covers(entry, is_notified=is_notified))
