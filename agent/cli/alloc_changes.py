"""`outrider alloc stop`, `restart`, `signal` and `exec`."""

import json
import sys

import click

from agent.cli.alloc_files import alloc_of_job, find_alloc, task_of
from agent.cli.monitor import Monitor
from agent.cli.session import World, exit_on_error, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say


@click.command(cls=DashedCommand)
@click.argument("wanted", metavar="ALLOCATION")
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@uses_api
def stop(api: NomadApi, world: World, *, wanted: str, detach: bool) -> None:
    """Stop an allocation and place a new one. To stop it for good, use `job stop`."""
    alloc = find_alloc(api, world, wanted)
    with exit_on_error("Error stopping allocation"):
        answer = api.put(f"/v1/allocation/{alloc['ID']}/stop", {}).value
    if detach:
        say(answer["EvalID"])
        return
    raise SystemExit(Monitor(api, world, alloc["Namespace"]).follow(answer["EvalID"]))


@click.command(cls=DashedCommand)
@click.argument("wanted", metavar="ALLOCATION")
@click.argument("task", required=False, default="")
@click.option("--task", "task_option", metavar="TASK", help="The task, as after the allocation.")
@click.option("--all-tasks", is_flag=True, help="All tasks, which is the default.")
@uses_api
def restart(api: NomadApi, world: World, *, wanted: str, task: str, task_option: str | None, all_tasks: bool) -> None:
    """Restart a TASK of an allocation, or all running tasks."""
    alloc = find_alloc(api, world, wanted)
    with exit_on_error("Failed to restart allocation"):
        body = {"TaskName": task_option or task, "AllTasks": all_tasks}
        api.put(f"/v1/client/allocation/{alloc['ID']}/restart", body)


@click.command("signal", cls=DashedCommand)
@click.argument("wanted", metavar="ALLOCATION")
@click.argument("task", required=False, default="")
@click.option("-s", "name", metavar="SIGNAL", default="SIGKILL", help="The signal. [SIGKILL]")
@click.option("--task", "task_option", metavar="TASK", help="The task, as after the allocation.")
@uses_api
def signal_tasks(api: NomadApi, world: World, *, wanted: str, task: str, task_option: str | None, name: str) -> None:
    """Send a signal to a TASK of an allocation, or to all running tasks."""
    alloc = find_alloc(api, world, wanted)
    with exit_on_error("Error signalling allocation"):
        api.put(f"/v1/client/allocation/{alloc['ID']}/signal", {"Task": task_option or task, "Signal": name})


@click.command("exec", cls=DashedCommand, context_settings={"allow_interspersed_args": False})
@click.argument("wanted", metavar="ALLOCATION")
@click.argument("command", nargs=-1, required=True)
@click.option("--task", metavar="TASK", help="The task, if the allocation has several.")
@click.option("--job", "is_job", is_flag=True, help="ALLOCATION is a job; take one of its allocations.")
@click.option("-i", is_flag=True, expose_value=False, help="Accepted; standard input is always passed on.")
@click.option("-t", "terminal", is_flag=True, help="Use a terminal, even if this command has none.")
@uses_api
def execute(
    api: NomadApi,
    world: World,
    *,
    wanted: str,
    command: tuple[str, ...],
    task: str | None,
    is_job: bool,
    terminal: bool,
) -> None:
    """Run COMMAND inside a task, and end with its exit code."""
    try:
        from agent.cli.alloc_exec import run  # noqa: PLC0415 - it needs aiohttp
    except ImportError:
        fail("alloc exec needs the agent's packages; in a clone, run pip install '.[agent]'")
    alloc = alloc_of_job(api, wanted) if is_job else find_alloc(api, world, wanted)
    params = {"task": task_of(alloc, task), "command": json.dumps(command), "namespace": alloc["Namespace"]}
    terminal = terminal or (sys.stdin.isatty() and sys.stdout.isatty())
    with exit_on_error("failed to exec into task"):
        raise SystemExit(run(api.settings, f"/v1/client/allocation/{alloc['ID']}/exec", params, terminal=terminal))
