"""What an exporter keeps across a restart: which groups have served, and which checks have passed or are failing.

Nomad collects the allocations that served, and keeps only the last result of a check. Unless a deployment vouches for
them, nothing there tells an outage from something that has never worked.
"""

import logging
from pathlib import Path
from typing import Literal

import msgspec

from telemetry.exporting.readers import Reading
from telemetry.exporting.workload import Memory
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

log = logging.getLogger(__name__)

SAVE_SECONDS = 5.0
BYTES_MAX = 16 * 1024 * 1024


class _File(Memory, frozen=True, kw_only=True):
    version: Literal[1]


def read_memory(path: Path) -> Memory:
    """Return what the file holds; nothing if there is no file. Raises ValueError for one that is not an exporter's."""
    try:
        with path.open("rb") as file:
            found = msgspec.json.decode(file.read(BYTES_MAX) or b'{"version": 1}', type=_File)
            return Memory(found.passed, found.served, found.failing)
    except FileNotFoundError:
        return Memory()
    except (OSError, ValueError, RecursionError) as error:
        raise ValueError(
            f"{path} cannot be read as an exporter's state: {error}; remove the file or name another one"
        ) from None


class StateWriter:
    """Writes the file when its content changes. A full disk stops no alert."""

    task = "state"

    def __init__(self, path: Path, reading: Reading) -> None:
        self._path = path
        self._reading = reading
        self._written: Memory | None = None
        self._has_failed = False

    def close(self) -> None:
        """Nothing is open."""

    def step(self) -> float:
        """Write it if that is needed."""
        workload = self._reading.board.workload
        if workload is None or (memory := workload.memory()) == self._written:
            return SAVE_SECONDS
        content = msgspec.json.encode(_File(memory.passed, memory.served, memory.failing, version=1))
        try:
            write_files([File(self._path, content, Way.REPLACE, mode=0o600)])
        except NotWritten as error:
            if not self._has_failed:
                log.warning("cannot write the state file error=%r", str(error))
            self._has_failed = True
            self._reading.board.task_failed(self.task)
        else:
            self._written, self._has_failed = memory, False
        return SAVE_SECONDS
