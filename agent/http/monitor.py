"""The agent's log as a stream: /v1/agent/monitor. It has the lines of the agent's own `log_level` and above."""

import asyncio
import logging
from collections import deque
from collections.abc import AsyncIterator

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import on_agent
from agent.http.api import AgentApi
from agent.http.query import boolean
from agent.http.relay import RELAYED, relay_to_node
from agent.http.reply import JSON, TEXT, Reply, get
from agent.shared import logs

LINES_MAX = 512
"""The lines buffered per reader. A slow reader loses the oldest."""

PACE_SECONDS = 0.25


class _Lines(logging.Handler):
    def __init__(self, level: int) -> None:
        super().__init__(level)
        self.lines: deque[str] = deque(maxlen=LINES_MAX)

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(f"{self.format(record).lstrip()}\n")


async def monitor(api: AgentApi, request: web.Request) -> Reply:
    """Stream log lines until the reader disconnects. `?node_id=` selects a client's log."""
    if request.query.get("server_id"):
        raise RequestRefused("server_id is not supported by this version of Outrider; ask that server's address", 501)
    if request.query.get("node_id") and RELAYED not in request.headers:
        return await relay_to_node(api, request, request.query["node_id"])
    level = (request.query.get("log_level") or "INFO").upper()
    if level not in logs.LEVELS:
        raise RequestRefused(f"Unknown log level: {level}; there are {', '.join(logs.LEVELS)}", 400)
    handler, plain = _Lines(logs.LEVELS[level]), boolean(request.query, "plain")
    handler.setFormatter(logs.formatter(as_json=boolean(request.query, "log_json")))
    return Reply(b"", content_type=TEXT if plain else JSON, parts=_parts(handler, plain=plain))


async def _parts(handler: _Lines, *, plain: bool) -> AsyncIterator[bytes]:
    logging.getLogger().addHandler(handler)
    try:
        yield b"\n"  # the headers go out with the first bytes
        while True:
            data = "".join(handler.lines.popleft() for _ in range(len(handler.lines))).encode(errors="replace")
            yield data if plain else msgspec.json.encode({"Data": data} if data else {}) + b"\n"
            await asyncio.sleep(PACE_SECONDS)
    finally:
        logging.getLogger().removeHandler(handler)


ROUTES = (get("/v1/agent/monitor", monitor, on_agent("agent", "read")),)
