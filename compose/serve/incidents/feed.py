"""Connects a region's alert store to its incidents, for both ways of sending."""

import threading
from collections.abc import Collection
from dataclasses import dataclass, field

from compose.serve.incidents.sent import SentMessages
from compose.serve.incidents.table import IncidentTable
from telemetry.alerting.records import AlertRecord, RecordKey, SharedIncident
from telemetry.shared.clock import Clock
from telemetry.watching.present import Present
from telemetry.watching.region_state import RegionState

STEP_SECONDS = 0.25
"""How often a sender looks for news."""
MEMBERS_PER_SECOND = 2_500
"""In a large outage, its steps are one second further apart for this many members."""


@dataclass(slots=True, kw_only=True)
class IncidentFeed:
    """A region's table, and the state that feeds it. The threads that send share it, and *lock* guards the table."""

    table: IncidentTable
    region_state: RegionState
    clock: Clock
    """The clock of the records."""
    lock: threading.RLock = field(default_factory=threading.RLock)
    sent: SentMessages = field(init=False)
    _is_removed: bool = False
    _kept_in: dict[tuple[RecordKey, float], SharedIncident] = field(default_factory=dict)
    """The incident of each record that would have joined another one, had its subject not been a member already."""

    def __post_init__(self) -> None:
        self.sent = SentMessages(self.clock)
        self.restore_records()

    def present(self, doubted: Collection[RecordKey] = ()) -> Present:
        """Return what is known now."""
        enabled = self.table.messages.rules
        return Present(self.region_state, self.clock.wall(), doubted, is_removed=self._is_removed, enabled=enabled)

    def records(self) -> list[AlertRecord]:
        """Return the open and the ended records, each in the incident that has notified it. The history reads these."""
        records = {(record.key, record.opened_at): record for record in self.region_state.alert_store.records()}
        with self.lock:
            self._kept_in |= {(record.key, record.opened_at): shared for record, shared in self.table.kept_records()}
            self._kept_in = {key: shared for key, shared in self._kept_in.items() if key in records}
            records |= {key: records[key].in_shared_incident(shared) for key, shared in self._kept_in.items()}
        return list(records.values())

    def end_all(self) -> None:
        """Let every member expire, because the region has been removed from the settings."""
        self._is_removed = True
        self.table.end_all(self.clock.wall())

    def restore_records(self) -> None:
        """Give the alert store the records of incidents that have come from outside, so that it can end them."""
        self.region_state.alert_store.restore(self.table.records(), self.clock.wall())

    @property
    def size(self) -> int:
        """The number of members."""
        with self.lock:
            return sum(len(incident.members) for incident in self.table.incidents.values())
