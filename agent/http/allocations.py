"""Allocations: /v1/allocations and /v1/allocation/:id."""

from dataclasses import replace
from typing import Any

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.http.bodies import alloc_stub_body, allocated_resources, allocation_body
from agent.http.failures import id_in_path
from agent.http.query import CALL_TIMEOUT_SECONDS, ask, boolean, read_query
from agent.http.reply import Reply, by_age, get, one_reply, write, write_reply
from agent.model.base import AllocID
from agent.rpc.job_changes import ALLOC_STOP
from agent.rpc.methods import ALLOC_GET_ALLOC, ALLOC_GET_ALLOCS, ALLOC_LIST, AllocSpecificRequest

_WHOLE_AT_ONCE = 64


async def allocations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with all allocations, oldest first, or newest first with `?reverse=true`."""
    query = read_query(api, request, filters=True)
    response = await ask(api, ALLOC_LIST, query)
    more: dict[str, dict[str, Any]] = {}
    ids = [stub.id for stub in response.allocs] if boolean(request.query, "resources") else []
    for at in range(0, len(ids), _WHOLE_AT_ONCE):
        whole = await ask(
            api, ALLOC_GET_ALLOCS, replace(query, min_query_index=0), alloc_ids=ids[at : at + _WHOLE_AT_ONCE]
        )
        more |= {alloc.id: {"AllocatedResources": allocated_resources(alloc)} for alloc in whole.allocs}
    less = (
        {"TaskStates": None} if request.query.get("task_states") and not boolean(request.query, "task_states") else {}
    )
    return by_age(response, response.allocs, query, lambda stub: alloc_stub_body(stub) | more.get(stub.id, {}) | less)


async def allocation(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one allocation, its job included."""
    response = await ask(api, ALLOC_GET_ALLOC, read_query(api, request), alloc_id=id_in_path(request, "alloc"))
    return one_reply(response, response.alloc, "alloc not found", allocation_body)


async def stop(api: AgentApi, request: web.Request) -> Reply:
    """Stop one allocation and place a new one; answers with the evaluation."""
    query = read_query(api, request)
    alloc_id = AllocID(id_in_path(request, "alloc"))
    if boolean(request.query, "no_shutdown_delay"):
        raise RequestRefused("no_shutdown_delay is not supported by this version of Outrider", 501)
    asked = AllocSpecificRequest(region=query.region, alloc_id=alloc_id)
    response = await api.caller.call(ALLOC_STOP, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, {"EvalID": response.eval_id, "Index": response.index})


ROUTES = (
    get("/v1/allocations", allocations),
    get("/v1/allocation/{alloc_id}", allocation),
    write("/v1/allocation/{alloc_id}/stop", stop),
)
