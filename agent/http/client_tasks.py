"""Measures, restarts, signals and cleans up an allocation's tasks on the client that runs them; any agent can be asked.

Source: Nomad, command/agent/alloc_endpoint.go.
"""

import asyncio
from collections.abc import Callable

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import on_agent, on_alloc
from agent.http.api import AgentApi, AllocTasks
from agent.http.decode import decode_body, read_body
from agent.http.failures import id_in_path
from agent.http.relay import relay, relay_to_node
from agent.http.reply import Handler, Reply, get, json_reply, write
from agent.model.base import AllocID, Model


class RestartBody(Model, frozen=True):
    """The body of a restart: one task, or without a name all running ones."""

    task_name: str = ""
    all_tasks: bool = False


class SignalBody(Model, frozen=True):
    """The body of a signal: to one task, or without a name to all running ones."""

    task: str = ""
    signal: str = ""


def restart(tasks: AllocTasks, body: bytes) -> None:
    """Restart tasks."""
    posted = decode_body(body, RestartBody) if body.strip() else RestartBody()
    if posted.all_tasks and posted.task_name:
        raise RequestRefused("name a task or ask for all of them, not both", 400)
    if posted.all_tasks:
        tasks.restart_all()
    else:
        tasks.restart(posted.task_name)


def signal(tasks: AllocTasks, body: bytes) -> None:
    """Send tasks a signal."""
    posted = decode_body(body, SignalBody)
    tasks.signal(posted.signal or "SIGKILL", posted.task)


async def stats(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the current resource usage of an allocation's tasks."""
    alloc_id = AllocID(id_in_path(request, "alloc"))
    found = await api.alloc_stats(alloc_id)
    if found is not None and (task := request.query.get("task")):
        if task not in found["Tasks"]:
            raise RequestRefused(f'task "{task}" does not run in the allocation', 404)
        found = found | {"ResourceUsage": found["Tasks"][task]["ResourceUsage"], "Tasks": {task: found["Tasks"][task]}}
    return await relay(api, request, alloc_id) if found is None else json_reply(found)


async def checks(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the last result of each check of an allocation."""
    alloc_id = AllocID(id_in_path(request, "alloc"))
    tasks = api.alloc_tasks(alloc_id)
    return await relay(api, request, alloc_id) if tasks is None else json_reply(tasks.checks)


async def host(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the current resource usage of a client's host."""
    node_id = request.query.get("node_id", "")
    found = await api.host_stats(node_id)
    return await relay_to_node(api, request, node_id) if found is None else json_reply(found)


async def collect_all(api: AgentApi, request: web.Request) -> Reply:
    """Remove the directories of a client's ended allocations."""
    node_id = request.query.get("node_id", "")
    return Reply(b"") if await api.collect_allocs(node_id) else await relay_to_node(api, request, node_id)


async def collect(api: AgentApi, request: web.Request) -> Reply:
    """Remove the directory of an ended allocation."""
    alloc_id = AllocID(id_in_path(request, "alloc"))
    if (tasks := api.alloc_tasks(alloc_id)) is None:
        return await relay(api, request, alloc_id)
    if not tasks.done:
        raise RequestRefused("the allocation has not ended; stop it first")
    await asyncio.to_thread(tasks.remove_files)
    return Reply(b"")


def on_tasks(act: Callable[[AllocTasks, bytes], None]) -> Handler:
    """Return a handler that calls *act* with the tasks of the allocation in the path, on the agent that runs them."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        alloc_id = AllocID(id_in_path(request, "alloc"))
        tasks = api.alloc_tasks(alloc_id)
        if tasks is None:
            return await relay(api, request, alloc_id)
        act(tasks, await read_body(request))
        return json_reply({"Index": 0})

    return handler


ROUTES = (
    get("/v1/client/gc", collect_all, on_agent("node", "write")),
    get("/v1/client/allocation/{alloc_id}/gc", collect, on_alloc("gc-allocation")),
    get("/v1/client/stats", host, on_agent("node", "read")),
    get("/v1/client/allocation/{alloc_id}/checks", checks, on_alloc("read-job")),
    get("/v1/allocation/{alloc_id}/checks", checks, on_alloc("read-job")),
    get("/v1/client/allocation/{alloc_id}/stats", stats, on_alloc("read-job")),
    write("/v1/client/allocation/{alloc_id}/restart", on_tasks(restart), on_alloc("alloc-lifecycle")),
    write("/v1/client/allocation/{alloc_id}/signal", on_tasks(signal), on_alloc("alloc-lifecycle")),
)
