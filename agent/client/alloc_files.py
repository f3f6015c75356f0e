"""Read access to an allocation's directories, files and task logs. All calls block.

A task can put any links into its directory. So a file counts as inside only if the file that was really opened is
inside. Source: Nomad, client/fs_endpoint.go and client/allocdir.
"""

import itertools
import os
import stat
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from agent.client.alloc_dir import SHARED_DIR, AllocDir
from agent.errors import RequestRefused
from agent.shared.times import rfc3339_nanoseconds
from telemetry.catalogue import client as catalogue
from telemetry.metrics.recorder import Recorder, timed
from telemetry.shared.clock import Clock

PART_BYTES = 64 * 1024
ENTRIES_MAX = 100_000
STREAMS = ("stdout", "stderr")

_MISSING_NUMBERS_MAX = 3
"""A rotation leaves one number free for a moment, and a slow reader can meet several rotations."""


class AllocFiles:
    """The files of one allocation. Paths start at its directory, with or without a slash.

    Every method raises RequestRefused: 404 if it does not exist, 403 for secrets, 400 if it cannot be read this way.
    """

    def __init__(self, directory: AllocDir, recorder: Recorder, clock: Clock) -> None:
        self._root = directory.root.resolve()
        self._recorder = recorder
        self._clock = clock

    def list(self, path: str) -> list[dict[str, Any]]:
        """Return the contents of a directory, by name, as Nomad shows them."""
        with timed(self._recorder, catalogue.FILE_SYSTEM_LIST, self._clock), self._opened(path) as descriptor:
            if not stat.S_ISDIR(os.fstat(descriptor).st_mode):
                raise RequestRefused(f"{path} is no directory", 400)
            with os.scandir(descriptor) as entries:
                names = sorted(entry.name for entry in itertools.islice(entries, ENTRIES_MAX + 1))
            if len(names) > ENTRIES_MAX:
                raise RequestRefused(f"{path} has more than {ENTRIES_MAX} entries; list it with alloc exec", 400)
            found = []
            for name in names:
                with suppress(FileNotFoundError):
                    found.append(_info(name, os.stat(name, dir_fd=descriptor, follow_symlinks=False)))
        return found

    def stat(self, path: str) -> dict[str, Any]:
        """Return one file or directory as a list shows it."""
        with timed(self._recorder, catalogue.FILE_SYSTEM_READ, self._clock, "stat"), self._opened(path) as descriptor:
            return _info(Path(path).name or "/", os.fstat(descriptor))

    def size(self, path: str) -> int:
        """Return a file's size in bytes."""
        with self._opened(path) as descriptor:
            status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise RequestRefused(f"{path} is no file", 400)
        return status.st_size

    def read(self, path: str, offset: int, limit: int = PART_BYTES) -> bytes:
        """Return at most *limit* bytes of a file from *offset*; nothing at its end."""
        with self._opened(path) as descriptor:
            if not stat.S_ISREG(os.fstat(descriptor).st_mode):
                raise RequestRefused(f"{path} is no file", 400)
            return os.pread(descriptor, limit, offset)

    def hold(self, path: str) -> HeldFile:
        """Return a file that stays readable when it is renamed or removed."""
        with self._opened(path) as descriptor:
            if not stat.S_ISREG(os.fstat(descriptor).st_mode):
                raise RequestRefused(f"{path} is no file", 400)
            return HeldFile(os.dup(descriptor))

    def logs(self, task: str, stream: str) -> TaskOutput:
        """Return the output of the task *task* on *stream*, stdout or stderr."""
        if stream not in STREAMS:
            raise RequestRefused('Must provide log type parameter: "stdout" or "stderr"', 400)
        if "/" in task or not (self._root / task).is_dir() or task in {"", ".", "..", SHARED_DIR}:
            raise RequestRefused(f'task "{task}" not found in the allocation, or not started yet', 404)
        with timed(self._recorder, catalogue.FILE_SYSTEM_READ, self._clock, "logs"):
            return TaskOutput(self, f"/{SHARED_DIR}/logs/{task}.{stream}")

    @contextmanager
    def _opened(self, path: str) -> Iterator[int]:
        """Open *path*, yield its descriptor, and close it."""
        try:
            # Checked first too, so that the answer does not show whether a file outside exists.
            self._check(path, Path(os.path.realpath(wanted := self._root / path.lstrip("/"))))
            # Opened without the right to read, so that a device or a pipe outside is not touched.
            found = os.open(wanted, os.O_PATH | os.O_CLOEXEC)
        except FileNotFoundError as error:
            raise RequestRefused(f"{path}: no such file or directory", 404) from error
        except (OSError, ValueError, RecursionError) as error:
            raise _unreadable(path, error) from error
        try:
            # A link can change at any time, so the file that was opened decides.
            self._check(path, Path(f"/proc/self/fd/{found}").readlink())
            descriptor = os.open(f"/proc/self/fd/{found}", os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError as error:
            raise _unreadable(path, error) from error
        finally:
            os.close(found)
        try:
            yield descriptor
        finally:
            os.close(descriptor)

    def _check(self, path: str, inside: Path) -> None:
        """Refuse *path* if its real location is outside, or is a secret."""
        if not inside.is_relative_to(self._root):
            raise RequestRefused("Path escapes the alloc directory", 400)
        if inside.relative_to(self._root).parts[1:2] == ("secrets",):
            raise RequestRefused(f"Reading secret file prohibited: {path}", 403)


class HeldFile:
    """An open file, closed with the last reference to it: a follower can leave at any moment."""

    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        weakref.finalize(self, os.close, descriptor)

    @property
    def size(self) -> int:
        """The file's current size in bytes."""
        return os.fstat(self.descriptor).st_size


@dataclass(slots=True)
class TaskOutput:
    """One stream of a task over its rotated files: 0 is being written, the highest number is the oldest.

    A rotation renames the files, so the reader holds its file open and then looks for the next newer one.
    """

    files: AllocFiles
    path: str
    number: int = 0
    offset: int = 0
    _held: HeldFile | None = None

    def begin(self, offset: int, *, from_end: bool) -> None:
        """Start *offset* bytes after the beginning of the kept log, or before its end."""
        self._held, self.offset = None, 0
        if from_end:
            for number, file in self._kept():
                self.number, self._held, size = number, file, file.size
                self.offset, offset = max(0, size - offset), offset - size
                if offset <= 0:
                    return
        else:
            while offset and (newer := self._newer()):
                self.number, self._held = newer
                self.offset = min(offset, self._held.size)
                offset -= self.offset

    def read(self) -> bytes:
        """Return the next bytes; nothing if no more has been written."""
        while not (data := self._peek()):
            if self._held is not None and self.number == 0 and self.offset > self._held.size:
                self.offset = 0  # An operator has emptied the file.
            elif (newer := self._newer()) is None:
                return b""
            elif not self._peek():  # the file may have grown before it was rotated
                (self.number, self._held), self.offset = newer, 0
        self.offset += len(data)
        return data

    @property
    def file(self) -> str:
        """The name that the file had when the reader reached it."""
        return f"{self.path}.{self.number}".lstrip("/")

    def _peek(self) -> bytes:
        return b"" if self._held is None else os.pread(self._held.descriptor, PART_BYTES, self.offset)

    def _newer(self) -> tuple[int, HeldFile] | None:
        """Return the file after the held one; the oldest file if the held one was deleted."""
        newer = None
        for number, file in self._kept():
            if self._held is not None and os.path.sameopenfile(file.descriptor, self._held.descriptor):
                break
            newer = number, file
        return newer

    def _kept(self) -> Iterator[tuple[int, HeldFile]]:
        """Yield the files, the newest first. They move only to higher numbers, so one may repeat but none is missed."""
        number = found = 0
        while number - found <= _MISSING_NUMBERS_MAX:
            if (file := self._file(number)) is not None:
                found = number
                yield number, file
            number += 1

    def _file(self, number: int) -> HeldFile | None:
        try:
            return self.files.hold(f"{self.path}.{number}")
        except RequestRefused as error:
            if error.status == 404:
                return None
            raise


def _unreadable(path: str, error: Exception) -> RequestRefused:
    return RequestRefused(f"{path}: cannot be read: {getattr(error, 'strerror', None) or error}", 400)


def _info(name: str, status: os.stat_result) -> dict[str, Any]:
    return {
        "Name": os.fsencode(name).decode(errors="replace"), "IsDir": stat.S_ISDIR(status.st_mode), "Size": status.st_size,
        "FileMode": stat.filemode(status.st_mode), "ModTime": rfc3339_nanoseconds(status.st_mtime_ns),
    }  # fmt: skip
