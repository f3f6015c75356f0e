"""Runs short commands for the client, such as git, ip, or a template's script."""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import AsyncIterator
from subprocess import DEVNULL, PIPE
from typing import Any

_MESSAGE_BYTES = 500


@contextlib.asynccontextmanager
async def started(*command: str, **options: Any) -> AsyncIterator[asyncio.subprocess.Process]:
    """Start *command* in its own session, and kill it if it still runs at the end; raises OSError."""
    process = await asyncio.create_subprocess_exec(*command, start_new_session=True, **options)
    try:
        yield process
    finally:
        kill(process)


def kill(process: asyncio.subprocess.Process) -> None:
    """Kill a process from `started` with its group, if it still runs."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


async def run(*command: str, **options: Any) -> None:
    """Run *command*; raises OSError with the end of its stderr unless it succeeds."""
    async with started(*command, stdin=DEVNULL, stdout=DEVNULL, stderr=PIPE, **options) as process:
        stderr = b""
        while process.stderr is not None and (part := await process.stderr.read(1 << 16)):
            stderr = (stderr + part)[-_MESSAGE_BYTES:]
        if code := await process.wait():
            raise OSError(f"{command[0]} ended with exit code {code}: {stderr.decode(errors='replace').strip()}")


def succeeds(*command: str) -> bool:
    """Return whether *command* works on this host; blocks."""
    try:
        return subprocess.run(command, stdin=DEVNULL, capture_output=True, timeout=10, check=False).returncode == 0
    except OSError, subprocess.TimeoutExpired:
        return False
