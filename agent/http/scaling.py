"""/v1/scaling/policies and /v1/scaling/policy/:id."""

from typing import Any

from aiohttp import web

from agent.http.api import AgentApi
from agent.http.query import ask, read_query
from agent.http.records import about
from agent.http.reply import Reply, get, one_reply, read_reply
from agent.model.records import ScalingPolicy
from agent.rpc import records as r


async def policies(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the policies, sorted by id. `?job` filters by job, and `?type` by type prefix."""
    response = await ask(api, r.SCALING_LIST, read_query(api, request))
    job, kind = request.query.get("job", ""), request.query.get("type", "")
    found = (each for each in response.records if job in {"", each.target["Job"]} and each.type.startswith(kind))
    return read_reply(response, [_stub(each) for each in sorted(found, key=lambda each: each.id)])


async def policy(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one policy."""
    response = await about(api, request, r.SCALING_GET)
    return one_reply(response, next(iter(response.records), None), "policy not found")


def _stub(each: ScalingPolicy) -> dict[str, Any]:
    return {
        "ID": each.id, "Enabled": each.enabled, "Type": each.type, "Target": each.target,
        "CreateIndex": each.create_index, "ModifyIndex": each.modify_index,
    }  # fmt: skip


ROUTES = (get("/v1/scaling/policies", policies), get("/v1/scaling/policy/{key}", policy))
