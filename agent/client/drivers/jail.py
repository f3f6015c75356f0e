"""Isolates this process, drops root, and execs a task's command: `python -IS jail.py PLAN PID COMMAND...`.

PLAN is a JSON file from the exec driver. With PID 0 the namespaces are new; otherwise they are those of that process.
The process namespace is set by the caller. Only the standard library is imported, and nothing after the root changes.
"""

import contextlib
import ctypes
import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

_NEW_MOUNTS, _NEW_IPC = 0x20000, 0x8000000
_READ_ONLY, _NO_SUID, _NO_DEVICES, _REMOUNT, _BIND, _RECURSIVE, _PRIVATE = 1, 2, 4, 32, 4096, 16384, 1 << 18
_DETACH, _NO_NEW_PRIVILEGES = 2, 38
_DEVICES = ("null", "zero", "full", "random", "urandom", "tty")

_LIBC = ctypes.CDLL(None, use_errno=True)


def _call(name: str, *arguments: Any) -> None:
    if getattr(_LIBC, name)(*(os.fsencode(each) if isinstance(each, str) else each for each in arguments)) != 0:
        raise OSError(ctypes.get_errno(), f"{name} {arguments[0]}: {os.strerror(ctypes.get_errno())}")


def _place(path: str, *, is_file: bool = False) -> str:
    """Make a mount point below the working directory, and return a name for it that no link can redirect."""
    parent = os.open(".", os.O_PATH)
    names = [name for name in os.path.normpath(f"/{path}").split("/") if name]
    for at, name in enumerate(names, start=1):
        if is_file and at == len(names):
            parent = os.open(name, os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK, 0o644, dir_fd=parent)
        else:
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, dir_fd=parent)
            parent = os.open(name, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
    return f"/proc/self/fd/{parent}"


def _bind(source: str, target: str, flags: int) -> None:
    is_file = not Path(source).is_dir()
    _call("mount", source, _place(target, is_file=is_file), None, _BIND, None)
    if flags:
        _call("mount", None, _place(target, is_file=is_file), None, _REMOUNT | _BIND | flags, None)


def _build(plan: dict[str, Any]) -> None:
    _call("unshare", _NEW_MOUNTS | _NEW_IPC)
    _call("mount", None, "/", None, _RECURSIVE | _PRIVATE, None)
    _call("mount", plan["root"], plan["root"], None, _BIND | _RECURSIVE, None)  # with the tmpfs of the secrets
    os.chdir(plan["root"])
    for source, target, read_only in plan["mounts"]:
        _bind(source, target, _NO_SUID | _NO_DEVICES | (_READ_ONLY if read_only else 0))
    for kind, target, options in (
        ("proc", "proc", None),
        ("tmpfs", "dev", "mode=755"),
        ("tmpfs", "dev/shm", "mode=1777"),
    ):
        _call("mount", kind, _place(target), kind, _NO_SUID, options)
    for device in _DEVICES:
        _bind(f"/dev/{device}", f"dev/{device}", 0)
    for name, number in (("fd", ""), ("stdin", "0"), ("stdout", "1"), ("stderr", "2")):
        Path(f"dev/{name}").symlink_to(f"/proc/self/fd/{number}")
    _call("pivot_root", ".", ".")
    _call("umount2", ".", _DETACH)


def _execute(command: list[str], env: dict[str, str]) -> None:
    """Look for the program as Nomad does: in local/, in the task's directory, and then on the PATH."""
    for folder in ("/local", ".", *env.get("PATH", os.defpath).split(":")):
        program = Path(folder) / command[0]
        if os.access(program, os.F_OK) and program.is_file():
            if not os.access(program, os.X_OK):
                program.chmod(0o755)  # a downloaded file
            os.execve(program, command, env)
    raise OSError(f"command {command[0]!r} is not found")


def main(plan_file: str, pid: str, *command: str) -> None:
    """Exec *command*; raises OSError."""
    plan = json.loads(Path(plan_file).read_bytes())
    for folder in plan["cgroup"]:
        Path(folder, "cgroup.procs").write_text("0")
    joined = [f"/proc/{pid}/ns/{kind}" for kind in ("ipc", "mnt")] if int(pid) else []
    for descriptor in [os.open(path, os.O_RDONLY) for path in (plan["network"], *joined) if path]:
        _call("setns", descriptor, 0)
    if not joined:
        _build(plan)
    os.setgroups(plan["groups"])
    os.setgid(plan["gid"])
    os.setuid(plan["uid"])
    _call("prctl", _NO_NEW_PRIVILEGES, 1, 0, 0, 0)
    os.chdir("/")
    os.chdir(plan["work_dir"])
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and a program would inherit that
        signal.signal(number, signal.SIG_DFL)
    _execute(list(command), plan["env"])


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except (OSError, ValueError) as error:
        os.write(2, os.fsencode(f"outrider: the task cannot start: {error}\n"))
        os._exit(127)
