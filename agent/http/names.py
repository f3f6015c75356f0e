"""Node pools, namespaces and searches: /v1/node/pools, /v1/namespaces and /v1/search."""

from dataclasses import replace
from typing import Any

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import in_region
from agent.http.api import AgentApi
from agent.http.bodies import meta
from agent.http.decode import decode_body, read_body
from agent.http.jobs import jobs
from agent.http.nodes import nodes
from agent.http.query import ask, read_query
from agent.http.records import listing, removing, showing
from agent.http.reply import Handler, Reply, Route, get, read_reply, write, write_reply
from agent.model.base import Model
from agent.model.records import Named, Namespace, NodePool
from agent.rpc import methods as m
from agent.rpc import records as r


class SearchBody(Model, frozen=True):
    """The body of a search: by `prefix`, or fuzzy by `text`."""

    prefix: str = ""
    text: str = ""
    context: str = ""


def putting(kind: type[Named], method: m.Method[r.Put[Any], m.Response]) -> dict[str, Handler]:
    """Return the handlers that create or change a namespace or node pool."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        posted = decode_body(await read_body(request), kind)
        name = request.match_info.get("key", posted.name)
        if posted.name not in {"", name}:
            raise RequestRefused(f'the body names "{posted.name}", and the path "{name}"', 400)
        return write_reply(
            await ask(api, method, read_query(api, request), record=msgspec.structs.replace(posted, name=name)), None
        )

    return {"PUT": handler, "POST": handler}


async def pool_nodes(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the nodes of a pool."""
    return await nodes(api, request)


async def pool_jobs(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the jobs of a pool."""
    return await jobs(api, request)


async def search(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the ids that begin with a prefix, at most 20 of each context."""
    posted = decode_body(await read_body(request), SearchBody)
    query = replace(read_query(api, request), prefix=posted.prefix)
    response = await ask(api, m.SEARCH_PREFIX, query, context=posted.context or "all")
    return read_reply(response, {"Matches": response.matches, "Truncations": response.truncations, **meta(response)})


async def fuzzy(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the names that contain a text."""
    posted = decode_body(await read_body(request), SearchBody)
    response = await ask(
        api, r.SEARCH_FUZZY, read_query(api, request), text=posted.text, context=posted.context or "all"
    )
    matches = {
        kind: [{"ID": name, "Scope": scope or None} for name, scope in found]
        for kind, found in response.matches.items()
    }
    return read_reply(response, {"Matches": matches, "Truncations": response.truncations, **meta(response)})


_READS_POOL = in_region(lambda rights, request: rights.may("node_pool", "read", request.match_info["key"]))
_POOL, _NAMESPACE = putting(NodePool, r.NODE_POOL_PUT), putting(Namespace, r.NAMESPACE_PUT)

ROUTES = (
    Route("/v1/node/pools", {"GET": listing(r.NODE_POOL_LIST), **_POOL}),
    Route(
        "/v1/node/pool/{key}",
        {"GET": showing(r.NODE_POOL_LIST, "node pool not found"), "DELETE": removing(r.NODE_POOL_DELETE), **_POOL},
    ),
    get("/v1/node/pool/{key}/nodes", pool_nodes, _READS_POOL),
    get("/v1/node/pool/{key}/jobs", pool_jobs, _READS_POOL),
    get("/v1/namespaces", listing(r.NAMESPACE_LIST)),
    Route("/v1/namespace", _NAMESPACE),
    Route(
        "/v1/namespace/{key}",
        {"GET": showing(r.NAMESPACE_LIST, "Namespace not found"), "DELETE": removing(r.NAMESPACE_DELETE), **_NAMESPACE},
    ),
    write("/v1/search", search),
    write("/v1/search/fuzzy", fuzzy),
)
