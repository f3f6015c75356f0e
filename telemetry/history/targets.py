"""The availability target of each job in each month, and the error budget that follows from it.

A month has the last target that the job had in it. A row is stored only for a month in which the target changed. The
first target also applies to the months before it, so that a team can ask about its past.
"""

import sqlite3
from collections.abc import Collection, Iterable, Mapping

from telemetry.history import long_periods, queries
from telemetry.history.availability import SERVING_TYPES, JobAvailability
from telemetry.history.buffer import HistoryWrite
from telemetry.jobs.budget import Budget, verdict_of
from telemetry.jobs.intervals import Interval
from telemetry.jobs.jobs import JobKey
from telemetry.shared.months import CalendarMonth

_Row = tuple[str, str, str, float]
"""A row of `targets`: the namespace, the job, the month of the change, and the percentage."""


def write(database: sqlite3.Connection, changes: HistoryWrite) -> None:
    """Store the targets that have changed. A job without a type has not been read, so its target is not known."""
    query = "SELECT percent FROM targets WHERE namespace = ? AND job = ? ORDER BY month DESC LIMIT 1"
    has_targets = database.execute("SELECT 1 FROM targets LIMIT 1").fetchone() is not None
    for key, (row, _, changed_at) in changes.jobs.items():
        if not (has_targets or row.target_percent):
            continue
        (stored,) = database.execute(query, key).fetchone() or (0.0,)
        if row.type and row.target_percent != stored:
            month = str(CalendarMonth.of(changed_at))
            database.execute("DELETE FROM targets WHERE namespace = ? AND job = ? AND month >= ?", (*key, month))
            database.execute("INSERT INTO targets VALUES (?, ?, ?, ?)", (*key, month, row.target_percent))


def budgets(
    database: sqlite3.Connection, now: float, month: CalendarMonth, keys: Collection[JobKey] | None = None
) -> list[Budget]:
    """Return the budget of each job that had a target and existed in *month*, or only of those in *keys*."""
    rows = database.execute("SELECT * FROM targets ORDER BY namespace, job, month")
    targets = {key: percent for key, percent in _targets_in(rows, month).items() if keys is None or key in keys}
    return _budgets(database, now, month, targets)


def monthly_budgets(
    database: sqlite3.Connection, now: float, key: JobKey, months: Iterable[CalendarMonth]
) -> dict[CalendarMonth, Budget]:
    """Return the budget of one job in each of *months* in which it had a target and existed."""
    rows = database.execute("SELECT * FROM targets WHERE namespace = ? AND job = ? ORDER BY month", key).fetchall()
    return {month: budget for month in months for budget in _budgets(database, now, month, _targets_in(rows, month))}


def _budgets(
    database: sqlite3.Connection, now: float, month: CalendarMonth, targets: Mapping[JobKey, float]
) -> list[Budget]:
    chosen = [key for key, percent in targets.items() if percent]
    if not chosen:
        return []
    is_over = queries.SeenTimes(database, now).kept.end >= month.end
    database.rollback()
    jobs = long_periods.availability(database, now, Interval(month.start, month.end), chosen)
    ran = (job for job in jobs if job.type in SERVING_TYPES and (job.availability is not None or job.unknown_seconds))
    return [_budget_of(job, targets[job.namespace, job.job], month, is_over=is_over) for job in ran]


def _targets_in(rows: Iterable[_Row], month: CalendarMonth) -> dict[JobKey, float]:
    """*rows* has the targets of each job, the oldest first."""
    targets: dict[JobKey, float] = {}
    name = str(month)
    for namespace, job, changed_in, percent in rows:
        if changed_in <= name or (namespace, job) not in targets:
            targets[namespace, job] = percent
    return targets


def _budget_of(job: JobAvailability, target_percent: float, month: CalendarMonth, *, is_over: bool) -> Budget:
    """Time in which the job was off earns no budget, as it does not count for the availability."""
    counted_seconds = month.end - month.start - job.off_seconds
    budget_seconds = round(counted_seconds * (100 - target_percent) / 100, 3)
    left_seconds = round(budget_seconds - job.down_seconds, 3)
    return Budget(
        namespace=job.namespace,
        job=job.job,
        month=str(month),
        target_percent=target_percent,
        verdict=verdict_of(left_seconds, job.unknown_seconds, is_over=is_over),
        availability=job.availability,
        budget_seconds=budget_seconds,
        left_seconds=left_seconds,
        down_seconds=job.down_seconds,
        unknown_seconds=job.unknown_seconds,
    )
