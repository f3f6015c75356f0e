"""The last successes and failures of one batch job, and of each of its values. Pure."""

import math

from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.jobs.attempts import SETTLED_SECONDS, FailedRun
from telemetry.jobs.dispatch_values import UNTRACKED, DispatchNews, name_of_value
from telemetry.jobs.jobs import JobState
from telemetry.jobs.outcomes import Outcomes, StoredExpectation
from telemetry.jobs.owner import Owner
from telemetry.jobs.runs import Runs

VALUES_MAX = 1_000
"""For each job. A value takes about 150 bytes of the state file."""
RETIRED_SECONDS = 7 * 86_400.0
"""A value, or a job that Nomad no longer has, is forgotten if it stays without a run this long after its limit."""
WHOLE = "(all)"
"""Stands for the job itself, among the names of its values."""
_PAUSE_SECONDS = 15.0
"""In a longer time without an evaluation, a run can end and be collected."""


class Expectation:
    """It outlasts the job's `JobState`, which ends when Nomad collects the job."""

    def __init__(self, stored: StoredExpectation) -> None:
        self.owner = Owner()
        self.whole = stored.whole
        self.values = dict(stored.values)
        self.meta = stored.meta
        self.last_member = stored.last_member
        self.index = stored.index
        self.each = stored.each
        self.resumed_at = 0.0
        self.unseen_until = 0.0
        """Until then, a run may have succeeded and been collected unseen."""
        self.evaluated_at = -math.inf
        self.unread_since: float | None = None
        """Set while a run has ended whose value is not known."""
        self._may_vanish = stored.may_vanish
        self._has_limit = stored.has_limit
        self._runs: Runs | None = None

    def stored(self) -> StoredExpectation:
        """Return the state to keep across a restart."""
        return StoredExpectation(
            whole=self.whole,
            meta=self.meta,
            last_member=self.last_member,
            index=self.index,
            may_vanish=self._may_vanish,
            has_limit=self._has_limit,
            each=self.each,
            values=dict(self.values),
        )

    @property
    def is_full(self) -> bool:
        """Whether a further value would count as `UNTRACKED`."""
        return len(self.values) - (UNTRACKED in self.values) >= VALUES_MAX

    @property
    def retired_values(self) -> set[str]:
        """The values that the owner has retired."""
        return {name_of_value(self.each, value) for value in self.owner.retired}

    def outcomes_of(self, name: str) -> Outcomes | None:
        """Return the outcomes of a value, or of `WHOLE`."""
        return self.whole if name == WHOLE else self.values.get(name)

    def follow(self, job: JobState | None, owner: Owner, now: float) -> None:
        """Take what has happened since the last evaluation. *job* is None if Nomad does not run it."""
        if now - self.evaluated_at > _PAUSE_SECONDS:
            self.resumed_at = now
            if self.whole.since < now:
                self.unseen_until = now
        self.evaluated_at = now
        self._take_owner(owner, now)
        runs = job.runs if job else None
        if self._runs is not None and self._runs is not runs:
            # A scheduler can remove a job as soon as it has ended, and Nomad then tries nothing again.
            self._runs.look(now + SETTLED_SECONDS)
            self._take_runs(self._runs, now)
        self._runs = runs
        self._may_vanish = job is None or job.may_vanish
        self.unread_since = self.unread_since if runs else None
        if job is not None and runs is not None:
            self.meta = job.meta
            self.last_member = job.last_member
            self.index = job.modified
            self._take_key(runs.values.key if runs.values else "")
            self._take_runs(runs, now)

    def note(self, name: str, outcomes: Outcomes) -> None:
        """Add to what is known of a value, or of `WHOLE`."""
        if name == WHOLE:
            self.whole = self.whole.joined(outcomes)
            return
        is_new = name not in self.values
        is_retired = name in self.retired_values
        if is_retired and outcomes.failed_at < self.resumed_at:
            return  # After a restart, Nomad lists the old runs again.
        if is_retired or (is_new and not self._make_room()):
            name = UNTRACKED
        if name == UNTRACKED:
            outcomes = replace(outcomes, succeeded_at=0.0)  # It may be the success of another value.
        self.values[name] = self.values.get(name, outcomes).joined(outcomes)

    def note_failure(self, value: str, failure: FailedRun, at: float, now: float) -> None:
        """Record that a run for *value* has failed."""
        self.note(value, Outcomes(since=now, failed_at=at, failure=failure, run=failure.job))

    def is_abandoned(self, outcomes: Outcomes, now: float) -> bool:
        """Return whether nobody has started a run for so long that none is expected any more."""
        if self.evaluated_at == -math.inf:
            return False  # The limit is not known yet.
        return now - outcomes.active_at > self.owner.succeeds_within_seconds + RETIRED_SECONDS

    def retire(self, now: float) -> None:
        """Forget the values that are retired or abandoned."""
        retired = self.retired_values
        for value, outcomes in list(self.values.items()):
            if value in retired or self.is_abandoned(outcomes, now):
                del self.values[value]
        untracked = self.values.get(UNTRACKED)
        if untracked is not None and not self.is_full and now - untracked.failed_at > RETENTION_SECONDS:
            del self.values[UNTRACKED]

    def _take_owner(self, owner: Owner, now: float) -> None:
        has_limit = owner.succeeds_within_seconds > 0
        if has_limit and not self._has_limit:
            self.whole = replace(self.whole, since=now)
            self.values = {value: replace(outcomes, since=now) for value, outcomes in self.values.items()}
        self._has_limit = has_limit
        self.owner = owner

    def _take_key(self, key: str) -> None:
        if key != self.each:
            self.each = key
            self.values = {}

    def _take_runs(self, runs: Runs, now: float) -> None:
        last = Outcomes(since=now, succeeded_at=runs.succeeded_at, failed_at=runs.failed_at)
        self.note(WHOLE, last)
        if runs.values is None or runs.values.key != self.each:
            self.unread_since = None
            return
        for news in runs.values.take_news():
            self._take_dispatch(news, now)
        self.unread_since = (self.unread_since or now) if runs.values.has_unread_results else None

    def _take_dispatch(self, news: DispatchNews, now: float) -> None:
        result = news.result
        if result is not None and result.failures:
            self.note_failure(news.value, result.failures[0], result.ended_at, now)
        elif news.value == UNTRACKED:
            self.unseen_until = now
        elif result is None or result.was_stopped:
            self.note(news.value, Outcomes(since=now, run=news.run))
        else:
            self.note(news.value, Outcomes(since=now, succeeded_at=result.ended_at, run=news.run))

    def _make_room(self) -> bool:
        """Return whether another value fits. Without a limit, a value that is not failing need not be remembered."""
        if not self.is_full:
            return True
        spare = [value for value, outcomes in self.values.items() if not outcomes.is_failing and value != UNTRACKED]
        if self._has_limit or not spare:
            return False
        del self.values[min(spare, key=lambda value: self.values[value].active_at)]
        return True
