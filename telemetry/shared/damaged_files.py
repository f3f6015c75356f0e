"""Keeps a file that cannot be read, before a new file takes its place."""

import os
from pathlib import Path

from telemetry.shared.whole_files import File, Way, write_files

COPIES_MAX = 3
"""Bounds the disk use. The first copies stay, because they have the oldest data. The last is always the newest."""


def keep_aside(path: Path) -> Path:
    """Keep the file as `NAME.damaged-N`, and return that path. Raises OSError.

    A readable file also stays at *path*, so a crash loses nothing. Replace it by a rename, and never write into it.
    """
    path = path.resolve()
    try:
        content = path.read_bytes()
    except FileNotFoundError, IsADirectoryError:
        raise
    except OSError:
        return path.replace(path_to_keep(path, None))
    kept = path_to_keep(path, content)
    try:
        # A link needs no space on a full disk.
        os.link(path, kept)
    except OSError:
        write_files([File(kept, content, Way.REPLACE, mode=0o600)])
    return kept


def path_to_keep(path: Path, content: bytes | None) -> Path:
    """Return where to keep *content*. A repair that is tried again reuses its copy."""
    copies = [path.with_name(f"{path.name}.damaged-{number}") for number in range(1, COPIES_MAX + 1)]
    return next((copy for copy in copies if _can_take(copy, content)), copies[-1])


def _can_take(copy: Path, content: bytes | None) -> bool:
    try:
        return copy.read_bytes() == content
    except FileNotFoundError:
        return True
    except OSError:
        return False
