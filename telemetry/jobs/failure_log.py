"""The failed runs of one batch job or family within the last day, and which of them were repeated with success. Pure."""

from collections import Counter, deque
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.jobs.attempts import FailedRun, Result
from telemetry.jobs.work import Trait, Work

FAILURES_MAX = 200
"""If one run in ten fails, a job with 10,000 runs a day has about 40 in an hour."""
NEWS_SECONDS = 3_600.0
"""A failure from before the log began is news if it is this recent, and was not repeated with success."""
_COMPARED_FAILURES = 20
_COMPARED_SUCCESSES = 50
_MOST = 0.75
_STEP_SECONDS = 0.001


class LoggedFailure(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """A failed run."""

    run: FailedRun
    started_at: float
    ended_at: float
    logged_at: float
    """Its end, or a moment after the entry before it. A client can report a run after later ones."""
    work: str = ""
    traits: tuple[Trait, ...] = ()
    is_repaired: bool = False
    """Whether the same work has succeeded since."""


class StoredFailures(msgspec.Struct, frozen=True, omit_defaults=True):
    """The saved state of a log."""

    since: float = 0.0
    failures: tuple[LoggedFailure, ...] = ()

    def joined(self, other: StoredFailures) -> StoredFailures:
        """Return the failures of both logs. A process that began later can lack some, or their work."""
        by_run = {(failure.run.job, failure.started_at): failure for failure in self.failures}
        for failure in other.failures:
            run = failure.run.job, failure.started_at
            known = by_run.get(run, failure)
            by_run[run] = replace(
                failure if failure.work else known, is_repaired=known.is_repaired or failure.is_repaired
            )
        failures = sorted(by_run.values(), key=lambda failure: failure.logged_at)
        return StoredFailures(
            min(self.since or other.since, other.since or self.since), tuple(failures[-FAILURES_MAX:])
        )


class SharedTrait(NamedTuple):
    """*matching* of the last *failures* have a trait that is rare among the successful runs."""

    text: str
    matching: int
    failures: int


class _Success(NamedTuple):
    job: str
    work: Work


class FailureLog:
    """Pass in each result, the oldest first. Repeats are harmless."""

    def __init__(self, stored: StoredFailures | None = None) -> None:
        self._since = stored.since if stored else 0.0
        self._failures = list(stored.failures) if stored else []
        self._successes: deque[_Success] = deque(maxlen=_COMPARED_SUCCESSES)

    def stored(self) -> StoredFailures:
        """Return the state to keep across a restart."""
        return StoredFailures(self._since, tuple(self._failures))

    def pass_time(self, now: float) -> None:
        """Begin the log, or drop the failures that are too old."""
        self._since = self._since or now
        while self._failures and now - self._failures[0].logged_at > RETENTION_SECONDS:
            del self._failures[0]

    def add(self, job: str, result: Result, work: Work) -> None:
        """Record how a run has ended."""
        if result.failures:
            self._add_failure(result, work)
        elif not result.was_stopped:
            self._successes.append(_Success(job, work))
            self.repair(job, result.ended_at, work.key)

    def repair(self, job: str, succeeded_at: float, work: str = "") -> None:
        """Record a success of *job*. It makes up for its own earlier failures, and for those of the same *work*."""
        for place, failure in enumerate(self._failures):
            is_same = failure.run.job == job or (bool(work) and failure.work == work)
            if is_same and failure.ended_at < succeeded_at and not failure.is_repaired:
                self._failures[place] = replace(failure, is_repaired=True)

    def has(self, job: str, started_at: float) -> bool:
        """Return whether the log has this run as failed."""
        return any(failure.started_at == started_at and failure.run.job == job for failure in self._failures)

    def has_succeeded(self, job: str) -> bool:
        """Return whether *job* is among the last successful runs."""
        return any(success.job == job for success in self._successes)

    @property
    def logged_until(self) -> float:
        """The `logged_at` of the last failure, or 0."""
        return self._failures[-1].logged_at if self._failures else 0.0

    def news_after(self, named_until: float) -> list[LoggedFailure]:
        """Return the failures that a message has yet to name."""
        if self.logged_until <= named_until:
            return []
        return [failure for failure in self._failures if failure.logged_at > named_until and self._is_news(failure)]

    def ended_from(self, moment: float) -> list[LoggedFailure]:
        """Return the failures from *moment* on."""
        return [failure for failure in self._failures if failure.ended_at >= moment]

    def shared_trait(self) -> SharedTrait | None:
        """Return what most of the last failures have in common, and most successful runs lack."""
        failures = [failure for failure in self._failures[-_COMPARED_FAILURES:] if failure.work]
        successes = [success.work for success in self._successes if success.work.key]
        if not successes:
            return None
        of_successes = Counter(trait for work in successes for trait in set(work.traits))
        of_failures = Counter(trait for failure in failures for trait in dict.fromkeys(failure.traits))
        for trait, count in of_failures.most_common():
            is_shared = count >= max(2, _MOST * len(failures))
            if is_shared and of_successes[trait] <= (1 - _MOST) * len(successes):
                return SharedTrait(trait.text, count, len(failures))
        return None

    def _is_news(self, failure: LoggedFailure) -> bool:
        if failure.ended_at >= self._since:
            return True
        return not failure.is_repaired and self._since - failure.ended_at < NEWS_SECONDS

    def _add_failure(self, result: Result, work: Work) -> None:
        run = result.failures[0]
        was_dropped = len(self._failures) == FAILURES_MAX and result.ended_at <= self._failures[0].ended_at
        if was_dropped or self.has(run.job, result.started_at):
            return
        failure = LoggedFailure(
            run=run,
            started_at=result.started_at,
            ended_at=result.ended_at,
            logged_at=max(result.ended_at, self.logged_until + _STEP_SECONDS),
            work=work.key,
            traits=work.traits,
        )
        self._failures = [*self._failures, failure][-FAILURES_MAX:]
        if len(self._failures) > _COMPARED_FAILURES:
            place = -_COMPARED_FAILURES - 1
            self._failures[place] = replace(self._failures[place], traits=())
