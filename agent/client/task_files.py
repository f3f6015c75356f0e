"""Reads and writes a task's files on behalf of its job.

The agent may be root, and the task owns these directories. So no path leaves them, and no symbolic link is followed.
"""

import contextlib
import os
import posixpath
import shutil
import stat
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO

from agent.client.alloc_dir import SHARED_DIR, AllocDir
from agent.model.ids import random_id

_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


@dataclass(frozen=True, slots=True)
class TaskFiles:
    """Paths start at the task's directory, and may lead into the shared one. Methods raise OSError and ValueError."""

    directory: AllocDir
    task: str
    fill: Callable[[str], str] = str
    """Fills in references such as ${NOMAD_TASK_DIR}."""
    owner: tuple[int, int] = (-1, -1)
    isolated: bool = False
    """Whether the task sees the shared directory as /alloc."""

    def read(self, path: str, bytes_max: int) -> bytes:
        """Return the contents of a file."""
        with self._parent(path, make=False) as (parent, name):
            descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, dir_fd=parent)
        try:
            status = os.fstat(descriptor)
            if not stat.S_ISREG(status.st_mode) or status.st_size > bytes_max:
                raise ValueError(f"{path} is not a file of at most {bytes_max} bytes")
            return os.read(descriptor, status.st_size)
        finally:
            os.close(descriptor)

    def write(
        self, path: str, source: IO[bytes], mode: int = 0o644, owner: tuple[int | None, int | None] = (None, None)
    ) -> None:
        """Replace a file in one step."""
        uid, gid = (
            usual if given is None or given < 0 else given for given, usual in zip(owner, self.owner, strict=True)
        )
        with self._parent(path, make=True) as (parent, name):
            temporary = f".{random_id()}"
            with os.fdopen(
                os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=parent), "wb"
            ) as file:
                shutil.copyfileobj(source, file)
                os.fchown(file.fileno(), uid, gid)
                os.fchmod(file.fileno(), mode & 0o777)
            os.rename(temporary, name, src_dir_fd=parent, dst_dir_fd=parent)

    def link(self, path: str, target: str) -> None:
        """Make a symbolic link that points into the task's directories."""
        if target.startswith("/"):
            raise ValueError(f"the link {path} points out of the task's directory")
        self._parts(posixpath.join(posixpath.dirname(path), target))
        with self._parent(path, make=True) as (parent, name), contextlib.suppress(FileExistsError):
            os.symlink(target, name, dir_fd=parent)

    def make_directory(self, path: str) -> None:
        """Make a directory and those above it."""
        with self._parent(f"{path}/any", make=True):
            pass

    def _parts(self, path: str) -> list[str]:
        filled, root = self.fill(path), f"{self.directory.root}/"
        parts = posixpath.normpath(
            filled.removeprefix(root) if filled.startswith(root) else f"{self.task}/{filled}"
        ).split("/")
        if self.isolated and parts[:2] == [self.task, SHARED_DIR]:
            del parts[0]
        # The agent opens the logs by their names.
        if len(parts) < 2 or parts[0] not in {self.task, SHARED_DIR} or parts[:2] == [SHARED_DIR, "logs"]:
            raise ValueError(f'"{path}" escapes the directories of the task')
        return parts

    @contextlib.contextmanager
    def _parent(self, path: str, *, make: bool) -> Iterator[tuple[int, str]]:
        *folders, name = self._parts(path)
        with contextlib.ExitStack() as stack:
            stack.callback(os.close, parent := os.open(self.directory.root, _DIRECTORY))
            for folder in folders:
                if make:
                    with contextlib.suppress(FileExistsError):
                        os.mkdir(folder, 0o755, dir_fd=parent)
                        os.chown(folder, *self.owner, dir_fd=parent, follow_symlinks=False)
                stack.callback(os.close, parent := os.open(folder, _DIRECTORY, dir_fd=parent))
            yield parent, name
