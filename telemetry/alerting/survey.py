"""The state of all alerts at one moment, for a reader that asks about many subjects."""

from collections import defaultdict
from collections.abc import Mapping

from telemetry.alerting.alerts import JOB, JOB_DOWN
from telemetry.alerting.lifecycle import GAP_SECONDS, Suspected
from telemetry.alerting.records import AlertRecord, Ending, RecordKey, Subject
from telemetry.alerting.table import AlertTable


class Survey:
    """Build it under the lock of the store."""

    def __init__(self, tables: Mapping[str, AlertTable], now: float, *, may_expire: bool) -> None:
        self.may_expire = may_expire
        self.current = {name for name, table in tables.items() if now - table.evaluated_at <= GAP_SECONDS}
        """The alerts that have just been evaluated."""
        self.open: dict[RecordKey, AlertRecord] = {}
        self.pending: set[RecordKey] = set()
        """The subjects with a finding that has no record yet."""
        self.down_jobs = {subject[: len(JOB)] for subject in tables[JOB_DOWN.name].open}
        self._pending_by_job = defaultdict[RecordKey, list[Subject]](list)
        self._tables = tables
        self._recovered_at: dict[Subject, float] | None = None
        for name, table in tables.items():
            if table.states:
                self._add(name, table)

    def ended(self, key: RecordKey) -> AlertRecord | None:
        """Return the last ended record of a subject."""
        table = self._tables.get(key.alert)
        return table.ended.get(key.subject) if table else None

    def has_recovered(self, job: Subject, since: float) -> bool:
        """Return whether a page of *job* has ended with a recovery after *since*, and it has no other."""
        if job in self.down_jobs:
            return False
        if self._recovered_at is None:
            ended = (
                each for each in list(self._tables[JOB_DOWN.name].ended.values()) if each.ending is Ending.RECOVERED
            )
            self._recovered_at = {record.job: record.ended_at for record in ended}
        return self._recovered_at.get(job, 0.0) > since

    def pending_of(self, alert: str, job: Subject) -> list[Subject]:
        """Return the pending subjects of one job."""
        return self._pending_by_job.get(RecordKey(alert, job), [])

    def _add(self, alert: str, table: AlertTable) -> None:
        self.open |= {RecordKey(alert, subject): record for subject, record in table.open.items()}
        for subject, state in table.waiting().items() if alert in self.current else ():
            if not isinstance(state, Suspected):
                self.pending.add(RecordKey(alert, subject))
                self._pending_by_job[RecordKey(alert, subject[: len(JOB)])].append(subject)
