"""The directories of an allocation and its tasks. Source: Nomad, client/allocdir.

<alloc_dir>/<alloc id>/alloc/{data,logs,tmp}      shared by the tasks
<alloc_dir>/<alloc id>/<task>/{local,secrets,tmp} of one task
"""

import contextlib
import itertools
import os
import pwd
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from agent.model.base import AllocID
from agent.shared import mounts

SHARED = ("data", "logs", "tmp")
SHARED_DIR = "alloc"

_COVERED = ".tmpfs"
"""A file in `secrets` that the tmpfs covers. If it is visible, the tmpfs is gone."""


class Hook(Enum):
    """A timed step of task start-up, named as in Nomad."""

    ALLOC_DIR = "alloc_dir"
    TASK_DIR = "task_dir"


@dataclass(frozen=True, slots=True)
class AllocDir:
    """The directories of one allocation; created only by the `build` methods."""

    root: Path
    lock: threading.Lock = field(default_factory=threading.Lock, compare=False, repr=False)
    """Held while its folders are moved or removed."""

    @classmethod
    def of(cls, alloc_dir: Path, alloc_id: AllocID) -> AllocDir:
        """Return the directories of *alloc_id* below the client's *alloc_dir*."""
        return cls(alloc_dir / alloc_id)

    @property
    def shared(self) -> Path:
        """The directory that all tasks share, NOMAD_ALLOC_DIR."""
        return self.root / SHARED_DIR

    def task(self, name: str) -> Path:
        """The directory of the task *name*."""
        return self.root / name

    def local(self, name: str) -> Path:
        """The task's own directory, NOMAD_TASK_DIR."""
        return self.root.joinpath(name, "local")

    def secrets(self, name: str) -> Path:
        """The task's directory for secrets, NOMAD_SECRETS_DIR."""
        return self.root.joinpath(name, "secrets")

    def log(self, name: str, stream: str) -> Path:
        """The log file of *stream*, stdout or stderr, of the task *name*."""
        return self.root / f"{SHARED_DIR}/logs/{name}.{stream}.0"

    def build_shared(self) -> None:
        """Make the directories that the tasks share; raises OSError."""
        self.root.parent.mkdir(0o711, parents=True, exist_ok=True)
        # Tasks may run as different users. The sticky bit keeps them from replacing the agent's directories and logs.
        shared = {self.shared / name: 0o1777 if name == "logs" else 0o777 for name in SHARED}
        for path, mode in {self.root: 0o755, self.shared: 0o1777, **shared}.items():
            path.mkdir(0o700, exist_ok=True)
            _set_rights(path, mode, (-1, -1))

    def build(self, task: str, user: str, *, for_any_user: bool = False) -> None:
        """Make the directories of *task*, owned by *user*; raises OSError and KeyError.

        A container's user is not known, so with *for_any_user* they are open inside and closed from the host.
        Raises ValueError if the task's name would lead out of the allocation's directory or into the shared one.
        """
        if not is_task_name(task):
            raise ValueError(f"a task cannot be called {task!r}")
        # A container that runs as root can replace it, and the docker driver lets tasks mount what is in it.
        if (self.shared / "data").is_symlink():
            raise ValueError("a task has replaced alloc/data with a link; it must stay a directory")
        # A task that starts as root may become any user. Its secrets stay closed to the users of the host.
        modes = (0o700, 0o777, 0o777, 0o777) if for_any_user else (0o1777, 0o777, 0o700, 0o1777)
        for path, mode in zip(
            (self.task(task), self.local(task), self.secrets(task), self.task(task) / "tmp"), modes, strict=True
        ):
            path.mkdir(exist_ok=True, mode=0o700)
            _set_rights(path, mode, owner_of(user))

    def mount_secrets(self, task: str, size_mb: int) -> None:
        """Cover the secrets directory of *task* with a tmpfs that has the same owner and mode; raises OSError.

        A directory that has files stays as it is, because the tmpfs would hide them.
        """
        path = self.secrets(task)
        with opened(path) as directory:
            if self.has_tmpfs(task) or _first_names(directory):
                return
            status = os.fstat(directory)
            os.close(os.open(_COVERED, os.O_CREAT | os.O_EXCL, 0o600, dir_fd=directory))
            try:
                mounts.mount_tmpfs(directory, size_mb)
            except OSError:
                os.unlink(_COVERED, dir_fd=directory)
                raise
        _set_rights(path, status.st_mode & 0o777, (status.st_uid, status.st_gid))

    def has_tmpfs(self, task: str) -> bool:
        """Return whether the secrets of *task* are in memory."""
        with contextlib.suppress(OSError):
            own = f"{self.root}/{task}"
            return is_task_name(task) and os.lstat(f"{own}/secrets").st_dev != os.lstat(own).st_dev
        return False

    def lost_tmpfs(self, task: str, *, forget: bool = False) -> bool:
        """Return whether *task* had a tmpfs that is gone, as after a reboot.

        With *forget*, later calls return False.
        """
        with contextlib.suppress(OSError), opened(self.secrets(task)) as directory:
            is_lost = _first_names(directory) == [_COVERED]
            if is_lost and forget:
                os.unlink(_COVERED, dir_fd=directory)
            return is_lost
        return False

    def destroy(self) -> None:
        """Remove everything; raises OSError."""
        with self.lock:
            mounts.remove_tree(self.root)


def owner_of(user: str) -> tuple[int, int]:
    """Return the ids for `os.chown` that give a file to *user*; raises KeyError."""
    entry = pwd.getpwnam(user) if user else None
    return (entry.pw_uid, entry.pw_gid) if entry and entry.pw_uid != os.geteuid() else (-1, -1)


def is_task_name(name: str) -> bool:
    """Return whether *name* can be a task's directory."""
    return name not in {"", ".", "..", SHARED_DIR} and "/" not in name and "\0" not in name


def _first_names(directory: int) -> list[str]:
    with os.scandir(directory) as entries:
        return [entry.name for entry in itertools.islice(entries, 2)]


def _set_rights(path: Path, mode: int, owner: tuple[int, int]) -> None:
    with opened(path) as descriptor:
        if owner != (-1, -1):
            os.fchown(descriptor, *owner)
        os.fchmod(descriptor, mode)


@contextlib.contextmanager
def opened(path: Path) -> Iterator[int]:
    """Open a directory, and refuse a link, which an earlier run of the task may have put in its place."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
