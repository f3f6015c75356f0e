"""Refuses unsupported requests and warns about ignored fields, using the tables in `agent.compatibility`."""

import asyncio
import re
from dataclasses import replace
from functools import lru_cache

import msgspec
from aiohttp import web

from agent.compatibility.review import Review
from agent.compatibility.routes import ROUTES
from agent.compatibility.statuses import Names
from agent.errors import RequestRefused
from agent.http.decode import RESPELT, read_body
from agent.http.reply import JSON, Reply
from agent.model.limits import listed

WARNING_HEADER = "X-Outrider-Warning"

REVIEWED_IN_LOOP_BYTES_MAX = 64 * 1024
"""A larger body is reviewed in a thread: it takes milliseconds, in which no heartbeat is answered."""


@lru_cache(maxsize=512)
def entry_of(method: str, path: str, operation: str = "") -> Names | None:
    """Return the statuses for a route's *path* in aiohttp's notation; *operation* is the value of `{operation}`."""
    general = re.sub(r"\{(\w+)[^}]*\}", lambda part: operation if part[1] == "operation" else ":id", path)
    return ROUTES.get(f"{'PUT' if method == 'POST' else method} {general}")


async def reviewed(path: str, request: web.Request) -> list[str]:
    """Return the warnings about a request for the route *path*; raises RequestRefused before anything is done."""
    route, review = entry_of(request.method, path, request.match_info.get("operation", "")), Review()
    if route is None:
        return []
    review.query(route, request.query)
    if route.body:
        body = await read_body(request)
        is_small = len(body) <= REVIEWED_IN_LOOP_BYTES_MAX
        respelt = _of_body(review, route, body) if is_small else await asyncio.to_thread(_of_body, review, route, body)
        if respelt:
            request[RESPELT] = respelt
    if review.refusals:
        raise RequestRefused("\n".join(sorted(review.refusals)), 501)
    return sorted(review.warnings)


def _of_body(review: Review, route: Names, body: bytes) -> bytes:
    """Review *body*, and return it if the spelling of a field was corrected."""
    try:
        document = msgspec.json.decode(body)
        review.body(route.body, document)
        return msgspec.json.encode(document) if review.is_respelt else b""
    except msgspec.MsgspecError, RecursionError, UnicodeError, OverflowError:
        return b""  # the handler says what is wrong with it


def with_warnings(reply: Reply, warnings: list[str]) -> Reply:
    """Return *reply* with *warnings* in a header, and also in its `Warnings`, which Nomad's commands print."""
    reply = replace(reply, headers={**reply.headers, WARNING_HEADER: ". ".join(warnings)})
    if reply.content_type != JSON or not reply.body.startswith(b"{") or b'"Warnings":' not in reply.body:
        return reply
    body = msgspec.json.decode(reply.body)
    if "Warnings" in body:
        body["Warnings"] = listed([*body["Warnings"].split("\n* ")[1:], *warnings])
    return replace(reply, body=msgspec.json.encode(body))
