"""The size of a server's machine, for `outrider check --architecture`."""

import contextlib
import functools
import shutil
from pathlib import Path

import psutil


@functools.cache
def machine_stats(data_dir: Path | None) -> dict[str, str]:
    """Return its memory and the size of the disk with *data_dir*. Read once, because a failing disk may hang."""
    found = {"memory_bytes": str(psutil.virtual_memory().total)}
    if data_dir is not None:
        with contextlib.suppress(OSError):
            found["disk_bytes"] = str(shutil.disk_usage(data_dir).total)
    return found
