"""Copies a task's output from pipes to rotated files.

`<task>.stdout.0` is the current file and `.1` the newest older one. The writer ends when the pipes are closed, or when
its standard input becomes readable. `log_starter` forks one for each task, so it imports few modules.
"""

# pathlib and contextlib would make each fork slower.
# ruff: noqa: PTH104, PTH108, PTH208

import os
import select
import stat

LOG_MODE = 0o644
"""A sidecar that ships logs may run as another user."""

_READ_BYTES = 1 << 16
_LAST_READ_BYTES = 1 << 24
"""More than a pipe holds, so that one read empties it."""


class RotatedLog:
    """The files of one stream. No file grows beyond *file_bytes_max*, and there are never more than *files_max*."""

    def __init__(self, path: str, file_bytes_max: int, files_max: int) -> None:
        self._path = path
        self._bytes_max = file_bytes_max
        self._files_max = files_max
        # A file ends at the first line break in its last 32nd, so that only very long lines are split.
        self._bytes_enough = file_bytes_max - file_bytes_max // 32
        self._file: int | None = None
        self._is_full = False
        self._lost_bytes = 0

    def write(self, data: bytes) -> None:
        """Append *data*.

        If the write fails, drop the data so that the task keeps running, and report the loss in the log.
        """
        try:
            if self._lost_bytes:
                note = b"\noutrider: %d bytes of output were lost: the log could not be written\n" % self._lost_bytes
                while note:
                    note = note[self._write_part(note) :]
                self._lost_bytes = 0
            while data:
                data = data[self._write_part(data) :]
        except OSError:
            self._lost_bytes += len(data)

    def _write_part(self, data: bytes) -> int:
        """Write as much of *data* as belongs into one file, and return the number of bytes."""
        file, size = self._current()
        room = self._bytes_max - size
        line_end = data.find(b"\n", max(0, self._bytes_enough - size - 1), room) + 1
        written = os.write(file, data[: line_end or room])
        self._is_full = 0 < line_end == written
        return written

    def _current(self) -> tuple[int, int]:
        """Return a file that has room, and its size. An operator may empty or remove the file at any time."""
        while True:
            if self._file is None:
                self._file = open_log(self._path)
            status = os.fstat(self._file)
            if status.st_nlink and status.st_size < self._bytes_max and not self._is_full:
                return self._file, status.st_size
            if status.st_nlink:
                move_up(self._path, 0, self._files_max, (self._files_max - 1) * self._bytes_max)
            os.close(self._file)
            self._file, self._is_full = None, False


def open_log(path: str) -> int:
    """Open a log for appending; raises OSError."""
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK, LOG_MODE)
    status = os.fstat(file)
    if not stat.S_ISREG(status.st_mode) or status.st_nlink > 1:
        os.close(file)
        raise OSError(f"{path} is not a plain file")
    return file


def numbered(path: str, number: int) -> str:
    """Return the name of an older file of the log *path*."""
    return f"{path.removesuffix('.0')}.{number}" if number else path


def move_up(path: str, first: int, files_max: int, bytes_max: int) -> None:
    """Increment the file numbers from *first* on, and remove the oldest files beyond the limits; raises OSError.

    The oldest file moves first. Readers rely on that: the files are in order at every moment.
    """
    folder, prefix = os.path.split(numbered(path, 1)[:-1])
    endings = [name.removeprefix(prefix) for name in os.listdir(folder or ".") if name.startswith(prefix)]
    older = [int(each) for each in endings if each.isascii() and each.isdigit() and not each.startswith("0")]
    kept, total = [], 0
    for number in [*range(first, 1), *sorted(older)]:
        total += os.lstat(numbered(path, number)).st_size
        if number + 1 < files_max and (total <= bytes_max or number == 0):
            kept.append(number)
        else:
            os.unlink(numbered(path, number))
    for number in reversed(kept):
        os.rename(numbered(path, number), numbered(path, number + 1))


def main(file_bytes_max: str, files_max: str, *streams: str) -> None:
    """Copy each pipe to its log. *streams* are pairs of a descriptor and a path."""
    logs = {
        int(pipe): RotatedLog(path, int(file_bytes_max), int(files_max))
        for pipe, path in zip(streams[::2], streams[1::2], strict=True)
    }
    waiting = select.poll()
    for pipe in (0, *logs):
        waiting.register(pipe, select.POLLIN)
    while logs and 0 not in (ready := dict(waiting.poll())):
        for pipe in ready:
            data = os.read(pipe, _READ_BYTES)
            logs[pipe].write(data)
            if not data:
                waiting.unregister(pipe)
                del logs[pipe]
    # A process that left the task's session may write for ever, so read only once more.
    for pipe in logs.keys() & dict(waiting.poll(0)):
        logs[pipe].write(os.read(pipe, _LAST_READ_BYTES))
