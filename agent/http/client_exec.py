"""Runs a command inside a task, over a WebSocket: /v1/client/allocation/:id/exec. Source: Nomad's API, "Exec Allocation"."""

import asyncio
import contextlib
import os
import termios
from collections.abc import Callable
from subprocess import PIPE
from typing import Any

import aiohttp
import msgspec
from aiohttp import web

from agent.client import commands
from agent.errors import OutriderError, RequestRefused
from agent.http.access import on_alloc
from agent.http.api import AgentApi
from agent.http.failures import id_in_path
from agent.http.query import boolean
from agent.http.relay import relay_socket
from agent.http.reply import Reply, get
from agent.model.base import AllocID
from telemetry.shared.compiled import compiled

LAST_OUTPUT_SECONDS = 1.0
"""How long a terminal's output is read after its command has ended; a background process may keep it open."""


class _Input(msgspec.Struct):
    data: bytes = b""
    close: bool = False


class _Frame(msgspec.Struct):
    stdin: _Input | None = None
    tty_size: dict[str, int] | None = None


async def execute(api: AgentApi, request: web.Request) -> Reply:
    """Connect the caller with a command in a task, on the agent that runs it."""
    alloc_id, terminal = AllocID(id_in_path(request, "alloc")), boolean(request.query, "tty")
    socket = web.WebSocketResponse(heartbeat=30.0)
    try:
        words = msgspec.json.decode(request.query.get("command", ""), type=list[str])
    except msgspec.MsgspecError, UnicodeDecodeError:
        words = []
    if not words or not socket.can_prepare(request):
        raise RequestRefused('exec needs a WebSocket, and a command such as ["ls", "-l"]', 400)
    await socket.prepare(request)
    try:
        if (tasks := api.alloc_tasks(alloc_id)) is None:
            await relay_socket(api, request, alloc_id, socket)
        elif not api.allows_exec:
            await socket.close(
                code=aiohttp.WSCloseCode.POLICY_VIOLATION, message=b"this client has disable_remote_exec"
            )
        else:
            command, options = await tasks.command(request.query.get("task", ""), words, terminal=terminal)
            code = await (_on_terminal if terminal else _on_pipes)(socket, command, options)
            await socket.send_json({"exited": True, "result": {"exit_code": 128 - code if code < 0 else code}})
    except (OutriderError, OSError, ValueError) as error:
        await socket.close(code=aiohttp.WSCloseCode.INTERNAL_ERROR, message=str(error).encode("ascii", "replace")[:120])
    await socket.close()
    return Reply(b"", socket=socket)


async def _on_pipes(socket: web.WebSocketResponse, command: list[str], options: dict[str, Any]) -> int:
    async with commands.started(*command, stdin=PIPE, stdout=PIPE, stderr=PIPE, **options) as process:
        assert process.stdin and process.stdout and process.stderr  # noqa: PT018 - for the types
        feeding = asyncio.create_task(_feed(socket, process, process.stdin, lambda _: None), name="exec-input")
        try:
            await asyncio.gather(_show(socket, "stdout", process.stdout), _show(socket, "stderr", process.stderr))
            return await process.wait()
        finally:
            feeding.cancel()


async def _on_terminal(socket: web.WebSocketResponse, command: list[str], options: dict[str, Any]) -> int:
    loop, reader = asyncio.get_running_loop(), asyncio.StreamReader()
    outer, inner = os.openpty()
    async with contextlib.AsyncExitStack() as stack:
        with os.fdopen(inner, "rb", 0):
            reading, _ = await loop.connect_read_pipe(
                lambda: asyncio.StreamReaderProtocol(reader), os.fdopen(outer, "rb", 0)
            )
            stack.callback(reading.close)
            writing, flow = await loop.connect_write_pipe(
                asyncio.streams.FlowControlMixin, os.fdopen(os.dup(outer), "wb", 0)
            )
            stack.callback(writing.close)
            streams = dict.fromkeys(("stdin", "stdout", "stderr"), inner)
            # setsid makes it the controlling terminal, so that Ctrl-C works.
            process = await stack.enter_async_context(
                commands.started("setsid", "--ctty", "--wait", *command, **streams, **options)
            )
        writer = asyncio.StreamWriter(writing, flow, None, loop)
        feeding = asyncio.create_task(
            _feed(socket, process, writer, lambda size: termios.tcsetwinsize(writing.get_extra_info("pipe"), size)),
            name="exec-input",
        )
        showing = asyncio.create_task(_show(socket, "stdout", reader), name="exec-output")
        stack.callback(feeding.cancel)
        stack.callback(showing.cancel)
        code = await process.wait()
        await asyncio.wait([showing], timeout=LAST_OUTPUT_SECONDS)
        return code


async def _feed(
    socket: web.WebSocketResponse,
    process: asyncio.subprocess.Process,
    writer: asyncio.StreamWriter,
    resize: Callable[[tuple[int, int]], None],
) -> None:
    """Pass on what the caller sends, and end the command when the caller leaves."""
    async for message in socket:
        with contextlib.suppress(OSError, TypeError, ValueError, OverflowError, termios.error):
            frame = msgspec.json.decode(message.data, type=compiled(_Frame))
            if frame.tty_size is not None:
                resize((frame.tty_size.get("height", 0), frame.tty_size.get("width", 0)))
            if frame.stdin is not None:
                writer.write(frame.stdin.data)
                await writer.drain()
                if frame.stdin.close:
                    writer.close()
    commands.kill(process)


async def _show(socket: web.WebSocketResponse, name: str, reader: asyncio.StreamReader) -> None:
    with contextlib.suppress(OSError):  # a terminal ends with EIO
        while data := await reader.read(1 << 16):
            await socket.send_str(msgspec.json.encode({name: {"data": data}}).decode())


ROUTES = (get("/v1/client/allocation/{alloc_id}/exec", execute, on_alloc("alloc-exec")),)
