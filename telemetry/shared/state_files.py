"""Reads and writes the JSON files of the state folder, by the rules in `formats`."""

import logging
import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec

from telemetry.shared.damaged_files import keep_aside
from telemetry.shared.formats import Age, Format, copy_of
from telemetry.shared.whole_files import File, Way, is_missing, write_files

log = logging.getLogger("outrider.serve")

_ERRORS = (OSError, ValueError, msgspec.MsgspecError, RecursionError)


@dataclass(frozen=True, slots=True)
class StateFile:
    """The file at *path*. Each call looks at its number again, so a file that is replaced needs no restart."""

    path: Path
    form: Format

    @property
    def path_in_use(self) -> Path:
        """The file that is read and written."""
        return self.form.path_in_use(self.path)

    @property
    def is_current(self) -> bool:
        """Whether the file in use exists, and has the format of this release."""
        return self.form.age_of(self.form.stamp_of(self.path_in_use)) is Age.CURRENT

    def read[T](self, decode: Callable[[bytes], T], bytes_max: int | None = None) -> T | None:
        """Return what can be read of the file, or None."""
        path = self.path_in_use
        content = b""
        try:
            with path.open("rb") as file:
                content = file.read(bytes_max)
            return decode(content) if content else None
        except FileNotFoundError:
            return None
        except _ERRORS as error:
            log.warning(
                "cannot read %s, starting with what is readable file=%s error=%r", self.form.subject, path, error
            )
        return _salvaged(path, content, decode)

    def write(self, content: bytes) -> None:
        """Replace the file. An older file stays until it has a copy. Raises NotWritten."""
        stamp = self.form.stamp_of(self.path)
        if stamp is not None and self.form.age_of(stamp) is Age.OLDER:
            _keep(self.path, copy_of(self.path, stamp.number))
        write_files([File(self.path_in_use, content, Way.REPLACE, mode=0o600)])


def _keep(path: Path, copy: Path) -> None:
    """Give the file at *path* the second name *copy*, unless that exists. Raises NotWritten."""
    if not is_missing(copy):
        return
    try:
        # A link needs no space on a full disk, and has the same mode.
        os.link(path.resolve(), copy)
    except OSError:
        write_files([File(copy, lambda draft: draft.write(path.read_bytes()), Way.CREATE, mode=0o600)])
    log.info("kept the file of the earlier release for a rollback file=%s", copy)


def _salvaged[T](path: Path, content: bytes, decode: Callable[[bytes], T]) -> T | None:
    """Keep the damaged file aside, and return those of its entries that can be read."""
    try:
        log.warning("kept the unreadable file as file=%s", keep_aside(path))
    except OSError as error:
        log.warning("cannot keep the unreadable file file=%s error=%r", path, error)
    try:
        return decode(_readable_part(content, decode))
    except _ERRORS:
        return None


def _readable_part(content: bytes, decode: Callable[[bytes], object]) -> bytes:
    """Return the JSON object in *content* without the entries that *decode* rejects."""
    fields = msgspec.json.decode(content, type=dict[str, Any])
    version = {"version": fields["version"]} if "version" in fields else {}

    def is_readable(name: str, value: object) -> bool:
        try:
            decode(msgspec.json.encode(version | {name: value}))
        except _ERRORS:
            return False
        return True

    readable = dict(version)
    for name, value in fields.items():
        if is_readable(name, value):
            readable[name] = value
        elif isinstance(value, list) and is_readable(name, []):
            readable[name] = [entry for entry in value if is_readable(name, [entry])]
        elif isinstance(value, dict) and is_readable(name, {}):
            readable[name] = {key: entry for key, entry in value.items() if is_readable(name, {key: entry})}
    return msgspec.json.encode(readable)
