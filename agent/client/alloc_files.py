"""What an operator may read of an allocation: directories, files, and the logs of its tasks. Blocks.

A task can put any links into its directory. So a file counts as inside only if the file that was really opened is
inside. Source: Nomad, client/fs_endpoint.go and client/allocdir.
"""

import itertools
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from agent.client.alloc_dir import SHARED_DIR, AllocDir
from agent.errors import RequestRefused
from agent.model.times import rfc3339_nanoseconds
from telemetry.catalogue import client as catalogue
from telemetry.clock import Clock
from telemetry.recorder import Recorder, timed

PART_BYTES = 64 * 1024
ENTRIES_MAX = 100_000
STREAMS = ("stdout", "stderr")


class AllocFiles:
    """The files of one allocation. Paths start at its directory, with or without a slash.

    Everything raises RequestRefused: 404 if it does not exist, 403 for secrets, 400 if it cannot be read this way.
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
        with self._opened(path) as descriptor:
            return _info(Path(path).name or "/", os.fstat(descriptor))

    def size(self, path: str) -> int:
        """Return the bytes in a file."""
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

    def logs(self, task: str, stream: str) -> "TaskOutput":
        """Return the output of the task *task* on *stream*, stdout or stderr."""
        if stream not in STREAMS:
            raise RequestRefused('Must provide log type parameter: "stdout" or "stderr"', 400)
        if "/" in task or not (self._root / task).is_dir() or task in {"", ".", "..", SHARED_DIR}:
            raise RequestRefused(f'task "{task}" not found in the allocation, or not started yet', 404)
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


@dataclass(slots=True)
class TaskOutput:
    """One stream of a task over its rotated files: 0 is being written, the highest number is the oldest."""

    files: AllocFiles
    path: str
    number: int = 0
    offset: int = 0

    def begin(self, offset: int, *, from_end: bool) -> None:
        """Start *offset* bytes after the beginning of the kept log, or before its end."""
        sizes = self._sizes()
        skip = max(sum(sizes) - offset, 0) if from_end else offset
        for number in range(len(sizes) - 1, -1, -1):
            self.number, self.offset = number, skip
            if skip < sizes[number]:
                return
            skip -= sizes[number]
        self.offset = sizes[0] if sizes else 0

    def read(self) -> bytes:
        """Return the next bytes; nothing if no more has been written."""
        while True:
            data = self._read(self.number, self.offset)
            if data:
                self.offset += len(data)
                return data
            if self.number > 0:
                self.number, self.offset = self.number - 1, 0
            elif self.offset <= (self._sizes() or [0])[0]:
                return b""
            else:
                # The file was rotated to .1. The rest of it is there.
                self.number = 1

    @property
    def file(self) -> str:
        """The name of the file that is being read, as in Nomad."""
        return f"{self.path}.{self.number}".lstrip("/")

    def _read(self, number: int, offset: int) -> bytes:
        try:
            return self.files.read(f"{self.path}.{number}", offset)
        except RequestRefused as error:
            if error.status == 404:
                return b""
            raise

    def _sizes(self) -> list[int]:
        """Return the bytes in each file, the newest first."""
        sizes: list[int] = []
        while True:
            try:
                sizes.append(self.files.size(f"{self.path}.{len(sizes)}"))
            except RequestRefused as error:
                if error.status == 404:
                    return sizes
                raise


def _unreadable(path: str, error: Exception) -> RequestRefused:
    return RequestRefused(f"{path}: cannot be read: {getattr(error, 'strerror', None) or error}", 400)


def _info(name: str, status: os.stat_result) -> dict[str, Any]:
    return {
        "Name": os.fsencode(name).decode(errors="replace"), "IsDir": stat.S_ISDIR(status.st_mode), "Size": status.st_size,
        "FileMode": stat.filemode(status.st_mode), "ModTime": rfc3339_nanoseconds(status.st_mtime_ns),
    }  # fmt: skip
