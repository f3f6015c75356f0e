"""Reads the tables of availability and runs. Each query copies its rows first, so that it delays no write for long."""

import sqlite3
from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from typing import Any

from telemetry.history.availability import (
    KEPT_SECONDS,
    SERVING_TYPES,
    AvailabilityState,
    FailedRuns,
    IntervalKind,
    JobAvailability,
    JobPeriod,
    JobRuns,
    Outage,
    Outcome,
    Period,
    StoredInterval,
    StoredRun,
    Times,
    disjoint,
)
from telemetry.history.tables import IS_FAILURE
from telemetry.jobs.evaluated import EVERY_NAMESPACE
from telemetry.jobs.intervals import OPEN, Interval, union
from telemetry.jobs.runs import RUNS_EACH

FRESH_SECONDS = 15.0
"""The stored state of a job is its present state if its namespace was seen this recently."""

_OWN = "job = (SELECT id FROM jobs WHERE namespace = ? AND job = ?)"
_ALWAYS_OFF: list[StoredInterval] = [(IntervalKind.OFF, 0.0, OPEN)]
_PROVEN = IntervalKind.PROVEN_DOWN.value
_STATES = {each.value: each for each in AvailabilityState}
_Planned = dict[tuple[str, str], list[Interval]]


class SeenTimes:
    """When each namespace was seen, as far as that is still kept."""

    def __init__(self, database: sqlite3.Connection, now: float) -> None:
        self._now = now
        self._intervals: dict[str, list[Interval]] = {}
        database.execute("BEGIN")
        query = "SELECT namespace, max(start, ?1), stop FROM seen WHERE stop > ?1"
        for namespace, start, stop in database.execute(query, (now - KEPT_SECONDS,)):
            self._intervals.setdefault(namespace, []).append(Interval(start, stop))

    @property
    def kept(self) -> Interval:
        """From the first moment that was seen until the present, which is the last write unless that is overdue."""
        intervals = [each for own in self._intervals.values() for each in own]
        last = max((each.end for each in intervals), default=0.0)
        return Interval(min(intervals).start if intervals else self._now, last if self.is_fresh(last) else self._now)

    def is_fresh(self, moment: float) -> bool:
        """Return whether *moment* counts as the present."""
        return abs(self._now - moment) <= FRESH_SECONDS

    def scope(self, namespace: str) -> str:
        """Return a name that namespaces with the same intervals share."""
        return namespace if namespace in self._intervals else EVERY_NAMESPACE

    def of(self, namespace: str) -> list[Interval]:
        """Return when *namespace* was seen."""
        return union(interval for name in {namespace, EVERY_NAMESPACE} for interval in self._intervals.get(name, ()))


def availability(
    database: sqlite3.Connection, now: float, since: float, until: float, slices: int
) -> list[JobAvailability]:
    """Return each job that existed in the period."""
    seen = SeenTimes(database, now)
    jobs = database.execute(
        "SELECT id, namespace, job, team, type, state, first_seen, last_seen FROM jobs"
        " WHERE last_seen > ? AND first_seen <= ? ORDER BY namespace, job",
        (max(since, now - KEPT_SECONDS), until),
    ).fetchall()
    rows = database.execute(
        "SELECT job, kind, start, stop FROM stretches WHERE stop > ? AND start < ? ORDER BY job, start", (since, until)
    ).fetchall()
    replaced = database.execute("SELECT * FROM planned WHERE stop > ? AND start < ?", (since, until)).fetchall()
    database.rollback()
    intervals = {job: [each[1:] for each in own] for job, own in groupby(rows, itemgetter(0))}
    planned: _Planned = {}
    for namespace, job, start, stop in replaced:
        planned.setdefault((namespace, job), []).append(Interval(start, stop))
    edges = _edges(since, until, max(slices, 1), seen)
    return list(_divided(jobs, intervals, planned, seen, edges, has_slices=bool(slices)))


