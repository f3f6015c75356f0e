"""Limits that tasks can reach without harm to this machine: the exec driver's memory limit, and a small disk.

Both need root. The disk is a tmpfs, and only one client learns of it, so other clusters on the machine stay silent.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.drill.fault import Unable

DISK_MB = 20
DISK_INODES = 200
_PROGRAMS = ("sh", "head", "sleep", "tail")
_COMMAND_SECONDS = 30.0


def chroot_files() -> dict[str, str]:
    """Return the programs and libraries that exec tasks need, each with its path in their chroot.

    Nomad's default copies all of /usr for each task.
    """
    files = {}
    for name in _PROGRAMS:
        program = shutil.which(name) or name
        files[os.path.realpath(program)] = f"/bin/{name}"
        files |= {os.path.realpath(library): library for library in re.findall(r"/\S+", _run("ldd", program))}
    return files


class SmallDisk:
    """A disk of `DISK_MB` and `DISK_INODES` below *folder*. The cluster unmounts it when it stops."""

    def __init__(self, folder: Path) -> None:
        self.path = folder.absolute() / "disk"
        self._mounts = folder.absolute() / "mountinfo"

    @property
    def launcher(self) -> tuple[str, ...]:
        """The command prefix for the client that has this disk."""
        return ("env", f"HOST_PROC_MOUNTINFO={self._mounts}")

    def mount(self) -> None:
        """Make the disk; raises Unable without root."""
        if os.geteuid() != 0:
            raise Unable("Nomad's exec driver and a small disk need root")
        self.path.mkdir(parents=True)
        _run("mount", "-t", "tmpfs", "-o", f"size={DISK_MB}m,nr_inodes={DISK_INODES}", "tmpfs", str(self.path))
        # Nomad ignores a tmpfs, so the client's list of mounts calls it ext4.
        place = str(self.path).replace(" ", r"\040")
        self._mounts.write_text(f"1 1 0:1 / {place} rw - ext4 /dev/small rw\n", "utf-8")

    def empty(self) -> None:
        """Delete every file on the disk."""
        for file in self.path.iterdir():
            file.unlink()


def _run(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=_COMMAND_SECONDS)
    except OSError as error:
        raise Unable(f"this machine cannot run {command[0]}: {error}") from error
    if done.returncode != 0:
        raise Unable(f"`{' '.join(command)}` failed: {done.stderr.strip()}")
    return done.stdout
