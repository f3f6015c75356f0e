"""Stubs for Nomad features that this agent does not have: lists are empty, and changes are refused.

Programs made for Nomad ask for these along the way: `nomad node status` fails if it cannot list volumes.
Source: bodies recorded from Nomad 2.0.5.
"""

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import in_region
from agent.http.api import AgentApi
from agent.http.query import ask, read_query
from agent.http.reply import Handler, Reply, Route, get, one_reply, read_reply, text_reply
from agent.rpc.methods import STATUS_ABSENT, Response

NOT_BUILT = 501
"""The status for what this agent cannot do. Nomad uses it for features of its paid edition."""

_PARTS = "acl agent client deployment jobs node operator plugin quota recommendation scaling sentinel system volume"
_OF_NOMAD = tuple(f"/v1/{part}" for part in _PARTS.split())
"""The path prefixes of Nomad endpoints that this agent does not have."""


async def no_items(api: AgentApi, request: web.Request) -> Reply:
    """Answer with an empty list. A blocking query waits until its time is over, because nothing ever changes."""
    return read_reply(await _freshness(api, request), [])


def no_route(path: str) -> Reply:
    """Return the answer for a path that no route has."""
    if path.startswith(_OF_NOMAD):
        return text_reply("this endpoint is not supported by this version of Outrider", NOT_BUILT)
    return text_reply("there is no such endpoint; check the path", 404)


def unknown(text: str) -> Handler:
    """Return a handler that answers 404 with *text*."""

    async def answer(api: AgentApi, request: web.Request) -> Reply:
        return one_reply(await _freshness(api, request), None, text)

    return answer


def not_built(path: str, what: str) -> Route:
    """Return a route that refuses every method, because *what* are not supported."""

    async def answer(_api: AgentApi, _request: web.Request) -> Reply:
        raise RequestRefused(f"{what} are not supported by this version of Outrider", NOT_BUILT)

    return Route(path, dict.fromkeys(("GET", "POST", "PUT", "DELETE"), answer))


async def _freshness(api: AgentApi, request: web.Request) -> Response:
    return await ask(api, STATUS_ABSENT, read_query(api, request))


_JOB = "/v1/job/{job_id:.+}"

ROUTES = (
    get("/v1/plugins", no_items, in_region(lambda rights, _: rights.may("plugin", "list"))),
    not_built(f"{_JOB}/{{word:actions?}}", "actions"),
    not_built(f"{_JOB}/versions/{{name}}/tag", "tags of job versions"),
    not_built("/v1/acl/token/onetime", "one-time tokens"),
    not_built("/v1/volume/host/register", "registered volumes"),
)
