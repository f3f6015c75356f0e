"""The state of a `serve` that has run for 400 days, and was restarted every day."""

import sqlite3
import time
from pathlib import Path
from random import Random

from compose.serve.evidence.recorded import IncidentHistory
from telemetry.alerting.records import AlertRecord
from telemetry.changes.change import Change, ChangeKind, FoundChange
from telemetry.history import change_tables
from telemetry.history.availability import KEPT_SECONDS, IntervalKind
from telemetry.history.days import KEPT_DAYS, SETTLE_DAYS
from telemetry.jobs.intervals import OPEN
from telemetry.shared.months import DAY_SECONDS, day_of
from tests.bench.features.nomad import TEAMS
from tests.bench.large_cluster import GROUP

OUTAGES_EACH = 3
"""The outages of each job in the last 30 days."""
UNUSUAL_DAYS_EACH = 30
"""The days with an outage of each job in 400 days. With 20,000 jobs, that is the limit of the table."""
JOBS_OF_AN_INCIDENT, JOBS_OF_A_CHANGE = 2, 4
"""With 20,000 jobs, these reach the limits of the stored incidents and changes."""


def _name(number: int) -> str:
    return f"job-{number:05}"


def write_month(database: sqlite3.Connection, jobs: int, seed: int) -> None:
    """Write the intervals of the last 30 days. The last release has these tables too."""
    now, random = time.time(), Random(seed)
    since = now - KEPT_SECONDS
    database.executemany(
        "INSERT INTO jobs VALUES (?, 'default', ?, ?, 'service', 'up', 0, 0, 0, ?, ?)",
        ((job, _name(job), f"team-{job % TEAMS}", now - KEPT_DAYS * DAY_SECONDS, OPEN) for job in range(jobs)),
    )
    starts = [(job, random.uniform(since, now - 3_600)) for job in range(jobs) for _ in range(OUTAGES_EACH)]
    database.executemany(
        "INSERT INTO stretches VALUES (?, ?, ?, ?, ?)",
        ((job, start, IntervalKind.DOWN, GROUP, start + random.uniform(5, 900)) for job, start in starts),
    )
    days = range(int(since), int(now) - 1, DAY_SECONDS)
    database.executemany("INSERT INTO seen VALUES ('*', ?, ?)", ((day, day + DAY_SECONDS - 30) for day in days))


def write_days(database: sqlite3.Connection, jobs: int, seed: int) -> None:
    """Write the daily totals."""
    today, random = day_of(time.time()), Random(seed)
    days = range(today - KEPT_DAYS, today - SETTLE_DAYS)
    database.executemany("INSERT INTO days VALUES (?, 0, 0, 30000, 0, 0)", ((day,) for day in days))
    database.executemany(
        "INSERT INTO day_jobs VALUES (?, 'default', ?, ?, 'service', ?, ?, 0)",
        ((job, _name(job), f"team-{job % TEAMS}", days[0], days[-1]) for job in range(jobs)),
    )
    unusual = ((job, day) for job in range(jobs) for day in sorted(random.sample(days, UNUSUAL_DAYS_EACH)))
    database.executemany(
        "INSERT INTO job_days VALUES (?, ?, ?, 0, 30000, 0, 1)",
        ((job, day, random.randrange(5_000, 900_000)) for job, day in unusual),
    )


def write_changes(database: sqlite3.Connection, jobs: int, seed: int) -> None:
    """Write new versions of jobs."""
    now, random, found = time.time(), Random(seed), []
    for number in range(jobs // JOBS_OF_A_CHANGE):
        change = Change(
            at=now - random.uniform(0, KEPT_SECONDS),
            kind=ChangeKind.VERSION,
            namespace="default",
            name=_name(random.randrange(jobs)),
            text="Version 1 changes the image",
            version=1,
        )
        found.append(FoundChange(change, str(number), frozenset()))
    change_tables.write(database, found, {})


def write_incidents(file: Path, jobs: int, seed: int) -> None:
    """Write the resolved pages of the last 30 days."""
    now, random, records = time.time(), Random(seed), []
    for _ in range(jobs // JOBS_OF_AN_INCIDENT):
        subject, start = ("default", _name(random.randrange(jobs)), GROUP), now - random.uniform(3_600, KEPT_SECONDS)
        end = start + random.uniform(5, 900)
        records.append(AlertRecord("NomadJobDown", subject, start, 1, cause="Exit code 1.", ended_at=end))
    IncidentHistory(file).take(records, now)
