"""The alerts of a region: one table for each alert, behind one lock. Times are Unix seconds."""

import math
import threading
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.candidates import shared_incidents, waiting_candidates
from telemetry.alerting.causes import JobKey
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.lifecycle import GAP_SECONDS, Suspected
from telemetry.alerting.opening import records_of
from telemetry.alerting.read_times import ReadTimes
from telemetry.alerting.records import AlertRecord, Subject
from telemetry.alerting.results import Result, Results
from telemetry.alerting.shared_causes import Candidate
from telemetry.alerting.survey import Survey
from telemetry.alerting.table import AlertTable, StoredPending
from telemetry.alerting.thresholds import JobRules, Thresholds
from telemetry.catalogue import verdicts as series
from telemetry.metrics.registry import Sampled

STARTING_SECONDS = 600.0
"""Nothing expires this soon after a start, so that the evaluators can first confirm the stored records."""


class AlertStore:
    """Evaluators and peer readers write it. The incidents, the web pages and scrapes read it. Thread-safe."""

    def __init__(self, records: Iterable[AlertRecord] = (), pending: Iterable[StoredPending] = ()) -> None:
        self.thresholds = Thresholds()
        self.rules_of: Callable[[Subject], JobRules] = lambda _: ()
        """Returns the thresholds that a job has for itself."""
        self.awaits_peer = False
        """Whether this process has peers, and none of them has answered yet."""
        self.is_clock_doubtful = False
        """Whether the clock may be ahead. Nothing expires then."""
        self._lock = threading.Lock()
        self._tables = {name: AlertTable(alert) for name, alert in BY_NAME.items()}
        self._first_evaluated_at = math.inf
        self._aged_at = -math.inf
        for record in records:
            if record.is_known:
                self._tables[record.alert].restore(record)
        for stored in pending:
            if stored.alert in self._tables:
                self._tables[stored.alert].restore_pending(stored)

    def evaluate(
        self, results: Results, now: float, *, is_complete: bool = True, early: Sequence[Candidate] = ()
    ) -> None:
        """Open and end records according to the *results* of one evaluation.

        If *is_complete* is False, alerts that fire in Prometheus but have no record here keep firing. *early* holds the
        jobs that failed too recently to have a finding. They count towards a shared incident.
        """
        with self._lock:
            self._first_evaluated_at = min(self._first_evaluated_at, now)
            for alert, of_alert in results.items():
                table = self._tables[alert.name]
                if of_alert is None:
                    table.is_complete = False
                    continue
                self._evaluate_table(table, of_alert, early, now)
                table.is_complete = is_complete and not table.may_hide_an_outage()
            self._pass_time(now)

    def _evaluate_table(
        self, table: AlertTable, results: Sequence[Result], early: Sequence[Candidate], now: float
    ) -> None:
        alert = table.alert
        due = table.evaluate(results, self.thresholds, now, self.rules_of)
        if not due:
            return
        incidents = {}
        if alert.can_share and not alert.is_monthly:
            candidates = [*early, *waiting_candidates(table, results)]
            records = [each for one in self._tables.values() for each in (*one.open.values(), *one.ended.values())]
            incidents = shared_incidents(table, due, candidates, records, self.thresholds, now)

        def steady_seconds(subject: Subject) -> float:
            return self.thresholds.with_rules(table.rules_for(subject, self.rules_of)).steady(alert)

        table.open_records(records_of(table, due, incidents, steady_seconds, now), now)

    def _pass_time(self, now: float) -> None:
        if abs(now - self._aged_at) < GAP_SECONDS:
            return
        self._aged_at = now
        for table in self._tables.values():
            table.pass_time(now, may_expire=self._may_expire(now))

    def _may_expire(self, now: float) -> bool:
        return now - self._first_evaluated_at >= STARTING_SECONDS and not self.is_clock_doubtful

    def learn(self, theirs: Iterable[AlertRecord], now: float) -> None:
        """Copy the records of the process that decides. A record that it lacks stays as it is."""
        records = [record for record in theirs if record.is_known and not record.definition.is_own]
        opened = {record.key: record for record in records if not record.ended_at}
        with self._lock:
            for record in records:
                if record.ended_at:
                    self._tables[record.alert].learn_end(record, now, is_reopened=record.key in opened)
            for record in opened.values():
                self._tables[record.alert].learn_open(record, now)

    def restore(self, stored: Iterable[AlertRecord], now: float) -> None:
        """Open the records that come with an incident from a file, a peer or Alertmanager, unless they are outdated."""
        with self._lock:
            for record in stored:
                if record.is_known and not record.ended_at and record.subject not in self._tables[record.alert].open:
                    self._tables[record.alert].learn_open(record, now)

    def survey(self, now: float) -> Survey:
        """Return the present state of all alerts."""
        with self._lock:
            return Survey(self._tables, now, may_expire=self._may_expire(now))

    def require_fresh_reads(self, read_times: ReadTimes) -> None:
        """Make pages about jobs, and recoveries of jobs, wait for *read_times*."""
        with self._lock:
            for table in self._tables.values():
                if table.alert.is_of_job:
                    table.read_times = read_times

    def awaited_reads(self) -> dict[JobKey, float]:
        """Return the jobs whose alerts wait for a fresh read, and when the latest wait of each began."""
        awaited: dict[JobKey, float] = {}
        with self._lock:
            for table in self._tables.values():
                for subject, since in table.awaited_reads():
                    job = subject[0], subject[1]
                    awaited[job] = max(since, awaited.get(job, since))
        return awaited

    def restart_pending(self, alert: AlertDefinition) -> None:
        """Reset the `for` timers of *alert*."""
        with self._lock:
            self._tables[alert.name].restart_pending()

    def is_evaluated(self, alert: AlertDefinition) -> bool:
        """Return whether the last evaluation of *alert* was complete."""
        return self._tables[alert.name].is_complete

    def open(self, alert: AlertDefinition) -> dict[Subject, AlertRecord]:
        """Return the open records of *alert*."""
        with self._lock:
            return dict(self._tables[alert.name].open)

    def ended(self, alert: AlertDefinition, since: float) -> list[AlertRecord]:
        """Return the records of *alert* that have ended after *since*."""
        with self._lock:
            return [record for record in self._tables[alert.name].ended.values() if record.ended_at > since]

    def last_ended(self, alert: AlertDefinition, subject: Subject) -> AlertRecord | None:
        """Return the subject's last record that has ended within a day."""
        with self._lock:
            return self._tables[alert.name].ended.get(subject)

    def notified(self, *alerts: AlertDefinition) -> set[Subject]:
        """Return the subjects with an open record of any enabled alert in *alerts*."""
        return {subject for alert in alerts if self.thresholds.is_enabled(alert) for subject in self.open(alert)}

    def records(self) -> list[AlertRecord]:
        """Return the open and the ended records."""
        with self._lock:
            return [each for table in self._tables.values() for each in (*table.ended.values(), *table.open.values())]

    def records_for_peer(self, started_at: float) -> list[AlertRecord]:
        """Return the `records`. Those from a file are unknown until the first evaluation, because it may be outdated."""
        with self._lock:
            unevaluated = {name for name, table in self._tables.items() if table.evaluated_at == -math.inf}
        return [_as_unknown(each, started_at) if each.alert in unevaluated else each for each in self.records()]

    def stored_pending(self) -> list[StoredPending]:
        """Return the pending warnings. Without them, each restart would begin their `for` again."""
        with self._lock:
            return [stored for table in self._tables.values() for stored in table.stored_pending()]

    def evaluated(self, now: float) -> list[str]:
        """Return the names of the alerts whose records are complete and current."""
        with self._lock:
            return [name for name, table in self._tables.items() if _is_evaluated(table, now)]

    def samples(self, now: float) -> list[Sampled]:
        """Return what is pending, whether the jobs are evaluated, and the settings. The rules and `check` read this."""
        samples = [Sampled(series.ALERT_SETTING, value, setting) for setting, value in self.thresholds.chosen.items()]
        with self._lock:
            for table in self._tables.values():
                pending = sum(not isinstance(state, Suspected) for state in table.waiting().values())
                if pending:
                    samples.append(Sampled(series.ALERT_PENDING, pending, (table.alert.name,)))
            of_jobs = (table for table in self._tables.values() if table.alert.name.startswith("NomadJob"))
            if times := [table.evaluated_at for table in of_jobs if _is_evaluated(table, now)]:
                samples.append(Sampled(series.ALERT_JUDGED, int(max(times)), (series.JOB_ALERTS,)))
        return samples


def _as_unknown(record: AlertRecord, since: float) -> AlertRecord:
    return record if record.ended_at or record.unknown_since else replace(record, unknown_since=since)


def _is_evaluated(table: AlertTable, now: float) -> bool:
    return table.is_complete and now - table.evaluated_at <= GAP_SECONDS
