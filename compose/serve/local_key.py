"""The key with which the user who runs `serve --notify` can silence, without a token or a password."""

import logging
import secrets
from pathlib import Path

from compose.inspection.silence_requests import KEY_FILE
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

log = logging.getLogger("outrider.serve")


class LocalKey:
    """Writes a new key at each start, so that a copy of the state folder grants nothing."""

    def __init__(self, folder: Path) -> None:
        self.file = folder.absolute() / KEY_FILE
        self.key = secrets.token_hex().encode()
        try:
            write_files([File(self.file, self.key, Way.REPLACE, mode=0o600)])
        except NotWritten as error:
            log.warning("`outrider silence` needs a token or a password error=%r", str(error))
