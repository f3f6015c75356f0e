"""The SQLite file with one region's history, limited by age, total size and rows per job.

Each call reopens the file, so deleting, replacing or repairing it needs no restart.

The backup is a second file beside it. It has no log lines, so deleting them from the history deletes them everywhere.
Neither has the copy that a migration keeps.
"""

import os
import shutil
import sqlite3
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import NamedTuple

import msgspec

from telemetry.history import integrity, migration, tables
from telemetry.history.records import KEPT_SECONDS, History, Log, family_of, merged
from telemetry.nomad.diagnosis import faults_of
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Evaluation
from telemetry.shared.damaged_files import keep_aside
from telemetry.shared.formats import Age, Format, Stamp, backup_of, copy_of
from telemetry.shared.whole_files import File, Way, write_files

BYTES_MAX = 64 * 1024 * 1024
ROWS_EACH_MAX = 200
"""Maximum allocations, and maximum evaluations, per job including its runs. One failing job must not evict the others."""
LOCKED_SECONDS = 2.0
SPARE_BYTES = 16 * 1024 * 1024
"""A backup leaves this much of the disk free, because alerts and unsent notifications are saved there too."""

_PAGES_AT_ONCE = 256
"""A backup locks the history only while it copies this many pages, which is 1 MB."""
_LOCKED_STEPS_MAX = 40
"""Python retries a step that finds the file locked every 0.25 s, without a limit. This allows 10 s."""
_INSTRUCTIONS_AT_ONCE = 100_000
"""SQLite asks whether to cancel after this many instructions, which take a few milliseconds."""
_ALLOCATION, _EVALUATION = "allocation", "evaluation"
_DAMAGE = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR})
"""SQLITE_ERROR covers a missing table or column."""
SCHEMA = f"""
PRAGMA auto_vacuum = FULL;
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS records (
  namespace TEXT NOT NULL, family TEXT NOT NULL, kind TEXT NOT NULL, id TEXT NOT NULL,
  at REAL NOT NULL, body BLOB NOT NULL, log BLOB,
  UNIQUE (namespace, family, kind, id)
);
CREATE INDEX IF NOT EXISTS by_age ON records (at);
CREATE INDEX IF NOT EXISTS with_log ON records (at) WHERE log IS NOT NULL;
{migration.RELEASE_TABLE};
PRAGMA user_version = {Format.HISTORY.number};
COMMIT;
"""
_FORGET_LOGS = "UPDATE records SET log = NULL WHERE log IS NOT NULL"
_SAME = "namespace = ? AND family = ? AND kind = ?"


class StoreError(Exception):
    """The file cannot be read or written; the message names the file and the reason."""


class Damaged(StoreError):
    """The file is not a valid history database."""


class Repaired(NamedTuple):
    """Where the damaged file is kept, and when the restored backup was taken; None if the history is empty now."""

    kept: Path
    backed_up_at: float | None


