"""Files and logs of allocations: /v1/client/fs/:what/:alloc_id, from the client that has them.

Any agent can be asked: it forwards the request to the agent that runs the allocation.
Source: Nomad, command/agent/fs_endpoint.go; bodies recorded from Nomad 2.0.5.
"""

import asyncio
import base64
from collections.abc import AsyncIterator, Callable
from typing import Any

import msgspec
from aiohttp import web

from agent.client.alloc_files import PART_BYTES, AllocFiles, TaskOutput
from agent.errors import RequestRefused
from agent.http.access import on_alloc
from agent.http.api import AgentApi
from agent.http.failures import id_in_path
from agent.http.query import boolean
from agent.http.relay import relay
from agent.http.reply import JSON, TEXT, Handler, Reply, get, json_reply
from agent.model.base import AllocID

LOOK_SECONDS = 0.25
"""The polling interval for a followed file."""

HEARTBEAT_LOOKS = 40
"""After this many checks without news, send an empty frame, so that the reader knows that the connection works."""

OFFSET_MAX = 2**63 - 1

# A browser must not treat a task's output as a page of this agent.
_AS_IT_IS = {"X-Content-Type-Options": "nosniff"}

Read = Callable[[], tuple[str, int, bytes]]
"""Returns the file, the offset after the data, and the data; no data if there is no more yet."""


def on_files(answer: Callable[[AllocFiles, web.Request], Reply]) -> Handler:
    """Return a handler that calls *answer* with the files of the allocation in the path, on the agent that has them."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        alloc_id = AllocID(id_in_path(request, "alloc"))
        files = api.alloc_files(alloc_id)
        if files is None:
            return await relay(api, request, alloc_id)
        return await asyncio.to_thread(answer, files, request)

    return handler


def listed(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with a directory listing."""
    return json_reply(files.list(request.query.get("path") or "/"))


def stated(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with one file's metadata."""
    return json_reply(files.stat(_path(request)))


def whole(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with a file, up to its current length."""
    path = _path(request)
    return _plain(_limited(files, path, 0, files.size(path)))


def part(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with `limit` bytes from `offset`. A limit of -1, which `alloc fs -tail` sends, reads to the end."""
    path = _path(request)
    if not request.query.get("limit"):
        raise RequestRefused("limit parameter required", 400)
    offset, limit = (
        _number(request, "offset"),
        OFFSET_MAX if request.query["limit"] == "-1" else _number(request, "limit"),
    )
    return _plain(_limited(files, path, offset, min(limit, max(files.size(path) - offset, 0))))


def streamed(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with a file from an offset on, then with what is appended."""
    path, offset = _path(request), _number(request, "offset")
    try:
        size = files.size(path)
    except RequestRefused as error:
        raise RequestRefused(str(error), 400 if error.status == 404 else error.status) from None
    at = max(size - offset, 0) if _from_end(request) else offset

    def read() -> tuple[str, int, bytes]:
        nonlocal at
        if files.size(path) < at:
            at = 0  # it was emptied and starts again
        data = files.read(path, at)
        at += len(data)
        return path, at, data

    return _followed(request, read, follow="follow" not in request.query or boolean(request.query, "follow", bare=True))


def logged(files: AllocFiles, request: web.Request) -> Reply:
    """Answer with a task's stdout or stderr, and with `follow` also with new output."""
    task = request.query.get("task", "")
    if not task:
        raise RequestRefused("must provide task name", 400)
    output = files.logs(task, request.query.get("type", ""))
    output.begin(_number(request, "offset"), from_end=_from_end(request))
    return _followed(request, lambda: _next(output), follow=boolean(request.query, "follow", bare=True))


def _next(output: TaskOutput) -> tuple[str, int, bytes]:
    data = output.read()
    return output.file, output.offset, data


def _followed(request: web.Request, read: Read, *, follow: bool) -> Reply:
    """Stream what *read* returns, plain or in Nomad's frames. With *follow*, wait for more at the end."""
    plain = boolean(request.query, "plain", bare=True)
    parts = _pieces(read, _unframed if plain else _frame, follow=follow)
    return _plain(parts) if plain else Reply(b"", content_type=JSON, parts=parts)


async def _pieces(read: Read, shown: Callable[[str, int, bytes], bytes], *, follow: bool) -> AsyncIterator[bytes]:
    quiet = 0
    # Send an empty part to flush the headers. Otherwise a reader would wait for them until the task prints something.
    yield shown("", 0, b"")
    while True:
        file, offset, data = await asyncio.to_thread(read)
        if data:
            quiet = 0
            yield shown(file, offset, data)
        elif not follow:
            return
        else:
            quiet += 1
            if quiet % HEARTBEAT_LOOKS == 0:
                yield shown("", 0, b"")
            await asyncio.sleep(LOOK_SECONDS)


def _unframed(_file: str, _offset: int, data: bytes) -> bytes:
    return data


def _frame(file: str, offset: int, data: bytes) -> bytes:
    """Return a frame of a stream. An empty one shows that the connection works."""
    frame: dict[str, Any] = {"File": file, "Offset": offset, "Data": base64.b64encode(data).decode()} if data else {}
    return msgspec.json.encode(frame)


async def _limited(files: AllocFiles, path: str, offset: int, limit: int) -> AsyncIterator[bytes]:
    while limit > 0:
        data = await asyncio.to_thread(files.read, path, offset, min(limit, PART_BYTES))
        if not data:
            return
        yield data
        offset, limit = offset + len(data), limit - len(data)


def _plain(parts: AsyncIterator[bytes]) -> Reply:
    return Reply(b"", content_type=TEXT, headers=_AS_IT_IS, parts=parts)


def _path(request: web.Request) -> str:
    path = request.query.get("path", "")
    if not path:
        raise RequestRefused("must provide a file name", 400)
    return path


def _from_end(request: web.Request) -> bool:
    origin = request.query.get("origin") or "start"
    if origin not in {"start", "end"}:
        raise RequestRefused("origin must be start or end", 400)
    return origin == "end"


def _number(request: web.Request, name: str) -> int:
    text = request.query.get(name) or "0"
    if not (text.isascii() and text.isdigit() and len(text) <= 19 and int(text) <= OFFSET_MAX):
        raise RequestRefused(f"error parsing {name}: {text!r} is no whole number from 0 on", 400)
    return int(text)


ROUTES = (
    get("/v1/client/fs/ls/{alloc_id}", on_files(listed), on_alloc("read-fs")),
    get("/v1/client/fs/stat/{alloc_id}", on_files(stated), on_alloc("read-fs")),
    get("/v1/client/fs/cat/{alloc_id}", on_files(whole), on_alloc("read-fs")),
    get("/v1/client/fs/readat/{alloc_id}", on_files(part), on_alloc("read-fs")),
    get("/v1/client/fs/stream/{alloc_id}", on_files(streamed), on_alloc("read-fs")),
    get("/v1/client/fs/logs/{alloc_id}", on_files(logged), on_alloc("read-logs")),
)
