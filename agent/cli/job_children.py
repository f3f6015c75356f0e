"""`outrider job dispatch` and `job periodic force`."""

import base64
from typing import IO

import click

from agent.cli.job_status import find_job
from agent.cli.monitor import Monitor
from agent.cli.session import DETACH, World, exit_on_error, job_path, pairs, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand, DashedGroup
from telemetry.shared.terminal import say


@click.command(cls=DashedCommand)
@click.argument("job_id", metavar="JOB")
@click.argument("payload", type=click.File("rb"), required=False)
@click.option("--meta", multiple=True, metavar="KEY=VALUE", help="Metadata for this run; repeatable.")
@click.option(
    "--idempotency-token", "once", default="", metavar="TEXT", help="Start nothing if a run with this token exists."
)
@DETACH
@uses_api
def dispatch(
    api: NomadApi,
    world: World,
    *,
    job_id: str,
    payload: IO[bytes] | None,
    meta: tuple[str, ...],
    once: str,
    detach: bool,
) -> None:
    """Start a parameterized job, with the file PAYLOAD (- reads standard input)."""
    job = find_job(api, job_id)
    body = {"Meta": pairs(meta), "Payload": base64.b64encode(payload.read(1 << 20) if payload else b"").decode()}
    with exit_on_error("Failed to dispatch job"):
        answer = api.put(
            f"{job_path(job['ID'])}/dispatch", body, {"namespace": job["Namespace"], "idempotency_token": once}
        ).value
    say(f"Dispatched Job ID = {answer['DispatchedJobID']}")
    if answer["EvalID"]:
        Monitor(api, world, job["Namespace"]).finish(answer["EvalID"], detach=detach)


@click.group(cls=DashedGroup)
def periodic() -> None:
    """Start periodic jobs."""


@periodic.command()
@click.argument("job_id", metavar="JOB")
@DETACH
@uses_api
def force(api: NomadApi, world: World, *, job_id: str, detach: bool) -> None:
    """Start a periodic job now."""
    job = find_job(api, job_id)
    with exit_on_error("Error forcing periodic job"):
        answer = api.put(f"{job_path(job['ID'])}/periodic/force", {}, {"namespace": job["Namespace"]}).value
    Monitor(api, world, job["Namespace"]).finish(answer["EvalID"], detach=detach)