class HistoryStore:
    """The file at *path*. Every method may block on the disk, and raises StoreError. Safe to use from several threads."""

    def __init__(self, path: Path, bytes_max: int = BYTES_MAX) -> None:
        self.path = Format.HISTORY.path_in_use(path)
        # These names begin with the file's name, so that they move with it when a cluster is renamed.
        self.backup_path = backup_of(self.path)
        self._backup_draft = Path(f"{self.path}.backup-draft")
        self._bytes_max = bytes_max
        self._idle = threading.Condition()
        self._connections = 0

    def save(self, items: Iterable[Allocation | Evaluation], now: float) -> list[Allocation]:
        """Add *items*, prune old and excess records, and return the allocations that have a new failure."""
        failed, touched = [], set()
        with self._opened_to_write() as database:
            migration.note_release(database)
            for item in items:
                place = (
                    item.Namespace,
                    family_of(item.JobID),
                    _ALLOCATION if isinstance(item, Allocation) else _EVALUATION,
                )
                touched.add(place)
                if isinstance(item, Evaluation):
                    _put(database, (*place, f"{item.CreateIndex} {item.JobID}"), item.CreateTime / NANOSECONDS, item)
                elif _put_allocation(database, (*place, item.ID), item, now):
                    failed.append(item)
            for place in touched:
                surplus = f"SELECT rowid FROM records WHERE {_SAME} ORDER BY at DESC LIMIT -1 OFFSET {ROWS_EACH_MAX}"  # noqa: S608
                database.execute(f"DELETE FROM records WHERE rowid IN ({surplus})", place)  # noqa: S608
            database.execute("DELETE FROM records WHERE at < ?", (now - KEPT_SECONDS,))
            oldest = "DELETE FROM records WHERE rowid IN (SELECT rowid FROM records ORDER BY at LIMIT 20)"
            while self._is_full(database) and database.execute(oldest).rowcount:
                pass
        return failed

    def _is_full(self, database: sqlite3.Connection) -> bool:
        """Return whether failures must go. Availability has its own limits, and leaves them half of the space."""
        sizes = "SELECT total(length(body)) + total(length(log)) FROM records"
        return _used_bytes(database) > self._bytes_max and 2 * database.execute(sizes).fetchone()[0] > self._bytes_max

    @contextmanager
    def past(self, *, only_reads: bool = False) -> Iterator[sqlite3.Connection]:
        """Yield a connection for the tables of availability and runs, which a file of an older release lacks."""
        with self._opened() if only_reads else self._opened_to_write() as database:
            database.executescript(tables.SCHEMA)
            try:
                yield database
            except (TypeError, ValueError) as error:
                raise Damaged(f"{self.path}: a row cannot be read: {error}") from error

    def save_log(self, allocation: Allocation, log: Log) -> None:
        """Add *log* to an allocation that was saved."""
        key = (allocation.Namespace, family_of(allocation.JobID), _ALLOCATION, allocation.ID)
        with self._opened() as database:
            database.execute(f"UPDATE records SET log = ? WHERE {_SAME} AND id = ?", (msgspec.json.encode(log), *key))  # noqa: S608

    def forget_logs(self) -> None:
        """Delete every log line."""
        with self._opened() as database:
            database.execute(_FORGET_LOGS)

    def read(self, namespace: str, job: str, now: float) -> History:
        """Return the failures of *job* and of its runs."""
        history = History(allocations=[], evaluations=[], logs=[], notes=[])
        query = "SELECT kind, body, log FROM records WHERE namespace = ? AND family = ? AND at >= ? ORDER BY at"
        with self._opened() as database:
            rows = database.execute(query, (namespace, family_of(job), now - KEPT_SECONDS)).fetchall()
            for kind, body, log in rows:
                item = _decoded(body, Allocation) if kind == _ALLOCATION else _decoded(body, Evaluation)
                if item.JobID != job and not item.JobID.startswith(f"{job}/"):
                    continue
                if isinstance(item, Evaluation):
                    history.evaluations.append(item)
                else:
                    history.allocations.append(item)
                    history.logs.extend([_decoded(log, Log)] if log else [])
        return history

    def back_up(self, is_cancelled: Callable[[], bool] = bool) -> None:
        """Replace the backup with a checked copy of the file. Raises Damaged if the copy fails the check.

        Only one thread may call this. After any error, the earlier backup is still there.
        """
        with self._opened_to_write() as database:
            self._copy(database, self.backup_path, is_cancelled)

    def _copy(self, database: sqlite3.Connection, target: Path, is_cancelled: Callable[[], bool] = bool) -> None:
        """Replace *target* with a checked copy of *database*, without log lines and without credentials."""
        locked_steps = count(1)

        def after_step(status: int, _remaining: int, _total: int) -> None:
            if is_cancelled():
                raise StoreError(f"{self.path}: the backup was cancelled")
            if status == sqlite3.SQLITE_BUSY and next(locked_steps) > _LOCKED_STEPS_MAX:
                raise StoreError(f"{self.path}: no backup was taken, because the file is locked")

        with _draft(self._backup_draft):
            original = self.path.stat()
            if shutil.disk_usage(self.path.parent).free < original.st_size + SPARE_BYTES:
                raise StoreError(f"{target}: the disk has no room for a backup")
            with closing(_connect_to_draft(self._backup_draft)) as copy:
                database.backup(copy, pages=_PAGES_AT_ONCE, progress=after_step)
                copy.set_progress_handler(is_cancelled, _INSTRUCTIONS_AT_ONCE)
                copy.executescript(tables.SCHEMA)
                integrity.check(copy)
                copy.executescript(_FORGET_LOGS)
                if _age_of(copy) is Age.OLDER:
                    with copy:
                        migration.mask_allocations(copy)
            # A history that was deleted in the meantime must not come back as a backup.
            if os.path.samestat(original, self.path.stat()):
                self._backup_draft.replace(target)

    def delete_leftovers(self) -> None:
        """Delete the draft that a crash has left, which can have log lines, and the backup of a deleted history."""
        leftovers = [self._backup_draft] if self.path.exists() else [self._backup_draft, self.backup_path]
        try:
            for path in filter(Path.exists, leftovers):
                path.unlink(missing_ok=True)
        except OSError as error:
            raise StoreError(f"{error.filename}: {error.strerror}") from error

    def repair(self) -> Repaired:
        """Keep the damaged file aside, and replace it with the backup. Without a sound backup, the history is empty.

        The last step is one rename. After a crash or on a full disk, the next call finds the damaged file again.
        """
        path = self.path.resolve()
        draft = Path(f"{path}.repairing")
        journal = Path(f"{path}-journal")
        with self._idle:
            # SQLite finds a journal by name, so a connection to the old file could roll back a write to the new one.
            self._idle.wait_for(lambda: not self._connections)
            try:
                with _draft(draft):
                    backed_up_at = _restore(self.backup_path, draft)
                    kept = keep_aside(path)
                    if journal.exists():
                        journal.replace(f"{kept}-journal")
                    draft.replace(path)
            except (OSError, sqlite3.Error) as error:
                raise StoreError(f"{self.path} is damaged, and cannot be repaired yet: {error}") from error
        return Repaired(kept, backed_up_at)

    def _create_if_missing(self) -> None:
        """Start an empty history. Damage leaves a file behind, so a missing one was deleted on purpose."""
        with self._idle:  # During a repair, the file can be missing for a moment.
            if self.path.exists():
                return
            self.path.parent.mkdir(parents=True, exist_ok=True)
            self.backup_path.unlink(missing_ok=True)
            _create_private(self.path)

    @contextmanager
    def _connected(self) -> Iterator[sqlite3.Connection]:
        """Yield a connection that `repair` waits for."""
        with self._idle:
            self._connections += 1
        try:
            with closing(sqlite3.connect(self.path, timeout=LOCKED_SECONDS)) as database:
                yield database
        finally:
            with self._idle:
                self._connections -= 1
                self._idle.notify_all()

    @contextmanager
    def _opened_to_write(self) -> Iterator[sqlite3.Connection]:
        """Like `_opened`, but migrate an older file. It stays as it is until it has a copy."""
        with self._opened() as database:
            if _age_of(database) is Age.OLDER:
                copy = copy_of(self.path, _number_of(database))
                if not copy.exists():
                    self._copy(database, copy)
                migration.migrate(database)
            yield database

    @contextmanager
    def _opened(self) -> Iterator[sqlite3.Connection]:
        """Yield a connection whose changes are committed in one transaction."""
        try:
            self._create_if_missing()
            with self._connected() as database, database:
                age = _age_of(database)
                if age is Age.LATER:
                    raise StoreError(f"{self.path} was replaced by the file of a later release; restart `serve`")
                if age is Age.UNREADABLE and self.backup_path.exists():
                    raise Damaged(f"{self.path}: the file has lost its content")
                if age is Age.UNREADABLE:
                    database.executescript(SCHEMA)
                database.execute("PRAGMA secure_delete = ON")
                yield database
        except sqlite3.Error as error:
            is_damage = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) & 0xFF in _DAMAGE
            raise (Damaged if is_damage else StoreError)(f"{self.path}: {error}") from error
        except (msgspec.MsgspecError, UnicodeError) as error:
            raise Damaged(f"{self.path}: a record cannot be read") from error
        except OSError as error:
            raise StoreError(f"{self.path}: {error.strerror}") from error


