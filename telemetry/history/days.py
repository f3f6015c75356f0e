"""The daily totals of service and system jobs, which outlast their intervals.

Most jobs have the same totals on a day, also if `serve` was restarted. So a day has one row with the usual totals, and
one for each job that differs. A job had no totals outside of its first and last day. Times are whole milliseconds.
"""

import sqlite3
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple, Self

from telemetry.history import queries
from telemetry.history.availability import KEPT_SECONDS, SERVING_TYPES, AvailabilityState, JobAvailability, Times
from telemetry.history.tables import jobs_over_limit, last_seen_at
from telemetry.jobs.jobs import JobKey
from telemetry.shared.months import DAY_SECONDS, day_of, first_day_from, midnight

KEPT_DAYS = 400
SETTLE_DAYS = 3
"""A day is added up this many days after its end, because late reports can still correct its intervals."""
JOB_DAYS_MAX = 600_000
"""30 unusual days for each of 20,000 jobs."""
JOBS_MAX = 40_000
"""20,000 present jobs, and as many former ones."""
_DAY_MILLISECONDS = 1_000 * DAY_SECONDS


class Totals(NamedTuple):
    """One or more days. The time that is not down, unknown or off is up, and *planned* is a part of that."""

    down: int = 0
    planned: int = 0
    unknown: int = 0
    off: int = 0
    outages: int = 0

    @classmethod
    def of(cls, job: JobAvailability) -> Self:
        """Return the totals of one day of *job*."""
        seconds = job.down_seconds, job.planned_seconds, job.unknown_seconds, job.off_seconds
        down, planned, unknown, off = (round(1_000 * part) for part in seconds)
        return cls(down, planned, unknown, off, job.outages)


def _sum_of(parts: Iterable[Totals]) -> Totals:
    return Totals(*map(sum, zip(*parts, strict=True)))


_OFF = Totals(off=_DAY_MILLISECONDS)
_UNKNOWN = Totals(unknown=_DAY_MILLISECONDS)


class _Life(NamedTuple):
    """A row of `day_jobs`. The days before *known_from* were dropped at a limit, and count as unknown."""

    id: int
    namespace: str
    job: str
    team: str
    type: str
    first_day: int
    last_day: int
    known_from: int


def stored_days(database: sqlite3.Connection) -> range:
    """Return the days that have totals."""
    first, last = database.execute("SELECT min(day), max(day) FROM days").fetchone()
    return range(0) if first is None else range(first, last + 1)


def roll_up(database: sqlite3.Connection, now: float) -> None:
    """Add the totals of each settled day, in a transaction of its own. Call it before the intervals are pruned."""
    today = day_of(now)
    if stored_days(database).stop > today:
        _forget_from(database, today - SETTLE_DAYS)  # The clock was ahead.
    due = range(max(_next_day(database, now), today - KEPT_DAYS), today - SETTLE_DAYS)
    for day in due:
        # Asking as of the next day includes the intervals that have expired while `serve` was stopped.
        jobs = queries.availability(database, midnight(day + 2), midnight(day), midnight(day + 1), 0)
        with database:
            add_day(database, day, [job for job in jobs if job.type in SERVING_TYPES])
    if due:
        with database:
            prune(database, today)


def roll_up_earlier_release(database: sqlite3.Connection) -> None:
    """Begin the totals of a history that has none, however long ago it was last written."""
    if last := last_seen_at(database):
        roll_up(database, last)


def _next_day(database: sqlite3.Connection, now: float) -> int:
    """The totals begin with a day that has all its intervals. Without its outages, a day would count as up."""
    if stored := stored_days(database):
        return stored.stop
    (first_seen_at,) = database.execute("SELECT coalesce(min(start), ?) FROM seen", (now,)).fetchone()
    return max(day_of(first_seen_at), first_day_from(now - KEPT_SECONDS))


def add_day(database: sqlite3.Connection, day: int, jobs: Sequence[JobAvailability]) -> None:
    """Store the totals of the day after the last one. *jobs* are those that existed on it."""
    totals = {(job.namespace, job.job): Totals.of(job) for job in jobs}
    counts = Counter(totals.values())
    usual = max(counts, key=counts.__getitem__, default=_UNKNOWN)
    database.execute("INSERT INTO days VALUES (?, ?, ?, ?, ?, ?)", (day, *usual))

    add_unusual = "INSERT INTO job_days SELECT id, ?, ?, ?, ?, ?, ? FROM day_jobs WHERE namespace = ? AND job = ?"
    absent = database.execute("SELECT namespace, job, last_day FROM day_jobs WHERE last_day < ?", (day - 1,)).fetchall()
    for namespace, name, last_day in absent:
        if (namespace, name) in totals:
            database.executemany(add_unusual, ((off, *_OFF, namespace, name) for off in range(last_day + 1, day)))
    database.executemany(
        "INSERT INTO day_jobs VALUES (NULL, ?1, ?2, ?3, ?4, ?5, ?5, 0) ON CONFLICT (namespace, job)"
        " DO UPDATE SET team = ?3, type = ?4, last_day = ?5",
        ((job.namespace, job.job, job.team, job.type, day) for job in jobs),
    )
    database.executemany(add_unusual, ((day, *own, *key) for key, own in totals.items() if own != usual))


