"""A cgroup without limits around a raw_exec task, so that all its processes can be found and stopped.

A process can leave its session and its parent, but not its cgroup. The cgroup is below the agent's own, so the limits
of the agent's service still apply. A link beside the run's status file points to the cgroup, so that a restarted agent
can find it.
"""

import asyncio
import contextlib
import functools
import os
import signal
from pathlib import Path

from agent.client.drivers.cgroups import ROOT

_EMPTYING_LOOKS, _LOOK_SECONDS = 500, 0.01


def make(status_file: Path) -> Path:
    """Make the cgroup of a run, and return the file through which a process joins it; raises OSError."""
    folder, link = _own_cgroup() / f"outrider-task-{os.urandom(8).hex()}", _link(status_file)
    link.unlink(missing_ok=True)
    link.symlink_to(folder)
    folder.mkdir()
    return folder / "cgroup.procs"


@functools.cache
def _own_cgroup() -> Path:
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = {names: path.lstrip("/") for _, names, path in lines}
    for mount, hierarchy in ((ROOT, ""), (ROOT / "unified", ""), (ROOT / "freezer", "freezer")):
        if hierarchy in own and os.access(mount / own[hierarchy] / "cgroup.procs", os.W_OK):
            return mount / own[hierarchy]
    raise OSError("the agent may not write to its own cgroup")


async def remove(status_file: Path) -> None:
    """Kill every process in the cgroup of a run, and remove the cgroup, if the run has one; raises TimeoutError."""
    link = _link(status_file)
    if not link.is_symlink():
        return
    for _ in range(_EMPTYING_LOOKS):
        if _is_gone(link.readlink()):
            link.unlink()
            return
        await asyncio.sleep(_LOOK_SECONDS)
    raise TimeoutError


def _is_gone(folder: Path) -> bool:
    """Kill the processes in *folder* and in the cgroups below it; return whether all of them could be removed."""
    with contextlib.suppress(OSError):
        folder.rmdir()  # Most tasks leave nothing behind.
        return True
    for each, _, _ in os.walk(folder, topdown=False):
        with contextlib.suppress(OSError):
            # A process of another PID namespace is listed as 0, which would mean the agent's own process group.
            for pid in filter(None, map(int, Path(each, "cgroup.procs").read_text().split())):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            Path(each).rmdir()
    return not folder.exists()


def _link(status_file: Path) -> Path:
    return Path(f"{status_file}.cgroup")
