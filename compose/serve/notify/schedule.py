"""Decides which incident's message a service gets next, and when a failed one is tried again. Pure, and not thread-safe.

Order matters only within an incident, so each incident waits by itself. Times are monotonic seconds.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from compose.serve.notify.service import FAILURES_BEFORE_SHORTENING, NotSent, SendOutcome

HUNG_SECONDS = 10.0
"""A request or a thread that takes this long is reported."""
RETRY_SECONDS = 5.0
PATIENT_SECONDS = 300.0
SLOW_RETRY_SECONDS = 30.0
"""The pause between attempts once they have failed for `PATIENT_SECONDS`. Some services ban an eager sender."""
BACKOFF_SECONDS = 30.0
"""The shortest pause after a message that may have arrived. It doubles with each attempt."""
PAGE_BACKOFF_SECONDS_MAX = 300.0
BACKOFF_SECONDS_MAX = 1_800.0
_DOUBLINGS_MAX = 10
"""Enough for the longest pause. Without a limit, the number would overflow after three weeks."""
PAGE_RETRY_AFTER_SECONDS_MAX = 120.0
"""The longest wait that a service can ask for. A wrong Retry-After must not hold a page for long."""
RETRY_AFTER_SECONDS_MAX = 600.0


class Waiting(NamedTuple):
    """The message that is due for an incident. If it has *copies*, it only repeats one that may have arrived."""

    is_loud: bool = False
    is_end: bool = False
    copies: int = 0


class Attempt(NamedTuple):
    """The turn of an incident."""

    incident: str
    earlier: Sequence[str] = ()
    """Why the latest attempts for the incident have failed."""


class Delay(NamedTuple):
    """A message that a service has not accepted yet."""

    since: float
    reason: str


@dataclass(slots=True, kw_only=True)
class _Trying:
    """An incident whose message is being sent, or has failed."""

    since: float
    tried_at: float
    waiting: Waiting
    """The message of the last attempt."""
    is_sending: bool = True
    reasons: tuple[str, ...] = ()
    """Why the latest attempts have failed, the newest last."""
    retry_at: float = -math.inf
    may_have_arrived: bool = False

    @property
    def reason(self) -> str:
        return self.reasons[-1] if self.reasons else ""

    def is_busy(self, now: float) -> bool:
        """A copy keeps its pause, also if it is not due for a moment."""
        return self.is_sending or (self.may_have_arrived and now < self.retry_at)


class _RetryAfter(NamedTuple):
    """The pause that a service has asked for."""

    since: float = -math.inf
    seconds: float = 0.0

    def is_over(self, now: float, *, is_page: bool) -> bool:
        longest = PAGE_RETRY_AFTER_SECONDS_MAX if is_page else RETRY_AFTER_SECONDS_MAX
        return now >= self.since + min(self.seconds, longest)


class RetrySchedule:
    """The attempts to reach one service."""

    def __init__(self) -> None:
        self._trying: dict[str, _Trying] = {}
        self._retry_at = -math.inf
        """While the service fails, all incidents share one pause between their retries."""
        self._retry_after = _RetryAfter()

    def begin(self, waiting: Mapping[str, Waiting], now: float) -> Attempt | None:
        """Return the next attempt, if one is due. *waiting* has the oldest incident first, but pages go before all."""
        self._trying = {name: each for name, each in self._trying.items() if name in waiting or each.is_busy(now)}
        due = [name for name, message in waiting.items() if self._is_due(name, message, now)]
        if not due:
            return None
        due.sort(key=lambda name: not waiting[name].is_loud)
        is_failing = self._retry_at > -math.inf
        incident = min(due, key=self._turn) if is_failing else due[0]
        trying = self._trying.setdefault(incident, _Trying(since=now, tried_at=now, waiting=waiting[incident]))
        trying.tried_at = now
        trying.waiting = waiting[incident]
        trying.is_sending = True
        return Attempt(incident, trying.reasons)

    def cancel(self, attempt: Attempt) -> None:
        """Note that the incident no longer has a message."""
        self._trying.pop(attempt.incident, None)

    def succeeded(self, attempt: Attempt) -> None:
        """Note that the service has taken the message."""
        self._trying.pop(attempt.incident, None)
        self._retry_at = -math.inf
        self._retry_after = _RetryAfter()

    def failed(self, attempt: Attempt, error: NotSent, now: float) -> bool:
        """Schedule the next attempt. Return whether the reason is new.

        The number of copies is stored, so a restart does not reset the pause.
        """
        trying = self._trying.get(attempt.incident)
        if trying is None:
            return False
        is_new = all(other.reason != str(error) for other in self._trying.values())
        failing_seconds = now - trying.since
        trying.is_sending = False
        trying.reasons = (*trying.reasons, str(error))[-FAILURES_BEFORE_SHORTENING:]
        if error.wait_seconds:
            self._retry_after = _RetryAfter(now, error.wait_seconds)
        trying.may_have_arrived = error.outcome_after(attempt.earlier) is SendOutcome.UNCONFIRMED
        if trying.may_have_arrived:
            longest = PAGE_BACKOFF_SECONDS_MAX if trying.waiting.is_loud else BACKOFF_SECONDS_MAX
            doubled = BACKOFF_SECONDS * 2 ** min(trying.waiting.copies - 1, _DOUBLINGS_MAX)
            trying.retry_at = now + min(max(BACKOFF_SECONDS, doubled, failing_seconds), longest)
        else:
            trying.retry_at = now + (SLOW_RETRY_SECONDS if failing_seconds >= PATIENT_SECONDS else RETRY_SECONDS)
            self._retry_at = trying.retry_at
        return is_new

    @property
    def is_sending(self) -> bool:
        """Whether a request has not ended yet."""
        return any(trying.is_sending for trying in self._trying.values())

    def longest_delay(self, now: float) -> Delay | None:
        """Return since when a message is delayed, and why the latest attempt failed. None if all is well."""
        reasons = {trying.tried_at: _reason(trying, now) for trying in self._trying.values() if _reason(trying, now)}
        if not reasons:
            return None
        return Delay(min(trying.since for trying in self._trying.values()), reasons[max(reasons)])

    def _is_due(self, incident: str, message: Waiting, now: float) -> bool:
        trying = self._trying.get(incident)
        if trying and trying.is_sending:
            return False
        has_waited = self._retry_after.is_over(now, is_page=message.is_loud)
        if trying is None or _is_other(message, trying):
            return has_waited or message.is_loud  # The answer to another message never holds back a new page.
        return has_waited and now >= max(trying.retry_at, self._retry_at)

    def _turn(self, incident: str) -> float:
        """Let the incidents take turns, so that one which always fails cannot use up every retry."""
        trying = self._trying.get(incident)
        return -math.inf if trying is None else trying.tried_at


def _is_other(message: Waiting, trying: _Trying) -> bool:
    """Return whether *message* is not the one that has failed, so that it need not wait for the next retry."""
    if trying.may_have_arrived:
        return not message.copies
    return (message.is_loud, message.is_end) != (trying.waiting.is_loud, trying.waiting.is_end)


def _reason(trying: _Trying, now: float) -> str:
    is_hung = trying.is_sending and now - trying.tried_at >= HUNG_SECONDS
    return "it does not answer" if is_hung else trying.reason
