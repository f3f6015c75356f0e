"""Forwards a request about an allocation to the agent that runs it, and returns the answer.

Nomad's servers use the connections that clients keep open. Here the client's HTTP address is asked, which Nomad's
command line also tries first. With TLS, the agent shows its certificate, and the other agent's must be from the same
CA.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
from aiohttp import web
from yarl import URL

from agent.errors import RequestRefused, Unreachable
from agent.http.api import AgentApi
from agent.http.decode import read_body
from agent.http.query import CALL_TIMEOUT_SECONDS, region_of, token_of
from agent.http.reply import Reply
from agent.model.alloc import Allocation
from agent.model.base import AllocID, NodeID
from agent.model.node import Node
from agent.rpc.methods import ALLOC_GET_ALLOC, NODE_GET_NODE, AllocSpecificRequest, NodeSpecificRequest
from agent.tls import system

RELAYED = "X-Outrider-Relayed"
"""Marks a forwarded request. Its receiver answers or refuses, and never forwards it again."""

CONNECT_SECONDS = 5.0
SILENCE_SECONDS = 60.0
"""How long the other agent may be silent. While a file is followed, an empty frame comes every 10 s."""

_KEPT = ("X-Content-Type-Options",)


async def relay(api: AgentApi, request: web.Request, alloc_id: AllocID) -> Reply:
    """Return the answer of the agent that runs *alloc_id*; raises RequestRefused when there is none, or Unreachable."""
    return await _forward(api, request, await _node_of(api, request, alloc_id))


async def relay_to_node(api: AgentApi, request: web.Request, node_id: str) -> Reply:
    """Return the answer of a node's agent; raises as `relay`."""
    if not node_id or RELAYED in request.headers:
        raise RequestRefused("No local Node and node_id not provided", 400)
    return await _forward(api, request, await _node(api, request, node_id, "agent"))


async def relay_socket(api: AgentApi, request: web.Request, alloc_id: AllocID, near: web.WebSocketResponse) -> None:
    """Connect *near* with the agent that runs *alloc_id* until one of them closes; raises as `relay`."""
    node = await _node_of(api, request, alloc_id)
    try:
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_SECONDS)) as session,
            session.ws_connect(
                _url(request, node),
                ssl=api.relay_tls or system.context(),
                headers={RELAYED: "true", "X-Nomad-Token": token_of(request)},
            ) as far,
        ):
            onward = asyncio.create_task(_pass_on(near, far), name="relay-socket")
            try:
                await _pass_on(far, near)
            finally:
                onward.cancel()
    except aiohttp.ClientError as error:
        raise Unreachable(f"client {node.name} at {node.http_addr}: {error}") from error


async def _pass_on(source: Any, target: Any) -> None:
    with contextlib.suppress(OSError):
        while (message := await source.receive()).type in {aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.BINARY}:
            await (target.send_str if isinstance(message.data, str) else target.send_bytes)(message.data)
        code = (
            message.data if message.type is aiohttp.WSMsgType.CLOSE and message.data else aiohttp.WSCloseCode.GOING_AWAY
        )
        await target.close(code=code, message=(message.extra or "").encode())


async def alloc_elsewhere(api: AgentApi, request: web.Request, alloc_id: AllocID) -> Allocation:
    """Return at least the namespace and node of an allocation that this agent does not run; raises as `relay`."""
    unknown = RequestRefused(f'Unknown allocation "{alloc_id}"', 404)
    if RELAYED in request.headers:
        raise unknown
    asked = AllocSpecificRequest(region=region_of(api, request), alloc_id=alloc_id, to_reach=True)
    alloc = (await api.caller.call(ALLOC_GET_ALLOC, asked, CALL_TIMEOUT_SECONDS)).alloc
    if alloc is None:
        raise unknown
    return alloc


async def _node_of(api: AgentApi, request: web.Request, alloc_id: AllocID) -> Node:
    return await _node(api, request, (await alloc_elsewhere(api, request, alloc_id)).node_id, alloc_id)


async def _node(api: AgentApi, request: web.Request, node_id: str, to_reach: str) -> Node:
    about = NodeSpecificRequest(region=region_of(api, request), node_id=NodeID(node_id), to_reach=to_reach)
    node = (await api.caller.call(NODE_GET_NODE, about, CALL_TIMEOUT_SECONDS)).node
    if node is None or not node.http_addr:
        raise RequestRefused(f"No path to node {node_id}", 404)
    return node


def _url(request: web.Request, node: Node) -> URL:
    scheme = "https" if node.tls_enabled else "http"
    return URL(f"{scheme}://{node.http_addr}{request.rel_url.raw_path_qs}", encoded=True)


async def _forward(api: AgentApi, request: web.Request, node: Node) -> Reply:
    body = await read_body(request) if request.can_read_body else None
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_SECONDS, sock_read=SILENCE_SECONDS)
    session = aiohttp.ClientSession(timeout=timeout, auto_decompress=False)
    try:
        answer = await session.request(
            request.method,
            _url(request, node),
            data=body,
            ssl=api.relay_tls or system.context(),
            allow_redirects=False,
            headers={RELAYED: "true", "X-Nomad-Token": token_of(request), "Accept-Encoding": "identity"},
        )
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        await session.close()
        raise Unreachable(f"client {node.name} at {node.http_addr}: {error or type(error).__name__}") from error
    except BaseException:
        await session.close()
        raise
    headers = {name: answer.headers[name] for name in _KEPT if name in answer.headers}
    content_type = answer.headers.get("Content-Type", "")
    return Reply(b"", answer.status, content_type, headers, parts=_parts(session, answer))


async def _parts(session: aiohttp.ClientSession, answer: aiohttp.ClientResponse) -> AsyncIterator[bytes]:
    try:
        async for data in answer.content.iter_any():
            yield data
    finally:
        answer.close()
        await session.close()
