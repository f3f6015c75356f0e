"""The records of a region's alerts. Times are Unix seconds.

A record opens when a finding has lasted for the alert's `for`. It ends only when an evaluation no longer has that
finding. The rules apply the same test to the series, so an alert keeps firing while the process is blind or dead.
"""

import logging
import math
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.catalogue import verdicts as series
from telemetry.judging.alerts import BY_NAME, JOB, JOB_DOWN, MEMORY_SECONDS, Thresholds
from telemetry.judging.definition import Alert
from telemetry.judging.incidents import WAVE_JOBS, Grouping, Trouble
from telemetry.judging.records import CAUSE_LETTERS_MAX, Finding, Findings, Record, Shared, Subject
from telemetry.metrics.registry import Sampled

log = logging.getLogger(__name__)

GAP_SECONDS = 10.0
"""A process counts as blind after this long without an evaluation. The fall-back rules take over a little later."""
RELAPSE_SECONDS = 120.0
"""A job that fails again within this time keeps its incident number.

With a new number, the page could arrive before the previous "resolved".
"""
DEFER_SECONDS = 3.0
"""How long a process waits for an older peer to open a due alert. Otherwise their incident titles could differ."""
ENDED_MAX = 10_000
"""Maximum ended records kept per alert. They are needed for their incident numbers."""
_JOB = slice(len(JOB))


class _Pending(NamedTuple):
    """A finding without a record. *is_start_seen* is False if it began while this process was blind."""

    since: float
    is_start_seen: bool
    due_at: float = math.inf


@dataclass(slots=True)
class _Book:
    """The records of one alert."""

    alert: Alert
    open: dict[Subject, Record] = field(default_factory=dict)
    ended: dict[Subject, Record] = field(default_factory=dict)
    """The last ended record of each subject, the oldest first."""
    pending: dict[Subject, _Pending] = field(default_factory=dict)
    found_at: dict[Subject, int] = field(default_factory=dict)
    """When this process last found each record true."""
    unproven: set[Subject] = field(default_factory=set)
    """Subjects whose last finding could keep a record open but not open one."""
    offered: dict[Subject, tuple[float, Record]] = field(default_factory=dict)
    """A peer's open records for which this process had no finding, each with the time it was last received."""
    judged_at: float = -math.inf
    complete_at: int | None = None
    """The time of the last evaluation, or None if it was incomplete.

    Only a complete evaluation may resolve alerts that an earlier process or the fall-back opened.
    """

    def judge(self, findings: Sequence[Finding], hold: float, defer: float, now: float, stamp: int) -> list[Finding]:
        """Return the findings that open a record now."""
        found = {each.subject: each for each in findings}
        for subject in self.open.keys() - found.keys():
            self.end(replace(self.open[subject], ended_at=now))
        gap = now - self.judged_at
        # In a longer gap, the finding may have ended and begun again.
        before = self.pending if gap <= max(GAP_SECONDS / 2, hold) else {}
        self.pending = {
            subject: before.get(subject) or _Pending(self._start(each, now), gap <= GAP_SECONDS)
            for subject, each in found.items()
            if subject not in self.open
        }
        self.offered = {subject: each for subject, each in self.offered.items() if now - each[0] <= GAP_SECONDS}
        for subject in self.pending.keys() & self.offered.keys():
            self.learn(self.offered[subject][1], now)
        due = {name for name, each in self.pending.items() if now - each.since >= hold + found[name].wait_seconds}
        ready = {subject for subject in due if found[subject].may_open}
        for subject in ready:
            self.pending[subject] = self.pending[subject]._replace(due_at=min(now, self.pending[subject].due_at))
        due -= {subject for subject in ready if 0 <= now - self.pending[subject].due_at < defer}
        is_complete = all(each.is_start_seen or subject in due for subject, each in self.pending.items())
        self.unproven = {subject for subject, each in found.items() if not each.may_open}
        self.found_at |= dict.fromkeys((*self.open, *(ready & due)), stamp)
        self.judged_at, self.complete_at = now, stamp if is_complete else None
        return [found[subject] for subject in sorted(ready & due)]

    def end(self, record: Record) -> None:
        if self.open.pop(record.subject, None):
            log.info("ended alert=%s subject=%r", record.alert, "/".join(record.subject))
        self.ended.pop(record.subject, None)
        self.ended[record.subject] = record

    def learn(self, theirs: Record, now: float) -> None:
        """Merge a peer's record. While this process is blind, the peer's record wins."""
        subject, is_blind = theirs.subject, now - self.judged_at > GAP_SECONDS
        mine, last = self.open.get(subject), self.ended.get(subject)
        self.offered.pop(subject, None)
        if not (theirs.ended_at or mine or is_blind or subject in self.pending):
            self.offered[subject] = now, theirs
        if theirs.ended_at and mine:
            is_better = (is_blind or subject in self.unproven) and theirs.ended_at > mine.opened_at
        elif theirs.ended_at:
            is_better = last is None or last.ended_at < theirs.opened_at
        elif mine:
            is_better = theirs != mine and (is_blind or theirs.opened_at < mine.opened_at)
        else:
            is_better = (is_blind or subject in self.pending) and (last is None or last.opened_at < theirs.opened_at)
        if is_better:
            self.found_at.pop(subject, None)
            if theirs.ended_at:
                self.end(theirs)
            else:
                self.pending.pop(subject, None)
                self.open[subject] = theirs

    def _start(self, finding: Finding, now: float) -> float:
        """Return when a new finding began.

        If its age reaches back into an outage that another process has already resolved, the finding begins *now*.
        """
        last, start = self.ended.get(finding.subject), now - finding.age_seconds
        return now if last is not None and start < last.opened_at else start

    def begin(self, findings: list[Finding], placed: Mapping[Subject, Shared | None], now: float) -> None:
        """Open a record for each finding, and number the incidents.

        Alertmanager drops the resolution of a silenced alert, so without a number it would treat the next incident as a
        repeat.
        """
        alert, relapse = self.alert, RELAPSE_SECONDS if "job" in self.alert.subject else 0.0
        latest = {each.subject[_JOB]: each for each in (*self.ended.values(), *self.open.values())}
        for each in findings:
            last, shared = latest.get(each.subject[_JOB]), placed.get(each.subject)
            number = 1 if last is None else last.number + (0 < last.ended_at <= now - relapse)
            cause = each.cause[:CAUSE_LETTERS_MAX].replace("\t", " ")
            record = Record(
                alert.name, each.subject, now, number, "", "", each.owner, cause, each.argument, zone=each.zone
            )
            if shared is not None:
                record = replace(record, incident=shared.incident, together="yes", about=shared.title, shared=shared)
            elif not self.is_taken_over(each.subject):
                about = alert.phrase and f"Job {'/'.join(record.job):.200} {alert.phrase}."
                record = replace(record, incident="" if number == 1 else str(number), about=about)
            del self.pending[each.subject]
            self.open[each.subject] = record
            log.info("opened alert=%s subject=%r cause=%r", alert.name, "/".join(each.subject), cause)

    def is_taken_over(self, subject: Subject) -> bool:
        """Return whether the fall-back may have reported this finding already, without incident labels."""
        return self.alert.has_fallback and not self.pending[subject].is_start_seen

    def forget(self, now: float) -> None:
        while oldest := next(iter(self.ended.values()), None):
            if len(self.ended) <= ENDED_MAX and now - oldest.ended_at <= MEMORY_SECONDS:
                break
            del self.ended[oldest.subject]
            if oldest.subject not in self.open:
                self.found_at.pop(oldest.subject, None)


