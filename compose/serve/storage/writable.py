"""Tells whether `serve` can save its state, also while it has nothing new to save."""

import math
from pathlib import Path
from tempfile import TemporaryFile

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
    """Follows the disk of *folder*. Times are monotonic seconds."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._probed_at = -math.inf
        self._failures = 0
        self._error = ""

    def error(self, failures: int, now: float) -> str:
        """Return why the state cannot be saved, or "". *failures* counts the failed writes of all state files."""
        if now - self._probed_at >= PROBE_SECONDS:
            reason = write_error(self._folder)
            if not reason and failures > self._failures:
                reason = "a file cannot be replaced, and the log has the reason"
            self._error = f"Folder {self._folder}: {reason}" if reason else ""
            self._probed_at, self._failures = now, failures
        return self._error
