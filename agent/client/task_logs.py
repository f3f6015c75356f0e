"""Keeps the logs of tasks within the sizes that their jobs allow.

Tasks write to their files directly, so that logging does not depend on the agent. A file that is too large is therefore
copied and emptied in place; what a task writes in that moment can be lost. `<task>.stdout.0` is always the current file
and `.1` the newest older one. Nomad, which writes the logs itself, counts upwards.
"""

import contextlib
import os
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

LOOK_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class TaskLog:
    """One log file, whose name ends with ".0", and its limits: bytes per file, number of files."""

    path: Path
    file_bytes_max: int
    files_max: int


def rotate_all(logs: Iterable[TaskLog]) -> None:
    """Rotate every file that is too large; blocks while it copies. Missing files are skipped."""
    for log in logs:
        with contextlib.suppress(FileNotFoundError):
            if log.path.stat().st_size > log.file_bytes_max:
                rotate(log)


def rotate(log: TaskLog) -> None:
    """Rename the older files to the next number, drop the oldest, and copy the current one to ".1"; raises OSError."""
    if log.files_max > 1:
        _numbered(log.path, log.files_max - 1).unlink(missing_ok=True)
    for number in range(log.files_max - 2, 0, -1):
        if (older := _numbered(log.path, number)).exists():
            older.rename(_numbered(log.path, number + 1))
    if log.files_max > 1:
        shutil.copyfile(log.path, _numbered(log.path, 1), follow_symlinks=False)
    with log.path.open("r+b") as file:
        # With one file, its newer half is all that can stay.
        file.seek(max(0, file.seek(0, os.SEEK_END) - log.file_bytes_max // 2))
        kept = file.read(log.file_bytes_max) if log.files_max <= 1 else b""
        file.seek(0)
        file.write(kept)
        file.truncate()


def _numbered(path: Path, number: int) -> Path:
    return path.with_name(f"{path.name.removesuffix('.0')}.{number}")
