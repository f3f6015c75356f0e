"""Detached processes that outlive the command that started them, and the state file that tracks them.

PIDs are reused, so each process's start time is saved with its PID and verified before sending a signal.
"""

import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from pathlib import Path

import msgspec
import psutil

from telemetry.shared.clock import Clock
from telemetry.shared.whole_files import File, Way, write_files

TERM_SECONDS = 8.0
"""How long a process may take to end after SIGTERM before it is killed."""
KILL_SECONDS = 5.0
POLL_SECONDS = 0.05
_START_TOLERANCE_SECONDS = 2.0
"""Start times derive from the boot time, which shifts with the wall clock. No PID is reused this quickly."""
_AGENT_VARIABLES = "OUTRIDER_AGENT_"
"""Agents read these variables as flags. They are not inherited, or the user's shell would affect every agent."""

Sleep = Callable[[float], object]
"""A sleep function. It is injected, so that tests need not wait."""


class Running(Enum):
    """The state of a tracked process. The value is shown to the user."""

    RUNNING = "running"
    PAUSED = "paused"
    DEAD = "dead"


class Started(msgspec.Struct, frozen=True):
    """The data needed to find, show and restart a process.

    `started` is its start time in Unix seconds, as the system reports it. `environment` has the variables that were
    added to the inherited environment.
    """

    name: str
    command: tuple[str, ...]
    log: str
    pid: int
    started: float
    environment: dict[str, str] = {}


class ProcessTable:
    """The processes of one folder. Each runs detached, has a log, and is tracked in *folder*/state.json.

    Only the holder of the folder's lock may write. All state is in the file, except the handles of this command's
    children, which it must reap.
    """

    def __init__(self, folder: Path, clock: Clock, sleep: Sleep) -> None:
        self._folder = folder
        self._clock = clock
        self._sleep = sleep
        self._children: dict[int, subprocess.Popen[bytes]] = {}
        self._started = {process.name: process for process in _read_state(folder)}

    @property
    def names(self) -> tuple[str, ...]:
        """The remembered processes in the order of their first start."""
        return tuple(self._started)

    def get(self, name: str) -> Started:
        """Return the record of *name*; raises KeyError if it was never started."""
        return self._started[name]

    def start(self, name: str, command: Iterable[str], environment: Mapping[str, str] | None = None) -> Started:
        """Start *command* in a new session, append its output to logs/*name*.log, and track it."""
        log = self._folder / "logs" / f"{name}.log"
        log.parent.mkdir(parents=True, exist_ok=True)
        arguments, added = tuple(command), dict(environment or {})
        with log.open("ab") as output:
            child = subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                env={key: value for key, value in os.environ.items() if not key.startswith(_AGENT_VARIABLES)} | added,
            )
        self._children[child.pid] = child
        try:
            born = psutil.Process(child.pid).create_time()
        except psutil.NoSuchProcess:
            born = self._clock.wall()
        started = Started(name, arguments, str(log), child.pid, born, added)
        self._started[name] = started
        self._write_state()
        return started

    def restart(self, name: str, command: Iterable[str] | None = None) -> Started:
        """Restart *name* with its saved environment, and with *command* or else its saved command."""
        self.stop([name])
        before = self.get(name)
        return self.start(name, command or before.command, before.environment)

    def state(self, name: str) -> Running:
        """Return the state of *name*. A zombie counts as dead."""
        process = self._find(name)
        if process is None:
            return Running.DEAD
        try:
            status = process.status()
        except psutil.NoSuchProcess:
            return Running.DEAD
        if status in {psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD}:
            return Running.DEAD
        return Running.PAUSED if status == psutil.STATUS_STOPPED else Running.RUNNING

    def signal(self, name: str, number: signal.Signals) -> bool:
        """Send a signal to *name* and tell whether it was alive to receive it."""
        process = self._find(name)
        if process is None:
            return False
        try:
            process.send_signal(number)
        except psutil.NoSuchProcess:
            return False
        return True

    def stop(self, names: Iterable[str]) -> None:
        """End the processes: SIGTERM to all at once, SIGKILL to those alive after `TERM_SECONDS`."""
        wanted = [name for name in names if self.state(name) is not Running.DEAD]
        for name in wanted:
            self.signal(name, signal.SIGTERM)
            # A paused process handles SIGTERM only after it resumes.
            self.signal(name, signal.SIGCONT)
        for name in self._wait_dead(wanted, TERM_SECONDS):
            self.signal(name, signal.SIGKILL)
        self._wait_dead(wanted, KILL_SECONDS)

    def forget(self) -> None:
        """Forget every process and delete the state file."""
        self._started.clear()
        (self._folder / "state.json").unlink(missing_ok=True)

    def last_lines(self, name: str, count: int) -> list[str]:
        """Return the last *count* lines of the log of *name*."""
        try:
            text = Path(self.get(name).log).read_text(encoding="utf-8", errors="replace")
        except FileNotFoundError:
            return []
        return text.splitlines()[-count:]

    def exit_status(self, name: str) -> int | None:
        """Return the exit status of *name*, negative for a signal; None if it is running or is not our child."""
        child = self._children.get(self.get(name).pid)
        return None if child is None else child.poll()

    def _wait_dead(self, names: Iterable[str], seconds: float) -> list[str]:
        """Wait until all *names* are dead, at most *seconds*, and return those still alive."""
        deadline = self._clock.monotonic() + seconds
        alive = list(names)
        while alive := [name for name in alive if self.state(name) is not Running.DEAD]:
            if self._clock.monotonic() >= deadline:
                break
            self._sleep(POLL_SECONDS)
        return alive

    def _find(self, name: str) -> psutil.Process | None:
        """Return the process for *name*; None if it has exited or its PID was reused."""
        started = self._started.get(name)
        if started is None:
            return None
        child = self._children.get(started.pid)
        if child is not None and child.poll() is not None:
            return None
        try:
            process = psutil.Process(started.pid)
            is_same = abs(process.create_time() - started.started) <= _START_TOLERANCE_SECONDS
        except psutil.NoSuchProcess:
            return None
        return process if is_same else None

    def _write_state(self) -> None:
        """Replace the state file atomically, so that a killed command cannot leave a partial file."""
        text = msgspec.json.format(msgspec.json.encode(list(self._started.values()))) + b"\n"
        # The variables of a process can hold a token.
        write_files([File(self._folder / "state.json", text, Way.REPLACE, 0o600)])


def _read_state(folder: Path) -> list[Started]:
    """Return the saved processes; empty if the state file is missing or invalid."""
    try:
        return msgspec.json.decode((folder / "state.json").read_bytes(), type=list[Started])
    except FileNotFoundError, msgspec.MsgspecError, UnicodeDecodeError:
        return []
