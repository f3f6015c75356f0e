"""The records of a region's alerts, and their series. Times are Unix seconds.

Each evaluation renews the series of every open record, confirmed or not. The rules end an alert when an evaluation
leaves its series behind, so it keeps firing while the process is blind or dead.
"""

import math
import threading
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from telemetry.catalogue import verdicts as series
from telemetry.judging.alerts import BY_NAME, JOB, JOB_DOWN, Thresholds
from telemetry.judging.book import GAP_SECONDS, RELAPSE_SECONDS, Book, Wait
from telemetry.judging.causes import JobKey
from telemetry.judging.definition import Alert
from telemetry.judging.freshness import Freshness
from telemetry.judging.incidents import WAVE_JOBS, Grouping, Trouble
from telemetry.judging.records import Finding, Findings, Judgement, Record, Shared, Subject
from telemetry.metrics.registry import Sampled
from telemetry.shared.commands import Place

DEFER_SECONDS = 3.0
"""How long a process waits for an older peer to open a due alert. Otherwise their incident titles could differ."""
PEER_SECONDS = 12.0
"""How long a starting process waits for a peer that restarts with it, and may have the record of a due alert."""
STARTING_SECONDS = 600.0
"""Nothing expires this soon after a start, so that the judges can first confirm the stored records."""
_JOB = slice(len(JOB))


