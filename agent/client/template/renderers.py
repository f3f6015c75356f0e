"""Renders templates in a small pool of `renderer` processes. A process starts on demand and exits when idle."""

import asyncio
import contextlib
import os
import sys
from functools import partial
from subprocess import PIPE

import msgspec

from agent.client import commands
from agent.client.template import renderer
from agent.client.template.orders import Order, Result
from agent.client.template.turns import Turns
from telemetry.shared.compiled import compiled

PROCESSES_MAX = 2
IDLE_SECONDS = 10.0
ATTEMPTS, RETRY_SECONDS = 3, 1.0
"""Retry when a process cannot start or was killed, because the template is not at fault."""

_Answer = asyncio.Future[Result | OSError]
_Request = tuple[Order, _Answer]


class Renderers:
    """The processes of one client. Belongs to one event loop."""

    def __init__(self) -> None:
        self._turns = Turns(PROCESSES_MAX)
        self._idle: list[asyncio.Future[_Request]] = []
        """One future for each idle process, which delivers its next request."""
        self._serving: set[asyncio.Task[None]] = set()

    async def run(self, job: str, order: Order) -> Result:
        """Return the result of *order* once *job* has had its turn; raises OSError."""
        async with self._turns.take(job):
            for attempt in range(ATTEMPTS):
                await asyncio.sleep(RETRY_SECONDS * attempt)
                if isinstance(result := await self._submit(order), Result):
                    return result
        raise OSError(f"the process that renders templates does not work: {result}")

    async def _submit(self, order: Order) -> Result | OSError:
        answer: _Answer = asyncio.get_running_loop().create_future()
        if self._idle:
            self._idle.pop().set_result((order, answer))
        else:
            task = asyncio.create_task(self._serve((order, answer)), name="client-template-renderer")
            self._serving.add(task)
            task.add_done_callback(self._serving.discard)
        return await answer

    async def _serve(self, request: _Request | None) -> None:
        """Run one process until it reaches the idle timeout, fails, or its caller is cancelled."""
        env = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        try:
            async with commands.started(
                sys.executable, "-P", "-m", renderer.__name__, stdin=PIPE, stdout=PIPE, env=env, limit=1 << 20
            ) as process:
                try:
                    while request is not None:
                        request[1].add_done_callback(partial(_kill_if_cancelled, process))
                        await _exchange(process, *request)
                        if request[1].cancelled():
                            return
                        request = None  # An idle process keeps no task's data alive.
                        request = await self._next()
                finally:
                    commands.kill(process)
                    await process.communicate(b"")
        except (OSError, EOFError, ValueError) as error:
            if request is not None and not request[1].done():
                request[1].set_result(OSError("it has exited" if isinstance(error, EOFError) else str(error)))

    async def _next(self) -> _Request | None:
        coming: asyncio.Future[_Request] = asyncio.get_running_loop().create_future()
        self._idle.append(coming)
        try:
            await asyncio.wait([coming], timeout=IDLE_SECONDS)
        finally:
            with contextlib.suppress(ValueError):
                self._idle.remove(coming)
        return coming.result() if coming.done() else None


def _kill_if_cancelled(process: asyncio.subprocess.Process, answer: _Answer) -> None:
    if answer.cancelled():
        commands.kill(process)


async def _exchange(process: asyncio.subprocess.Process, order: Order, answer: _Answer) -> None:
    assert process.stdin is not None
    assert process.stdout is not None
    data = msgspec.msgpack.encode(order)
    process.stdin.write(renderer.LENGTH.pack(len(data)))
    process.stdin.write(data)
    await process.stdin.drain()
    (length,) = renderer.LENGTH.unpack(await process.stdout.readexactly(renderer.LENGTH.size))
    data = await process.stdout.readexactly(length)
    if not answer.cancelled():
        answer.set_result(msgspec.msgpack.decode(data, type=compiled(Result)))
