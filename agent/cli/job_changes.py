"""`outrider job history`, `revert`, `scale` and `eval`."""

from typing import Any

import click

from agent.cli.formats import boolean, wall_time
from agent.cli.job_plan import diff_lines
from agent.cli.job_status import find_job
from agent.cli.monitor import Monitor
from agent.cli.session import World, exit_on_error, job_path, show_json, uses_api
from agent.cli.tables import key_values
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, printable, say_lines


@click.command(cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@click.option("-p", "with_diff", is_flag=True, help="Show what each version changed.")
@click.option("--version", "wanted", type=int, metavar="N", help="Show only version N.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@uses_api
def history(api: NomadApi, _world: World, *, job_id: str, with_diff: bool, wanted: int | None, as_json: bool) -> None:
    """List the versions of a job, newest first."""
    found = find_job(api, job_id)
    with exit_on_error("Error retrieving job versions"):
        params = {"namespace": found["Namespace"], "diffs": "true"}
        answer = api.get(f"{job_path(found['ID'])}/versions", params).value
    versions = answer["Versions"]
    diffs = dict(zip((version["Version"] for version in versions), answer["Diffs"] or (), strict=False))
    shown = [version for version in versions if wanted in {None, version["Version"]}]
    if not shown:
        fail(f'Job "{found["ID"]}" has no version {wanted}; history lists those that are kept')
    if as_json:
        show_json(shown)
        return
    say_lines("\n\n".join(_version(version, diffs if with_diff else {}) for version in shown))


def _version(version: dict[str, Any], diffs: dict[int, Any]) -> str:
    head = key_values(
        [
            ("Version", version["Version"]),
            ("Stable", boolean(version["Stable"])),
            ("Submit Date", wall_time(version["SubmitTime"])),
        ]
    )
    diff = diffs.get(version["Version"])
    return "\n".join([head, "Diff        =", *map(printable, diff_lines(diff))]) if diff else head


@click.command(cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@click.argument("version", type=int)
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@uses_api
def revert(api: NomadApi, world: World, *, job_id: str, version: int, detach: bool) -> None:
    """Return a job to an earlier VERSION; `job history` lists them."""
    found = find_job(api, job_id)
    body = {"JobID": found["ID"], "JobVersion": version}
    _ask(api, world, found, "revert", body, "Error reverting job", detach=detach)


@click.command(cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@click.argument("wanted", metavar="[GROUP] COUNT", nargs=-1, required=True)
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@uses_api
def scale(api: NomadApi, world: World, *, job_id: str, wanted: tuple[str, ...], detach: bool) -> None:
    """Change the COUNT of a job's GROUP. GROUP is optional if the job has only one."""
    *named, text = wanted
    if len(named) > 1 or not text.isdecimal():
        fail(f"Error scaling job: found {' '.join(wanted)!r}, expected [GROUP] COUNT, the count a whole number")
    found = find_job(api, job_id)
    with exit_on_error("Error scaling job"):
        path, params = job_path(found["ID"]), {"namespace": found["Namespace"]}
        groups = [group["Name"] for group in api.get(path, params).value["TaskGroups"]]
    if not named and len(groups) != 1:
        fail(f"Error scaling job: name one of its groups: {', '.join(groups)}")
    group, count = (named or groups)[0], int(text)
    body = {"Target": {"Group": group}, "Count": count}
    _ask(api, world, found, "scale", body, "Error scaling job", detach=detach)


@click.command("eval", cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@uses_api
def evaluate(api: NomadApi, world: World, *, job_id: str, detach: bool) -> None:
    """Evaluate a job again, so that missing allocations are placed."""
    found = find_job(api, job_id)
    _ask(api, world, found, "evaluate", {"JobID": found["ID"]}, "Error evaluating job", detach=detach)


def _ask(
    api: NomadApi, world: World, found: Any, operation: str, body: dict[str, Any], doing: str, *, detach: bool
) -> None:
    """PUT *body* to the job *found*, and follow the resulting evaluation."""
    with exit_on_error(doing):
        answer = api.put(f"{job_path(found['ID'])}/{operation}", body, {"namespace": found["Namespace"]}).value
    Monitor(api, world, found["Namespace"]).finish(answer["EvalID"], detach=detach)
