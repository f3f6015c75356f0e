"""Writes, prunes and reads the list of changes."""

import math
import sqlite3
from collections.abc import Collection, Iterable

import msgspec

from telemetry.changes.change import Change, ChangeKind, FoundChange, Marks, Origin, Subject, beginning_of
from telemetry.history.availability import KEPT_SECONDS
from telemetry.jobs.offers import Offer

EACH_SUBJECT_MAX = 200
EACH_KIND_MAX = 5_000
"""Both count for each kind, so that an autoscaler evicts no version, and spot clients evict no variable."""

SCHEMA = """
CREATE TABLE IF NOT EXISTS changes (
  id INTEGER PRIMARY KEY, at REAL NOT NULL, kind TEXT NOT NULL, namespace TEXT NOT NULL, name TEXT NOT NULL,
  identity TEXT NOT NULL, text TEXT NOT NULL, version INTEGER, origin TEXT NOT NULL,
  UNIQUE (namespace, name, identity)
);
CREATE TABLE IF NOT EXISTS topics (
  provider TEXT NOT NULL, namespace TEXT NOT NULL, name TEXT NOT NULL, change INTEGER NOT NULL,
  PRIMARY KEY (provider, namespace, name, change)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS marks (
  kind TEXT NOT NULL, namespace TEXT NOT NULL, name TEXT NOT NULL, mark TEXT NOT NULL,
  PRIMARY KEY (kind, namespace, name)
) WITHOUT ROWID;
"""
_COLUMNS = "at, kind, namespace, name, text, version, origin"


def write(database: sqlite3.Connection, found: Iterable[FoundChange], marks: Marks) -> None:
    """Add changes with their marks. A known change keeps its time and text, and gets any new part of its origin."""
    for change, identity, topics in found:
        subject = change.kind.value, change.namespace, change.name
        origin = msgspec.json.encode(change.origin).decode()
        database.execute(
            "INSERT INTO changes VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (namespace, name, identity)"
            " DO UPDATE SET origin = json_patch(origin, excluded.origin)",
            (change.at, *subject, identity, change.text, change.version, origin),
        )
        database.executemany(
            "REPLACE INTO topics SELECT ?, ?, ?, id FROM changes WHERE (kind, namespace, name, identity) = (?, ?, ?, ?)",
            ((*topic, *subject, identity) for topic in topics),
        )
    rows = [(kind.value, namespace, name, mark) for (kind, namespace, name), mark in marks.items()]
    database.executemany("REPLACE INTO marks VALUES (?, ?, ?, ?)", (row for row in rows if row[-1]))
    database.executemany(
        "DELETE FROM marks WHERE kind = ? AND namespace = ? AND name = ?", (row[:-1] for row in rows if not row[-1])
    )


def prune(database: sqlite3.Connection, now: float) -> None:
    """Delete what is too old, and what exceeds a limit."""
    database.execute("DELETE FROM changes WHERE at < ?", (now - KEPT_SECONDS,))
    for columns, limit in (("kind, namespace, name", EACH_SUBJECT_MAX), ("kind", EACH_KIND_MAX)):
        ranked = f"SELECT id, row_number() OVER (PARTITION BY {columns} ORDER BY at DESC) AS place FROM changes"  # noqa: S608
        database.execute(f"DELETE FROM changes WHERE id IN (SELECT id FROM ({ranked}) WHERE place > ?)", (limit,))  # noqa: S608
    database.execute("DELETE FROM topics WHERE change NOT IN (SELECT id FROM changes)")


def marks(database: sqlite3.Connection) -> Marks:
    """Return every mark."""
    rows = database.execute("SELECT kind, namespace, name, mark FROM marks")
    return {Subject(ChangeKind(kind), namespace, name): mark for kind, namespace, name, mark in rows}


def known_since(database: sqlite3.Connection, now: float) -> float:
    """Return from when the list is complete; infinity if it has not begun."""
    kind, namespace, name = beginning_of(ChangeKind.VERSION)
    query = "SELECT mark FROM marks WHERE kind = ? AND namespace = ? AND name = ?"
    row = database.execute(query, (kind.value, namespace, name)).fetchone()
    return max(float(row[0]), now - KEPT_SECONDS) if row else math.inf


def changes(database: sqlite3.Connection, since: float, until: float, topics: Collection[Offer] | None) -> list[Change]:
    """Return the changes of a period, the newest first: all, or only those with one of *topics*."""
    of_topics = (
        "SELECT change FROM json_each(?3) CROSS JOIN topics"
        " WHERE provider = json_extract(value, '$[0]') AND namespace = json_extract(value, '$[1]')"
        " AND name = json_extract(value, '$[2]')"
    )
    condition = "?3 IS NOT NULL" if topics is None else f"id IN ({of_topics})"
    rows = database.execute(
        f"SELECT {_COLUMNS} FROM changes WHERE at BETWEEN ?1 AND ?2 AND {condition} ORDER BY at DESC, id DESC",  # noqa: S608
        (since, until, msgspec.json.encode(list(topics or ())).decode()),
    )
    return [
        Change(
            at=at,
            kind=ChangeKind(kind),
            namespace=namespace,
            name=name,
            text=text,
            version=version,
            origin=msgspec.json.decode(origin, type=Origin),
        )
        for at, kind, namespace, name, text, version, origin in rows
    ]
