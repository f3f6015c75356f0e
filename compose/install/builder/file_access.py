"""Prometheus and Alertmanager run as other users, and must be able to read their files."""

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def usual_umask() -> Iterator[None]:
    """Let every user read the files and folders that the block creates, unless they get a stricter mode."""
    mask = os.umask(0o022)
    try:
        yield
    finally:
        os.umask(mask)


def closed_to_prometheus(path: Path) -> str:
    """Return why a service with its own user cannot read *path*; empty if it probably can.

    An owner or group other than ours and root's is assumed to be Prometheus's.
    """
    real = path.resolve()
    for each in (real, *real.parents):
        found = each.stat()
        of_group, of_others = (stat.S_IRGRP, stat.S_IROTH) if each == real else (stat.S_IXGRP, stat.S_IXOTH)
        is_open = (
            found.st_mode & of_others
            or found.st_uid not in {0, os.getuid()}
            or (found.st_mode & of_group and found.st_gid not in {0, os.getgid()})
        )
        if not is_open:
            return f"{'it' if each == real else each} has mode {stat.S_IMODE(found.st_mode):04o}"
    return ""
