"""The availability in a period of any length: from the intervals as far as they are kept, and before from the totals."""

import sqlite3
from collections.abc import Collection

from msgspec.structs import replace

from telemetry.history import days, queries
from telemetry.history.availability import KEPT_SECONDS, SERVING_TYPES, JobAvailability, Times
from telemetry.jobs.intervals import Interval
from telemetry.jobs.jobs import JobKey
from telemetry.shared.months import day_of, first_day_from, midnight


def needs_totals(since: float, now: float) -> bool:
    """Return whether the intervals at *since* have expired. A period that ends now ends at the last write."""
    return since < now - KEPT_SECONDS - queries.FRESH_SECONDS


def availability(
    database: sqlite3.Connection, now: float, period: Interval, keys: Collection[JobKey] | None = None
) -> list[JobAvailability]:
    """Return each job that existed in *period*, or only the times of those in *keys*. Totals count in whole days."""
    stored = days.stored_days(database)
    first_detailed_day = min(stored.stop, first_day_from(now - KEPT_SECONDS))
    if not needs_totals(period.start, now) or first_detailed_day <= stored.start:
        return _from_intervals(database, now, period, keys)

    old_days = range(day_of(period.start), min(first_detailed_day, first_day_from(period.end)))
    older = {_key_of(job): job for job in days.availability(database, old_days, keys)}
    start = max(period.start, midnight(old_days.stop))
    recent = _from_intervals(database, now, Interval(start, period.end), keys) if start < period.end else []
    newer = {_key_of(job): job for job in recent}

    old_seconds = midnight(old_days.stop) - midnight(old_days.start)
    new_seconds = max(0.0, min(period.end, now) - start)
    only_older = older.keys() - newer.keys()
    states = queries.states(database, now) if only_older and keys is None else {}
    jobs = [_joined(older[key], job) if key in older else _with_off(job, old_seconds) for key, job in newer.items()]
    for key in only_older:
        job = replace(older[key], state=states.get(key, older[key].state))
        jobs.append(_with_off(job, new_seconds))
    return sorted(jobs, key=_key_of)


def _from_intervals(
    database: sqlite3.Connection, now: float, period: Interval, keys: Collection[JobKey] | None
) -> list[JobAvailability]:
    if period.end <= now - KEPT_SECONDS:
        return []
    if keys is None:
        return queries.availability(database, now, period.start, period.end, 0)
    return queries.availability_of(database, now, keys, period)


def _key_of(job: JobAvailability) -> JobKey:
    return job.namespace, job.job


def _with_off(job: JobAvailability, seconds: float) -> JobAvailability:
    return replace(job, off_seconds=job.off_seconds + seconds) if job.type in SERVING_TYPES else job


def _joined(older: JobAvailability, newer: JobAvailability) -> JobAvailability:
    up = older.up_seconds + newer.up_seconds
    down = older.down_seconds + newer.down_seconds
    return replace(
        newer,
        up_seconds=up,
        down_seconds=down,
        planned_seconds=older.planned_seconds + newer.planned_seconds,
        unknown_seconds=older.unknown_seconds + newer.unknown_seconds,
        off_seconds=older.off_seconds + newer.off_seconds,
        availability=Times(up, down).availability,
        outages=older.outages + newer.outages,
    )