class Ledger:
    """The alert records of a region. Judges and peer readers write them, and scrapes read them. Thread-safe."""

    def __init__(self, stored: Iterable[Record] = ()) -> None:
        self.thresholds = Thresholds()
        self._lock = threading.Lock()
        self._books = {name: _Book(alert) for name, alert in BY_NAME.items()}
        self._stamp = 0
        self.older_seen_at = -math.inf
        """When a process that started earlier last answered."""
        for record in (each for each in stored if each.is_known):
            book = self._books[record.alert]
            (book.ended if record.ended_at else book.open)[record.subject] = record

    def judge(self, findings: Findings, now: float, *, is_complete: bool = True, early: Sequence[Trouble] = ()) -> None:
        """Open and end records according to the *findings* of one evaluation.

        If *is_complete* is False, alerts that fire in Prometheus but have no record here keep firing. *early* holds the
        jobs that failed too recently to have a finding. They count towards a shared incident.
        """
        with self._lock:
            # A clock that is set back must not make an open record look older than an earlier judgement.
            self._stamp = max(self._stamp, int(now))
            for alert, found in findings.items():
                book = self._books[alert.name]
                if found is not None:
                    defer = DEFER_SECONDS if alert.can_share and now - self.older_seen_at <= GAP_SECONDS else 0.0
                    if due := book.judge(found, self.thresholds.hold(alert), defer, now, self._stamp):
                        book.begin(due, self._placed(book, due, found, early, now) if alert.can_share else {}, now)
                    book.forget(now)
                if found is None or not is_complete:
                    book.complete_at = None

    def _placed(
        self, book: _Book, due: list[Finding], found: Sequence[Finding], early: Sequence[Trouble], now: float
    ) -> dict[Subject, Shared | None]:
        """Return the shared incident of each *due* finding that has one."""
        waiting = (each for each in found if each.subject in book.pending and each.may_open)
        troubles = [
            *early,
            *(Trouble(book.pending[each.subject].since, each.subject[_JOB], each.origin) for each in waiting),
        ]
        own = [each for each in (*book.open.values(), *book.ended.values()) if each.job and not each.shared]
        # A job that was notified separately stays out of shared incidents, even if it fails again without a known
        # cause. Otherwise a late "resolved" could be the last message about the job.
        alone = {each.job for each in own if each.ended_at > now - RELAPSE_SECONDS} & {
            each.job for each in troubles if not each.origin
        }
        alone = {each.job for each in own if not each.ended_at} | (alone if len(alone) < WAVE_JOBS else set())
        troubles = [each for each in troubles if each.job not in alone]
        if book.alert is not JOB_DOWN:
            # Warnings without a `for` open one by one, so recently opened warnings also count towards an incident.
            troubles += (
                Trouble(each.opened_at - self.thresholds.hold(book.alert), each.job)
                for each in own
                if not each.ended_at
            )
        records = (each for one in self._books.values() for each in (*one.open.values(), *one.ended.values()))
        grouping = Grouping(book.alert, (each.shared for each in records if each.shared), troubles, now)
        pages = {each.subject for each in due if self.thresholds.is_page(book.alert, each.owner[1])}
        return {
            each.subject: grouping.shared(each, book.pending[each.subject].since, is_page=each.subject in pages)
            for each in sorted(due, key=lambda each: (each.subject not in pages, book.pending[each.subject].since))
            if each.subject[_JOB] not in alone and not book.is_taken_over(each.subject)
        }

    def restart_wait(self, alert: Alert) -> None:
        """Reset the `for` timers of *alert*."""
        with self._lock:
            self._books[alert.name].pending = {}

    def learn(self, theirs: Iterable[Record], now: float) -> None:
        """Merge a peer's `current` records. If both processes have a record for a subject, the older record wins."""
        with self._lock:
            for record in (each for each in theirs if each.is_known):
                self._books[record.alert].learn(record, now)

    def is_judged(self, alert: Alert) -> bool:
        """Return whether the last judgement of *alert* was complete."""
        return self._books[alert.name].complete_at is not None

    def open(self, alert: Alert) -> dict[Subject, Record]:
        """Return the open records of *alert*."""
        with self._lock:
            return dict(self._books[alert.name].open)

    def ended(self, alert: Alert, since: float) -> list[Record]:
        """Return the records of *alert* that have ended after *since*."""
        with self._lock:
            return [each for each in self._books[alert.name].ended.values() if each.ended_at > since]

    def notified(self, *alerts: Alert) -> set[Subject]:
        """Return the subjects with an open record of any enabled alert in *alerts*."""
        return {subject for alert in alerts if self.thresholds.is_enabled(alert) for subject in self.open(alert)}

    def kept(self, alert: Alert) -> list[Finding]:
        """Return findings that keep the open records of *alert* open."""
        return [Finding(subject, may_open=False) for subject in self.open(alert)]

    def records(self) -> list[Record]:
        """Return everything that is stored."""
        with self._lock:
            return [each for book in self._books.values() for each in (*book.ended.values(), *book.open.values())]

    def current(self, now: float) -> list[Record]:
        """Return all records, except open ones that this process cannot confirm."""
        seen = {name for name, book in self._books.items() if now - book.judged_at <= GAP_SECONDS}
        return [each for each in self.records() if each.ended_at or each.alert in seen]

    def samples(self, now: float, hold_seconds: float) -> list[Sampled]:
        """Return the series. An ended record stays for *hold_seconds*, so that a slow scraper sees it."""
        with self._lock:
            return list(self._samples(now, hold_seconds))

    def _samples(self, now: float, hold_seconds: float) -> Iterator[Sampled]:
        for name, book in self._books.items():
            # A restored record is exported only after an evaluation confirms it. Until then, the rules use its last
            # sample in Prometheus.
            for subject, stamp in book.found_at.items():
                if subject in book.open or now - stamp <= hold_seconds:
                    yield Sampled(series.ALERT, stamp, (book.open.get(subject) or book.ended[subject]).labels)
            if waiting := book.pending.keys() - book.unproven:
                yield Sampled(series.ALERT_PENDING, len(waiting), (name,))
            if book.complete_at is not None and now - book.judged_at <= GAP_SECONDS:
                yield Sampled(series.ALERT_JUDGED, book.complete_at, (name,))
        for labels, value in self.thresholds.chosen.items():
            yield Sampled(series.ALERT_SETTING, value, labels)
