"""Former handlers of `agent.http`. Each gives the answer of today's route."""

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.absent import _freshness
from agent.http.api import AgentApi
from agent.http.records import listing, showing
from agent.http.reply import Reply, json_reply, read_headers
from agent.rpc import records as r

namespaces, node_pools = listing(r.NAMESPACE_LIST), listing(r.NODE_POOL_LIST)


async def namespace(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the namespace that the path names as `{name}`."""
    return await showing(r.NAMESPACE_LIST, "Namespace not found")(api, _keyed(request))


async def node_pool(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the node pool that the path names as `{name}`."""
    return await showing(r.NODE_POOL_LIST, "node pool not found")(api, _keyed(request))


def _keyed(request: web.Request) -> web.Request:
    request.match_info["key"] = request.match_info["name"]
    return request


async def no_deployment(api: AgentApi, request: web.Request) -> Reply:
    """Answer that a job has no deployment."""
    return json_reply(None, headers=read_headers(await _freshness(api, request)))


async def unchangeable(_api: AgentApi, _request: web.Request) -> Reply:
    """Refuse to change a namespace or a node pool."""
    raise RequestRefused("this route cannot change namespaces or node pools; use /v1/namespace or /v1/node/pool", 501)
