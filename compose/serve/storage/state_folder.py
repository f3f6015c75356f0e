"""Keeps the state folder for one `serve`, and keeps it complete. No fault of the disk stops the process."""

import fcntl
import logging
import os
import threading
from pathlib import Path
from typing import NamedTuple

from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import File, NotWritten, Way, is_missing, write_files

log = logging.getLogger("outrider.serve")

LOCK_FILE = "serve.lock"
WAIT_SECONDS = 10.0
"""A `serve` that stops has closed its port, but still sends and saves for a few seconds."""
_RETRY_SECONDS = 0.25


class FolderInUse(Exception):
    """Another `serve` has the state folder. The message has the remedy."""


class FolderLock:
    """The lock of a state folder. The kernel releases it when the process ends, also after a crash."""

    def __init__(self, folder: Path) -> None:
        self._path = folder / LOCK_FILE
        self._descriptor: int | None = None
        self._problem = ""

    def acquire(self) -> None:
        """Take the lock, if the folder can have one. Raises FolderInUse."""
        for _ in range(int(WAIT_SECONDS / _RETRY_SECONDS)):
            try:
                return self._take()
            except FolderInUse:
                threading.Event().wait(_RETRY_SECONDS)
        return self._take()

    def renew(self) -> None:
        """Take the lock again if its file was deleted. A running `serve` goes on without it."""
        if self._is_held():
            return
        try:
            self._take()
        except FolderInUse as error:
            self._report(error)

    def close(self) -> None:
        """Release the lock. The file stays, because another process may have opened it."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _is_held(self) -> bool:
        try:
            return self._descriptor is not None and os.path.samestat(os.fstat(self._descriptor), self._path.stat())
        except OSError:
            return False

    def _take(self) -> None:
        self.close()
        try:
            self._create()
            self._descriptor = os.open(self._path, os.O_RDWR)
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self.close()
            raise FolderInUse(
                f"another `outrider serve` uses the state folder {self._path.parent}; stop it, or choose another folder"
                " with --state-dir"
            ) from None
        except OSError as error:
            self.close()
            self._report(error)
        else:
            self._problem = ""

    def _create(self) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        try:
            write_files([File(self._path, b"", Way.CREATE, mode=0o600)])
        except NotWritten:
            if is_missing(self._path):
                raise

    def _report(self, error: Exception) -> None:
        if str(error) != self._problem:
            log.warning("the state folder is not locked, so a second `serve` can overwrite it error=%r", str(error))
        self._problem = str(error)


class PlainFile(NamedTuple):
    """A file without a format, which no later process reads."""

    path: Path

    @property
    def is_current(self) -> bool:
        """Whether the file exists."""
        return not is_missing(self.path)

    def write(self, content: bytes) -> None:
        """Replace the file. Raises NotWritten."""
        write_files([File(self.path, content, Way.REPLACE, mode=0o600)])


class KeptFile:
    """A state file that is written only when something changes. It remembers its content for `restore`. Thread-safe."""

    def __init__(self, file: StateFile | PlainFile, content: bytes | None = None) -> None:
        self._file = file
        self._content = content
        self._has_failed = False
        self._lock = threading.RLock()

    def write(self, content: bytes) -> None:
        """Replace the file. Raises NotWritten."""
        with self._lock:
            self._content = content
            self._has_failed = True
            self._file.write(content)
            self._has_failed = False

    def restore(self) -> None:
        """Write the file again if it is missing or older, or if the last write has failed."""
        with self._lock:
            had_failed = self._has_failed
            if self._content is None or (self._file.is_current and not had_failed):
                return
            try:
                self.write(self._content)
            except NotWritten as error:
                if not had_failed:
                    log.warning("a missing state file cannot be written again error=%r", str(error))