def periods(
    database: sqlite3.Connection, now: float, keys: Iterable[tuple[str, str]], period: Interval, slices: int
) -> list[JobPeriod]:
    """Return the *period* of a few jobs. Unlike `availability`, it reads no other job."""
    seen = SeenTimes(database, now)
    jobs = []
    intervals: dict[int, list[StoredInterval]] = {}
    planned: _Planned = {}
    for key in keys:
        query = "SELECT id, namespace, job, team, type, state, first_seen, last_seen FROM jobs"
        job = database.execute(f"{query} WHERE namespace = ? AND job = ?", key).fetchone()
        if job is None:
            continue
        jobs.append(job)
        query = "SELECT kind, start, stop FROM stretches WHERE job = ? AND stop > ? AND start < ? ORDER BY start"
        intervals[job[0]] = database.execute(query, (job[0], *period)).fetchall()
        query = "SELECT start, stop FROM planned WHERE namespace = ? AND job = ? AND stop > ? AND start < ?"
        planned[key] = [Interval(*row) for row in database.execute(query, (*key, *period))]
    database.rollback()
    divided = _divided(jobs, intervals, planned, seen, _edges(*period, max(slices, 1), seen), has_slices=bool(slices))
    down = [_down_intervals(intervals[job[0]]) for job in jobs]
    return [JobPeriod(job, own, planned[job.namespace, job.job]) for job, own in zip(divided, down, strict=True)]


def availability_of(
    database: sqlite3.Connection, now: float, keys: Iterable[tuple[str, str]], period: Interval
) -> list[JobAvailability]:
    """Return what `availability` has about a few jobs."""
    query = "SELECT 1 FROM jobs WHERE namespace = ? AND job = ? AND last_seen > ? AND first_seen <= ?"
    since = max(period.start, now - KEPT_SECONDS)
    existing = [key for key in keys if database.execute(query, (*key, since, period.end)).fetchall()]
    return [found.job for found in periods(database, now, existing, period, 0)]


def states(database: sqlite3.Connection, now: float) -> dict[tuple[str, str], AvailabilityState]:
    """Return the present state of each job that exists."""
    present = availability(database, now, now - FRESH_SECONDS, now, 0)
    return {(job.namespace, job.job): job.state for job in present}


def _down_intervals(stored: Iterable[StoredInterval]) -> list[Interval]:
    return union(Interval(start, end) for kind, start, end in stored if kind in {IntervalKind.DOWN, _PROVEN})


def _edges(since: float, until: float, parts: int, seen: SeenTimes) -> list[float]:
    """Return the edges of equal *parts*. None lies in the future."""
    present = seen.kept.end
    return [min(since + (until - since) * each / parts, present) for each in range(parts + 1)]


def _divided(
    jobs: list[Any],
    intervals: dict[int, list[StoredInterval]],
    planned: _Planned,
    seen: SeenTimes,
    edges: list[float],
    *,
    has_slices: bool,
) -> Iterator[JobAvailability]:
    down, unknown = IntervalKind.DOWN.value, AvailabilityState.UNKNOWN
    views: dict[str, tuple[Period, float, bool]] = {}
    # Most jobs have no interval and were first seen at the same moment, so they share one result.
    shared: dict[tuple[str, float, tuple[StoredInterval, ...]], tuple[Times, tuple[Times, ...]]] = {}
    for number, namespace, job, team, kind, state, first_seen, last_seen in jobs:
        if (scope := seen.scope(namespace)) not in views:
            watched = seen.of(scope)
            first = max(edges[0], watched[0].start) if watched else OPEN
            views[scope] = Period(watched, edges), first, bool(watched) and seen.is_fresh(watched[-1].end)
        period, first, is_fresh = views[scope]
        stored = intervals.get(number, ())
        own = _ALWAYS_OFF
        if kind in SERVING_TYPES:
            own = [(IntervalKind.OFF, 0.0, first_seen)] if first_seen > first else []
            own += ((down if each == _PROVEN else each, start, end) for each, start, end in stored)
            own = disjoint([*own, (IntervalKind.OFF, last_seen, OPEN)] if last_seen != OPEN else own)
        existed_from = period.existed_from(first_seen)
        if proven := [Interval(start, end) for each, start, end in stored if each == _PROVEN]:
            period = Period([*seen.of(scope), *proven], edges)
        if stored:
            times, slices = period.divided(own, existed_from)
        else:
            key = scope, existed_from, tuple(own)
            times, slices = shared.get(key) or shared.setdefault(key, period.divided(own, existed_from))
        yield JobAvailability(
            namespace=namespace,
            job=job,
            team=team,
            type=kind,
            state=_STATES.get(state, unknown) if is_fresh or last_seen != OPEN else unknown,
            up_seconds=times.up_seconds,
            down_seconds=times.down_seconds,
            unknown_seconds=times.unknown_seconds,
            off_seconds=times.off_seconds,
            availability=times.availability,
            planned_seconds=period.up_seconds_in(planned.get((namespace, job), ()), own),
            outages=[each[0] for each in own].count(down) if times.down_seconds else 0,
            slices=slices if has_slices else (),
        )


