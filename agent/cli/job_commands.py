"""`outrider job`: run, stop, inspect; the status is in job_status."""

import json
import shlex
from collections.abc import Mapping
from typing import Any

import click

from agent.cli import deployment_commands, job_changes, job_children, job_file
from agent.cli.formats import NANOSECONDS, ago, unix_seconds
from agent.cli.job_file import JOB_BYTES_MAX, names_job_file, read_submission
from agent.cli.job_plan import plan
from agent.cli.job_status import find_job, status
from agent.cli.monitor import Monitor
from agent.cli.session import World, exit_on_error, job_path, show_json, uses_api
from agent.model.base import nomad_name
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, printable, say, say_lines


@click.group(cls=DashedGroup)
def job() -> None:
    """Run, stop and show jobs."""


job.add_command(status, "status")
for command in (
    plan, job_file.init, job_file.validate,
    job_changes.history, job_changes.revert, job_changes.scale, job_changes.evaluate,
    job_children.dispatch, job_children.periodic, deployment_commands.of_job, deployment_commands.promote_job,
):  # fmt: skip
    job.add_command(command)


@job.command()
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@click.option("--check-index", type=int, metavar="N", help="Only if the job's modify index is N; 0: only if new.")
@click.option("--preserve-counts", is_flag=True, help="Keep the counts that the job's groups have now.")
@click.option("--preserve-resources", is_flag=True, help="Keep the resources that the job's tasks have now.")
@click.option("--eval-priority", type=int, metavar="N", help="Priority of the evaluation; default: the job's.")
@names_job_file
@uses_api
def run(api: NomadApi, world: World, *, file: str, detach: bool, check_index: int | None, **options: Any) -> None:
    """Run the job in FILE, HCL or JSON (- reads standard input), and show what happens.

    The exit code is 2 if something could not be placed, and 1 after any other error.
    """
    asked = {nomad_name(name): options.pop(name) for name in ("preserve_counts", "preserve_resources", "eval_priority")}
    spec, submission = read_submission(file, **options)
    body: dict[str, Any] = {"Job": spec, **{name: value for name, value in asked.items() if value}}
    if len(json.dumps([body, submission])) < JOB_BYTES_MAX - 1024:
        body["Submission"] = submission
    if check_index is not None:
        body |= {"EnforceIndex": True, "JobModifyIndex": check_index}
    namespace = str(spec.get("Namespace") or api.settings.namespace or "default")
    with exit_on_error("Error submitting job"):
        answer = api.put("/v1/jobs", body, {"namespace": namespace}).value
    if answer.get("Warnings"):
        say_lines(f"Job Warnings:\n{answer['Warnings']}\n")
    eval_id = answer.get("EvalID") or ""
    if not eval_id or detach:
        say("Job registration successful")
        if eval_id:
            say(f"Evaluation ID: {eval_id}")
        else:
            _next_launch(api, world, spec, namespace)
        return
    raise SystemExit(Monitor(api, world, namespace).follow(eval_id))


@job.command()
@click.argument("job_id", metavar="JOB")
@click.option("--purge", is_flag=True, help="Remove the job completely.")
@click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation if JOB is only the beginning of an id.")
@uses_api
def stop(api: NomadApi, world: World, *, job_id: str, purge: bool, detach: bool, yes: bool) -> None:
    """Stop a job, and show what happens."""
    found = find_job(api, job_id)
    if found["ID"] != job_id and not yes:
        click.confirm(f'Are you sure you want to stop job "{printable(found["ID"])}"?', abort=True)
    params = {"namespace": found["Namespace"], **({"purge": "true"} if purge else {})}
    with exit_on_error("Error deregistering job"):
        answer = api.delete(job_path(found["ID"]), params).value
    if not answer["EvalID"]:
        return
    if detach:
        say(answer["EvalID"])
        return
    raise SystemExit(Monitor(api, world, found["Namespace"]).follow(answer["EvalID"]))


@job.command()
@click.argument("job_id", metavar="JOB")
@click.option("--version", type=int, metavar="N", help="Print this version instead of the newest.")
@click.option("--json", "bare", is_flag=True, help='Print the job without {"Job": …} around it.')
@click.option("--hcl", is_flag=True, help="Print the job file that was submitted.")
@click.option("--with-vars", is_flag=True, help="With -hcl, also print the submitted variables to standard error.")
@uses_api
def inspect(
    api: NomadApi, _world: World, *, job_id: str, version: int | None, bare: bool, hcl: bool, with_vars: bool
) -> None:
    """Print a job as JSON, which `job run -json` accepts, or print its job file."""
    if (hcl and bare) or (with_vars and not hcl):
        fail("Use either -json, or -hcl with an optional -with-vars")
    found = find_job(api, job_id)
    path, params = job_path(found["ID"]), {"namespace": found["Namespace"]}
    with exit_on_error("Error inspecting job"):
        if version is None:
            value = api.get(path, params).value
        else:
            kept = {each["Version"]: each for each in api.get(f"{path}/versions", params).value["Versions"]}
            value = kept.get(version) or fail(f"The job has no version {version}. Its versions are {sorted(kept)}.")
        if hcl:
            _show_source(api, f"{path}/submission", params | {"version": value["Version"]}, with_vars=with_vars)
        else:
            show_json(value if bare else {"Job": value})


def _show_source(api: NomadApi, path: str, params: Mapping[str, Any], *, with_vars: bool) -> None:
    try:
        found = api.get(path, params).value
    except ApiError as error:
        if error.status != 404:
            raise
        fail(
            f"No job file is stored for version {params['version']}. Without -hcl, this command prints the job as JSON."
        )
    click.echo(found["Source"].removesuffix("\n"))
    if with_vars:
        flags = (f"-var {shlex.quote(f'{name}={value}')}" for name, value in (found["VariableFlags"] or {}).items())
        say_lines(f"Flags: {' '.join(flags) or 'none'}\nVariable files:\n{found['Variables'] or 'none'}", err=True)


def _next_launch(api: NomadApi, world: World, spec: Mapping[str, Any], namespace: str) -> None:
    """Print a periodic job's next launch time, if the agent reports it. Best effort."""
    try:
        found = api.get(job_path(spec["ID"]), {"namespace": namespace}).value
    except ApiFailure:
        return
    text = (found.get("Periodic") or {}).get("NextLaunch")
    at = unix_seconds(text)
    if at is not None:
        say(f"Approximate next launch time: {text} ({ago(round(at * NANOSECONDS), world.now())})")
