"""Gives an allocation with a sticky disk the data of the allocation that it replaces on this client.

The folders are renamed, so each one is whole in one place at any moment, and a restarted agent can repeat the move.
"""

import contextlib
import os
import stat
from collections.abc import Iterable, Sequence
from pathlib import Path

from agent.client.alloc_dir import SHARED_DIR, AllocDir, is_task_name, opened


def take_over(directory: AllocDir, earlier: Sequence[AllocDir], tasks: Iterable[str]) -> bool:
    """Move `alloc/data` and each task's `local` here from the newest *earlier* directory that has them. Raises OSError.

    Return whether *directory* has its `alloc/data`. The tasks of the *earlier* allocations must have ended.
    """
    folders = [*((task, "local") for task in tasks if is_task_name(task)), (SHARED_DIR, "data")]
    # `alloc/data` comes last, so that it marks a finished move.
    data = directory.shared / "data"
    for source in earlier:
        if os.path.lexists(data):
            break
        with directory.lock, source.lock:
            for parent, name in folders:
                _move(source.root / parent, directory.root / parent, name)
    return os.path.lexists(data)


def _move(source: Path, target: Path, name: str) -> None:
    """Move the folder *name*. A task may have put a link in its place, or in that of *source*; neither is followed."""
    if os.path.lexists(target / name):
        return
    with contextlib.suppress(FileNotFoundError, NotADirectoryError), opened(source) as parent:
        if stat.S_ISDIR(os.lstat(name, dir_fd=parent).st_mode):
            # Both stay closed until the allocation's start sets their rights.
            target.parent.mkdir(0o700, exist_ok=True)
            target.mkdir(0o700, exist_ok=True)
            os.rename(name, target / name, src_dir_fd=parent)
