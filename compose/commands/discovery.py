"""`outrider discovery`: finds the agents of live clusters for Prometheus, without Consul."""

import sys
from pathlib import Path
from typing import Any

import click

from compose.api_access import with_access
from compose.commands.shared import Duration, errors_as_sentences, out_option, settings_file
from compose.serve.running.plan import ClusterLogin, Options, cluster_logins, discovery_of
from compose.serve.running.process import ServiceProcess, given_api, listening, start_log
from compose.settings.file import Settings, load_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.scrape.discovery import ROUND_SECONDS, Discovery
from telemetry.scrape.duration import format_duration
from telemetry.scrape.endpoint import DiscoveryServer, read_found, write_found
from telemetry.scrape.members import ABSENT_ANSWERS
from telemetry.shared.clock import SystemClock
from telemetry.shared.terminal import fail
from telemetry.shared.whole_files import NotWritten

DEFAULT_LISTEN = "127.0.0.1:4651"


def _not_too_often(_context: click.Context, option: click.Parameter, seconds: float) -> float:
    if seconds < 1:
        raise click.BadParameter(
            f"the interval {format_duration(seconds)} is too short; the minimum is 1s", param=option
        )
    return seconds


_INTERVAL = click.option(
    "--interval",
    type=Duration(),
    callback=_not_too_often,
    default=format_duration(ROUND_SECONDS),
    show_default=True,
    help="How often to query the clusters.",
)


@click.group("discovery")
def discovery_group() -> None:
    """List the agents of running clusters for Prometheus.

    Asks the servers in outrider.yaml for their members and clients. The TLS files and the token under `scrape` are used,
    unless NOMAD_TOKEN, NOMAD_CACERT, NOMAD_CLIENT_CERT, NOMAD_CLIENT_KEY or NOMAD_TLS_SERVER_NAME is set. The token needs
    agent:read and node:read.
    """


@discovery_group.command("serve")
@settings_file
@click.option("--listen", default=DEFAULT_LISTEN, show_default=True, help="Address to listen on.")
@_INTERVAL
def serve_command(file: Path, listen: str, interval: float) -> None:
    """Serve the list of agents to Prometheus, for `discovery: http`.

    GET /targets returns the list, and GET /metrics reports the age of the list.
    """
    discovery = _discovery(_settings(file), file)
    server = listening(listen, lambda address: DiscoveryServer(address, discovery))
    host, port = server.server_address[:2]
    click.echo(f"targets on http://{host!s}:{port}/targets")
    ServiceProcess().serve(server, discovery.round, interval)


@discovery_group.command("write")
@settings_file
@out_option(help="The directory of prometheus.yml.")
@_INTERVAL
@click.option(
    "--once",
    is_flag=True,
    help="Query the clusters once, then exit. The exit code is 1 if a cluster does not answer or answers only in part.",
)
def write_command(file: Path, out: Path, interval: float, *, once: bool) -> None:
    """Write the list of agents to files for Prometheus, for `discovery: file`.

    The files are in OUT/targets/discovered. A file stays unchanged while its cluster does not answer.
    """
    settings = _settings(file)
    # With --once, the first answer of a server that knows a leader is enough.
    patience = 1 if once else ABSENT_ANSWERS
    discovery = _discovery(settings, file, earlier=read_found(settings.description, out), absent_answers=patience)

    def write() -> bool:
        is_complete = discovery.round()
        for path in write_found(settings.description, discovery, out):
            click.echo(f"wrote {path}")
        return is_complete

    try:
        if once:
            sys.exit(0 if write() else 1)
        ServiceProcess().repeat(write, interval)
    except NotWritten as error:
        raise click.ClickException(str(error)) from error


def _settings(file: Path) -> Settings:
    start_log("WARNING")
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
    for region in settings.description.regions:
        if not region.servers:
            fail(
                f"Error: {file}: region {region.name} has no servers to query; add at least one server under `servers`"
            )
    return settings


def _discovery(settings: Settings, file: Path, **how: Any) -> Discovery:
    description, api = settings.description, given_api(None, {})
    with errors_as_sentences(SettingsError):
        if any(region.has_own_credentials for region in description.regions):
            logins = cluster_logins(settings, Options(file=file, api=api))
        else:
            # `serve.token_file` may exist only on the machine of `outrider serve`.
            shared = ClusterLogin(description.access, with_access(api, description.access, file))
            logins = dict.fromkeys(description.clusters, shared)
    return discovery_of(description, logins, SystemClock(), **how)
