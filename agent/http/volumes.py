"""Dynamic host volumes: /v1/volumes?type=host and /v1/volume/host."""

import msgspec
from aiohttp import web

from agent.http.absent import no_items
from agent.http.access import in_namespace
from agent.http.api import AgentApi
from agent.http.decode import decode_body, read_body
from agent.http.query import ask, read_query
from agent.http.records import listing, showing
from agent.http.reply import Reply, Route, get, write, write_reply
from agent.model.base import Model
from agent.model.records import HostVolume
from agent.rpc import records as r


class CreateBody(Model, frozen=True):
    """The body of a new volume."""

    volume: HostVolume


async def volumes(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the host volumes; there are no CSI volumes."""
    of_hosts = listing(r.VOLUME_LIST, equal=("node_id", "node_pool"))
    return await (of_hosts if request.query.get("type") == "host" else no_items)(api, request)


async def create(api: AgentApi, request: web.Request) -> Reply:
    """Place a new volume on a node. It is pending until the node's client has made it."""
    query, posted = read_query(api, request), decode_body(await read_body(request), CreateBody).volume
    namespace = query.namespace if posted.namespace in {"", "default"} else posted.namespace
    response = await ask(
        api, r.VOLUME_APPLY, query, record=msgspec.structs.replace(posted, namespace=namespace), operation="create"
    )
    return write_reply(response, {"Volume": response.records[0], "Warnings": ""})


async def delete(api: AgentApi, request: web.Request) -> Reply:
    """Have a volume's client remove it with its data."""
    query = read_query(api, request)
    volume = HostVolume(id=request.match_info["key"], namespace=query.namespace)
    response = await ask(api, r.VOLUME_APPLY, query, record=volume, operation="delete")
    return write_reply(response, {})


async def _lists(api: AgentApi, request: web.Request) -> bool:
    return request.query.get("type") == "host" or await in_namespace("csi-list-volume")(api, request)


ROUTES = (
    get("/v1/volumes", volumes, _lists),
    write("/v1/volume/host/create", create),
    Route("/v1/volume/host/{key}", {"GET": showing(r.VOLUME_LIST, "volume not found"), "DELETE": delete}),
)
