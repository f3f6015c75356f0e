"""Collects what the evaluations of the jobs change, until the Keeper writes it. Pure apart from its lock."""

import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from telemetry.history.availability import KEPT_SECONDS, Kind, Outcome, Run, State
from telemetry.history.stretches import ALL_UP, Current, GroupStretch, of_ended_job, of_job, of_whole_job, state_of
from telemetry.jobs.attempts import KILLED, Result
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.judged import EVERY_NAMESPACE, Judged
from telemetry.jobs.runs import Runs
from telemetry.jobs.sight import STALE_SECONDS
from telemetry.jobs.skipped import Skip
from telemetry.jobs.spans import OPEN
from telemetry.jobs.vanished import VanishedGroup

MISSED_AT_ONCE = 10
"""How many missed launches of a job one evaluation records. The next evaluation continues."""


class Row(NamedTuple):
    """What is stored about a job besides its stretches and runs. A time is 0 if there is none."""

    team: str = ""
    type: str = ""
    state: State = State.UNKNOWN
    last_success: float = 0.0
    next_launch: float = 0.0
    running_since: float = 0.0


@dataclass(slots=True)
class Changes:
    """One write. If it is *whole*, it has every job of *namespaces*, and every stretch that is not over."""

    is_whole: bool = False
    namespaces: frozenset[str] = frozenset()
    jobs: dict[JobKey, tuple[Row, float, float]] = field(default_factory=dict)
    """Each job with the times at which it appeared and last changed."""
    absences: list[tuple[JobKey, float, float]] = field(default_factory=list)
    stretches: dict[tuple[JobKey, str, Kind, float], float] = field(default_factory=dict)
    """The end of each stretch, by job, group, kind and start. An empty stretch deletes the stored one."""
    runs: dict[tuple[JobKey, float], Run] = field(default_factory=dict)
    seen: dict[tuple[str, float], float] = field(default_factory=dict)
    """The end of each time with a current view, by namespace and start."""
    created: dict[JobKey, float] = field(default_factory=dict)
    """When the jobs were first submitted that existed before their namespace came into view."""

    def put(self, key: JobKey, stretches: Iterable[GroupStretch]) -> None:
        """Add stretches of a job."""
        for stretch in stretches:
            self.stretches[key, stretch.group, stretch.kind, stretch.start] = stretch.end


@dataclass(slots=True)
class _Job:
    appeared_at: float
    row: Row | None = None
    current: Current = ALL_UP
    results: tuple[Result, ...] = ()
    missed_at: float = 0.0
    """The last launch that was recorded as missed."""


