"""`outrider deployment`, and `job deployments` and `job promote`."""

from collections.abc import Iterable
from typing import Any

import click

from agent.cli.formats import short
from agent.cli.job_status import Json, deployed_table, find_job
from agent.cli.monitor import Monitor
from agent.cli.session import AS_JSON, DETACH, World, even_prefix, exit_on_error, job_path, one_of, show, uses_api
from agent.cli.tables import columns, key_values
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand, DashedGroup
from telemetry.shared.terminal import fail, say

_HEADINGS = ("ID", "Job ID", "Job Version", "Status", "Description")
_WANTED = click.argument("wanted", metavar="DEPLOYMENT")
_GROUPS = click.option("--group", "groups", multiple=True, metavar="NAME", help="Promote only this group; repeatable.")


@click.group(cls=DashedGroup)
def deployment() -> None:
    """Show, promote, pause and fail deployments."""


@deployment.command("list")
@AS_JSON
@uses_api
def list_all(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """List all deployments, newest first."""
    with exit_on_error("Error retrieving deployments"):
        show(api.get("/v1/deployments", {"reverse": "true"}).value, _table, as_json=as_json)


@deployment.command()
@_WANTED
@click.option("--monitor", "follows", is_flag=True, help="Wait until it ends.")
@AS_JSON
@uses_api
def status(api: NomadApi, world: World, *, wanted: str, follows: bool, as_json: bool) -> None:
    """Show a deployment. The beginning of its id is enough."""
    found = _find(api, wanted)
    if follows:
        raise SystemExit(Monitor(api, world, found["Namespace"]).follow_deployment(found["ID"]))
    show(found, lambda _: key_values(zip(_HEADINGS, _row(found), strict=True)) + deployed_table(found), as_json=as_json)


@deployment.command()
@_WANTED
@_GROUPS
@DETACH
@uses_api
def promote(api: NomadApi, world: World, *, wanted: str, groups: tuple[str, ...], detach: bool) -> None:
    """Accept the healthy canaries, and replace the other allocations."""
    _promote(api, world, _find(api, wanted), groups, detach=detach)


@deployment.command("fail")
@_WANTED
@click.option("--detach", is_flag=True, expose_value=False, help="Accepted; the command does not wait.")
@uses_api
def mark_failed(api: NomadApi, _world: World, *, wanted: str) -> None:
    """Give a deployment up. With auto_revert, its job returns to the last stable version."""
    found = _find(api, wanted)
    version = _change(api, found, "fail", {})["RevertedJobVersion"]
    say(
        f'Deployment "{found["ID"]}" failed' + ("" if version is None else f". Auto-reverted to job version {version}.")
    )


@deployment.command()
@_WANTED
@uses_api
def pause(api: NomadApi, _world: World, *, wanted: str) -> None:
    """Replace no more allocations until the deployment is resumed."""
    _change(api, found := _find(api, wanted), "pause", {"Pause": True})
    say(f'Deployment "{found["ID"]}" paused')


@deployment.command()
@_WANTED
@click.option("--detach", is_flag=True, expose_value=False, help="Accepted; the command does not wait.")
@uses_api
def resume(api: NomadApi, _world: World, *, wanted: str) -> None:
    """Continue a paused deployment."""
    _change(api, found := _find(api, wanted), "pause", {"Pause": False})
    say(f'Deployment "{found["ID"]}" resumed')


@click.command("deployments", cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@AS_JSON
@uses_api
def of_job(api: NomadApi, _world: World, *, job_id: str, as_json: bool) -> None:
    """List the deployments of a job, newest first."""
    show(_of_job(api, job_id), _table, as_json=as_json)


@click.command("promote", cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@_GROUPS
@DETACH
@uses_api
def promote_job(api: NomadApi, world: World, *, job_id: str, groups: tuple[str, ...], detach: bool) -> None:
    """Promote the canaries of a job's newest deployment."""
    found = _of_job(api, job_id) or fail(f'Job "{job_id}" has no deployment to promote')
    _promote(api, world, found[0], groups, detach=detach)


def _promote(api: NomadApi, world: World, found: Json, groups: tuple[str, ...], *, detach: bool) -> None:
    answer = _change(api, found, "promote", {"All": not groups, "Groups": groups})
    Monitor(api, world, found["Namespace"]).finish(answer["EvalID"], detach=detach)


def _change(api: NomadApi, found: Json, operation: str, body: dict[str, Any]) -> Any:
    with exit_on_error(f"Cannot {operation} the deployment"):
        return api.put(
            f"/v1/deployment/{operation}/{found['ID']}",
            {"DeploymentID": found["ID"], **body},
            {"namespace": found["Namespace"]},
        ).value


def _of_job(api: NomadApi, job_id: str) -> list[Json]:
    job = find_job(api, job_id)
    with exit_on_error("Error retrieving deployments"):
        found = api.get(f"{job_path(job['ID'])}/deployments", {"namespace": job["Namespace"]}).value
    return sorted(found, key=lambda each: -each["CreateIndex"])


def _find(api: NomadApi, wanted: str) -> Json:
    with exit_on_error("Error retrieving deployment"):
        found = api.get("/v1/deployments", {"prefix": even_prefix(wanted)}).value
    return one_of(found, wanted, "deployment", lambda: _table(found))


def _row(found: Json) -> tuple[object, ...]:
    return short(found["ID"]), found["JobID"], found["JobVersion"], found["Status"], found["StatusDescription"]


def _table(found: Iterable[Json]) -> str:
    return columns([_HEADINGS, *map(_row, found)]) if found else "No deployments found"
