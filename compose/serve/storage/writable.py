"""Tells whether `serve` can save its state, and keeps room for it on a disk that fills up."""

import math
import os
import shutil
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile

from telemetry.shared.whole_files import File, NotWritten, Way, write_files

RESERVE_FILE = "reserve"
RESERVE_BYTES_MIN = 256 * 1024
PROBE_SECONDS = 30.0
"""Also longer than any writer waits before it tries again."""
_PROBE = bytes(8_192)
"""Some file systems keep a smaller file in its inode, and accept it when they are full."""


def write_error(folder: Path) -> str:
    """Return why no file can be written in *folder*, or ""."""
    try:
        with TemporaryFile(dir=folder) as file:
            file.write(_PROBE)
    except OSError as error:
        return error.strerror or str(error)
    return ""


class StateDisk:
    """Follows the disk of *folder*. When a write fails, it deletes its reserve, so that the next one has room."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder.absolute()
        self._reserve = folder / RESERVE_FILE
        self._probed_at = -math.inf
        self._failures = 0
        self._error = ""

    def error(self, failures: int, now: float) -> str:
        """Return what threatens the state, or "". *failures* counts the failed writes, and *now* is monotonic."""
        has_failed = failures > self._failures
        if has_failed:
            self._release()
        if now - self._probed_at >= PROBE_SECONDS:
            reason = self._probe(has_failed=has_failed)
            self._error = f"Folder {self._folder}: {reason}" if reason else ""
            self._probed_at, self._failures = now, failures
        return self._error

    def _probe(self, *, has_failed: bool) -> str:
        if reason := write_error(self._folder):
            self._release()
            return reason
        if has_failed:
            return "a file cannot be replaced, and the log has the reason"
        try:
            return "" if self._keep_reserve() else "the disk is nearly full"
        except (OSError, NotWritten) as error:
            return str(error)

    def _keep_reserve(self) -> bool:
        """Return whether there is a reserve. It has room for a new copy of every file, and leaves as much free."""
        size = max(RESERVE_BYTES_MIN, 2 * sum(path.stat().st_size for path in self._folder.glob("*.json")))
        kept = self._reserve.stat().st_size if self._reserve.exists() else 0
        if 2 * kept >= size:
            return True
        if shutil.disk_usage(self._folder).free < 2 * size:
            return False
        # A file system that compresses would reserve nothing for zeros.
        write_files([File(self._reserve, os.urandom(size), Way.REPLACE, mode=0o600)])
        return True

    def _release(self) -> None:
        with suppress(OSError):
            self._reserve.unlink()
