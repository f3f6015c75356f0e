"""Reports the state files that a later release has written."""

import logging
from pathlib import Path

from telemetry.alerting.records import listed
from telemetry.shared.formats import RELEASE, LaterFile, later_files

log = logging.getLogger("outrider.serve")


def report_later_state(folder: Path) -> str:
    """Log each such file in *folder*, and return the cause for OutriderStateTooNew, or ""."""
    files = later_files(folder)
    for file in files:
        log.warning(
            "leaving the file of a later release untouched file=%s release=%s format=%d using=%s",
            file.path,
            _release_of(file),
            file.stamp.number,
            file.in_use,
        )
    if not files:
        return ""
    releases = listed({_release_of(file) for file in files})
    names = listed(file.path.name for file in files)
    return f"Release {releases} wrote the state, but this is {RELEASE}. Untouched in {folder.absolute()}: {names}"


def _release_of(file: LaterFile) -> str:
    return file.stamp.release or "unknown"
