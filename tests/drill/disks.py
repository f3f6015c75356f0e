"""Simulates a slow or full disk at run time. A small launcher wraps each agent and delays or fails its disk calls.

It works for any program, needs no privileges, and is invisible to the agents. It requires Linux 5.5 and a C compiler.
"""

import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from tests.drill.disk_launcher import SOURCE
from tests.drill.fault import Unable

_COMPILERS = ("cc", "gcc", "clang")
_COMPILE_TIMEOUT_SECONDS = 60.0


class Disks:
    """The launcher in *folder*, and a control file for each agent's disk."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def prepare(self) -> None:
        """Compile the launcher and try it; raises Unable where there is no compiler or the system does not allow it."""
        compiler = next((found for name in _COMPILERS if (found := shutil.which(name))), None)
        if compiler is None:
            raise Unable(
                f"a disk that can be slowed or filled needs a C compiler ({', '.join(_COMPILERS)}): install Debian's package gcc"
            )
        self._folder.mkdir(parents=True, exist_ok=True)
        source = self._folder / "disk.c"
        source.write_text(SOURCE, "utf-8")
        _run([compiler, "-O1", "-pthread", "-o", str(self._launcher), str(source)], "make")
        _run([*self.launchers(["try"])["try"], "true"], "run")

    def launchers(self, names: Iterable[str]) -> dict[str, tuple[str, ...]]:
        """Return the command prefix for each of the agents *names*."""
        return {name: (str(self._launcher), str(self._told(name))) for name in names}

    def slow(self, name: str, milliseconds: int) -> None:
        """Delay each fsync of *name* by *milliseconds*."""
        self._told(name).write_text(f"{milliseconds}\n", "ascii")

    def fill(self, name: str) -> None:
        """Make the disk of *name* appear full."""
        self._told(name).write_text("-1\n", "ascii")

    def mend(self) -> None:
        """Restore the speed and free space of every disk."""
        for told in self._folder.glob("*.disk"):
            told.unlink()

    @property
    def _launcher(self) -> Path:
        return self._folder.absolute() / "disk"

    def _told(self, name: str) -> Path:
        return self._folder.absolute() / f"{name}.disk"


def _run(command: list[str], what: str) -> None:
    """Run *command*; raise Unable that quotes its error when it fails."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=_COMPILE_TIMEOUT_SECONDS)
    if done.returncode != 0:
        raise Unable(f"this machine cannot {what} the launcher of such disks: {done.stderr.strip()[-300:]}")
