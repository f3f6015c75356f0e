"""Brings the history of an earlier release to the present format, and records the release that writes it."""

import sqlite3

import msgspec

from telemetry.history import days, tables
from telemetry.nomad.job_bodies import Allocation
from telemetry.shared.formats import RELEASE, Format

RELEASE_TABLE = "CREATE TABLE IF NOT EXISTS release (id INTEGER PRIMARY KEY CHECK (id = 1), name TEXT NOT NULL)"
"""Every later format must keep this table, because an earlier release reads it for its warning."""


def migrate(database: sqlite3.Connection) -> None:
    """Migrate *database* in one transaction. Format 2 adds tables to format 1 of release 0.7.0."""
    with database:
        database.execute("BEGIN IMMEDIATE")
        mask_allocations(database)
        database.execute(RELEASE_TABLE)
        note_release(database)
        database.execute(f"PRAGMA user_version = {Format.HISTORY.number}")
    # After a crash here, the next pruning adds up the days that are left.
    database.executescript(tables.SCHEMA)
    days.roll_up_earlier_release(database)


def mask_allocations(database: sqlite3.Connection) -> None:
    """Remove the credentials that format 1 has in its task events. Decoding masks them."""
    for (row,) in database.execute("SELECT rowid FROM records WHERE kind = 'allocation'").fetchall():
        (body,) = database.execute("SELECT body FROM records WHERE rowid = ?", (row,)).fetchone()
        allocation = msgspec.json.decode(body, type=Allocation)
        database.execute("UPDATE records SET body = ? WHERE rowid = ?", (msgspec.json.encode(allocation), row))


def note_release(database: sqlite3.Connection) -> None:
    """Record this release. That writes nothing if it is recorded already."""
    database.execute(
        "INSERT INTO release VALUES (1, ?1) ON CONFLICT (id) DO UPDATE SET name = ?1 WHERE name != ?1", (RELEASE,)
    )
