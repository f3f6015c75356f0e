"""The one thing that an exporter keeps across a restart: which services have passed their checks.

Nomad keeps only the last result. Unless deployments wait for a check, nothing there tells an outage from a check that
has never worked.
"""

import logging
from pathlib import Path
from typing import Literal

import msgspec

from telemetry.exporting.readers import Reading
from telemetry.exporting.workload import ServiceKey
from telemetry.whole_files import File, NotWritten, Way, write_files

log = logging.getLogger(__name__)

SAVE_SECONDS = 5.0
BYTES_MAX = 16 * 1024 * 1024


class _State(msgspec.Struct):
    version: Literal[1]
    passed: list[ServiceKey]


def read_passed(path: Path) -> frozenset[ServiceKey]:
    """Return the services in the file; none if there is no file. Raises ValueError for one that is not an exporter's."""
    try:
        with path.open("rb") as file:
            return frozenset(
                msgspec.json.decode(file.read(BYTES_MAX) or b'{"version": 1, "passed": []}', type=_State).passed
            )
    except FileNotFoundError:
        return frozenset()
    except (OSError, ValueError, RecursionError) as error:
        raise ValueError(
            f"{path} cannot be read as an exporter's state: {error}; remove it or name another file"
        ) from None


class StateWriter:
    """Writes the file when its content changes. A full disk stops no alert."""

    task = "state"

    def __init__(self, path: Path, reading: Reading) -> None:
        self._path = path
        self._reading = reading
        self._written: set[ServiceKey] | None = None
        self._has_failed = False

    def close(self) -> None:
        """Nothing is open."""

    def step(self) -> float:
        """Write it if that is needed."""
        workload = self._reading.board.workload
        if workload is None or (passed := workload.passed_services()) == self._written:
            return SAVE_SECONDS
        content = msgspec.json.encode(_State(1, sorted(passed)))
        try:
            write_files([File(self._path, content, Way.REPLACE, mode=0o600)])
        except NotWritten as error:
            if not self._has_failed:
                log.warning("cannot write the state file error=%r", str(error))
            self._has_failed = True
            self._reading.board.task_failed(self.task)
        else:
            self._written, self._has_failed = passed, False
        return SAVE_SECONDS
