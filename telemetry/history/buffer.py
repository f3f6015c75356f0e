"""Collects what the evaluations of the jobs change, until `JobHistory` writes it. Pure apart from its lock."""

import threading
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from telemetry.history.availability import KEPT_SECONDS, AvailabilityState, IntervalKind, Outcome, StoredRun
from telemetry.history.intervals import (
    ALL_UP,
    Current,
    GroupInterval,
    of_ended_job,
    of_job,
    of_whole_job,
    proven_of,
    state_of,
)
from telemetry.jobs.attempts import KILLED, Result
from telemetry.jobs.evaluated import EVERY_NAMESPACE, EvaluatedJobs
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.runs import Runs
from telemetry.jobs.skipped import Skip
from telemetry.jobs.vanished import VanishedGroup
from telemetry.jobs.visibility import STALE_SECONDS

MISSED_AT_ONCE = 10
"""How many missed launches of a job one evaluation records. The next evaluation continues."""


class JobRow(NamedTuple):
    """What is stored about a job besides its intervals and runs. A time is 0 if there is none."""

    team: str = ""
    type: str = ""
    state: AvailabilityState = AvailabilityState.UNKNOWN
    last_success: float = 0.0
    next_launch: float = 0.0
    running_since: float = 0.0
    target_percent: float = 0.0


@dataclass(slots=True)
class HistoryWrite:
    """One write. If it is *whole*, it has every job of *namespaces*, and every interval that is not over."""

    is_whole: bool = False
    namespaces: frozenset[str] = frozenset()
    jobs: dict[JobKey, tuple[JobRow, float, float]] = field(default_factory=dict)
    """Each job with the times at which it appeared and last changed."""
    absences: list[tuple[JobKey, float, float]] = field(default_factory=list)
    intervals: dict[tuple[JobKey, str, IntervalKind, float], float] = field(default_factory=dict)
    """The end of each interval, by job, group, kind and start. An empty interval deletes the stored one."""
    planned: dict[tuple[JobKey, float], float] = field(default_factory=dict)
    """The end of each planned interruption, by job and start."""
    runs: dict[tuple[JobKey, float], StoredRun] = field(default_factory=dict)
    seen: dict[tuple[str, float], float] = field(default_factory=dict)
    """The end of each time with a current view, by namespace and start."""
    created: dict[JobKey, float] = field(default_factory=dict)
    """When the jobs were first submitted that existed before their namespace came into view."""

    def put(self, key: JobKey, intervals: Iterable[GroupInterval]) -> None:
        """Add intervals of a job."""
        for interval in intervals:
            self.intervals[key, interval.group, interval.kind, interval.start] = interval.end


@dataclass(slots=True)
class _BufferedJob:
    appeared_at: float
    row: JobRow | None = None
    current: Current = ALL_UP
    proven: Sequence[GroupInterval] = ()
    results: tuple[Result, ...] = ()
    missed_at: float = 0.0
    """The last launch that was recorded as missed."""


