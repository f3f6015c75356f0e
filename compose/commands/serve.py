"""`outrider serve`: the exporter, the discovery and the runbook pages for all regions, on one port."""

import logging
import os
from importlib.metadata import version
from pathlib import Path
from typing import Any

import click

from compose.commands.shared import errors_as_sentences, settings_file
from compose.serve.changes import Changes, with_successors
from compose.serve.plan import Options, Plan, read_plan
from compose.serve.process import Process, given_api, listening, start_log, with_log_level
from compose.serve.server import Server
from compose.serve.service import Service
from compose.serve.state import default_folder
from compose.settings.serve import DEFAULT_ADDRESS
from compose.settings.yaml_reader import SettingsError
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.exporting.state.settings import CHECKS_PER_SECOND
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import SystemClock

TOKEN_SECONDS = 5.0
"""How often the token's file is read."""

log = logging.getLogger("outrider.serve")


@click.command("serve", cls=DashedCommand)
@settings_file
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help="Address to listen on. By default, the command listens on all interfaces, on the port in the setting"
    " `serve.address`. If `serve.address` is a loopback address, the command listens only on that address.",
)
@click.option(
    "--state-dir",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory where `outrider serve` stores the open alerts, the agents and the state of each job."
    " If the directory is lost, alerts can be missed after `outrider serve` restarts. The directory also holds the"
    " past job failures that `outrider why` shows."
    "  [default: the folder that systemd or Nomad provides, otherwise ~/.local/state/outrider/PORT]",
)
@click.option(
    "--token-file",
    type=click.Path(path_type=Path),
    help="Read the token from this file instead of --token. If you change the file, the new token takes effect within"
    " seconds.",
)
@with_credentials
@click.option(
    "--checks-per-second",
    type=click.FloatRange(1, 500),
    default=CHECKS_PER_SECOND,
    show_default=True,
    help="Rate limit for reading Nomad service checks, in allocations per second. The limit applies per region.",
)
@with_log_level
def serve_command(
    file: Path,
    listen: str | None,
    state_dir: Path | None,
    token_file: Path | None,
    checks_per_second: float,
    log_level: str,
    **options: Any,
) -> None:
    """Detect the faults of jobs, servers and clients in all regions of outrider.yaml.

    Serves the incidents, /jobs, /metrics, /targets, /history, /report and /runbooks on one port.
    The command only reads from Nomad, unless
    you turn on `serve.test_job`. With ACLs, it needs a token that has the policy in generated/policy.hcl. SIGHUP reloads the
    settings file.
    """
    start_log(log_level)
    credentials = taken_credentials(options)
    changes = Changes(file)

    def read() -> Plan:
        api = given_api(token_file, credentials)
        return read_plan(Options(file=file, api=api, token_file=token_file, checks_per_second=checks_per_second))

    def reload() -> str:
        changes.note_reload()
        server.service.follow(with_successors(read(), server.service))
        return f"regions={_names(server.service.plan)}"

    with errors_as_sentences(SettingsError):
        plan = read()
    serve = plan.settings.serve
    server = listening(listen or (serve.listen if serve else DEFAULT_ADDRESS), Server)
    process = Process(reload, lambda: changes.are_due(server.service))
    if serve is None:
        log.warning(
            "%s has no `serve` section, so Prometheus does not use `outrider serve`; add a `serve` section and"
            " run `outrider build`",
            file,
        )
    host, port = server.server_address[:2]
    folder = state_dir or default_folder(os.environ, port)
    server.service = Service(plan, folder, SystemClock(), version("outrider"))
    log.info("watching regions=%s state=%s at http://%s/", _names(plan), folder, join_host_port(str(host), port))
    try:
        process.serve(server, server.service.tend, TOKEN_SECONDS)
    finally:
        server.service.stop()


def _names(plan: Plan) -> str:
    return ",".join(f"{cluster}/{region}" for cluster, region in plan.regions)