def _number_of(database: sqlite3.Connection) -> int:
    return int(database.execute("PRAGMA user_version").fetchone()[0])


def _age_of(database: sqlite3.Connection) -> Age:
    """An empty file has the number 0."""
    number = _number_of(database)
    return Format.HISTORY.age_of(Stamp(number) if number > 0 else None)


def _create_private(path: Path) -> None:
    """Create an empty file. SQLite would make it readable by everybody."""
    write_files([File(path, b"", Way.CREATE, mode=0o600)])


@contextmanager
def _draft(path: Path) -> Iterator[None]:
    """Create an empty file, and delete it at the end unless it was renamed. A crash may have left an earlier one."""
    path.unlink(missing_ok=True)
    _create_private(path)
    try:
        yield
    finally:
        with suppress(OSError):
            path.unlink()


def _connect_to_draft(path: Path) -> sqlite3.Connection:
    """A draft needs no journal, because it is deleted after an error."""
    database = sqlite3.connect(path)
    database.executescript("PRAGMA journal_mode = OFF; PRAGMA secure_delete = ON;")
    return database


def _restore(backup: Path, draft: Path) -> float | None:
    """Fill *draft* from *backup*, and return the backup's time. Without a sound one, add empty tables and return None."""
    if _is_sound(backup):
        with closing(_connect_to_backup(backup)) as source, closing(_connect_to_draft(draft)) as database:
            source.backup(database)
        return backup.stat().st_mtime
    with closing(_connect_to_draft(draft)) as database:
        database.executescript(SCHEMA)
    return None


