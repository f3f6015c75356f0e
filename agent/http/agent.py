"""The agent itself and its gossip: /v1/agent/self, /members, /join, /keyring and more, and /v1/regions."""

from dataclasses import asdict

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import nothing, on_agent
from agent.http.api import AgentApi, GossipApi
from agent.http.decode import decode_body, read_body
from agent.http.failures import INVALID_METHOD
from agent.http.query import boolean
from agent.http.reply import Reply, Route, get, json_reply, write


async def self_info(api: AgentApi, _request: web.Request) -> Reply:
    """Answer with the agent's configuration, member and statistics."""
    return json_reply(api.self_info())


async def members(api: AgentApi, _request: web.Request) -> Reply:
    """Answer with the servers that gossip knows."""
    return json_reply(await api.members())


async def health(api: AgentApi, request: web.Request) -> Reply:
    """Answer 200 if server and client are healthy, else 500. `?type=server` or `client` asks for one of them."""
    wanted = request.query.getall("type", [])
    found = await api.health()
    body = {
        name: asdict(check)
        for name, check in (("server", found.server), ("client", found.client))
        if check is not None and (not wanted or name in wanted)
    }
    return json_reply(body, 200 if all(check["ok"] for check in body.values()) else 500)


async def servers(api: AgentApi, _request: web.Request) -> Reply:
    """Answer with the servers that a client knows. A server has no such list and answers 501, as Nomad does."""
    if not api.is_client:
        raise RequestRefused(INVALID_METHOD, 501)
    return json_reply(sorted(api.known_servers()))


async def regions(api: AgentApi, _request: web.Request) -> Reply:
    """Answer with the regions of which servers are known."""
    return json_reply(await api.regions())


async def join(api: AgentApi, request: web.Request) -> Reply:
    """Join other servers by their gossip addresses. The answer has the number joined, and the errors if none was."""
    gossip = _gossip(api)
    addresses = [address for address in request.query.getall("address", []) if address]
    if not addresses:
        raise RequestRefused("missing address to join", 400)
    joined, errors = await gossip.join(addresses[:JOIN_MAX])
    return json_reply({"error": "; ".join(errors) if not joined else "", "num_joined": joined})


async def force_leave(api: AgentApi, request: web.Request) -> Reply:
    """Mark a failed server as left, and with `?prune` remove it from the list. An unknown name is ignored."""
    gossip = _gossip(api)
    node = request.query.get("node", "")
    if not node:
        raise RequestRefused("missing node to force leave", 400)
    gossip.force_leave(node, prune=boolean(request.query, "prune", bare=True))
    return Reply(b"", content_type="")


async def keyring(api: AgentApi, request: web.Request) -> Reply:
    """List the keys that encrypt gossip, or install, use or remove one, on all live servers."""
    gossip = _gossip(api)
    operation = request.match_info["operation"]
    if operation not in _KEYRING:
        raise RequestRefused("resource not found", 404)
    key = ""
    if operation != "list":
        if request.method == "GET":
            raise RequestRefused(INVALID_METHOD, 405)
        key = decode_body(await read_body(request), KeyBody).key
    answers = await gossip.keyring(operation, key)
    if answers.messages:
        reasons = "; ".join(f"{name}: {message}" for name, message in sorted(answers.messages.items()))
        raise RequestRefused(f"{len(answers.messages)}/{answers.asked} servers reported failure: {reasons}", 500)
    return json_reply(answers.body())


def _gossip(api: AgentApi) -> GossipApi:
    """Return the agent's gossip. A client has none and answers 501, as Nomad does."""
    if api.gossip is None:
        raise RequestRefused(INVALID_METHOD, 501)
    return api.gossip


class KeyBody(msgspec.Struct, frozen=True, rename="pascal"):
    """The body that names a key, in base64."""

    key: str = ""


JOIN_MAX = 64
"""Addresses in one request to join."""

_KEYRING = frozenset({"list", "install", "use", "remove"})


ROUTES = (
    get("/v1/agent/self", self_info, on_agent("agent", "read")),
    get("/v1/agent/members", members, on_agent("node", "read")),
    get("/v1/agent/health", health, nothing),
    get("/v1/agent/servers", servers, on_agent("agent", "read")),
    get("/v1/regions", regions, nothing),
    write("/v1/agent/join", join, on_agent("agent", "write")),
    write("/v1/agent/force-leave", force_leave, on_agent("agent", "write")),
    Route(
        "/v1/agent/keyring/{operation}", {"GET": keyring, "PUT": keyring, "POST": keyring}, on_agent("agent", "write")
    ),
)
