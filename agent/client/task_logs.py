"""Limits the logs of tasks that write to their files directly, because an earlier release started them.

A file that is too large is copied and emptied in place; what the task writes in that moment can be lost. Every other
task has a `drivers.log_writer`, which loses nothing, and whose files are left alone here.
"""

import contextlib
import fcntl
import os
import shutil
import stat
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from agent.client.drivers.log_writer import move_up, numbered, open_log

LOOK_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class TaskLog:
    """One log file, whose name ends with ".0", and its limits: bytes per file, number of files."""

    path: Path
    file_bytes_max: int
    files_max: int


def rotate_all(logs: Iterable[TaskLog]) -> None:
    """Rotate every file that is too large and has no writer; blocks while it copies."""
    for log in logs:
        with contextlib.suppress(OSError):  # Tasks can write to the folder. One must not stop the rotation of others.
            status = log.path.lstat()
            if stat.S_ISREG(status.st_mode) and status.st_size > log.file_bytes_max:
                rotate(log, max(0, log.files_max * log.file_bytes_max))


def rotate(log: TaskLog, bytes_max: int = sys.maxsize) -> None:
    """Copy the current file to ".1", and drop the oldest output beyond *bytes_max* in all; raises OSError."""
    path = str(log.path)
    with os.fdopen(os.open(path, os.O_RDWR | os.O_NOFOLLOW), "r+b", buffering=0) as file:
        if os.fstat(file.fileno()).st_nlink > 1:
            raise OSError(f"{path} is a link to another file")
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        size, kept = file.seek(0, os.SEEK_END), b""
        if log.files_max > 1:
            move_up(path, 1, log.files_max, bytes_max - size)
            file.seek(max(0, size - bytes_max))
            with os.fdopen(open_log(numbered(path, 1)), "wb") as older:
                shutil.copyfileobj(file, older)
        else:
            # With one file, its newer half is all that can stay.
            file.seek(max(0, size - log.file_bytes_max // 2))
            kept = file.read(log.file_bytes_max)
        file.seek(0)
        file.write(kept)
        file.truncate()
