"""Measures, restarts and signals an allocation's tasks on the client that runs them; any agent can be asked.

Source: Nomad, command/agent/alloc_endpoint.go.
"""

from collections.abc import Callable

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import on_agent, on_alloc
from agent.http.api import AgentApi, AllocTasks
from agent.http.decode import decode_body, read_body
from agent.http.failures import id_in_path
from agent.http.relay import relay, relay_to_node
from agent.http.reply import Handler, Reply, get, json_reply, write
from agent.model.alloc import Allocation, TaskState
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
    if posted.all_tasks and (ended := _ended_hooks(tasks.alloc)):
        raise RequestRefused(
            f'the task "{ended[0]}" has ended and cannot run again; use `alloc stop` for a new allocation', 501
        )
    tasks.restart(posted.task_name)


def _ended_hooks(alloc: Allocation) -> list[str]:
    group, states = alloc.job.group(alloc.task_group) if alloc.job else None, alloc.task_states or {}
    hooks = [task.name for task in group.tasks if task.lifecycle] if group else []
    return [name for name in hooks if name in states and states[name].state == TaskState.DEAD]


def signal(tasks: AllocTasks, body: bytes) -> None:
    """Send tasks a signal."""
    posted = decode_body(body, SignalBody)
    tasks.signal(posted.signal or "SIGKILL", posted.task)


async def stats(api: AgentApi, request: web.Request) -> Reply:
    """Answer with what the tasks of an allocation use now."""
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
    """Answer with what the host of a client uses now."""
    node_id = request.query.get("node_id", "")
    found = await api.host_stats(node_id)
    return await relay_to_node(api, request, node_id) if found is None else json_reply(found)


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
    get("/v1/client/stats", host, on_agent("node", "read")),
    get("/v1/client/allocation/{alloc_id}/checks", checks, on_alloc("read-job")),
    get("/v1/allocation/{alloc_id}/checks", checks, on_alloc("read-job")),
    get("/v1/client/allocation/{alloc_id}/stats", stats, on_alloc("read-job")),
    write("/v1/client/allocation/{alloc_id}/restart", on_tasks(restart), on_alloc("alloc-lifecycle")),
    write("/v1/client/allocation/{alloc_id}/signal", on_tasks(signal), on_alloc("alloc-lifecycle")),
)
