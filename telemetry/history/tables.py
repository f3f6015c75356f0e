"""Writes and prunes the tables of availability and runs."""

import sqlite3
from bisect import bisect_right
from collections.abc import Iterator

from telemetry.history import change_tables
from telemetry.history.availability import FAILURES, KEPT_SECONDS, AvailabilityState, IntervalKind
from telemetry.history.buffer import HistoryWrite
from telemetry.history.intervals import WHOLE_JOB
from telemetry.jobs.evaluated import EVERY_NAMESPACE
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.runs import RUNS_EACH

INTERVALS_MAX = 200_000
PLANNED_MAX = 50_000
RUNS_MAX = 200_000
FAILED_EACH_MAX = 1_000
"""A job keeps its last `RUNS_EACH` runs, and this many that did not succeed."""
GONE_MAX = 20_000
SEEN_MAX = 50_000

SCHEMA = (
    """
CREATE TABLE IF NOT EXISTS jobs (
  id INTEGER PRIMARY KEY, namespace TEXT NOT NULL, job TEXT NOT NULL, team TEXT NOT NULL, type TEXT NOT NULL,
  state TEXT NOT NULL, last_success REAL NOT NULL, next_launch REAL NOT NULL, running_since REAL NOT NULL,
  first_seen REAL NOT NULL, last_seen REAL NOT NULL,
  UNIQUE (namespace, job)
);
CREATE TABLE IF NOT EXISTS stretches (
  job INTEGER NOT NULL, start REAL NOT NULL, kind INTEGER NOT NULL, task_group TEXT NOT NULL, stop REAL NOT NULL,
  PRIMARY KEY (job, start, kind, task_group)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS planned (
  namespace TEXT NOT NULL, job TEXT NOT NULL, start REAL NOT NULL, stop REAL NOT NULL, PRIMARY KEY (namespace, job, start)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS runs (
  job INTEGER NOT NULL, launched_at REAL NOT NULL, ended_at REAL, result TEXT NOT NULL, reason TEXT NOT NULL,
  PRIMARY KEY (job, launched_at)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS days (
  day INTEGER PRIMARY KEY, down INTEGER NOT NULL, planned INTEGER NOT NULL, unknown INTEGER NOT NULL,
  off INTEGER NOT NULL, outages INTEGER NOT NULL
);
CREATE TABLE IF NOT EXISTS day_jobs (
  id INTEGER PRIMARY KEY, namespace TEXT NOT NULL, job TEXT NOT NULL, team TEXT NOT NULL, type TEXT NOT NULL,
  first_day INTEGER NOT NULL, last_day INTEGER NOT NULL, known_from INTEGER NOT NULL,
  UNIQUE (namespace, job)
);
CREATE TABLE IF NOT EXISTS job_days (
  job INTEGER NOT NULL, day INTEGER NOT NULL, down INTEGER NOT NULL, planned INTEGER NOT NULL, unknown INTEGER NOT NULL,
  off INTEGER NOT NULL, outages INTEGER NOT NULL, PRIMARY KEY (job, day)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS targets (
  namespace TEXT NOT NULL, job TEXT NOT NULL, month TEXT NOT NULL, percent REAL NOT NULL,
  PRIMARY KEY (namespace, job, month)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS seen (
  namespace TEXT NOT NULL, start REAL NOT NULL, stop REAL NOT NULL, PRIMARY KEY (namespace, start)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS last_write (id INTEGER PRIMARY KEY CHECK (id = 1), mark TEXT NOT NULL);
"""
    + change_tables.SCHEMA
)
"""`last_seen` and `stop` are infinite while the job exists and while the interval lasts.

`planned` has the names of its jobs: in a file of release 0.6.0, a job's ID can have passed to another job.
"""
IS_FAILURE = f"result IN {tuple(each.value for each in FAILURES)}"
_ID = "(SELECT id FROM jobs WHERE namespace = ? AND job = ?)"


class Earlier:
    """The outages that earlier processes have recorded.

    A new process continues them and never rewrites them, because Nomad keeps no history of checks.
    """

    def __init__(self, database: sqlite3.Connection, now: float) -> None:
        self._until = min(now, last_seen_at(database))
        rows = database.execute(
            "SELECT namespace, jobs.job, task_group, max(stop) FROM stretches JOIN jobs ON id = stretches.job"
            " WHERE kind = ? GROUP BY id, task_group",
            (IntervalKind.DOWN,),
        )
        self._ends = {each[:3]: each[3] for each in rows}

    def start_of(self, group: tuple[str, str, str], start: float) -> float:
        """Return from when this process may write an interval that began at *start*."""
        return max(start, self._until) if start < self._ends.get(group, 0.0) else start


