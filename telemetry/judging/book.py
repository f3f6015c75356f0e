"""The life of one alert's records. Times are Unix seconds. Pure.

A record opens when a finding has lasted for the alert's `for`. It ends when a judge clears it, or when it expires.
A missing finding ends nothing.
"""

import logging
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.judging.alerts import GONE_SECONDS, JOB, JOB_DOWN, MEMORY_SECONDS, Thresholds
from telemetry.judging.definition import Alert
from telemetry.judging.freshness import FRESH_SECONDS, PATIENCE_SECONDS, Freshness
from telemetry.judging.records import (
    CAUSE_LETTERS_MAX,
    CULPRIT,
    FLAPPING,
    CauseFacts,
    Clear,
    Ending,
    Finding,
    Gone,
    Judgement,
    Record,
    Shared,
    Subject,
    duration,
)

log = logging.getLogger(__name__)

GAP_SECONDS = 10.0
"""A process counts as blind after this long without an evaluation. The fall-back rules take over a little later."""
RELAPSE_SECONDS = 120.0
"""A job that fails again within this time keeps its incident number.

With a new number, the page could arrive before the previous "resolved". The time counts from `Record.published_at`.
"""
UNPUBLISHED_SECONDS = 900.0
"""After this long, an end counts as published. OutriderBlind has paged by then."""
CLOSING_SECONDS = 300.0
"""How long an expired record keeps firing, so that the text about its expiry reaches Alertmanager before its end."""
ENDED_MAX = 10_000
"""Maximum ended records kept per alert. They are needed for their incident numbers."""
_JOB = slice(len(JOB))
_LETTERS_BEFORE_REVERT = CAUSE_LETTERS_MAX - 127
"""Leaves room for `CULPRIT`, and for the sentences on flapping and on the revert."""


def _cause_text(finding: Finding, prefix: str) -> str:
    text = finding.cause
    if finding.revert_to is not None:
        text = f"{text[:_LETTERS_BEFORE_REVERT]} To go back, revert to version {finding.revert_to}."
    return (prefix + text)[:CAUSE_LETTERS_MAX].replace("\t", " ")


class Pending(NamedTuple):
    """A finding without a record. *is_start_seen* is False if it began while this process was blind."""

    since: float
    is_start_seen: bool
    due_at: float = math.inf


class Wait(NamedTuple):
    """A pending warning about a job, as it is stored. Its finding lasted from *since* until at least *seen_at*."""

    alert: str
    subject: Subject
    since: float
    seen_at: float


