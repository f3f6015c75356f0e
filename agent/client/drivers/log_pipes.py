"""Starts and ends the process that writes a task's logs (`log_writer`).

The writer has its own session and outlives the agent, as the task does. Its standard input is a named pipe beside the
status file. A restarted agent uses this pipe to ask the writer to finish, and to detect its exit.
"""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
import threading
import weakref
from pathlib import Path

from agent.client.drivers.base import TaskSpec
from agent.client.drivers.log_writer import open_log
from agent.model.job import LogConfig

FINISH_SECONDS = 10.0
"""The writer has at most the contents of two pipes left, so only a disk that hangs takes this long."""

_STARTER = (sys.executable, "-EsSB", str(Path(__file__).with_name("log_starter.py")))


class _Starter:
    """A running `log_starter`, which ends with this object."""

    def __init__(self) -> None:
        self._socket, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        env = {name: os.environ[name] for name in ("LD_LIBRARY_PATH",) if name in os.environ}
        with theirs:
            process = subprocess.Popen(
                _STARTER, stdin=theirs.fileno(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd="/", env=env,
                start_new_session=True,
            )  # fmt: skip
        weakref.finalize(self, _end, self._socket, process)

    def starts(self, message: bytes, pipes: list[int]) -> bool:
        """Ask the starter for a writer; return False if the starter has exited."""
        with contextlib.suppress(ConnectionError):
            socket.send_fds(self._socket, [message], pipes)
            return bool(self._socket.recv(1))
        return False


def _end(channel: socket.socket, process: subprocess.Popen[bytes]) -> None:
    channel.close()
    process.kill()
    process.wait()


class LogPipes:
    """The log writers of one driver's tasks."""

    def __init__(self) -> None:
        self._starter: _Starter | None = None
        self._starting = threading.Lock()

    def start(self, spec: TaskSpec, limits: LogConfig, stack: contextlib.ExitStack) -> tuple[int, int]:
        """Start a writer, and return the task's stdout and stderr, which *stack* closes. Blocks; raises OSError."""
        control = _control_file(spec.status_file)
        control.unlink(missing_ok=True)
        os.mkfifo(control, 0o600)
        stack.callback(os.close, requests := os.open(control, os.O_RDWR))
        (out_source, out), (err_source, err) = (_pipe(log, stack) for log in (spec.stdout, spec.stderr))
        sizes = (max(1, limits.max_file_size_mb) << 20, max(1, limits.max_files))
        words = map(str, (control, spec.stdout.parent.absolute(), *sizes, spec.stdout.name, spec.stderr.name))
        order = os.fsencode("\0".join(words)), [requests, out_source, err_source]
        with self._starting:
            if self._starter is None or not self._starter.starts(*order):
                self._starter = _Starter()
                if not self._starter.starts(*order):
                    raise OSError("the log writer cannot be started")
        return out, err

    async def finish(self, status_file: Path) -> None:
        """Return once all output of an ended task is in its files; raises TimeoutError."""
        control = _control_file(status_file)
        try:
            async with asyncio.timeout(FINISH_SECONDS):
                with contextlib.suppress(OSError):  # the task had no writer, or the writer has ended
                    await _ask_to_finish(control)
        finally:
            control.unlink(missing_ok=True)


async def readable(descriptor: int) -> None:
    """Return once *descriptor* can be read, or its other end is closed."""
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_reader(descriptor, ended.set)
    try:
        await ended.wait()
    finally:
        loop.remove_reader(descriptor)


async def _ask_to_finish(control: Path) -> None:
    descriptor = os.open(control, os.O_WRONLY | os.O_NONBLOCK)
    try:
        os.write(descriptor, b"\n")
        await readable(descriptor)
    finally:
        os.close(descriptor)


def _control_file(status_file: Path) -> Path:
    return Path(f"{status_file}.logs").absolute()


def _pipe(log: Path, stack: contextlib.ExitStack) -> tuple[int, int]:
    # The log exists before the task starts, and a log that cannot be opened fails the start.
    os.close(open_log(str(log)))
    source, sink = os.pipe()
    stack.callback(os.close, source)
    stack.callback(os.close, sink)
    os.fchmod(sink, 0o622)  # a task of any user may open /dev/stdout
    return source, sink