def _connect_to_backup(path: Path) -> sqlite3.Connection:
    return sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)


def _is_sound(backup: Path) -> bool:
    try:
        with closing(_connect_to_backup(backup)) as database:
            integrity.check(database)
            age = _age_of(database)
    except sqlite3.Error, msgspec.MsgspecError, UnicodeError:
        return False
    return age in {Age.CURRENT, Age.OLDER}


def _put_allocation(database: sqlite3.Connection, key: tuple[str, ...], allocation: Allocation, now: float) -> bool:
    """Save an allocation with the events that are known already; return whether it has a new failure."""
    row = database.execute(f"SELECT body FROM records WHERE {_SAME} AND id = ?", key).fetchone()  # noqa: S608
    old = _decoded(row[0], Allocation) if row else None
    new = merged(old, allocation) if old else allocation
    failed_at = _failed_at(new)
    if new == old or (old is None and failed_at < now - KEPT_SECONDS):
        return False
    # A client's clock may be ahead. A reconnected allocation has no failure time, so it gets the current time.
    _put(database, key, min(failed_at or now, now), new)
    return old is None or failed_at > _failed_at(old)


def _failed_at(allocation: Allocation) -> float:
    return max((fault.at for fault in faults_of(allocation)), default=0.0)


def _put(database: sqlite3.Connection, key: tuple[str, ...], at: float, item: Allocation | Evaluation) -> None:
    database.execute(
        "INSERT INTO records (namespace, family, kind, id, at, body) VALUES (?, ?, ?, ?, ?, ?)"
        " ON CONFLICT (namespace, family, kind, id) DO UPDATE SET at = excluded.at, body = excluded.body",
        (*key, at, msgspec.json.encode(item)),
    )


def _decoded[T](body: object, kind: type[T]) -> T:
    if not isinstance(body, bytes):
        raise msgspec.DecodeError
    return msgspec.json.decode(body, type=kind)


def _used_bytes(database: sqlite3.Connection) -> int:
    pages, free, size = (
        int(database.execute(f"PRAGMA {name}").fetchone()[0]) for name in ("page_count", "freelist_count", "page_size")
    )
    return (pages - free) * size
