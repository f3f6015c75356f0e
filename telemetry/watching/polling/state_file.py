"""Writes an exporter's `SavedState` to its file."""

import logging
from pathlib import Path

from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.saved_state import SavedState, encoded

log = logging.getLogger(__name__)

SAVE_SECONDS = 1.0
SAVE_SECONDS_MAX = 10.0
GROUPS_PER_SECOND = 500
"""A large region is saved less often, because each save looks at every group."""


class StateWriter:
    """Writes the file when its content changes. A full disk does not affect alerts."""

    task = "state"

    def __init__(self, path: Path, reading: Reading) -> None:
        self._file = StateFile(path, Format.CHECKS)
        self._reading = reading
        self._written: SavedState | None = None
        self._has_failed = False

    def close(self) -> None:
        """Write the file a last time, or the newest alerts would resolve after a restart."""
        self.step()

    def step(self) -> float:
        """Write the file if the state has changed, or the file is missing."""
        saved_state = self._reading.region_state.saved_state()
        pause = min(max(SAVE_SECONDS, len(saved_state.groups) / GROUPS_PER_SECOND), SAVE_SECONDS_MAX)
        if saved_state == self._written and self._file.is_current:
            return pause
        try:
            self._file.write(encoded(saved_state))
        except NotWritten as error:
            if not self._has_failed:
                log.warning("cannot write the state file error=%r", str(error))
            self._has_failed = True
            self._reading.region_state.task_failed(self.task)
        else:
            self._written, self._has_failed = saved_state, False
        return pause
