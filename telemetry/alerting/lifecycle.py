"""The state machine of one alert about one subject. Times are Unix seconds. Pure.

    Inactive ─▶ Pending ─▶ AwaitingRead ─▶ Due ─▶ Firing ◀─▶ Recovering ─▶ Resolved

A record opens when a finding has lasted for the alert's `for`. Three things end it: an evaluator clears it, it expires, or
the process that decides has ended it. A missing finding ends nothing. A state that has nothing to wait for is skipped.
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from telemetry.alerting.alerts import GONE_SECONDS, JOB, JOB_DOWN, RETENTION_SECONDS
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.read_times import FRESH_SECONDS, READ_TIMEOUT_SECONDS, ReadTimes
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Gone, Result
from telemetry.alerting.thresholds import INFO

GAP_SECONDS = 10.0
"""A longer time without an evaluation counts as a gap. The fall-back rules take over a little later."""
RENEWAL_SECONDS = 300.0
"""How often a peer's confirmation renews a record that this process cannot confirm. Each renewal is saved."""
TURNED_OFF_SECONDS = 30.0
"""After a change to the severity `info`, the end of the former record gets this long before the next one opens."""


class Timer(NamedTuple):
    """Measures the alert's `for`. *is_start_seen* is False if the finding began during a gap in the evaluations."""

    since: float
    is_start_seen: bool


# The states without a record.


@dataclass(frozen=True, slots=True)
class Inactive:
    """The subject has no finding and no open record."""


@dataclass(frozen=True, slots=True)
class Restored:
    """It was pending in the process before, from *since* until at least *seen_at*."""

    since: float
    seen_at: float


@dataclass(frozen=True, slots=True)
class Suspected:
    """Its finding is only a suspicion. That runs the timer, but opens no record."""

    timer: Timer
    has_lasted: bool


@dataclass(frozen=True, slots=True)
class Pending:
    """Its finding has not yet lasted for the alert's `for`."""

    timer: Timer


@dataclass(frozen=True, slots=True)
class AwaitingRead:
    """A page waits until a fresh read confirms its job."""

    timer: Timer
    asked_at: float


@dataclass(frozen=True, slots=True)
class Due:
    """Its record opens in this evaluation, once all due findings have been grouped into incidents."""

    timer: Timer
    finding: Finding
    is_confirmed: bool = True


# The states with a record.


@dataclass(frozen=True, slots=True)
class Firing:
    """Its record is open. *is_adopted* means that a peer has opened it."""

    record: AlertRecord
    is_adopted: bool = False


@dataclass(frozen=True, slots=True)
class Recovering:
    """It works again. The record stays open until a flapping subject is steady, and `ReadTimes` confirms the job."""

    record: AlertRecord
    is_adopted: bool
    good_since: float
    asked_at: float | None = None


@dataclass(frozen=True, slots=True)
class Resolved:
    """Its record has ended. The next finding begins again from `Inactive`."""

    record: AlertRecord


Waiting = Suspected | Pending | AwaitingRead | Due
Open = Firing | Recovering
SubjectState = Inactive | Restored | Waiting | Open | Resolved
INACTIVE = Inactive()


# The events, besides the results of an evaluator.


class Unmentioned(NamedTuple):
    """An evaluation has no result for the subject."""


class Opened(NamedTuple):
    """The store has written the record of a due finding."""

    record: AlertRecord


class PeerOpened(NamedTuple):
    """A peer, a stored incident or Alertmanager has this open record. It gives labels, and says nothing of the health."""

    record: AlertRecord


class PeerEnded(NamedTuple):
    """A peer has this ended record. *is_reopened* means that it also has a later, open one."""

    record: AlertRecord
    is_reopened: bool


class TimePassed(NamedTuple):
    """Comes every few seconds, also while the alert cannot be evaluated."""

    may_expire: bool


SubjectEvent = Result | Unmentioned | Opened | PeerOpened | PeerEnded | TimePassed


class AlertSituation(msgspec.Struct, frozen=True):
    """What the next state depends on, besides the last state and the event. All subjects of the alert share it."""

    alert: AlertDefinition
    now: float
    gap_seconds: float
    """The time since the alert's last evaluation."""
    ended: Mapping[Subject, AlertRecord]
    """The last ended record of each subject."""
    for_seconds: float = 0.0
    steady_seconds: float = 0.0
    read_times: ReadTimes | None = None
    """Set if the alert is about jobs, and a reader confirms them."""
    is_starting: bool = False
    """Whether the evaluator may still lack its first answers."""