class Logbook:
    """The judge calls `note`, and the Keeper's thread calls the rest. Each `note` costs only as much as it has jobs."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._jobs: dict[JobKey, _Job] = {}
        self._changes = Changes(is_whole=True)
        self._namespaces = frozenset[str]()
        """Those of the last evaluation that was not blind."""
        self._seen_from: dict[str, float] = {}
        self._confirmed_at = 0.0

    @property
    def waiting(self) -> int:
        """How many changes wait for `take`."""
        changes = self._changes
        return sum(map(len, (changes.jobs, changes.absences, changes.stretches, changes.runs, changes.seen)))

    def note(self, judged: Judged) -> None:
        """Record an evaluation."""
        with self._lock:
            for key in judged.jobs:
                self._note_job(key, judged)
            is_unbroken = 0 <= judged.confirmed_at - self._confirmed_at <= STALE_SECONDS
            before, self._confirmed_at = self._seen_from if is_unbroken else {}, judged.confirmed_at
            self._seen_from = {name: before.get(name, judged.now) for name in judged.namespaces}
            self._changes.seen |= dict.fromkeys(self._seen_from.items(), judged.confirmed_at)
            if judged.namespaces and judged.namespaces != self._namespaces:
                self._namespaces, self._changes.is_whole = judged.namespaces, True

    def take(self) -> Changes | None:
        """Return the changes since the last call; None if no job or namespace was seen."""
        with self._lock:
            changes = self._changes
            if not changes.seen:
                return None
            self._changes, changes.namespaces = Changes(), self._namespaces
            for key, job in self._jobs.items() if changes.is_whole else ():
                changes.jobs.setdefault(key, (job.row or Row(), job.appeared_at, self._confirmed_at))
                changes.put(key, job.current.stretches())
                changes.runs |= {(key, each.started_at): _run_of(each) for each in job.results}
            return changes

    def discard(self) -> None:
        """Drop the waiting changes. The time that they cover stays unknown, and the next write is whole."""
        with self._lock:
            self._changes, self._seen_from = Changes(is_whole=True), {}

    def _note_job(self, key: JobKey, judged: Judged) -> None:
        found = judged.jobs[key]
        now = judged.now
        if key not in self._jobs:
            if found is None:
                return
            self._note_appearance(key, found.created_at if isinstance(found, Known) else None, now)
        job = self._jobs[key]
        row = job.row or Row()
        if found is None:
            update = of_ended_job(job.current, now)
            row = row._replace(state=State.GONE, next_launch=0.0, running_since=0.0)
            del self._jobs[key]
        elif isinstance(found, VanishedGroup):
            update = of_whole_job(Kind.DOWN, job.current, found.since)
            row = Row(found.owner[0], row.type, State.DOWN)
        elif isinstance(found, Skip):
            update = of_whole_job(Kind.UNKNOWN, job.current, now)
            row = row._replace(state=State.UNKNOWN)
        elif found.runs is None:
            update = of_job(found, job.current, now)
            row = Row(found.owner.team, found.kind, state_of(found, update.current))
        else:
            update = of_ended_job(job.current, now)
            row = self._note_runs(key, job, found, judged)
        if update.settled or update.current.stretches() != job.current.stretches():
            erased = [stretch._replace(end=stretch.start) for stretch in job.current.stretches()]
            self._changes.put(key, [*erased, *update.settled, *update.current.stretches()])
        if row != job.row:
            self._changes.jobs[key] = row, job.appeared_at, now
        job.row = row
        job.current = update.current

    def _note_appearance(self, key: JobKey, created_at: float | None, now: float) -> None:
        self._jobs[key] = _Job(now)
        if key in self._changes.jobs:  # The job was removed after the last write, and is back.
            _, appeared_at, removed_at = self._changes.jobs[key]
            self._jobs[key].appeared_at = appeared_at
            self._changes.absences.append((key, removed_at, now))
        elif created_at is not None and self._seen_from.keys().isdisjoint((key[0], EVERY_NAMESPACE)):
            self._changes.created[key] = created_at

    def _note_runs(self, key: JobKey, job: _Job, known: Known, judged: Judged) -> Row:
        runs = known.runs
        assert runs is not None
        if runs.results is not job.results:
            for each in set(runs.results).difference(job.results):
                self._changes.runs[key, each.started_at] = _run_of(each)
            job.results = runs.results
        is_late = runs.timing.late > judged.missed_after_seconds
        for due in _missed(runs, job.missed_at, judged) if is_late else ():
            self._changes.runs[key, due] = Run(due, None, Outcome.MISSED, "Nomad did not launch it in time")
            job.missed_at = due
        kind = "parameterized" if runs.is_dispatched else "periodic" if runs.is_scheduled else known.kind
        state = State.FAILED if runs.last_failed else State.MISSED if is_late else State.OK
        placed = (at for each in runs.open.values() if (at := each.placed_at()) is not None)
        next_launch = runs.next_launch(judged.now)
        times = runs.succeeded_at, 0.0 if next_launch == OPEN else next_launch, min(placed, default=0.0)
        return Row(known.owner.team, kind, state, *times)


def _missed(runs: Runs, after: float, judged: Judged) -> Iterator[float]:
    """Yield the missed launches that were due later than *after*."""
    # Launches are due at whole seconds.
    due = max(after, round(judged.now - runs.timing.late) - 1, judged.now - KEPT_SECONDS)
    for _ in range(MISSED_AT_ONCE):
        due = min(cron.next(due) for cron in runs.cron)
        if judged.now - due <= judged.missed_after_seconds:
            return
        yield due


def _run_of(result: Result) -> Run:
    if not result.failures:
        return Run(result.started_at, result.ended_at, Outcome.STOPPED if result.was_stopped else Outcome.SUCCEEDED)
    reason = result.failures[0].reason
    return Run(result.started_at, result.ended_at, Outcome.KILLED if reason in KILLED else Outcome.FAILED, reason)
