"""Deployments: /v1/deployments, /v1/deployment/:id, their changes, and those of a job."""

import msgspec
from aiohttp import web

from agent.http.api import AgentApi
from agent.http.bodies import alloc_stub_body
from agent.http.decode import optional_body
from agent.http.query import ask, read_query
from agent.http.records import about, listing, showing
from agent.http.reply import Reply, get, read_reply, write, write_reply
from agent.model.base import Model
from agent.rpc import records as r


class ChangeBody(Model, frozen=True):
    """The body of any change of a deployment."""

    pause: bool = False
    all: bool = False
    groups: list[str] | None = None
    healthy: tuple[str, ...] = msgspec.field(name="HealthyAllocationIDs", default=())
    unhealthy: tuple[str, ...] = msgspec.field(name="UnhealthyAllocationIDs", default=())


async def latest(api: AgentApi, request: web.Request) -> Reply:
    """Answer with a job's newest deployment, or null."""
    response = await about(api, request, r.JOB_LATEST_DEPLOYMENT)
    return read_reply(response, next(iter(response.records), None))


async def allocations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the allocations of a deployment."""
    response = await about(api, request, r.DEPLOYMENT_ALLOCATIONS)
    return read_reply(response, [alloc_stub_body(stub) for stub in response.allocs])


async def change(api: AgentApi, request: web.Request) -> Reply:
    """Fail, pause, resume or promote a deployment, or set the health of its allocations."""
    posted, operation = await optional_body(request, ChangeBody), request.match_info["operation"]
    response = await ask(
        api,
        r.DEPLOYMENT_CHANGE,
        read_query(api, request),
        key=request.match_info["key"],
        operation="resume" if operation == "pause" and not posted.pause else operation,
        groups=[] if posted.all else posted.groups or [],
        health=dict.fromkeys(posted.healthy, True) | dict.fromkeys(posted.unhealthy, False),
    )
    indexes = dict.fromkeys(("EvalCreateIndex", "DeploymentModifyIndex", "Index"), response.index)
    return write_reply(
        response, {"EvalID": response.eval_id, "RevertedJobVersion": response.reverted_job_version, **indexes}
    )


ROUTES = (
    get("/v1/deployments", listing(r.DEPLOYMENT_LIST, by_age=True)),
    get("/v1/deployment/{key}", showing(r.DEPLOYMENT_GET, "deployment not found")),
    get("/v1/deployment/allocations/{key}", allocations),
    write("/v1/deployment/{operation:fail|pause|promote|allocation-health}/{key}", change),
    get("/v1/job/{key:.+}/deployments", listing(r.JOB_DEPLOYMENTS, by_age=True, newest_first=True)),
    get("/v1/job/{key:.+}/deployment", latest),
)
