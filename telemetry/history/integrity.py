"""Checks a copy of the history before it becomes the backup, and the backup before it is restored."""

import sqlite3
from typing import Literal

import msgspec

from telemetry.changes.change import ChangeKind
from telemetry.history.availability import IntervalKind, Outcome
from telemetry.nomad.job_bodies import Allocation, Evaluation

_ROW_TYPES = {
    "SELECT namespace, family, kind, id, at, body, log FROM records": (
        tuple[str, str, Literal["allocation", "evaluation"], str, float, bytes, bytes | None]
    ),
    "SELECT namespace, job, team, type, state FROM jobs": tuple[str, ...],
    "SELECT id, last_success, next_launch, running_since, first_seen, last_seen FROM jobs": tuple[float, ...],
    "SELECT job, start, kind, task_group, stop FROM stretches": tuple[int, float, IntervalKind, str, float],
    "SELECT namespace, job, start, stop FROM planned": tuple[str, str, float, float],
    "SELECT job, launched_at, ended_at, result, reason FROM runs": tuple[int, float, float | None, Outcome, str],
    "SELECT day, down, planned, unknown, off, outages FROM days": tuple[int, ...],
    "SELECT id, namespace, job, team, type, first_day, last_day, known_from FROM day_jobs": (
        tuple[int, str, str, str, str, int, int, int]
    ),
    "SELECT job, day, down, planned, unknown, off, outages FROM job_days": tuple[int, ...],
    "SELECT namespace, job, month, percent FROM targets": tuple[str, str, str, float],
    "SELECT namespace, start, stop FROM seen": tuple[str, float, float],
    "SELECT id, mark FROM last_write": tuple[int, str],
    "SELECT id, at, kind, namespace, name, identity, text, version, origin FROM changes": (
        tuple[int, float, ChangeKind, str, str, str, str, int | None, str]
    ),
    "SELECT provider, namespace, name, change FROM topics": tuple[str, str, str, int],
    "SELECT kind, namespace, name, mark FROM marks": tuple[ChangeKind, str, str, str],
}
"""SQLite checks its pages and indexes, but not the names of the columns or the values in them."""
_ROWS_AT_ONCE = 200


def check(database: sqlite3.Connection) -> None:
    """Read all of *database*. Raises sqlite3.Error, msgspec.MsgspecError or UnicodeError if it is damaged."""
    (result,) = database.execute("PRAGMA integrity_check(1)").fetchone()
    if result != "ok":
        raise sqlite3.DatabaseError(result)
    for query, row_type in _ROW_TYPES.items():
        cursor = database.execute(query)
        while rows := cursor.fetchmany(_ROWS_AT_ONCE):
            msgspec.convert(rows, list[row_type], builtin_types=(bytes,))  # type: ignore[valid-type]
    for kind, body in database.execute("SELECT kind, body FROM records"):
        msgspec.json.decode(body, type=Allocation if kind == "allocation" else Evaluation)