def write(
    database: sqlite3.Connection, changes: HistoryWrite, last_mark: str, mark: str, earlier: Earlier | None = None
) -> bool:
    """Write *changes* under a new *mark*. Return False instead if the file lacks the changes before them."""
    database.execute("BEGIN IMMEDIATE")
    if changes.is_whole:
        _close_the_past(database, changes)
    elif database.execute("SELECT mark FROM last_write").fetchall() != [(last_mark,)]:
        return False
    database.execute("REPLACE INTO last_write VALUES (1, ?)", (mark,))
    database.executemany(
        "INSERT OR IGNORE INTO stretches SELECT id, last_seen, ?, ?, ? FROM jobs"
        " WHERE namespace = ? AND job = ? AND last_seen < ?",
        ((IntervalKind.OFF, WHOLE_JOB, appeared, *key, appeared) for key, (_, appeared, _) in changes.jobs.items()),
    )
    database.executemany(
        "INSERT INTO jobs VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (namespace, job) DO UPDATE SET"
        " team = iif(excluded.type = '', team, excluded.team), type = iif(excluded.type = '', type, excluded.type),"
        " state = excluded.state, last_success = max(last_success, excluded.last_success),"
        " next_launch = excluded.next_launch, running_since = excluded.running_since, last_seen = excluded.last_seen",
        _job_rows(changes, last_seen_at(database) if changes.created else 0.0),
    )
    intervals = [
        (*key, earlier.start_of((*key, group), start) if earlier else start, kind, group, end)
        for (key, group, kind, start), end in changes.intervals.items()
    ]
    intervals += [(*key, start, IntervalKind.OFF, WHOLE_JOB, end) for key, start, end in changes.absences]
    database.executemany(
        f"DELETE FROM stretches WHERE job = {_ID} AND start = ? AND kind = ? AND task_group = ?",  # noqa: S608
        (each[:-1] for each in intervals if each[-1] <= each[2]),
    )
    database.executemany(
        "REPLACE INTO stretches SELECT id, ?3, ?4, ?5, ?6 FROM jobs WHERE namespace = ?1 AND job = ?2 AND ?6 > ?3",
        intervals,
    )
    planned = ((*key, start, end) for (key, start), end in changes.planned.items())
    database.executemany("REPLACE INTO planned VALUES (?, ?, ?, ?)", planned)
    database.executemany(
        "REPLACE INTO runs SELECT id, ?3, ?4, ?5, ?6 FROM jobs WHERE namespace = ?1 AND job = ?2",
        ((*key, at, run.ended_at, run.result.value, run.reason) for (key, at), run in changes.runs.items()),
    )
    newest = "SELECT launched_at FROM runs WHERE job = {} AND {} ORDER BY launched_at DESC LIMIT 1 OFFSET {}"
    job = "(SELECT id FROM jobs WHERE namespace = ?1 AND job = ?2)"
    for which, counted, kept in ((f"NOT {IS_FAILURE}", "TRUE", RUNS_EACH), (IS_FAILURE, IS_FAILURE, FAILED_EACH_MAX)):
        database.executemany(
            f"DELETE FROM runs WHERE job = {job} AND {which} AND launched_at <= ({newest.format(job, counted, kept)})",  # noqa: S608
            {key for key, _ in changes.runs},
        )
    seen = ((*each, end) for each, end in changes.seen.items() if end > each[1])
    database.executemany("REPLACE INTO seen VALUES (?, ?, ?)", seen)
    return True


def _job_rows(changes: HistoryWrite, seen_until: float) -> Iterator[tuple[object, ...]]:
    """A new job that was submitted while nothing was seen gets the time of its submission as `first_seen`."""
    for key, (row, appeared_at, changed_at) in changes.jobs.items():
        first_seen = appeared_at
        if key in changes.created:
            first_seen = min(appeared_at, max(changes.created[key], seen_until))
        last_seen = changed_at if row.state is AvailabilityState.GONE else OPEN
        times = row.last_success, row.next_launch, row.running_since, first_seen, last_seen
        yield *key, row.team, row.type, row.state.value, *times


def last_seen_at(database: sqlite3.Connection) -> float:
    """Return the last moment at which any job was seen, or 0."""
    return float(database.execute("SELECT coalesce(max(stop), 0) FROM seen").fetchone()[0])