def advance(state: SubjectState, event: SubjectEvent, situation: AlertSituation) -> SubjectState:
    """Return the state after *event*."""
    if isinstance(state, Open):
        return _while_open(state, event, situation)
    return _while_closed(state, event, situation)


def may_hide_an_outage(state: SubjectState) -> bool:
    """Return whether an earlier process or the fall-back may have reported a finding that still waits here."""
    if isinstance(state, Due) or not isinstance(state, Waiting):
        return False
    if isinstance(state, Suspected) and state.has_lasted:
        return False  # It cannot open, so it must not delay the end of other alerts.
    return not state.timer.is_start_seen


def _while_closed(state: SubjectState, event: SubjectEvent, situation: AlertSituation) -> SubjectState:
    match event:
        case Finding() if not event.evidence.has_expired(situation.now):
            return _with_finding(state, event, situation)
        case Opened(record):
            return Firing(record)
        case PeerOpened(record) if not _has_ended_here(record, situation):
            return Firing(replace(record, unknown_since=record.unknown_since or situation.now), is_adopted=True)
        case PeerOpened() | PeerEnded() | TimePassed():
            return state
        case Unmentioned() if isinstance(state, Restored) and situation.is_starting:
            return state
    return INACTIVE


def _while_open(state: Open, event: SubjectEvent, situation: AlertSituation) -> SubjectState:
    match event:
        case Finding(may_open=True):
            return _firing(state, event.evidence, unknown_since=0.0)
        case Clear():
            return _with_clear(state, event, situation)
        case Gone():
            evidence = state.record.evidence
            expires_at = evidence.expires_at or situation.now + GONE_SECONDS
            return _unconfirmed(state, situation, replace(evidence, expires_at=expires_at, may_vanish=True))
        case PeerOpened(record):
            return _with_record_of_peer(state, record, situation)
        case PeerEnded(record) if _is_end_of_peer_convincing(state.record, event, situation):
            return Resolved(record)
        case PeerEnded():
            return state
        case TimePassed():
            return _with_age(state, event, situation)
    return _unconfirmed(state, situation)


def _with_finding(state: SubjectState, finding: Finding, situation: AlertSituation) -> Waiting:
    now = situation.now
    timer = _timer(state, finding, situation)
    for_seconds = situation.for_seconds + finding.extra_for_seconds
    has_lasted = now - timer.since >= for_seconds
    if not finding.may_open:
        return Suspected(timer, has_lasted=has_lasted or finding.age_seconds >= for_seconds)
    last = situation.ended.get(finding.subject)
    is_just_off = last is not None and last.ending is Ending.TURNED_OFF and now - last.ended_at < TURNED_OFF_SECONDS
    if not has_lasted or (is_just_off and finding.owner[1] == INFO):
        return Pending(timer)

    asked_at = _asked_at(state, now)
    if situation.alert is not JOB_DOWN or _is_read_since(finding.subject, asked_at - FRESH_SECONDS, situation):
        return Due(timer, finding)
    if now - asked_at < READ_TIMEOUT_SECONDS:
        return AwaitingRead(timer, asked_at)
    return Due(timer, finding, is_confirmed=False)


def _timer(state: SubjectState, finding: Finding, situation: AlertSituation) -> Timer:
    """Return the running timer, or a new one. In a long gap, the finding may have ended and begun again."""
    now = situation.now
    tolerated_gap = max(GAP_SECONDS / 2, situation.for_seconds, finding.extra_for_seconds / 2)
    if isinstance(state, Waiting) and situation.gap_seconds <= tolerated_gap:
        return state.timer
    if isinstance(state, Restored) and 0 <= now - state.seen_at <= situation.for_seconds:
        since = state.since
        is_start_seen = False
    else:
        since = now - finding.age_seconds
        is_start_seen = situation.gap_seconds <= GAP_SECONDS
    last = situation.ended.get(finding.subject)
    takes_over = last is not None and last.ending is Ending.REPLACED and situation.alert is JOB_DOWN
    if last is not None and since < last.opened_at and not takes_over:
        since = now  # It reaches back into an outage that another process has already resolved.
    return Timer(since, is_start_seen)


