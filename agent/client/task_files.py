"""Reads and writes a task's files on behalf of its job.

The agent may be root, and the task owns these directories. So no path leaves them, and no symbolic link is followed.
"""

import contextlib
import errno
import hashlib
import os
import posixpath
import shutil
import stat
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO

from agent.client.alloc_dir import SHARED_DIR, AllocDir

PATH_MAX = 4096
"""The longest path that Linux opens."""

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
        """Replace a file atomically."""
        uid, gid = (
            usual if given is None or given < 0 else given for given, usual in zip(owner, self.owner, strict=True)
        )
        with self._parent(path, make=True) as (parent, name):
            # Always the same name, so that attempts that were killed do not pile up.
            temporary = f".{hashlib.sha256(os.fsencode(f'{self.task}/{name}')).hexdigest()[:32]}"
            _unlink(temporary, parent)
            try:
                descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=parent)
                with os.fdopen(descriptor, "wb") as file:
                    shutil.copyfileobj(source, file)
                    os.fchown(descriptor, uid, gid)
                    os.fchmod(descriptor, mode & 0o777)
                os.rename(temporary, name, src_dir_fd=parent, dst_dir_fd=parent)
            except OSError as error:
                is_full = error.errno == errno.ENOSPC and self.is_secret(path)
                remedy = "; raise `secrets` in the task's resources block" if is_full else ""
                raise OSError(error.errno, f"cannot write {path}: {error.strerror or error}{remedy}") from error
            finally:
                _unlink(temporary, parent)

    def link(self, path: str, target: str) -> None:
        """Make a symbolic link that points into the task's directories."""
        if target.startswith("/"):
            raise ValueError(f"the link {path} points out of the task's directory")
        # With ".." only at its start, the target cannot climb out through another link.
        target = posixpath.normpath(target)
        self.locate(posixpath.join(posixpath.dirname(path), target))
        with self._parent(path, make=True) as (parent, name), contextlib.suppress(FileExistsError):
            os.symlink(target, name, dir_fd=parent)

    def make_directory(self, path: str) -> None:
        """Make a directory and its parents."""
        with self._parent(f"{path}/any", make=True):
            pass

    def is_secret(self, path: str) -> bool:
        """Return whether *path* is the task's directory for secrets, or is in it."""
        return self.locate(f"{path}/any")[:2] == [self.task, "secrets"]

    def locate(self, path: str) -> list[str]:
        """Return the names that lead from the allocation's directory to *path*."""
        filled, root = self.fill(path), f"{self.directory.root}/"
        if len(filled) > PATH_MAX:
            raise ValueError(f"a path has {len(filled)} characters; the limit is {PATH_MAX}")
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
        *folders, name = self.locate(path)
        parent = os.open(self.directory.root, _DIRECTORY)
        try:
            for folder in folders:
                if make:
                    with contextlib.suppress(FileExistsError):
                        os.mkdir(folder, 0o755, dir_fd=parent)
                        os.chown(folder, *self.owner, dir_fd=parent, follow_symlinks=False)
                above, parent = parent, os.open(folder, _DIRECTORY, dir_fd=parent)
                os.close(above)
            yield parent, name
        finally:
            os.close(parent)


def _unlink(name: str, parent: int) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(name, dir_fd=parent)
