"""The subjects of one alert, each in its state. `lifecycle.advance` moves them. Times are Unix seconds. Pure."""

import logging
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting import lifecycle
from telemetry.alerting.alerts import JOB, MONTH_SECONDS, RETENTION_SECONDS
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.lifecycle import (
    GAP_SECONDS,
    INACTIVE,
    AlertSituation,
    AwaitingRead,
    Due,
    Firing,
    Inactive,
    Open,
    Opened,
    PeerEnded,
    PeerOpened,
    Recovering,
    Resolved,
    Restored,
    SubjectEvent,
    SubjectState,
    TimePassed,
    Unmentioned,
    Waiting,
)
from telemetry.alerting.read_times import ReadTimes
from telemetry.alerting.records import AlertRecord, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.thresholds import JobRules, Thresholds

log = logging.getLogger(__name__)

ENDED_MAX = 10_000
"""Maximum ended records kept per alert. They are needed for their incident numbers."""


class StoredPending(NamedTuple):
    """A pending warning, as it is stored. Its finding lasted from *since* until at least *seen_at*."""

    alert: str
    subject: Subject
    since: float
    seen_at: float


class AlertTable:
    """The states and the records of one alert. Not thread-safe."""

    def __init__(self, alert: AlertDefinition) -> None:
        self.alert = alert
        self.states: dict[Subject, SubjectState] = {}
        """The subjects that are neither inactive nor resolved."""
        self.open: dict[Subject, AlertRecord] = {}
        """The records of the open states."""
        self.ended: dict[Subject, AlertRecord] = {}
        """The last ended record of each subject, the oldest first."""
        self._kept_seconds = MONTH_SECONDS if alert.is_monthly else RETENTION_SECONDS
        self.evaluated_at = -math.inf
        self._first_evaluated_at = math.inf
        self.is_complete = False
        """Whether the last evaluation has seen every subject. Only then may it overrule the fall-back."""
        self.read_times: ReadTimes | None = None

    def restore(self, record: AlertRecord) -> None:
        """Take a record of the process before."""
        if record.ended_at:
            self._keep_ended(record)
        else:
            self._set(record.subject, Firing(record))

    def restore_pending(self, stored: StoredPending) -> None:
        """Take a pending warning of the process before. The first finding continues its `for`."""
        self.states.setdefault(stored.subject, Restored(stored.since, stored.seen_at))

    def evaluate(
        self,
        results: Sequence[Result],
        thresholds: Thresholds,
        now: float,
        rules_of: Callable[[Subject], JobRules] = lambda _: (),
    ) -> list[Due]:
        """Advance every subject by the *results* of one evaluation. Return those whose record must open now."""
        self._first_evaluated_at = min(self._first_evaluated_at, now)
        if not results and not self.states:  # Most alerts have no subject, and some are evaluated four times a second.
            self.evaluated_at = now
            return []
        # A job is evaluated only once it has been read.
        is_starting = not self.alert.is_of_job and now - self._first_evaluated_at < GAP_SECONDS
        situations: dict[JobRules, AlertSituation] = {}
        events: dict[Subject, SubjectEvent] = dict.fromkeys((*self.open, *self.states), Unmentioned())
        events |= _by_subject(results, now)
        for subject, event in events.items():
            rules = self.rules_for(subject, rules_of)
            if rules not in situations:
                own = thresholds.with_rules(rules)
                situations[rules] = replace(
                    self._situation(now),
                    for_seconds=own.for_seconds(self.alert),
                    steady_seconds=own.steady(self.alert),
                    is_starting=is_starting,
                )
            situation = situations[rules]
            if isinstance(event, Finding) and event.replaces_record:
                self._advance(subject, Clear(subject, Ending.REPLACED), situation)
                if subject in self.open:
                    continue  # A peer has just opened the record. Its evidence must keep matching its text.
            self._advance(subject, event, situation)
        self.evaluated_at = now

        due = [state for state in self.states.values() if isinstance(state, Due)]
        if unconfirmed := sum(not state.is_confirmed for state in due):
            log.warning("paging without a fresh read, because Nomad did not answer in time groups=%d", unconfirmed)
        return sorted(due, key=lambda state: state.finding.subject)

    def rules_for(self, subject: Subject, rules_of: Callable[[Subject], JobRules]) -> JobRules:
        """Return the thresholds that the job of *subject* has for itself, if it is about a job."""
        return rules_of(subject[: len(JOB)]) if self.alert.is_of_job else ()

    def open_records(self, records: Iterable[AlertRecord], now: float) -> None:
        """Open the *records* of the due findings."""
        situation = self._situation(now)
        for record in records:
            self._advance(record.subject, Opened(record), situation)
            log.info("opened alert=%s subject=%r cause=%r", record.alert, "/".join(record.subject), record.cause)

    def learn_open(self, theirs: AlertRecord, now: float) -> None:
        """Copy a peer's open record."""
        self._advance(theirs.subject, PeerOpened(theirs), self._situation(now))

    def learn_end(self, theirs: AlertRecord, now: float, *, is_reopened: bool) -> None:
        """Copy a peer's ended record. *is_reopened* means that the peer also has a later, open one."""
        subject = theirs.subject
        last = self.ended.get(subject)
        if subject in self.open:
            self._advance(subject, PeerEnded(theirs, is_reopened), self._situation(now))
        elif (last is None or last.ended_at < theirs.opened_at) and now - theirs.ended_at <= self._kept_seconds:
            self._keep_ended(theirs)

    def pass_time(self, now: float, *, may_expire: bool) -> None:
        """Drop the ended records that are old or too many, and let the open ones age."""
        if not self.ended and not self.open:
            return
        newest_first = sorted(self.ended.values(), key=lambda record: -record.ended_at)
        for place, record in enumerate(newest_first):
            if place >= ENDED_MAX or now - record.ended_at > self._kept_seconds:
                del self.ended[record.subject]
        situation = self._situation(now)
        for subject in list(self.open):
            self._advance(subject, TimePassed(may_expire), situation)

    def restart_pending(self) -> None:
        """Let every finding without a record begin its `for` again."""
        for subject in self.waiting():
            self._set(subject, INACTIVE)

    def waiting(self) -> dict[Subject, Waiting]:
        """Return the subjects that have a finding, but no record."""
        return {subject: state for subject, state in self.states.items() if isinstance(state, Waiting)}

    def may_hide_an_outage(self) -> bool:
        """Return whether an earlier process or the fall-back may have reported a finding that still waits here."""
        return any(map(lifecycle.may_hide_an_outage, self.states.values()))

    def awaited_reads(self) -> Iterator[tuple[Subject, float]]:
        """Yield each subject whose page or recovery waits for a fresh read of its job, and since when."""
        for subject, state in self.states.items():
            if isinstance(state, AwaitingRead | Recovering) and state.asked_at is not None:
                yield subject, state.asked_at

    def stored_pending(self) -> Iterator[StoredPending]:
        """Yield what is pending, for the next process. A page waits only briefly, or takes its age from the job's timeline."""
        if self.alert.is_critical:
            return
        for subject, state in self.states.items():
            if isinstance(state, Restored):
                yield StoredPending(self.alert.name, subject, state.since, state.seen_at)
            elif isinstance(state, Waiting):
                seen_at = self.evaluated_at - self.evaluated_at % GAP_SECONDS  # Each change is saved.
                yield StoredPending(self.alert.name, subject, state.timer.since, seen_at)

    def _situation(self, now: float) -> AlertSituation:
        return AlertSituation(self.alert, now, now - self.evaluated_at, self.ended, read_times=self.read_times)

    def _advance(self, subject: Subject, event: SubjectEvent, situation: AlertSituation) -> None:
        state = lifecycle.advance(self.states.get(subject, INACTIVE), event, situation)
        self._set(subject, state)
        if isinstance(state, Resolved) and (ending := state.record.ending):
            log.info("ended alert=%s subject=%r as=%r", self.alert.name, "/".join(subject), ending.value)

    def _set(self, subject: Subject, state: SubjectState) -> None:
        if isinstance(state, Inactive | Resolved):
            self.states.pop(subject, None)
            self.open.pop(subject, None)
        else:
            self.states[subject] = state
        if isinstance(state, Open):
            self.open[subject] = state.record
        elif isinstance(state, Resolved):
            self._keep_ended(state.record)

    def _keep_ended(self, record: AlertRecord) -> None:
        self.ended.pop(record.subject, None)
        self.ended[record.subject] = record


def _by_subject(results: Sequence[Result], now: float) -> dict[Subject, Result]:
    """Return the last result for each subject. A finding that has not expired outranks all others."""
    findings = (each for each in results if isinstance(each, Finding) and not each.evidence.has_expired(now))
    return {result.subject: result for result in (*results, *findings)}
