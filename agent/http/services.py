"""Nomad's own service discovery: /v1/services, /v1/service/:name, and the services of a job or an allocation."""

from aiohttp import web

from agent.http.api import AgentApi
from agent.http.records import about, listing, removing
from agent.http.reply import Reply, Route, get, read_reply
from agent.rpc import records as r


async def services(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the names and tags of the services, by namespace."""
    response = await about(api, request, r.SERVICE_LIST)
    tags: dict[str, dict[str, set[str]]] = {}
    for each in response.records:
        tags.setdefault(each.namespace, {}).setdefault(each.service_name, set()).update(each.tags)
    body = [
        {
            "Namespace": namespace,
            "Services": [{"ServiceName": name, "Tags": sorted(names[name])} for name in sorted(names)],
        }
        for namespace, names in sorted(tags.items())
    ]
    return read_reply(response, body)


ROUTES = (
    get("/v1/services", services),
    get("/v1/service/{key}", listing(r.SERVICE_GET)),
    Route("/v1/service/{name}/{key}", {"DELETE": removing(r.SERVICE_DELETE)}),
    get("/v1/job/{key:.+}/services", listing(r.JOB_SERVICES)),
    get("/v1/allocation/{key}/services", listing(r.ALLOC_SERVICES)),
)
