"""Clients: /v1/nodes, /v1/node/:id, its allocations, its eligibility and its drain."""

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.http.bodies import allocation_body, drain_body, eligibility_body, node_body
from agent.http.decode import decode_body, read_body
from agent.http.failures import id_in_path
from agent.http.query import CALL_TIMEOUT_SECONDS, ask, boolean, read_query
from agent.http.reply import Reply, get, json_reply, one_reply, paged, read_headers, read_reply, write, write_reply
from agent.model.base import Model, NodeID
from agent.model.node import DrainSpec
from agent.rpc import methods as m
from agent.rpc.records import NODE_EVALUATE, NODE_PURGE


class EligibilityBody(Model, frozen=True):
    """The body of a change of eligibility."""

    eligibility: str = ""


class DrainBody(Model, frozen=True):
    """The body of a drain. Without a specification, the drain ends."""

    drain_spec: DrainSpec | None = None
    mark_eligible: bool = False
    meta: dict[str, str] | None = None


DEADLINE_LIMIT_NS = 2**63
"""The bound on the magnitude of a Go duration."""


async def nodes(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the nodes, by id. A node pool in the path filters them."""
    query, pool = read_query(api, request, filters=True), request.match_info.get("key", "all")
    response = await ask(
        api, m.NODE_LIST, query, resources=boolean(request.query, "resources"), os=boolean(request.query, "os")
    )
    page = paged([node for node in response.nodes if pool in {"all", node.node_pool}], lambda node: node.id, query)
    return json_reply(page.items, headers={**read_headers(response), **page.headers()})


async def node(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one node, without its secret."""
    response = await ask(api, m.NODE_GET_NODE, read_query(api, request), node_id=id_in_path(request, "node"))
    return one_reply(response, response.node, "node not found", node_body)


async def set_eligibility(api: AgentApi, request: web.Request) -> Reply:
    """Make a node eligible or ineligible for new work."""
    query = read_query(api, request)
    posted = decode_body(await read_body(request), EligibilityBody)
    asked = m.NodeUpdateEligibilityRequest(
        region=query.region, node_id=NodeID(id_in_path(request, "node")), eligibility=posted.eligibility
    )
    response = await api.caller.call(m.NODE_UPDATE_ELIGIBILITY, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, eligibility_body(response))


async def set_drain(api: AgentApi, request: web.Request) -> Reply:
    """Drain one node, change its drain, or end it."""
    query = read_query(api, request)
    posted = decode_body(await read_body(request), DrainBody)
    spec = posted.drain_spec
    if spec is not None and not -DEADLINE_LIMIT_NS <= spec.deadline < DEADLINE_LIMIT_NS:
        message = (
            "json: cannot unmarshal number into Go struct field DrainSpec.DrainSpec.Deadline of type time.Duration"
        )
        raise RequestRefused(message, 400)
    asked = m.NodeUpdateDrainRequest(
        region=query.region,
        node_id=NodeID(id_in_path(request, "node")),
        spec=spec,
        mark_eligible=posted.mark_eligible,
        meta=posted.meta,
    )
    response = await api.caller.call(m.NODE_UPDATE_DRAIN, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, drain_body(response))


async def allocations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the whole allocations of one node."""
    response = await ask(api, m.NODE_GET_ALLOCS, read_query(api, request), node_id=id_in_path(request, "node"))
    return read_reply(response, [allocation_body(alloc) for alloc in response.allocs])


async def purge(api: AgentApi, request: web.Request) -> Reply:
    """Remove a node, and replace its allocations."""
    return _evaluated(await ask(api, NODE_PURGE, read_query(api, request), key=id_in_path(request, "node")))


async def evaluate(api: AgentApi, request: web.Request) -> Reply:
    """Create evaluations for the jobs of a node."""
    return _evaluated(await ask(api, NODE_EVALUATE, read_query(api, request), key=id_in_path(request, "node")))


def _evaluated(response: m.NodeUpdateResponse) -> Reply:
    indexes = dict.fromkeys(("EvalCreateIndex", "NodeModifyIndex", "Index"), response.index)
    return write_reply(response, {"EvalIDs": response.eval_ids or None, **indexes})


ROUTES = (
    write("/v1/node/{node_id}/evaluate", evaluate),
    write("/v1/node/{node_id}/purge", purge),
    get("/v1/nodes", nodes),
    get("/v1/node/{node_id}/allocations", allocations),
    write("/v1/node/{node_id}/eligibility", set_eligibility),
    write("/v1/node/{node_id}/drain", set_drain),
    get("/v1/node/{node_id}", node),
)