class Ledger:
    """The alert records of a region. Judges and peer readers write them, and scrapes read them. Thread-safe."""

    def __init__(self, stored: Iterable[Record] = (), waits: Iterable[Wait] = ()) -> None:
        self.thresholds = Thresholds()
        self.place = Place()
        """Where the commands in the alerts' texts go."""
        self._lock = threading.Lock()
        self._books = {name: Book(alert) for name, alert in BY_NAME.items()}
        self._stamp = 0
        self._first_judged_at = math.inf
        self._expired_at = -math.inf
        self.awaits_peer = False
        """Whether this process has peers, and none of them has answered yet."""
        self.is_clock_doubtful = False
        """Whether the clock may be ahead. Nothing expires then."""
        self.older_seen_at = -math.inf
        """When a process that started earlier last answered."""
        for record in (each for each in stored if each.is_known):
            book = self._books[record.alert]
            if not record.ended_at:
                book.open[record.subject] = record
            elif record.subject in book.open:
                book.ended[record.subject] = record
            else:
                book.end(record)
        for wait in waits:
            if wait.alert in self._books:
                self._books[wait.alert].earlier_waits[wait.subject] = wait

    def judge(self, findings: Findings, now: float, *, is_complete: bool = True, early: Sequence[Trouble] = ()) -> None:
        """Open and end records according to the *findings* of one evaluation.

        If *is_complete* is False, alerts that fire in Prometheus but have no record here keep firing. *early* holds the
        jobs that failed too recently to have a finding. They count towards a shared incident.
        """
        with self._lock:
            # A clock that is set back must not make an open record look older than an earlier judgement.
            self._stamp = max(self._stamp, int(now))
            self._first_judged_at = min(self._first_judged_at, now)
            for alert, found in findings.items():
                book = self._books[alert.name]
                if found is not None:
                    defer = self._defer_seconds(now) if alert.can_share else 0.0
                    if due := book.judge(found, self.thresholds, defer, now, self._stamp):
                        placed = self._placed(book, due, found, early, now) if alert.can_share else {}
                        book.begin(due, placed, self.thresholds.steady(alert), now)
                if found is None or not is_complete:
                    book.complete_at = None
                if book.complete_at is not None:
                    book.publish(now)
            self._expire(now)

    def _defer_seconds(self, now: float) -> float:
        if self.awaits_peer and now - self._first_judged_at < PEER_SECONDS:
            return PEER_SECONDS
        return DEFER_SECONDS if now - self.older_seen_at <= GAP_SECONDS else 0.0

    def _expire(self, now: float) -> None:
        if abs(now - self._expired_at) < GAP_SECONDS:
            return
        self._expired_at = now
        may_expire = now - self._first_judged_at >= STARTING_SECONDS and not self.is_clock_doubtful
        for book in self._books.values():
            book.forget(now)
            book.expire(now, may_expire=may_expire)

    def _placed(
        self, book: Book, due: list[Finding], found: Sequence[Judgement], early: Sequence[Trouble], now: float
    ) -> dict[Subject, Shared | None]:
        """Return the shared incident of each *due* finding that has one."""
        waiting = (
            each for each in found if isinstance(each, Finding) and each.subject in book.pending and each.may_open
        )
        troubles = [
            *early,
            *(
                Trouble(book.pending[each.subject].since, each.subject[_JOB], each.origin, each.is_new_version)
                for each in waiting
            ),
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
        records = [each for one in self._books.values() for each in (*one.open.values(), *one.ended.values())]
        grouping = Grouping(book.alert, records, troubles, now, self.thresholds.end_wait_seconds)
        pages = {each.subject for each in due if self.thresholds.is_page(book.alert, each.owner[1])}
        private = {each.subject for each in due if self.thresholds.is_private(book.alert, each.owner)}
        since = {each.subject: book.pending[each.subject].since for each in due}
        return {
            each.subject: grouping.shared(
                each, since[each.subject], is_page=each.subject in pages, is_private=each.subject in private
            )
            for each in sorted(due, key=lambda it: (it.subject not in pages, it.subject in private, since[it.subject]))
            if each.subject[_JOB] not in alone and not book.is_taken_over(each.subject)
        }

    def require_fresh_reads(self, freshness: Freshness) -> None:
        """Make pages about jobs, and recoveries of jobs, wait for *freshness*."""
        with self._lock:
            for book in self._books.values():
                if "job" in book.alert.subject:
                    book.freshness = freshness

    def awaited_reads(self) -> dict[JobKey, float]:
        """Return the jobs whose alerts wait for a fresh read, and when the latest wait of each began."""
        awaited: dict[JobKey, float] = {}
        with self._lock:
            for book in self._books.values():
                for subject, since in book.awaiting_read.items():
                    job = subject[0], subject[1]
                    awaited[job] = max(since, awaited.get(job, since))
        return awaited

    def restart_wait(self, alert: Alert) -> None:
        """Reset the `for` timers of *alert*."""
        with self._lock:
            self._books[alert.name].pending = {}

    def learn(self, theirs: Iterable[Record], now: float) -> None:
        """Merge a peer's records. A record that the peer lacks stays as it is."""
        records = [each for each in theirs if each.is_known and not BY_NAME[each.alert].is_own]
        opened = {(each.alert, each.subject): each for each in records if not each.ended_at}
        with self._lock:
            for each in (each for each in records if each.ended_at):
                self._books[each.alert].learn_end(each, now, is_reopened=(each.alert, each.subject) in opened)
            for each in opened.values():
                self._books[each.alert].learn_open(each, now)

    def take_over(self, sent: Iterable[Record], now: float) -> None:
        """Open the records of alerts that an earlier process has sent, unless their subjects have an open record."""
        with self._lock:
            for record in sent:
                book = self._books[record.alert]
                if record.subject not in book.open:
                    book.learn_open(record, now)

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

    def records(self) -> list[Record]:
        """Return the open and the ended records."""
        with self._lock:
            return [each for book in self._books.values() for each in (*book.ended.values(), *book.open.values())]

    def waits(self) -> list[Wait]:
        """Return the pending warnings about jobs. Without them, each restart would begin their `for` again."""
        with self._lock:
            return [wait for book in self._books.values() for wait in book.waits()]

    def samples(self, now: float, hold_seconds: float) -> list[Sampled]:
        """Return the series. An ended record stays for *hold_seconds*, so that a slow scraper sees it."""
        with self._lock:
            return list(self._samples(now, hold_seconds))

    def _samples(self, now: float, hold_seconds: float) -> Iterator[Sampled]:
        for name, book in self._books.items():
            for value, each in book.series(now, hold_seconds):
                is_private = each.shared and self.thresholds.is_private(book.alert, each.owner)
                yield Sampled(
                    series.ALERT, value, (replace(each, shared=None) if is_private else each).labels(self.place)
                )
            if waiting := book.pending.keys() - book.unproven:
                yield Sampled(series.ALERT_PENDING, len(waiting), (name,))
            if book.complete_at is not None and now - book.judged_at <= GAP_SECONDS:
                yield Sampled(series.ALERT_JUDGED, book.complete_at, (name,))
        for labels, value in self.thresholds.chosen.items():
            yield Sampled(series.ALERT_SETTING, value, labels)
