"""What the other processes that watch a region have open."""

from collections.abc import Iterable
from typing import NamedTuple

from telemetry.alerting.records import AlertRecord, RecordKey

KEPT_SECONDS = 15.0
"""A peer that has not answered for this long counts as gone."""


class Notified(NamedTuple):
    """A record of which an Alertmanager has notified."""

    key: RecordKey
    opened_at: float


class _View(NamedTuple):
    at: float
    open: frozenset[RecordKey]
    notified: frozenset[Notified]


class PeerViews:
    """Each peer's reader writes its own view, and any thread may read."""

    def __init__(self) -> None:
        self.own_address = ""
        """The listed address at which this process has reached itself."""
        self.own_notified: list[Notified] = []
        """What this process has delivered, so that a peer which was cut off does not deliver it late."""
        self._views: dict[str, _View] = {}

    def note(self, address: str, records: Iterable[AlertRecord], now: float, notified: Iterable[Notified] = ()) -> None:
        """Store the *records* of the peer at *address*."""
        open_keys = frozenset(record.key for record in records if not record.ended_at)
        self._views[address] = _View(now, open_keys, frozenset(notified))

    def notified(self) -> frozenset[Notified]:
        """Return what the peers have recently delivered."""
        return frozenset[Notified]().union(*(view.notified for view in list(self._views.values())))

    def open_records(self, now: float) -> set[RecordKey] | None:
        """Return the records that a peer has open, or None if no peer answers."""
        views = [view for view in list(self._views.values()) if abs(now - view.at) <= KEPT_SECONDS]
        return {key for view in views for key in view.open} if views else None
