"""Runs a command unprivileged, with resource limits, a chroot, and its own PID, mount and IPC namespaces.

The host's programs and libraries are mounted read-only instead of copied. Source: Nomad, drivers/exec.
"""

import contextlib
import dataclasses
import json
import os
import pwd
import sys
from collections.abc import Sequence
from pathlib import Path

from agent.client import commands
from agent.client.drivers.base import (
    Command,
    DriverError,
    ExitResult,
    TaskHandle,
    TaskSpec,
    TaskUsage,
    config_of,
    status_of,
)
from agent.client.drivers.cgroups import Cgroup
from agent.client.drivers.raw_exec import RawExec, plain_env
from agent.model.driver_configs import ExecConfig
from agent.model.node import DriverInfo
from agent.shared.files import write_atomically

CHROOT = ("/bin", "/etc", "/lib", "/lib32", "/lib64", "/run/resolvconf", "/run/systemd/resolve", "/sbin", "/usr")
_MOUNTED_IN_CONTAINERS = ("/etc/hosts", "/etc/resolv.conf")
_JAIL = (sys.executable, "-IS", str(Path(__file__).with_name("jail.py")))


class Exec(RawExec):
    """A `Driver` for isolated processes. `chroot` maps host paths to their paths inside the task."""

    name = "exec"
    isolated = True
    default_user = "nobody"
    chroot: Sequence[tuple[str, str]] = tuple(zip(CHROOT, CHROOT, strict=True))

    def fingerprint(self, now_text: str) -> DriverInfo:
        """Return whether this host lets the agent make namespaces and cgroups."""
        if os.geteuid() != 0 or not commands.succeeds("unshare", "--pid", "--mount", "true"):
            return status_of(self.name, now_text, "the agent must be root and may create namespaces")
        try:
            Cgroup.make(f"probe-{os.getpid()}", 100, 100).remove()
        except OSError as error:
            return status_of(self.name, now_text, f"cgroups cannot be made: {error}")
        return status_of(self.name, now_text)

    async def start(self, spec: TaskSpec) -> TaskHandle:
        """Start the command of *spec*; raises DriverError."""
        config, user = config_of(ExecConfig, spec), pwd.getpwnam(spec.user)
        if user.pw_uid == 0:
            raise DriverError(f'running as user "{spec.user}" is disallowed', recoverable=False)
        try:
            plan = self._plan(spec, config, user)
            write_atomically(_plan_file(spec.status_file), json.dumps(plan).encode())
        except OSError as error:
            raise DriverError(f"cannot isolate the task: {error}") from error
        # The shell stays outside and is root, so it must not get the job's environment. Its one child is process 1.
        outside = dataclasses.replace(spec, user="", env=plain_env(spec))
        command = [*_JAIL, str(_plan_file(spec.status_file)), "0", config.command, *config.args]
        return await self.launch(outside, command, "/", ("unshare", "--pid"), oom_score_adj=0)

    def _plan(self, spec: TaskSpec, config: ExecConfig, user: pwd.struct_passwd) -> dict[str, object]:
        seen = [(source, target) for source, target in self.chroot if Path(source).exists()]
        if ("/etc", "/etc") in seen:
            seen += [
                (path, path) for path in _MOUNTED_IN_CONTAINERS if Path(path).is_file() and not Path(path).is_symlink()
            ]
        mounts = [*((*each, True) for each in seen), (spec.shared_dir, "/alloc", False), *spec.mounts]
        # The user's values replace those of the agent. A job's own values stay.
        of_user = {"HOME": user.pw_dir, "USER": user.pw_name, "LOGNAME": user.pw_name}
        env = {
            **spec.env,
            **{name: value for name, value in of_user.items() if spec.env.get(name) in {None, os.environ.get(name)}},
        }
        return {
            "root": str(spec.task_dir), "mounts": [(str(source), *rest) for source, *rest in mounts],
            "cgroup": list(map(str, Cgroup.make(spec.status_file.name, spec.cpu_mhz, spec.memory_mb))),
            "uid": user.pw_uid, "gid": user.pw_gid, "groups": os.getgrouplist(spec.user, user.pw_gid),
            "network": spec.network, "work_dir": config.work_dir, "env": env,
        }  # fmt: skip

    async def wait(self, handle: TaskHandle) -> ExitResult:
        """Return how the task ended, and remove its cgroup."""
        result = await super().wait(handle)
        if (cgroup := _cgroup(handle)) is not None:
            result = dataclasses.replace(result, oom_killed=not result.successful and cgroup.ran_out_of_memory())
            cgroup.remove()
            _plan_file(handle.status_file).unlink()
        return result

    def signal(self, handle: TaskHandle, number: int) -> None:
        """Send signal *number* to the task's process 1. When that ends, the kernel ends the others."""
        if pid := self.first_child(handle):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def usages(self, handles: Sequence[TaskHandle]) -> dict[str, TaskUsage]:
        """Return the resource use of the cgroups of *handles*."""
        return {handle.task_id: cgroup.usage() for handle in handles if (cgroup := _cgroup(handle))}

    def command(self, handle: TaskHandle, spec: TaskSpec, words: Sequence[str], *, terminal: bool) -> Command:
        """Return the command that runs *words* with the same isolation as the task."""
        del terminal
        if not (pid := self.first_child(handle)):
            raise DriverError("Task not running")
        return ["nsenter", f"--target={pid}", "--pid", *_JAIL, str(_plan_file(handle.status_file)), str(pid), *words], {
            "env": plain_env(spec)
        }


def _plan_file(status_file: Path | str) -> Path:
    return Path(f"{status_file}.jail")


def _cgroup(handle: TaskHandle) -> Cgroup | None:
    try:
        return Cgroup(*map(Path, json.loads(_plan_file(handle.status_file).read_bytes())["cgroup"]))
    except OSError, ValueError:
        return None
