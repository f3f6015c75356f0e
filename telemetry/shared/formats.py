"""The numbered formats of the files in the state folder, and what a file's number means for this release.

| the file's number | what happens |
|---|---|
| the format's | The file is read and written. |
| lower | Before the first write, the file is kept as `NAME.vN`, for a rollback. N is the file's number. |
| higher | The file stays untouched. `NAME.vN` takes its place, where N is the format's number. |
| unreadable | The file is damaged. |

So a release that is rolled back continues with the copy that the later release has kept for it.
"""

import re
import sqlite3
from contextlib import closing
from dataclasses import dataclass
from enum import Enum, auto
from importlib.metadata import version
from pathlib import Path
from typing import NamedTuple

import msgspec

RELEASE = version("outrider")

PEER_NUMBER = 2
"""The number on what `serve` sends to its peer. Release 0.7.0 refuses a higher one, but skips the fields that it lacks."""

_HEAD = re.compile(rb'\{"version":(\d{1,9})(?:,"release":"([\w.+!-]{1,64})")?[,}]')
_HEAD_BYTES = 128
_SQLITE_MAGIC = b"SQLite format 3\0"
_SQLITE_NUMBER = slice(60, 64)
"""Where the header has the `user_version`."""


class Stamp(NamedTuple):
    """The number of a file's format, and the release that wrote the file. Releases up to 0.7.0 left no *release*."""

    number: int
    release: str = ""


class Age(Enum):
    """How a file relates to the format of this release."""

    CURRENT = auto()
    OLDER = auto()
    LATER = auto()
    UNREADABLE = auto()
    """The file is missing, empty or damaged."""


@dataclass(frozen=True, slots=True)
class _Numbered:
    stem: str
    number: int
    subject: str
    """Names the content in the log."""


class Format(_Numbered, Enum):
    """Raise a number with every new field or value. `tests/releases/test_formats.py` checks that."""

    ACLS = "acls", 1, "the saved ACL mode"
    AGENTS = "agents", 2, "the saved list of agents"
    ALERTMANAGERS = "alertmanagers", 1, "the list of Alertmanagers"
    CHECKS = "checks", 3, "the saved alerts"
    HISTORY = "history", 2, "the history"
    INCIDENTS = "incidents", 2, "the past incidents"
    NOTIFICATIONS = "notifications", 3, "the notifications"
    OUTBOX = "outbox", 3, "the sent alerts"
    REGIONS = "regions", 1, "the known regions"
    SERVERS = "servers", 2, "the remembered servers"

    @property
    def extension(self) -> str:
        """The end of its files' names."""
        return ".sqlite" if self is Format.HISTORY else ".json"

    def encoded(self, value: object) -> bytes:
        """Return *value* as the content of a JSON file."""
        return stamped(value, self.number)

    def stamp_of(self, path: Path) -> Stamp | None:
        """Return the stamp of the file at *path*, or None if it has no readable one. The file stays untouched."""
        try:
            return _history_stamp(path) if self is Format.HISTORY else _json_stamp(path)
        except OSError:
            return None

    def age_of(self, stamp: Stamp | None) -> Age:
        """Return the age of a file with this *stamp*."""
        if stamp is None:
            return Age.UNREADABLE
        if stamp.number == self.number:
            return Age.CURRENT
        return Age.OLDER if stamp.number < self.number else Age.LATER

    def path_in_use(self, path: Path) -> Path:
        """Return the file that this release reads and writes for *path*."""
        is_later = self.age_of(self.stamp_of(path)) is Age.LATER
        return copy_of(path, self.number) if is_later else path


class LaterFile(NamedTuple):
    """A file that a later release has written."""

    path: Path
    stamp: Stamp
    in_use: Path


def copy_of(path: Path, number: int) -> Path:
    """Return where the file at *path* is kept in the format *number*."""
    return path.with_name(f"{path.name}.v{number}")


def backup_of(history: Path) -> Path:
    """Return the path of a history's backup."""
    return history.with_name(f"{history.name}.backup")


def later_files(folder: Path) -> list[LaterFile]:
    """Return the files in the state *folder* that this release must not touch."""
    found = []
    for form in Format:
        paths = [folder / f"{form.stem}{form.extension}", *sorted(folder.glob(f"{form.stem}@*{form.extension}"))]
        for path in paths:
            stamp = form.stamp_of(path)
            if stamp is not None and form.age_of(stamp) is Age.LATER:
                found.append(LaterFile(path, stamp, copy_of(path, form.number)))
    return found


def stamped(value: object, number: int) -> bytes:
    """Return *value* as a JSON object that begins with the format's *number* and this release."""
    head = msgspec.json.encode({"version": number, "release": RELEASE})
    body = msgspec.json.encode(value)
    return head if body == b"{}" else b",".join((head[:-1], memoryview(body)[1:]))


class _Head(msgspec.Struct):
    version: int = 1
    release: object = ""


def stamp_in(content: bytes) -> Stamp:
    """Return the stamp of the JSON *content*. An object without a number has format 1. Raises msgspec.MsgspecError."""
    if found := _HEAD.match(content):
        return Stamp(int(found[1]), (found[2] or b"").decode())
    head = msgspec.json.decode(content, type=_Head)
    return Stamp(head.version, str(head.release))


def _json_stamp(path: Path) -> Stamp | None:
    if not path.is_file():
        return None
    with path.open("rb") as file:
        content = file.read(_HEAD_BYTES)
        if not _HEAD.match(content):
            content += file.read()
    try:
        return stamp_in(content)
    except msgspec.MsgspecError, ValueError, RecursionError:
        return None


def _history_stamp(path: Path) -> Stamp | None:
    """A damaged history has the stamp of its backup, from which it would be repaired."""
    if not path.is_file():
        return None
    return _sqlite_stamp(path) or _sqlite_stamp(backup_of(path))


def _sqlite_stamp(path: Path) -> Stamp | None:
    """Read only the header, so that a start never waits for SQLite. The release matters only for a later file."""
    with path.open("rb") as file:
        header = file.read(_SQLITE_NUMBER.stop)
    number = int.from_bytes(header[_SQLITE_NUMBER], signed=True)
    if not header.startswith(_SQLITE_MAGIC) or number <= 0:
        return None
    return Stamp(number, _sqlite_release(path) if number > Format.HISTORY.number else "")


def _sqlite_release(path: Path) -> str:
    # Without `immutable`, SQLite would apply a journal to the file.
    address = f"{path.absolute().as_uri()}?mode=ro&immutable=1"
    try:
        with closing(sqlite3.connect(address, uri=True)) as database:
            return str(database.execute("SELECT coalesce(max(name), '') FROM release").fetchone()[0])
    except sqlite3.Error, ValueError:
        return ""