def _with_clear(state: Open, clear: Clear, situation: AlertSituation) -> SubjectState:
    now = situation.now
    record = state.record
    if state.is_adopted and 0 <= now - record.opened_at < GAP_SECONDS:
        return _unconfirmed(state, situation)  # A peer can see a fault a few seconds before this process does.
    if clear.ending is not Ending.RECOVERED:
        return _resolved(record, clear.ending, now)

    good_since = state.good_since if isinstance(state, Recovering) else now
    unconfirmed = _unconfirmed(state, situation).record
    may_relapse = clear.is_restarting or (record.is_flapping and now - good_since < situation.steady_seconds)
    if may_relapse or (situation.read_times is not None and situation.read_times.may_miss_relapses(now)):
        return Recovering(unconfirmed, state.is_adopted, good_since)
    asked_at = _asked_at(state, now)
    if not _is_read_since(record.subject, asked_at, situation):
        return Recovering(unconfirmed, state.is_adopted, good_since, asked_at)
    brief = replace(record.brief, recovered_at=round(clear.since or good_since), end_note=clear.note)
    return _resolved(record.with_brief(brief), Ending.RECOVERED, now)


def _with_age(state: Open, event: TimePassed, situation: AlertSituation) -> SubjectState:
    now = situation.now
    record = state.record
    is_over = record.evidence.has_expired(now) or 0 < record.unknown_since <= now - RETENTION_SECONDS
    if is_over and event.may_expire:
        return _resolved(record, Ending.EXPIRED, now)
    if not record.unknown_since and situation.gap_seconds > GAP_SECONDS:
        return dataclasses.replace(state, record=replace(record, unknown_since=now))
    return state


def _with_record_of_peer(state: Open, theirs: AlertRecord, situation: AlertSituation) -> Open:
    """Take the record of the process that decides. One that it confirms must not expire here."""
    mine = state.record
    if _has_ended_here(theirs, situation):
        return state
    if theirs.opened_at != mine.opened_at:
        return dataclasses.replace(state, record=replace(theirs, unknown_since=mine.unknown_since), is_adopted=True)
    if not theirs.unknown_since and 0 < mine.unknown_since < situation.now - RENEWAL_SECONDS:
        return dataclasses.replace(state, record=replace(mine, evidence=theirs.evidence, unknown_since=situation.now))
    return state


def _is_end_of_peer_convincing(mine: AlertRecord, event: PeerEnded, situation: AlertSituation) -> bool:
    """A peer ends an open record only with evidence that this process lacks, or if a later outage has begun."""
    theirs = event.record
    if theirs.ended_at <= mine.opened_at or _has_ended_here(theirs, situation):
        return False
    is_confirmed_here = not mine.unknown_since and situation.gap_seconds <= GAP_SECONDS
    has_evidence = theirs.ending is not None and not is_confirmed_here
    return has_evidence or event.is_reopened


def _has_ended_here(theirs: AlertRecord, situation: AlertSituation) -> bool:
    """Return whether this process has already ended the outage of a peer's record, or a later one."""
    last = situation.ended.get(theirs.subject)
    return last is not None and theirs.opened_at <= last.opened_at


def _asked_at(state: SubjectState, now: float) -> float:
    """Return when the wait for a fresh read began."""
    if isinstance(state, AwaitingRead | Recovering) and state.asked_at is not None:
        return min(now, state.asked_at)
    return now


def _is_read_since(subject: Subject, since: float, situation: AlertSituation) -> bool:
    return situation.read_times is None or situation.read_times.is_read_since(subject[: len(JOB)], since)


def _unconfirmed(state: Open, situation: AlertSituation, evidence: AlertEvidence | None = None) -> Firing:
    """Keep the record open, and note since when no evaluation has confirmed it."""
    record = state.record
    return _firing(state, evidence or record.evidence, unknown_since=record.unknown_since or situation.now)


def _firing(state: Open, evidence: AlertEvidence, *, unknown_since: float) -> Firing:
    record = state.record
    if (evidence, unknown_since) != (record.evidence, record.unknown_since):
        record = replace(record, evidence=evidence, unknown_since=unknown_since)
    return Firing(record, state.is_adopted)


def _resolved(record: AlertRecord, ending: Ending, now: float) -> Resolved:
    return Resolved(replace(record, ended_at=now, ending=ending))
