"""Copies the readable rows of a damaged history into an empty one."""

import errno
import os
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from telemetry.history.availability import AvailabilityState, IntervalKind, Outcome
from telemetry.history.intervals import WHOLE_JOB
from telemetry.history.pages import DEFAULT_PAGE_BYTES, Cell, cells
from telemetry.history.records import Log
from telemetry.jobs.intervals import OPEN
from telemetry.nomad.job_bodies import Allocation, Evaluation

_Time = Annotated[float, msgspec.Meta(ge=0, le=1e11)]
"""A time that can be printed as a date."""
_End = Annotated[float, msgspec.Meta(ge=0)]
"""A time that may be infinite."""
_COLUMNS = {
    "records": tuple[str, str, Literal["allocation", "evaluation"], str, float, bytes, bytes | None],
    "jobs": tuple[None, str, str, str, str, AvailabilityState, _Time, _End, _Time, _Time, _End],
    "stretches": tuple[int, _Time, IntervalKind, str, _End],
    "runs": tuple[int, _Time, _Time | None, Outcome, str],
    "seen": tuple[str, _Time, _Time],
}
"""A page does not name its table, so a row is recognised by its types. Without `last_write`, the next write is whole."""
_JOB_INDEX = tuple[str, str, int]
"""The index of `jobs`: namespace, job and row ID."""


def carry_over(damaged: Path, database: sqlite3.Connection) -> int:
    """Fill the empty tables of *database*, and return the number of rows. Raises OSError and sqlite3.Error."""
    indexed_jobs = []
    for cell in cells(_readable_bytes(damaged)):
        if _fits(cell, _JOB_INDEX):
            indexed_jobs.append(cell.values)
        for table, columns in _COLUMNS.items():
            if _fits(cell, columns):
                _insert(database, table, cell)
    rows = database.total_changes
    complete = _complete_jobs(damaged, database)
    first, last = database.execute("SELECT coalesce(min(start), 0), coalesce(max(stop), 0) FROM seen").fetchone()
    # The index still has the name of a job whose row is lost. The next write fills in the rest.
    database.executemany(
        "INSERT OR IGNORE INTO jobs VALUES (?, ?, ?, '', '', ?, 0, 0, 0, ?, ?)",
        (
            (number, namespace, job, AvailabilityState.UNKNOWN.value, first, OPEN)
            for namespace, job, number in indexed_jobs
        ),
    )
    # A new job would inherit these rows with their number.
    database.execute("DELETE FROM stretches WHERE job NOT IN (SELECT id FROM jobs)")
    database.execute("DELETE FROM runs WHERE job NOT IN (SELECT id FROM jobs)")
    # Time without an interval counts as up, so a lost outage would improve the job's availability.
    for number, start, stop in database.execute("SELECT id, first_seen, min(last_seen, ?) FROM jobs", (last,)):
        if number not in complete and start < stop:
            unknown = (number, start, IntervalKind.UNKNOWN, WHOLE_JOB, stop)
            database.execute("REPLACE INTO stretches VALUES (?, ?, ?, ?, ?)", unknown)
    return rows


def _readable_bytes(path: Path) -> bytes:
    """Return the file's content, with zeros in place of bad sectors."""
    blocks = []
    with path.open("rb") as file:
        for offset in range(0, path.stat().st_size, DEFAULT_PAGE_BYTES):
            try:
                blocks.append(os.pread(file.fileno(), DEFAULT_PAGE_BYTES, offset))
            except OSError as error:
                if error.errno != errno.EIO:
                    raise
                blocks.append(bytes(DEFAULT_PAGE_BYTES))
    return b"".join(blocks)


def _fits(cell: Cell, columns: object) -> bool:
    try:
        msgspec.convert(cell.values, columns, builtin_types=(bytes,))
    except msgspec.ValidationError:
        return False
    return True


def _insert(database: sqlite3.Connection, table: str, cell: Cell) -> None:
    values = cell.values
    if table == "jobs":
        values = (cell.rowid, *values[1:])
    if table == "records":
        _namespace, _family, kind, _id, _at, body, log = values
        if not _decodes(body, Allocation if kind == "allocation" else Evaluation):
            return
        if log is not None and not _decodes(log, Log):
            values = (*values[:-1], None)
    marks = ", ".join("?" for _ in values)
    database.execute(f"INSERT OR IGNORE INTO {table} VALUES ({marks})", values)  # noqa: S608


def _decodes(body: bytes, kind: type) -> bool:
    try:
        msgspec.json.decode(body, type=kind)
    except (msgspec.MsgspecError, UnicodeError):
        return False
    return True


def _complete_jobs(damaged: Path, database: sqlite3.Connection) -> set[int]:
    """Return the jobs for which SQLite confirms that every interval was carried over."""
    query = "SELECT * FROM stretches WHERE job = ?"
    complete = set()
    with closing(sqlite3.connect(f"{damaged.as_uri()}?immutable=1", uri=True)) as source:
        # With this setting, SQLite also reads a file that is cut short.
        source.execute("PRAGMA writable_schema = ON")
        source.execute("PRAGMA cell_size_check = ON")
        for (number,) in database.execute("SELECT id FROM jobs"):
            try:
                stored = source.execute(query, (number,)).fetchall()
            except (sqlite3.Error, UnicodeError):
                continue
            if stored == database.execute(query, (number,)).fetchall():
                complete.add(number)
    return complete
