"""`outrider serve`: the exporter, the discovery and the runbook pages for all regions, on one port."""

import errno
import gc
import logging
import os
import queue
import signal
import threading
from collections.abc import Callable
from dataclasses import replace
from importlib.metadata import version
from pathlib import Path
from typing import Any

import click

from compose.commands.exporter import GC_OBJECTS, given_api, host_and_port
from compose.commands.shared import settings_file
from compose.serve.plan import Options, Plan, read_plan
from compose.serve.server import Server
from compose.serve.service import Service
from compose.serve.state import default_folder
from compose.settings.serve import DEFAULT_ADDRESS
from compose.settings.yaml_reader import SettingsError
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.exporting.settings import CHECKS_PER_SECOND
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
    help="Directory where `outrider serve` records which agents exist and which services have passed their checks."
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
@click.option(
    "--log-level", type=click.Choice(["DEBUG", "INFO", "WARNING", "ERROR"]), default="INFO", show_default=True
)
def serve_command(
    file: Path,
    listen: str | None,
    state_dir: Path | None,
    token_file: Path | None,
    checks_per_second: float,
    log_level: str,
    **options: Any,
) -> None:
    """Run the exporter, service discovery and the runbook pages for all regions of outrider.yaml.

    Serves /metrics, /targets, /history and /runbooks on one port. The command only reads from Nomad, unless you turn on
    `serve.test_job`. With ACLs, it needs a token that has the policy in generated/policy.hcl. SIGHUP reloads the
    settings file.
    """
    logging.basicConfig(level=log_level, format="%(asctime)s [%(levelname)s] %(name)s: %(message)s")
    credentials = taken_credentials(options)
    if token_file is not None and credentials["token"]:
        raise click.UsageError("-token and -token-file cannot be combined; give one of them")

    def read() -> Plan:
        # The servers and their regions are in the file.
        environment = {name: text for name, text in os.environ.items() if name != "NOMAD_ADDR"}
        api = replace(given_api(token_file, credentials, environment), region="", namespace="")
        try:
            return read_plan(Options(file=file, api=api, token_file=token_file, checks_per_second=checks_per_second))
        except SettingsError as error:
            raise click.ClickException(str(error)) from None

    signals: queue.SimpleQueue[int] = queue.SimpleQueue()
    plan = read()
    serve = plan.settings.serve
    with _listening(listen or (serve.listen if serve else DEFAULT_ADDRESS)) as server:
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda received, _: signals.put(received))
        if serve is None:
            log.warning(
                "%s has no `serve` section, so Prometheus does not use `outrider serve`; add a `serve` section and"
                " run `outrider build`",
                file,
            )
        host, port = server.server_address[:2]
        folder = state_dir or default_folder(os.environ, port)
        gc.set_threshold(GC_OBJECTS)
        server.service = Service(plan, folder, SystemClock(), version("outrider"))
        threading.Thread(target=server.serve_forever, args=(0.1,), name="http", daemon=True).start()
        log.info("watching regions=%s state=%s at http://%s/", _names(plan), folder, join_host_port(str(host), port))
        try:
            _until_stopped(server.service, read, signals)
        finally:
            server.shutdown()
            server.service.stop()
    log.info("ended")


def _listening(listen: str) -> Server:
    try:
        return Server(host_and_port(listen))
    except OSError as error:
        question = "is `outrider serve` already running? If not, " if error.errno == errno.EADDRINUSE else ""
        raise click.ClickException(
            f"cannot listen on {listen}: {error.strerror}; {question}choose another address with --listen"
        ) from None


def _until_stopped(service: Service, read: Callable[[], Plan], signals: queue.SimpleQueue[int]) -> None:
    """Renew the token, and reload on SIGHUP, until another signal comes."""
    while True:
        try:
            if signals.get(timeout=TOKEN_SECONDS) != signal.SIGHUP:
                return
            service.follow(read())
            log.info("reloaded regions=%s", _names(service.plan))
        except queue.Empty:
            service.renew_token()
        except click.ClickException as error:
            log.warning("not reloaded, nothing changed error=%r", error.message)


def _names(plan: Plan) -> str:
    return ",".join(f"{cluster}/{region}" for cluster, region in plan.regions)