def outages(database: sqlite3.Connection, now: float, key: tuple[str, str], since: float, until: float) -> list[Outage]:
    """Return the outages of a job that reach into the period, the newest first."""
    seen = SeenTimes(database, now).of(key[0])
    query = f"SELECT start, stop FROM stretches WHERE {_OWN} AND kind = ?"  # noqa: S608
    proven = [Interval(*each) for each in database.execute(query, (*key, _PROVEN))]
    intervals = union([*proven, *(Interval(*each) for each in database.execute(query, (*key, IntervalKind.DOWN)))])
    period = Period([*seen, *proven], (since, until))
    return [
        Outage(start, None if end == OPEN else end, period.seen_seconds(start, end))
        for start, end in reversed(intervals)
        if start < min(end, until) and end > since
    ]


def runs(database: sqlite3.Connection, now: float, key: tuple[str, str]) -> JobRuns:
    """Return the last runs of a job."""
    query = "SELECT last_success, next_launch, running_since FROM jobs WHERE namespace = ? AND job = ?"
    last_success, next_launch, running_since = database.execute(query, key).fetchone() or (0.0, 0.0, 0.0)
    query = f"SELECT launched_at, ended_at, result, reason FROM runs WHERE {_OWN} ORDER BY 1 DESC LIMIT ?"  # noqa: S608
    found = {running_since: StoredRun(running_since, None, Outcome.RUNNING)} if running_since else {}
    found |= {each[0]: _run(*each) for each in database.execute(query, (*key, RUNS_EACH))}
    newest_first = tuple(found[at] for at in sorted(found, reverse=True))
    return JobRuns(newest_first, last_success or None, next_launch if next_launch > now - FRESH_SECONDS else None)


def failed_runs(database: sqlite3.Connection, since: float, until: float) -> list[FailedRuns]:
    """Return the jobs whose runs failed in the period, those with the most failures first."""
    # With `max`, SQLite takes the other columns from the row that has the maximum.
    rows = database.execute(
        "SELECT namespace, jobs.job, team, count(*), max(launched_at), ended_at, result, reason"  # noqa: S608
        f" FROM runs JOIN jobs ON id = runs.job WHERE {IS_FAILURE} AND coalesce(ended_at, launched_at) BETWEEN ? AND ?"
        " GROUP BY id ORDER BY 4 DESC, 1, 2",
        (since, until),
    )
    return [FailedRuns(namespace, job, team, count, _run(*last)) for namespace, job, team, count, *last in rows]


def failed_launches(database: sqlite3.Connection, since: float) -> dict[tuple[str, str], list[float]]:
    """Return when each run was launched that has failed or was killed, by namespace and job."""
    rows = database.execute(
        "SELECT namespace, jobs.job, launched_at FROM runs JOIN jobs ON id = runs.job"  # noqa: S608
        f" WHERE {IS_FAILURE} AND ended_at >= ? ORDER BY id",
        (since,),
    ).fetchall()
    return {job: [row[2] for row in own] for job, own in groupby(rows, itemgetter(0, 1))}


def _run(launched_at: float, ended_at: float | None, result: str, reason: str) -> StoredRun:
    return StoredRun(launched_at, ended_at, Outcome(result), reason)
