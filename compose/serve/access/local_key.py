"""The key with which the user who runs `serve --notify` can silence, without a token or a password."""

import logging
import secrets
from pathlib import Path

from compose.inspection.silence_requests import KEY_FILE
from compose.serve.storage.state_folder import KeptFile, PlainFile
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")


class LocalKey:
    """Writes a new key at each start, so that a copy of the state folder grants nothing."""

    def __init__(self, folder: Path) -> None:
        self.file = folder.absolute() / KEY_FILE
        self.key = secrets.token_hex().encode()
        self._kept = KeptFile(PlainFile(self.file))
        try:
            self._kept.write(self.key)
        except NotWritten as error:
            log.warning("`outrider silence` needs a token or a password error=%r", str(error))

    def restore_file(self) -> None:
        """Write the file again if it is missing."""
        self._kept.restore()
