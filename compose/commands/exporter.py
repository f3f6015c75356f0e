"""`outrider exporter`: serves Prometheus the data that Nomad has in its API but not in its metrics."""

import logging
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

import click

from compose.commands.shared import Duration, errors_as_sentences, file_option
from compose.serve.running.plan import exporters_of
from compose.serve.running.process import ServiceProcess, given_api, listening, start_log, with_log_level
from compose.settings.file import refuse_short_file
from compose.settings.topology import load_regions, read_text
from compose.settings.yaml_reader import SettingsError
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.scrape.access import Access
from telemetry.scrape.description import Region, Target
from telemetry.watching.exporter import Exporter
from telemetry.watching.state.saved_state import read_saved_state
from telemetry.watching.state.settings import CHECKS_PER_SECOND, ExporterSettings

DEFAULT_LISTEN = "127.0.0.1:4650"

log = logging.getLogger("outrider.exporter")


@click.command("exporter", cls=DashedCommand)
@file_option(help="Take the servers, TLS files, token and Consul settings from this outrider.yaml.")
@click.option("--cluster", default="", help="The cluster to watch, if the file has several clusters.")
@click.option("--region", default="", help="The region to watch, if the file has several regions.")
@click.option(
    "--server",
    "servers",
    multiple=True,
    metavar="NAME=HOST:PORT",
    help="A server to watch, if you use no settings file. Can be repeated. NAME must equal the server's `instance` "
    "label in Prometheus.",
)
@click.option("--listen", default=DEFAULT_LISTEN, show_default=True, help="Address to listen on.")
@click.option("--poll", type=Duration(), default="5s", show_default=True, help="How often to query each server.")
@click.option(
    "--lists",
    type=Duration(),
    default="30s",
    show_default=True,
    help="Minimum interval for refreshing each list from the Nomad API, such as the job list. Nodes are read more often.",
)
@click.option(
    "--timeout",
    type=Duration(),
    default="2s",
    show_default=True,
    help="How long to wait for Nomad or Consul to answer a request.",
)
@click.option(
    "--checks-per-second",
    type=float,
    default=CHECKS_PER_SECOND,
    show_default=True,
    help="Rate limit for reading Nomad service checks, in allocations per second.",
)
@click.option(
    "--state-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="File in which the exporter stores its open alerts and what has been healthy. Without --state-file,"
    " the exporter can miss an outage after a restart.",
)
@click.option(
    "--tls",
    is_flag=True,
    help="Connect to Nomad with TLS. You do not need this option if you give another TLS option, or if NOMAD_ADDR"
    " starts with https://.",
)
@with_credentials
@click.option(
    "--token-file",
    type=click.Path(path_type=Path),
    help="Read the token from this file instead of --token. The file is read again on SIGHUP.",
)
@with_log_level
def exporter_command(
    file: Path | None,
    cluster: str,
    region: str,
    servers: tuple[str, ...],
    listen: str,
    poll: float,
    lists: float,
    timeout: float,
    token_file: Path | None,
    log_level: str,
    *,
    tls: bool,
    checks_per_second: float = CHECKS_PER_SECOND,
    state_file: Path | None = None,
    **options: Any,
) -> None:
    """Export metrics that Nomad does not provide, such as which leader each server sees.

    Watches the servers of one region through their API, and serves /metrics and /healthz. The exporter only reads
    from Nomad. SIGHUP reloads the settings file and the token.
    """
    start_log(log_level)
    credentials = taken_credentials(options)

    def read() -> ExporterSettings:
        api = given_api(token_file, credentials, ignored=())
        chosen, access = _chosen(file, cluster, region, tuple(map(_target, servers)))
        access = replace(access, is_https=access.is_https or tls or api.address.startswith("https://"))
        try:
            [settings] = exporters_of([chosen], access, api, file)
            return replace(
                settings,
                expected_servers=0 if servers else settings.expected_servers,
                poll_seconds=poll,
                list_seconds=lists,
                timeout_seconds=timeout,
                checks_per_second=checks_per_second,
                state_file=state_file,
                saved_state=None if state_file is None else read_saved_state(state_file),
            )
        except ValueError as error:
            raise click.ClickException(str(error)) from None

    def watch(settings: ExporterSettings) -> str:
        exporter.watch(settings)
        return f"servers={','.join(server.name for server in settings.servers)}"

    with errors_as_sentences(SettingsError):
        settings = read()
    exporter = listening(listen, partial(Exporter, settings, version=version("outrider")), "-listen")
    process = ServiceProcess(lambda: watch(read()))
    log.info("watching %s; metrics at http://%s:%d/metrics", watch(settings), *exporter.address)
    process.serve(exporter)


def _chosen(file: Path | None, cluster: str, region: str, servers: tuple[Target, ...]) -> tuple[Region, Access]:
    """Return the region that the command line chooses, and how its agents are reached."""
    if servers:
        try:
            return Region(name=region, cluster=cluster, expected_servers=len(servers), servers=servers), Access()
        except ValueError as error:
            raise click.ClickException(f"{str(error).partition(': ')[2]}; give each server a different name") from None
    if file is None:
        raise click.UsageError("no servers to watch: give -f outrider.yaml, or -server NAME=HOST:PORT for each server")
    refuse_short_file(read_text(file), str(file))
    regions, access = load_regions(file)
    found = [each for each in regions if cluster in {"", each.cluster} and region in {"", each.name}]
    if len(found) != 1:
        names = ", ".join(f"{each.cluster}/{each.name}" for each in regions)
        raise click.ClickException(
            f"{file}: {'more than one' if found else 'no'} region matches your selection (cluster: {cluster or 'any'},"
            f" region: {region or 'any'}). The file has these regions: {names}. An exporter watches exactly one"
            " region. Choose the region with -cluster and -region"
        )
    if not found[0].servers:
        raise click.ClickException(
            f"{file}: region {found[0].name} lists no server; list the servers under `servers`, or pass each"
            " server as -server NAME=HOST:PORT"
        )
    [chosen] = found
    access = chosen.access or access
    return chosen, replace(access, token_file=chosen.token_file or access.token_file)


def _target(word: str) -> Target:
    name, equals, address = word.partition("=")
    try:
        return Target(name=name if equals else "", address=address)
    except ValueError as error:
        raise click.UsageError(f"-server {word!r}: {error}; write NAME=HOST:PORT, such as s1=10.0.0.11:4646") from None