class HistoryBuffer:
    """The evaluator calls `note`, and the thread of `JobHistory` calls the rest. Each `note` costs only as much as it has jobs."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._jobs: dict[JobKey, _BufferedJob] = {}
        self._changes = HistoryWrite(is_whole=True)
        self._namespaces = frozenset[str]()
        """Those of the last evaluation that was not blind."""
        self._seen_from: dict[str, float] = {}
        self._confirmed_at = 0.0

    @property
    def waiting(self) -> int:
        """How many changes wait for `take`."""
        changes = self._changes
        parts = changes.jobs, changes.absences, changes.intervals, changes.planned, changes.runs, changes.seen
        return sum(map(len, parts))

    def note(self, evaluated: EvaluatedJobs) -> None:
        """Record an evaluation."""
        with self._lock:
            for key in evaluated.jobs:
                self._note_job(key, evaluated)
            is_unbroken = 0 <= evaluated.confirmed_at - self._confirmed_at <= STALE_SECONDS
            before, self._confirmed_at = self._seen_from if is_unbroken else {}, evaluated.confirmed_at
            self._seen_from = {name: before.get(name, evaluated.now) for name in evaluated.namespaces}
            self._changes.seen |= dict.fromkeys(self._seen_from.items(), evaluated.confirmed_at)
            if evaluated.namespaces and evaluated.namespaces != self._namespaces:
                self._namespaces, self._changes.is_whole = evaluated.namespaces, True

    def take(self) -> HistoryWrite | None:
        """Return the changes since the last call; None if no job or namespace was seen."""
        with self._lock:
            changes = self._changes
            if not changes.seen:
                return None
            self._changes, changes.namespaces = HistoryWrite(), self._namespaces
            for key, job in self._jobs.items() if changes.is_whole else ():
                changes.jobs.setdefault(key, (job.row or JobRow(), job.appeared_at, self._confirmed_at))
                changes.put(key, job.current.intervals())
                changes.runs |= {(key, each.started_at): _run_of(each) for each in job.results}
            return changes

    def discard(self) -> None:
        """Drop the waiting changes. The time that they cover stays unknown, and the next write is whole."""
        with self._lock:
            self._changes, self._seen_from = HistoryWrite(is_whole=True), {}

    def _note_job(self, key: JobKey, evaluated: EvaluatedJobs) -> None:
        found = evaluated.jobs[key]
        now = evaluated.now
        if key not in self._jobs:
            if found is None:
                return
            self._note_appearance(key, found.created_at if isinstance(found, JobState) else None, now)
        job = self._jobs[key]
        row = job.row or JobRow()
        if found is None:
            update = of_ended_job(job.current, now)
            row = row._replace(state=AvailabilityState.GONE, next_launch=0.0, running_since=0.0)
            del self._jobs[key]
        elif isinstance(found, VanishedGroup):
            update = of_whole_job(IntervalKind.DOWN, job.current, found.since)
            row = JobRow(found.owner[0], row.type, AvailabilityState.DOWN, target_percent=row.target_percent)
        elif isinstance(found, Skip):
            update = of_whole_job(IntervalKind.UNKNOWN, job.current, now)
            row = row._replace(state=AvailabilityState.UNKNOWN)
        elif found.runs is None:
            update = of_job(found, job.current, now)
            self._note_proven(key, job, proven_of(found))
            state = state_of(found, update.current)
            row = JobRow(found.owner.team, found.kind, state, target_percent=found.owner.target_percent)
        else:
            update = of_ended_job(job.current, now)
            row = self._note_runs(key, job, found, evaluated)
        if update.settled or update.current.intervals() != job.current.intervals():
            erased = [interval._replace(end=interval.start) for interval in job.current.intervals()]
            self._changes.put(key, [*erased, *update.settled, *update.current.intervals()])
        for start, end in update.planned:
            self._changes.planned[key, start] = end
        if row != job.row:
            self._changes.jobs[key] = row, job.appeared_at, now
        job.row = row
        job.current = update.current

    def _note_proven(self, key: JobKey, job: _BufferedJob, proven: Sequence[GroupInterval]) -> None:
        if proven and proven != job.proven:
            self._changes.put(key, proven)
            job.proven = proven

    def _note_appearance(self, key: JobKey, created_at: float | None, now: float) -> None:
        self._jobs[key] = _BufferedJob(now)
        if key in self._changes.jobs:  # The job was removed after the last write, and is back.
            _, appeared_at, removed_at = self._changes.jobs[key]
            self._jobs[key].appeared_at = appeared_at
            self._changes.absences.append((key, removed_at, now))
        elif created_at is not None and self._seen_from.keys().isdisjoint((key[0], EVERY_NAMESPACE)):
            self._changes.created[key] = created_at

    def _note_runs(self, key: JobKey, job: _BufferedJob, known: JobState, evaluated: EvaluatedJobs) -> JobRow:
        runs = known.runs
        assert runs is not None
        if runs.results is not job.results:
            for each in set(runs.results).difference(job.results):
                self._changes.runs[key, each.started_at] = _run_of(each)
            job.results = runs.results
        is_late = runs.timing.late > evaluated.missed_after_seconds
        for due in _missed(runs, job.missed_at, evaluated) if is_late else ():
            self._changes.runs[key, due] = StoredRun(due, None, Outcome.MISSED, "Nomad did not launch it in time")
            job.missed_at = due
        kind = "parameterized" if runs.is_dispatched else "periodic" if runs.is_scheduled else known.kind
        kind = "family" if runs.is_family else kind
        state = (
            AvailabilityState.FAILED
            if runs.last_failed
            else AvailabilityState.MISSED
            if is_late
            else AvailabilityState.OK
        )
        placed = (at for each in runs.open.values() if (at := each.placed_at()) is not None)
        next_launch = runs.next_launch(evaluated.now)
        times = runs.succeeded_at, 0.0 if next_launch == OPEN else next_launch, min(placed, default=0.0)
        return JobRow(known.owner.team, kind, state, *times)


def _missed(runs: Runs, after: float, evaluated: EvaluatedJobs) -> Iterator[float]:
    """Yield the missed launches that were due later than *after*."""
    # Launches are due at whole seconds.
    due = max(after, round(evaluated.now - runs.timing.late) - 1, evaluated.now - KEPT_SECONDS)
    for _ in range(MISSED_AT_ONCE):
        due = min(cron.next(due) for cron in runs.cron)
        if evaluated.now - due <= evaluated.missed_after_seconds:
            return
        yield due


def _run_of(result: Result) -> StoredRun:
    if not result.failures:
        return StoredRun(
            result.started_at, result.ended_at, Outcome.STOPPED if result.was_stopped else Outcome.SUCCEEDED
        )
    reason = result.failures[0].reason
    return StoredRun(result.started_at, result.ended_at, Outcome.KILLED if reason in KILLED else Outcome.FAILED, reason)
