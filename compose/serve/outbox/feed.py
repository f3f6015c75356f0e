"""Connects a region's alert store to its outbox, for both ways of sending."""

import threading
from collections.abc import Sequence
from dataclasses import dataclass, field

from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.records import Subject
from telemetry.exporting.region_state import RegionState
from telemetry.shared.clock import Clock

STEP_SECONDS = 0.25
"""How often a sender looks for news."""
ENTRIES_PER_SECOND = 2_500
"""With a large outbox, its steps are one second further apart for this many entries."""


@dataclass(slots=True, kw_only=True)
class OutboxFeed:
    """A region's outbox, and the state that feeds it. The threads that send share it, and *lock* guards the outbox."""

    outbox: Outbox
    region_state: RegionState
    clock: Clock
    """The clock of the records."""
    host_clock: Clock
    alertmanagers: Sequence[str] = ()
    lock: threading.Lock = field(default_factory=threading.Lock)

    def update(self) -> None:
        """Pass the present records to the outbox. Records that only the outbox has go back to the alert store."""
        now = self.clock.wall()
        alert_store = self.region_state.alert_store
        open_at_peers = self.region_state.peers.open_records(now)
        workload = self.region_state.workload
        may_miss_failures = self.region_state.visibility.read_times.may_miss_failures(now)
        self.outbox.knows_jobs = workload is not None and workload.has_evaluated and not may_miss_failures
        missing = self.outbox.follow(alert_store.records(), open_at_peers, self._is_interrupted, now)
        self.outbox.settle(self.region_state.peers.notified())
        if self.outbox.other_instances:
            self.region_state.peers.own_notified = self.outbox.notified()
        alert_store.take_over(missing, now)

    def _is_interrupted(self, group: Subject) -> bool:
        workload = self.region_state.workload
        return workload is not None and workload.is_interrupted(group)