@dataclass(slots=True)
class Book:
    """The records of one alert."""

    alert: Alert
    open: dict[Subject, Record] = field(default_factory=dict)
    ended: dict[Subject, Record] = field(default_factory=dict)
    """The last ended record of each subject, the oldest first."""
    pending: dict[Subject, Pending] = field(default_factory=dict)
    earlier_waits: dict[Subject, Wait] = field(default_factory=dict)
    """What was pending in the process before. The first evaluation continues these waits, or drops them."""
    found_at: dict[Subject, int] = field(default_factory=dict)
    """The last evaluation that left each record firing."""
    unproven: set[Subject] = field(default_factory=set)
    """The subjects whose last finding was only a suspicion."""
    judged_at: float = -math.inf
    complete_at: int | None = None
    """The time of the last evaluation, or None if it was incomplete.

    Only a complete evaluation may resolve alerts that an earlier process or the fall-back opened.
    """
    freshness: Freshness | None = None
    """Set if the alert is about jobs, and a reader confirms them."""
    awaiting_read: dict[Subject, float] = field(default_factory=dict)
    """The subjects whose page or recovery waits for a fresh read of the job, and since when."""
    _good_since: dict[Subject, float] = field(default_factory=dict)
    _expired: set[Subject] = field(default_factory=set)
    """The subjects whose expired record is still exported."""
    _adopted: set[Subject] = field(default_factory=set)
    """The subjects whose record a peer has opened."""
    _unpublished: set[Subject] = field(default_factory=set)
    """The subjects whose record has ended, or was learned, after the last complete evaluation."""

    def judge(
        self, said: Sequence[Judgement], limits: Thresholds, defer: float, now: float, stamp: int
    ) -> list[Finding]:
        """Apply one evaluation, and return the findings that open a record now."""
        awaited = self.awaiting_read
        self.awaiting_read = {}
        earlier_waits = self.earlier_waits
        self.earlier_waits = {}
        if not (said or self.open or self.pending or self.unproven or self._expired):
            self.judged_at, self.complete_at = now, stamp
            return []
        found = {e.subject: e for e in said if isinstance(e, Finding) and not 0 < e.basis.expires_at <= now}
        if self.open:
            verdicts: dict[Subject, Judgement] = {each.subject: each for each in said} | found
            for subject, record in list(self.open.items()):
                self._follow(record, verdicts.get(subject), limits.steady(self.alert), now, awaited)
        gap, hold = now - self.judged_at, limits.hold(self.alert)
        # In a longer gap, the finding may have ended and begun again.
        before = self.pending if gap <= max(GAP_SECONDS / 2, hold) else {}
        if earlier_waits:
            before = self._continued(earlier_waits, hold, now)
        self.pending = {
            subject: before.get(subject) or Pending(self._start(each, now), gap <= GAP_SECONDS)
            for subject, each in found.items()
            if subject not in self.open
        }
        due = {name for name, each in self.pending.items() if now - each.since >= hold + found[name].wait_seconds}
        ready = {subject for subject in due if found[subject].may_open}
        for subject in ready:
            self.pending[subject] = self.pending[subject]._replace(due_at=min(now, self.pending[subject].due_at))
        due -= {subject for subject in ready if 0 <= now - self.pending[subject].due_at < defer}
        due -= self._hold_pages(ready & due, awaited, now)
        self.unproven = {subject for subject, each in found.items() if not each.may_open}
        # `_start` can restart the wait of an old finding. If it cannot open, that must not delay the end of other alerts.
        decided = due | {name for name in self.unproven if found[name].age_seconds >= hold + found[name].wait_seconds}
        is_complete = all(each.is_start_seen or subject in decided for subject, each in self.pending.items())
        self.found_at |= dict.fromkeys((*self.open, *self._expired, *(ready & due)), stamp)
        self.judged_at, self.complete_at = now, stamp if is_complete else None
        return [found[subject] for subject in sorted(ready & due)]

    def _continued(self, waits: Mapping[Subject, Wait], hold: float, now: float) -> dict[Subject, Pending]:
        """Return the *waits* that a restart has interrupted for at most *hold* seconds."""
        return {
            subject: Pending(self._after_last_outage(subject, wait.since, now), is_start_seen=False)
            for subject, wait in waits.items()
            if 0 <= now - wait.seen_at <= hold
        }

    def waits(self) -> list[Wait]:
        """Return what is pending, for the next process. Pages take their age from the job's timeline instead."""
        if "job" not in self.alert.subject or self.alert is JOB_DOWN:
            return []
        if not self.pending:
            return list(self.earlier_waits.values())
        seen_at = self.judged_at - self.judged_at % GAP_SECONDS  # Each change is saved.
        return [Wait(self.alert.name, subject, each.since, seen_at) for subject, each in self.pending.items()]

    def _is_read_since(self, subject: Subject, since: float) -> bool:
        return self.freshness is None or self.freshness.is_read_since(subject[_JOB], since)

    def _hold_pages(self, due: set[Subject], awaited: Mapping[Subject, float], now: float) -> set[Subject]:
        """Return the *due* pages that must wait for a fresh read of their job."""
        if self.alert is not JOB_DOWN:
            return set()
        unconfirmed = 0
        for subject in due:
            since = min(now, awaited.get(subject, now))
            if self._is_read_since(subject, since - FRESH_SECONDS):
                continue
            if now - since < PATIENCE_SECONDS:
                self.awaiting_read[subject] = since
            else:
                unconfirmed += 1
        if unconfirmed:
            log.warning("paging without a fresh read, because Nomad did not answer in time groups=%d", unconfirmed)
        return due & self.awaiting_read.keys()

    def _follow(
        self, record: Record, verdict: Judgement | None, steady: float, now: float, awaited: Mapping[Subject, float]
    ) -> None:
        """Apply the verdict on the subject of an open record. None means unknown."""
        subject, basis, unknown_since = record.subject, record.basis, record.unknown_since or now
        good_since = self._good_since.pop(subject, now)
        awaited_since = min(now, awaited.get(subject, now))
        match verdict:
            # A peer can see a fault a few seconds before this process does.
            case Clear() if subject in self._adopted and 0 <= now - record.opened_at < GAP_SECONDS:
                pass
            case Clear(_, Ending.RECOVERED) if record.is_flapping and now - good_since < steady:
                self._good_since[subject] = good_since
            case Clear(_, Ending.RECOVERED) if not self._is_read_since(subject, awaited_since):
                self._good_since[subject] = good_since
                self.awaiting_read[subject] = awaited_since
            case Clear(_, ending):
                published_at = now + UNPUBLISHED_SECONDS if record.job else 0.0
                self.end(replace(record, ended_at=now, ending=ending, published_at=published_at))
                return
            case Gone():
                basis = replace(basis, expires_at=basis.expires_at or now + GONE_SECONDS, may_vanish=True)
            case Finding(may_open=True):
                basis, unknown_since = verdict.basis, 0.0
        if (basis, unknown_since) != (record.basis, record.unknown_since):
            self.open[subject] = replace(record, basis=basis, unknown_since=unknown_since)

    def expire(self, now: float, *, may_expire: bool) -> None:
        """End the records whose time is over, also while the alert cannot be judged."""
        for record in list(self.open.values()):
            is_due = 0 < record.basis.expires_at <= now or 0 < record.unknown_since <= now - MEMORY_SECONDS
            if is_due and may_expire:
                self.end(replace(record, ended_at=now, ending=Ending.EXPIRED))
            elif not record.unknown_since and now - self.judged_at > GAP_SECONDS:
                self.open[record.subject] = replace(record, unknown_since=now)

    def end(self, record: Record) -> None:
        """Store an ended record in place of the open one."""
        subject = record.subject
        if self.open.pop(subject, None) and record.ending:
            log.info("ended alert=%s subject=%r as=%r", record.alert, "/".join(subject), record.ending.value)
        self._good_since.pop(subject, None)
        self._adopted.discard(subject)
        (self._expired.add if record.ending is Ending.EXPIRED else self._expired.discard)(subject)
        self.ended.pop(subject, None)
        self.ended[subject] = record
        self._unpublished.add(subject)

    def publish(self, now: float) -> None:
        """Note a complete evaluation, which lets Prometheus resolve the alerts of the ended records."""
        while self._unpublished:
            self._note_published(self._unpublished.pop(), now)

    def _note_published(self, subject: Subject, at: float) -> None:
        if at < (record := self.ended[subject]).published_at:
            self.ended[subject] = replace(record, published_at=at)

    def _is_over(self, last: Record, now: float) -> bool:
        """Return whether the next record after *last* is a new incident."""
        if not last.ended_at or last.ending is Ending.EXPIRED or "job" not in self.alert.subject:
            return bool(last.ended_at)
        return max(last.ended_at, last.published_at) <= now - RELAPSE_SECONDS

    def learn_end(self, theirs: Record, now: float, *, is_reopened: bool) -> None:
        """Merge a peer's ended record. It ends an open record only if the peer has evidence that this process lacks.

        *is_reopened* means that the peer has a later record of the subject, so the open one is from an earlier outage.
        """
        mine, last = self.open.get(theirs.subject), self.ended.get(theirs.subject)
        if mine is None:
            is_better = (last is None or last.ended_at < theirs.opened_at) and now - theirs.ended_at <= MEMORY_SECONDS
        else:
            has_evidence = theirs.ending is not None and not self._confirms(mine, now)
            is_better = theirs.ended_at > mine.opened_at and (has_evidence or is_reopened)
            is_better &= last is None or last.opened_at < theirs.opened_at
        if is_better:
            self.found_at.pop(theirs.subject, None)
            self.end(theirs)
        elif last is not None and last.opened_at == theirs.opened_at and theirs.published_at >= last.ended_at:
            self._note_published(theirs.subject, theirs.published_at)

    def learn_open(self, theirs: Record, now: float) -> None:
        """Merge a peer's open record. Of two records about one outage, the older wins."""
        subject = theirs.subject
        mine, last = self.open.get(subject), self.ended.get(subject)
        if last is not None and theirs.opened_at <= last.opened_at:
            return
        if mine is None or theirs.opened_at < mine.opened_at:
            self.found_at.pop(subject, None)
            self.pending.pop(subject, None)
            self._adopted.add(subject)
            self.open[subject] = theirs
        # A record that the peer confirms must not expire here. It is renewed rarely, because each change is saved.
        elif (
            theirs.opened_at == mine.opened_at
            and 0 == theirs.unknown_since < mine.unknown_since < now - CLOSING_SECONDS
        ):
            self.open[subject] = replace(mine, basis=theirs.basis, unknown_since=now)

    def _confirms(self, record: Record, now: float) -> bool:
        return not record.unknown_since and now - self.judged_at <= GAP_SECONDS

    def _start(self, finding: Finding, now: float) -> float:
        """Return when a new finding began."""
        return self._after_last_outage(finding.subject, now - finding.age_seconds, now)

    def _after_last_outage(self, subject: Subject, start: float, now: float) -> float:
        """Return *start*, or *now* if it reaches back into an outage that another process has already resolved."""
        last = self.ended.get(subject)
        return now if last is not None and start < last.opened_at else start

    def begin(
        self, findings: list[Finding], placed: Mapping[Subject, Shared | None], steady: float, now: float
    ) -> None:
        """Open a record for each finding, and number the incidents.

        Alertmanager drops the resolution of a silenced alert, so without a number it would treat the next incident as a
        repeat.
        """
        alert = self.alert
        latest = {each.subject[_JOB]: each for each in (*self.ended.values(), *self.open.values())}
        for each in findings:
            last, shared = latest.get(each.subject[_JOB]), placed.get(each.subject)
            number = 1 if last is None else last.number + self._is_over(last, now)
            is_flapping = self._is_relapse(each, steady)
            note = f"{FLAPPING} This alert ends after {duration(steady)} of health. " if is_flapping else ""
            mark = CULPRIT if each.names_culprit else ""
            cause = _cause_text(each, note + mark)
            facts = CauseFacts(
                namespaces=each.origin.namespaces if each.origin else (),
                revert_to=each.revert_to,
                has_logs=each.has_logs,
                has_survivor=each.has_survivor,
                unmarked=_cause_text(each, note) if mark else "",
                caused_by=(each.origin.job or ()) if each.origin else (),
            )
            record = Record(alert.name, each.subject, now, number, "", "", each.owner, cause, each.argument)
            record = replace(record, zone=each.zone, basis=each.basis, is_flapping=is_flapping, facts=facts)
            if shared is not None:
                incident, about = shared.sent_as or (shared.incident, shared.title)
                record = replace(record, incident=incident, together="yes", about=about, shared=shared)
            elif not self.is_taken_over(each.subject):
                about = alert.phrase and f"Job {'/'.join(record.job):.200} {alert.phrase}."
                record = replace(record, incident="" if number == 1 or alert.is_own else str(number), about=about)
            del self.pending[each.subject]
            self.open[each.subject] = record
            log.info("opened alert=%s subject=%r cause=%r", alert.name, "/".join(each.subject), cause)

    def _is_relapse(self, finding: Finding, steady: float) -> bool:
        """Return whether *finding* began soon after a recovery. Outages that the cluster causes do not count."""
        last = self.ended.get(finding.subject)
        if not steady or last is None or last.ending is not Ending.RECOVERED:
            return False
        keys = {each.key for each in (finding.origin, last.shared) if each}
        culprit = finding.origin.job if finding.origin else last.culprit
        is_of_jobs = keys <= {self.alert.name} or (len(keys) == 1 and bool(culprit))
        return is_of_jobs and self.pending[finding.subject].since - last.ended_at < steady

    def is_taken_over(self, subject: Subject) -> bool:
        """Return whether the fall-back may have reported this finding already, without incident labels."""
        return self.alert.has_fallback and not self.pending[subject].is_start_seen

    def series(self, now: float, hold_seconds: float) -> Iterator[tuple[float, Record]]:
        """Yield each record to export, with its value. An ended record stays for *hold_seconds*, for slow scrapers.

        A restored record is exported only after an evaluation. Until then, the rules use its last sample in Prometheus.
        """
        self._expired = {e for e in self._expired if now - self.ended[e].ended_at <= CLOSING_SECONDS + hold_seconds}
        for subject, stamp in self.found_at.items():
            record = self.open.get(subject) or self.ended[subject]
            if not record.ended_at or (record.ending is not Ending.EXPIRED and now - stamp <= hold_seconds):
                yield stamp, record
        for record in (self.ended[each] for each in self._expired - self.open.keys()):
            if now - record.ended_at <= CLOSING_SECONDS:
                # The rule takes the cause from the series with the highest value.
                yield max(self.found_at.get(record.subject, 0), int(record.unknown_since)) + 0.5, record
            else:
                # No evaluation may ever come that leaves these series behind.
                yield from ((-1, each) for each in (record, replace(record, ending=None)))

    def forget(self, now: float) -> None:
        """Drop the ended records that are old or too many."""
        by_age = sorted(self.ended.values(), key=lambda each: -each.ended_at)
        for place, record in enumerate(by_age):
            if place >= ENDED_MAX or now - record.ended_at > MEMORY_SECONDS:
                del self.ended[record.subject]
                self._expired.discard(record.subject)
                self._unpublished.discard(record.subject)
                if record.subject not in self.open:
                    self.found_at.pop(record.subject, None)
