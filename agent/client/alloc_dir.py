"""The directories of an allocation and its tasks. Source: Nomad, client/allocdir.

<alloc_dir>/<alloc id>/alloc/{data,logs,tmp}      shared by the tasks
<alloc_dir>/<alloc id>/<task>/{local,secrets,tmp} of one task
"""

import os
import pwd
import shutil
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from agent.model.base import AllocID

SHARED = ("data", "logs", "tmp")
SHARED_DIR = "alloc"


class Hook(Enum):
    """A part of the start whose duration is measured, under Nomad's name."""

    ALLOC_DIR = "alloc_dir"
    TASK_DIR = "task_dir"


@dataclass(frozen=True, slots=True)
class AllocDir:
    """The directories of one allocation; created only by the `build` methods."""

    root: Path

    @classmethod
    def of(cls, alloc_dir: Path, alloc_id: AllocID) -> "AllocDir":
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
        return self.task(name) / "local"

    def secrets(self, name: str) -> Path:
        """The task's directory for secrets, NOMAD_SECRETS_DIR."""
        return self.task(name) / "secrets"

    def log(self, name: str, stream: str) -> Path:
        """The log file of *stream*, stdout or stderr, of the task *name*."""
        return self.shared / "logs" / f"{name}.{stream}.0"

    def build_shared(self) -> None:
        """Make the directories that the tasks share; raises OSError."""
        for name in SHARED:
            (self.shared / name).mkdir(parents=True, exist_ok=True)
        # Tasks may run as different users. The sticky bit keeps them from replacing the agent's directories.
        for path in (self.shared, self.shared / "data", self.shared / "tmp"):
            _set_rights(path, 0o1777, (-1, -1))

    def build(self, task: str, user: str, *, for_any_user: bool = False) -> None:
        """Make the directories of *task*, owned by *user*; raises OSError and KeyError.

        A container's user is not known, so with *for_any_user* they are open inside and closed from the host.
        Raises ValueError if the task's name would lead out of the allocation's directory or into the shared one.
        """
        if task in {"", ".", "..", SHARED_DIR} or "/" in task or "\0" in task:
            raise ValueError(f"a task cannot be called {task!r}")
        modes = (0o700, 0o777, 0o777, 0o777) if for_any_user else (0o755, 0o755, 0o700, 0o755)
        for path, mode in zip(
            (self.task(task), self.local(task), self.secrets(task), self.task(task) / "tmp"), modes, strict=True
        ):
            path.mkdir(exist_ok=True, mode=0o700)
            _set_rights(path, mode, owner_of(user))

    def destroy(self) -> None:
        """Remove everything; ignore what cannot be removed."""
        shutil.rmtree(self.root, ignore_errors=True)


def owner_of(user: str) -> tuple[int, int]:
    """Return the ids for `os.chown` that give a file to *user*; raises KeyError."""
    entry = pwd.getpwnam(user) if user else None
    return (entry.pw_uid, entry.pw_gid) if entry and entry.pw_uid != os.geteuid() else (-1, -1)


def _set_rights(path: Path, mode: int, owner: tuple[int, int]) -> None:
    # An earlier run of the task may have put a link in its place.
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        os.fchown(descriptor, *owner)
        os.fchmod(descriptor, mode)
    finally:
        os.close(descriptor)
