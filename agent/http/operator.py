"""For operators: /v1/operator/raft, /autopilot/health and /scheduler, and /v1/system/gc."""

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.http.bodies import meta
from agent.http.decode import decode_body, read_body
from agent.http.query import CALL_TIMEOUT_SECONDS, ask, check_index, read_query
from agent.http.reply import Reply, Route, get, json_reply, read_reply, write, write_reply
from agent.model.records import SchedulerConfig
from agent.rpc import methods as m
from agent.rpc.job_changes import SYSTEM_GC
from agent.rpc.records import SCHEDULER_GET, SCHEDULER_SET

GC_SECONDS = 60.0
"""Deadline of a garbage collection: thousands of dead jobs are removed one by one."""


async def raft_configuration(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the servers in the Raft configuration; the index is 0, as Nomad's is."""
    response = await ask(api, m.OPERATOR_RAFT_CONFIGURATION, read_query(api, request))
    return json_reply({"Index": 0, "Servers": response.servers})


async def remove_peer(api: AgentApi, request: web.Request) -> Reply:
    """Remove the server that `?id=` or `?address=` names from the Raft configuration; the answer has no body."""
    query = read_query(api, request)
    server_id, address = request.query.get("id", ""), request.query.get("address", "")
    if not server_id and not address:
        raise RequestRefused(
            "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove", 400
        )
    if server_id and address:
        raise RequestRefused("Must specify only one of ?id or ?address", 400)
    asked = m.RaftPeerRequest(region=query.region, id=server_id, address=address)
    await api.caller.call(m.OPERATOR_RAFT_REMOVE_PEER, asked, CALL_TIMEOUT_SECONDS)
    return Reply(b"", content_type="")


async def autopilot_health(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the health of all servers: 200 when healthy, 429 with the same body when not.

    Only the leader knows, so `?stale` changes nothing.
    """
    query = read_query(api, request)
    asked = m.Request(region=query.region, namespace=query.namespace)
    response = await api.caller.call(m.OPERATOR_SERVER_HEALTH, asked, CALL_TIMEOUT_SECONDS)
    body = {
        "Healthy": response.healthy,
        "FailureTolerance": response.failure_tolerance,
        "Leader": response.leader,
        "Voters": response.voters,
        "Servers": response.servers,
    }
    return json_reply(body, 200 if response.healthy else 429)


async def transfer_leadership(api: AgentApi, request: web.Request) -> Reply:
    """Make the server `?id` or `?address` (of gRPC) the leader. Answer with the old and the new leader."""
    query = read_query(api, request)
    peer_id, address = request.query.get("id", ""), request.query.get("address", "")
    if not peer_id and not address:
        text = "must specify either ?id with the server's id or ?address with host:port of the server that is to lead"
        raise RequestRefused(text, 400)
    if peer_id and address:
        raise RequestRefused("must specify only one of ?id or ?address", 400)
    asked = m.RaftTransferRequest(region=query.region, peer_id=peer_id, peer_address=address)
    response = await api.caller.call(m.OPERATOR_RAFT_TRANSFER, asked, CALL_TIMEOUT_SECONDS)
    body = {
        "From": {"Address": response.from_address, "ID": response.from_id},
        "To": {"Address": response.to_address, "ID": response.to_id},
        "Noop": response.from_id == response.to_id,
        "Err": None,
    }
    return json_reply(body)


async def collect_garbage(api: AgentApi, request: web.Request) -> Reply:
    """Collect garbage. The answer has no body and comes at the end."""
    await api.caller.call(SYSTEM_GC, m.Request(region=read_query(api, request).region), GC_SECONDS)
    return Reply(b"", content_type="")


async def scheduler(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the settings of the schedulers."""
    response = await ask(api, SCHEDULER_GET, read_query(api, request))
    return read_reply(response, {"SchedulerConfig": response.records[0], **meta(response)})


async def set_scheduler(api: AgentApi, request: web.Request) -> Reply:
    """Change the scheduler settings, with `?cas=INDEX` only if they have not changed since that index."""
    posted = decode_body(await read_body(request), SchedulerConfig)
    response = await ask(api, SCHEDULER_SET, read_query(api, request), record=posted, check_index=check_index(request))
    return write_reply(response, {"Updated": not response.conflict, "Index": response.index})


ROUTES = (
    Route("/v1/operator/scheduler/configuration", {"GET": scheduler, "PUT": set_scheduler, "POST": set_scheduler}),
    write("/v1/system/gc", collect_garbage),
    get("/v1/operator/raft/configuration", raft_configuration),
    Route("/v1/operator/raft/peer", {"DELETE": remove_peer}),
    write("/v1/operator/raft/transfer-leadership", transfer_leadership),
    get("/v1/operator/autopilot/health", autopilot_health),
)
