"""The interface of every task driver, and the values that it exchanges with the runner."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import msgspec

from agent.errors import OutriderError
from agent.model.alloc import PortMapping
from agent.model.driver_configs import read_config
from agent.model.job import LogConfig
from agent.model.node import DriverInfo

Command = tuple[list[str], dict[str, Any]]
"""A command's arguments, and the options of `subprocess.Popen` that it needs."""

OWN_STOP_SIGNAL = 0
"""A placeholder for the stop signal that the container's image declares."""


class DriverError(OutriderError):
    """A task could not be started. The message is shown to the operator in the task's events.

    `recoverable` says whether another attempt may succeed; with a wrong configuration it cannot.
    """

    def __init__(self, message: str, *, recoverable: bool = True) -> None:
        super().__init__(message)
        self.recoverable = recoverable


class TaskHandle(msgspec.Struct, frozen=True):
    """Identifies a running task, even across agent restarts. `started_ticks` detects a reused pid."""

    driver: str
    task_id: str
    pid: int = 0
    started_ticks: int = 0
    """The process's start time from the kernel, in ticks since the host started."""
    status_file: str = ""
    """Where the driver may store data about this run of the task."""


@dataclass(frozen=True, slots=True)
class ExitResult:
    """How a task ended. If nobody saw it end, `known` is False and the code, 0, means nothing."""

    exit_code: int = 0
    signal: int = 0
    known: bool = True
    oom_killed: bool = False

    @property
    def successful(self) -> bool:
        """Whether the task succeeded, as far as is known."""
        return self.known and self.exit_code == 0 and self.signal == 0


@dataclass(frozen=True, slots=True)
class TaskSpec:
    """Everything a driver needs to start a task. All variables are filled in, and all paths exist."""

    task_id: str
    name: str
    config: Mapping[str, Any]
    env: Mapping[str, str]
    user: str
    task_dir: Path
    status_file: Path
    stdout: Path
    stderr: Path
    cpu_mhz: int = 0
    cpu_share: float = 0.0
    """The task's fraction of the host's CPU."""
    memory_mb: int = 0
    ports: Sequence[PortMapping] = ()
    mounts: Sequence[tuple[Path, str, bool]] = ()
    """Volumes: the host's directory, where the task sees it, and whether it is read-only."""
    network: str = ""
    """The file of the network namespace; empty for the host's."""
    log_limits: LogConfig | None = None
    """Without limits, the task writes to `stdout` and `stderr` directly."""
    address: str = ""
    """The allocation's address on the bridge; empty in other network modes."""

    @property
    def shared_dir(self) -> Path:
        """The directory that the tasks of the allocation share."""
        return self.task_dir.parent / "alloc"


@dataclass(frozen=True, slots=True)
class TaskUsage:
    """Resource use of a task's processes: CPU seconds since the start, current bytes of memory."""

    user_seconds: float = 0.0
    system_seconds: float = 0.0
    rss_bytes: int = 0
    swap_bytes: int = 0
    counted_bytes: int | None = None
    """What counts against the limit, cached files included; None without a limit."""
    throttled_periods: int = 0
    throttled_ns: int = 0
    memory_details: tuple[tuple[str, int], ...] = ()
    """Additional memory statistics of the cgroup in bytes, keyed by the names in `ALLOCS_MEMORY_DETAILS`."""


class Driver(Protocol):
    """Runs tasks. Every method must run on the event loop, except `fingerprint` and `usages`."""

    name: str
    isolated: bool = False
    """Whether a task sees its directories as /alloc, /local and /secrets."""
    inherits_env: bool = True
    default_user: str = ""

    async def fetch(self, spec: TaskSpec) -> None:
        """Download what the task needs. Cancellable; raises DriverError."""
        del spec

    def command(self, handle: TaskHandle, spec: TaskSpec, words: Sequence[str], *, terminal: bool) -> Command:
        """Return the command that runs *words* inside a running task; raises DriverError."""
        del handle, spec, words, terminal
        raise DriverError(f"the {self.name} driver runs no commands")

    def fingerprint(self, now_text: str) -> DriverInfo:
        """Return whether the driver can run tasks here; *now_text* is RFC 3339."""

    async def start(self, spec: TaskSpec) -> TaskHandle:
        """Start a task and return its handle; raises DriverError."""

    async def wait(self, handle: TaskHandle) -> ExitResult:
        """Return how the task ended, as soon as it has and none of its processes is left. Raises no expected error."""

    def signal(self, handle: TaskHandle, number: int) -> None:
        """Send a signal to the task's main process; does nothing if it has ended."""

    def find(self, handle: TaskHandle) -> TaskHandle | None:
        """Return the current handle of a task that an earlier agent started; None if it never started."""

    def usages(self, handles: Sequence[TaskHandle]) -> dict[str, TaskUsage]:
        """Return the resource use of running tasks, by task id. May block for a moment."""


def config_of[C: msgspec.Struct](kind: type[C], spec: TaskSpec) -> C:
    """Return the task's `config`; raises DriverError that names a key that is wrong or unsafe to ignore."""
    try:
        return read_config(kind, spec.config)
    except ValueError as error:
        raise DriverError(f"config of task {spec.name!r}: {error}", recoverable=False) from error


def status_of(name: str, now_text: str, problem: str = "") -> DriverInfo:
    """Return the fingerprint of a driver that works, or that has a *problem*."""
    attributes = {} if problem else {f"driver.{name}": "true"}
    return DriverInfo(attributes, not problem, problem or "Healthy", not problem, now_text)
