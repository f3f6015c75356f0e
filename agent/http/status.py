"""The leader and the Raft peers: /v1/status/leader and /v1/status/peers."""

from aiohttp import web

from agent.http.api import AgentApi
from agent.http.query import ask, read_query
from agent.http.reply import Reply, get, json_reply
from agent.rpc.methods import STATUS_LEADER, STATUS_PEERS
from telemetry.nomad.answers import RAFT_HEADER


async def leader(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the leader's address; with `?stale` an empty string when none is known."""
    response = await ask(api, STATUS_LEADER, read_query(api, request))
    return json_reply(response.leader)


async def peers(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the addresses of the servers in the Raft configuration."""
    response = await ask(api, STATUS_PEERS, read_query(api, request))
    return json_reply(response.peers, headers={RAFT_HEADER: response.raft_address})


ROUTES = (get("/v1/status/leader", leader), get("/v1/status/peers", peers))