def prune(database: sqlite3.Connection, today: int) -> None:
    """Delete the days that are too old, and what exceeds a limit."""
    oldest = today - KEPT_DAYS
    database.execute("DELETE FROM days WHERE day < ?", (oldest,))
    database.execute("DELETE FROM day_jobs WHERE last_day < ?", (oldest,))
    surplus = "SELECT id FROM day_jobs ORDER BY last_day DESC, first_day LIMIT -1 OFFSET ?"
    database.execute(f"DELETE FROM day_jobs WHERE id IN ({surplus})", (JOBS_MAX,))  # noqa: S608
    database.execute("DELETE FROM job_days WHERE day < ? OR job NOT IN (SELECT id FROM day_jobs)", (oldest,))
    for job, kept in jobs_over_limit(database, "job_days", JOB_DAYS_MAX):
        newest = "SELECT day FROM job_days WHERE job = ? ORDER BY day DESC LIMIT 1 OFFSET ?"
        (dropped_day,) = database.execute(newest, (job, kept)).fetchone()
        database.execute("DELETE FROM job_days WHERE job = ? AND day <= ?", (job, dropped_day))
        database.execute("UPDATE day_jobs SET known_from = ? WHERE id = ?", (dropped_day + 1, job))
    database.execute(
        "DELETE FROM targets WHERE (namespace, job) NOT IN (SELECT namespace, job FROM day_jobs)"
        " AND (namespace, job) NOT IN (SELECT namespace, job FROM jobs)"
    )


def _forget_from(database: sqlite3.Connection, day: int) -> None:
    with database:
        database.execute("DELETE FROM days WHERE day >= ?", (day,))
        database.execute("DELETE FROM job_days WHERE day >= ?", (day,))
        database.execute("DELETE FROM day_jobs WHERE first_day >= ?", (day,))
        database.execute(
            "UPDATE day_jobs SET last_day = min(last_day, ?1 - 1), known_from = min(known_from, ?1)", (day,)
        )


def availability(
    database: sqlite3.Connection, days: range, keys: Collection[JobKey] | None = None
) -> list[JobAvailability]:
    """Return each job that has totals in *days*, or only those of *keys*. It does not know their present state."""
    database.execute("BEGIN")
    first_stored_day = stored_days(database).start
    rows = database.execute("SELECT * FROM days WHERE day >= ? AND day < ?", (days.start, days.stop))
    usual = {row[0]: Totals(*row[1:]) for row in rows}
    lives = [life for life in _lives(database, keys) if life.first_day < days.stop and life.last_day >= days.start]
    deviations = [_deviation(database, life, days) for life in lives]
    database.rollback()

    shared: dict[tuple[int, int, int], Totals] = {}
    found = []
    for life, deviation in zip(lives, deviations, strict=True):
        # A job of the first day may be older than the totals.
        first_day = days.start if life.first_day <= first_stored_day else max(life.first_day, days.start)
        span = first_day, min(life.last_day, days.stop), life.known_from
        if span not in shared:
            shared[span] = _sum_of(_usual_day(day, usual, *span) for day in days)
        totals = _sum_of((shared[span], deviation))
        found.append(_availability_of(life, totals, len(days)))
    return found


def _lives(database: sqlite3.Connection, keys: Collection[JobKey] | None) -> list[_Life]:
    if keys is None:
        return [_Life(*row) for row in database.execute("SELECT * FROM day_jobs")]
    query = "SELECT * FROM day_jobs WHERE namespace = ? AND job = ?"
    return [_Life(*row) for key in keys for row in database.execute(query, key)]


def _deviation(database: sqlite3.Connection, life: _Life, days: range) -> Totals:
    """Return by how much the unusual *days* of a job differ from the usual ones. A part can be negative."""
    sums = database.execute(
        "SELECT sum(own.down - usual.down), sum(own.planned - usual.planned), sum(own.unknown - usual.unknown),"
        " sum(own.off - usual.off), sum(own.outages - usual.outages)"
        " FROM job_days AS own JOIN days AS usual USING (day) WHERE job = ? AND day >= ? AND day < ? GROUP BY job",
        (life.id, days.start, days.stop),
    ).fetchone()
    return Totals(*sums) if sums else Totals()


def _usual_day(day: int, usual: dict[int, Totals], first_day: int, last_day: int, known_from: int) -> Totals:
    if not first_day <= day <= last_day:
        return _OFF
    return _UNKNOWN if day < known_from else usual.get(day, _UNKNOWN)


def _availability_of(life: _Life, totals: Totals, days: int) -> JobAvailability:
    up = days * _DAY_MILLISECONDS - totals.down - totals.unknown - totals.off
    # Each day's rounding must not give an availability to a job that was never up.
    up_seconds = up / 1_000 if up > 2 * days else 0.0
    return JobAvailability(
        namespace=life.namespace,
        job=life.job,
        team=life.team,
        type=life.type,
        state=AvailabilityState.GONE,
        up_seconds=up_seconds,
        down_seconds=totals.down / 1_000,
        planned_seconds=totals.planned / 1_000,
        unknown_seconds=totals.unknown / 1_000,
        off_seconds=totals.off / 1_000,
        availability=Times(up_seconds, totals.down / 1_000).availability,
        outages=totals.outages,
    )
