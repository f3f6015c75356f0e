"""The one place where HTTP requests are checked.

Most routes only call the servers, which check each call by `agent.acl.rules`. Their handlers receive only a caller with
the request's token. A route that uses the agent itself must say what it `needs`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

from aiohttp import web

from agent.acl.rights import Rights
from agent.errors import PermissionDenied
from agent.http.api import AgentApi
from agent.http.failures import id_in_path
from agent.http.query import region_of, token_of
from agent.http.relay import alloc_elsewhere
from agent.http.reply import Need, Route
from agent.model.base import DEFAULT_NAMESPACE, AllocID
from agent.rpc.caller import WithToken


@dataclass(slots=True)
class _View:
    """A view of the agent, restricted to what one request may use."""

    caller: WithToken
    region: str
    agent: AgentApi | None

    def __getattr__(self, name: str) -> Any:
        assert self.agent is not None, f"a route that uses the agent's {name} must say what it needs"
        return getattr(self.agent, name)


async def admitted(api: AgentApi, route: Route, request: web.Request) -> AgentApi:
    """Return what the handler of *request* may use; raises PermissionDenied."""
    token = token_of(request)
    view = cast("AgentApi", _View(WithToken(api.caller, lambda: token), api.region, api if route.needs else None))
    if route.needs is not None and api.acl_enabled and not await route.needs(view, request):
        raise PermissionDenied
    return view


async def nothing(_api: AgentApi, _request: web.Request) -> bool:
    """Allow every request, even with an invalid token."""
    return True


def on_agent(block: str, capability: str) -> Need:
    """Require a capability in the agent's own region, whichever region the request names."""

    async def need(api: AgentApi, request: web.Request) -> bool:
        return (await api.rights(token_of(request), api.region)).may(block, capability)

    return need


def in_region(allows: Callable[[Rights, web.Request], bool]) -> Need:
    """Require rights in the region that the request names; only for routes that show nothing of this agent."""

    async def need(api: AgentApi, request: web.Request) -> bool:
        return allows(await api.rights(token_of(request), region_of(api, request)), request)

    return need


def in_namespace(capability: str) -> Need:
    """As `in_region`, for a capability in the request's namespace."""
    return in_region(
        lambda rights, request: rights.may_list(request.query.get("namespace") or DEFAULT_NAMESPACE, capability)
    )


def on_alloc(capability: str) -> Need:
    """Require a capability in the namespace of the allocation in the path.

    A relayed request is checked by both agents.
    """

    async def need(api: AgentApi, request: web.Request) -> bool:
        alloc_id = AllocID(id_in_path(request, "alloc"))
        tasks = api.alloc_tasks(alloc_id)
        rights = await api.rights(token_of(request), api.region if tasks else region_of(api, request))
        alloc = tasks.alloc if tasks else await alloc_elsewhere(api, request, alloc_id)
        # A command in a task without isolation runs on the node itself.
        on_node = capability == "alloc-exec" and tasks and not tasks.is_isolated(request.query.get("task", ""))
        return rights.may_in(alloc.namespace, capability) and (
            not on_node or rights.may_in(alloc.namespace, "alloc-node-exec")
        )

    return need