def _close_the_past(database: sqlite3.Connection, changes: HistoryWrite) -> None:
    """End the stored intervals and the missing jobs at the last moment that was seen. *changes* reopens what lasts."""
    last = last_seen_at(database)
    database.execute("UPDATE stretches SET stop = max(start, ?) WHERE stop = ?", (last, OPEN))
    present = database.execute("SELECT id, namespace, job FROM jobs WHERE last_seen = ?", (OPEN,)).fetchall()
    database.executemany(
        "UPDATE jobs SET state = ?, last_seen = max(first_seen, ?), next_launch = 0, running_since = 0 WHERE id = ?",
        (
            (AvailabilityState.GONE.value, last, number)
            for number, namespace, job in present
            if (namespace, job) not in changes.jobs and not changes.namespaces.isdisjoint((namespace, EVERY_NAMESPACE))
        ),
    )


def prune(database: sqlite3.Connection, now: float) -> None:
    """Delete what is too old, and what exceeds a limit. Time whose intervals are deleted becomes unknown."""
    oldest = now - KEPT_SECONDS
    database.execute("DELETE FROM seen WHERE stop < ?", (oldest,))
    database.execute(
        "DELETE FROM seen WHERE stop <= (SELECT stop FROM seen ORDER BY stop DESC LIMIT 1 OFFSET ?)", (SEEN_MAX,)
    )
    gone = database.execute(
        "SELECT id FROM jobs WHERE last_seen < ?1"
        " UNION SELECT id FROM (SELECT id FROM jobs WHERE last_seen < ?2 ORDER BY last_seen DESC LIMIT -1 OFFSET ?3)"
        " UNION SELECT id FROM jobs WHERE first_seen < ?1 AND NOT EXISTS (SELECT 1 FROM seen WHERE namespace = ?4)"
        " AND namespace NOT IN (SELECT namespace FROM seen) AND EXISTS (SELECT 1 FROM seen)",
        (oldest, OPEN, GONE_MAX, EVERY_NAMESPACE),
    ).fetchall()
    for table, column in (("stretches", "job"), ("runs", "job"), ("jobs", "id")):
        database.executemany(f"DELETE FROM {table} WHERE {column} = ?", gone)  # noqa: S608
    database.execute("DELETE FROM stretches WHERE stop < ?", (oldest,))
    database.execute("DELETE FROM planned WHERE stop < ?", (oldest,))
    database.execute(
        "DELETE FROM planned WHERE stop <= (SELECT stop FROM planned ORDER BY stop DESC LIMIT 1 OFFSET ?)",
        (PLANNED_MAX,),
    )
    # The last runs of a monthly job outlast the 30 days.
    database.execute(
        "DELETE FROM runs WHERE launched_at < ? AND launched_at <= (SELECT launched_at FROM runs AS own"
        " WHERE own.job = runs.job ORDER BY launched_at DESC LIMIT 1 OFFSET ?)",
        (oldest, RUNS_EACH),
    )
    for job, kept in jobs_over_limit(database, "runs", RUNS_MAX):
        newest = "SELECT launched_at FROM runs WHERE job = ?1 ORDER BY launched_at DESC LIMIT 1 OFFSET ?2"
        database.execute(f"DELETE FROM runs WHERE job = ?1 AND launched_at <= ({newest})", (job, kept))  # noqa: S608
    for job, kept in jobs_over_limit(database, "stretches", INTERVALS_MAX):
        newest = "SELECT stop FROM stretches WHERE job = ?1 ORDER BY stop DESC LIMIT 1 OFFSET ?2"
        surplus = f"FROM stretches WHERE job = ?1 AND stop < ?3 AND stop <= ({newest})"
        start, stop = database.execute(f"SELECT min(start), max(stop) {surplus}", (job, kept - 1, OPEN)).fetchone()
        if start is not None:
            database.execute(f"DELETE {surplus}", (job, kept - 1, OPEN))
            database.execute(
                "REPLACE INTO stretches VALUES (?, ?, ?, ?, ?)", (job, start, IntervalKind.UNKNOWN, WHOLE_JOB, stop)
            )


def jobs_over_limit(database: sqlite3.Connection, table: str, limit: int) -> list[tuple[int, int]]:
    """Return the jobs with the most rows, and how many each may keep. One flapping job must not evict the others."""
    counts = database.execute(f"SELECT job, count(*) FROM {table} GROUP BY job").fetchall()  # noqa: S608
    if sum(count for _, count in counts) <= limit:
        return []
    kept = max(1, bisect_right(range(1, limit), limit, key=lambda most: sum(min(each, most) for _, each in counts)))
    return [(job, kept) for job, count in counts if count > kept]
