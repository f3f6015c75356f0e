"""`outrider discovery`: finds the agents of live clusters for Prometheus, without Consul."""

import logging
import os
import signal
import sys
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from types import FrameType

import click

from compose.api_access import named, with_access
from compose.commands.shared import DEFAULT_OUT, Duration, errors_as_sentences, settings_file
from compose.local.receiver import split_address
from compose.settings.file import Settings, load_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.scrape.access import Access
from telemetry.scrape.discovery import ROUND_SECONDS, TIMEOUT_SECONDS, Discovery, Place
from telemetry.scrape.duration import format_duration
from telemetry.scrape.endpoint import DiscoveryServer, read_found, write_found
from telemetry.scrape.members import ABSENT_ANSWERS, Known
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
    try:
        address = split_address(listen)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--listen") from error
    discovery = _discovery(_settings(file), file)
    try:
        server = DiscoveryServer(address, discovery)
    except OSError as error:
        raise click.ClickException(
            f"cannot listen on {listen}: {error.strerror}; choose another address with --listen"
        ) from error
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.1}, name="discovery-http")
    thread.start()
    host, port = server.server_address[:2]
    click.echo(f"targets on http://{host!s}:{port}/targets")
    try:
        _until_stopped(discovery.round, interval)
    finally:
        # Stop serving even after an error: a stale list would look healthy.
        server.shutdown()
        thread.join()
        server.server_close()


@discovery_group.command("write")
@settings_file
@click.option(
    "-o",
    "--out",
    type=click.Path(path_type=Path),
    default=DEFAULT_OUT,
    show_default=True,
    help="The directory of prometheus.yml.",
)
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
    discovery = _discovery(settings, file, earlier=read_found(settings.description, out), is_patient=not once)

    def write() -> bool:
        is_complete = discovery.round()
        for path in write_found(settings.description, discovery, out):
            click.echo(f"wrote {path}")
        return is_complete

    try:
        if once:
            sys.exit(0 if write() else 1)
        _until_stopped(write, interval)
    except NotWritten as error:
        raise click.ClickException(str(error)) from error


def _until_stopped(work: Callable[[], object], seconds: float) -> None:
    """Do *work* now and then every *seconds*, until SIGINT or SIGTERM."""
    stopping = threading.Event()

    def stop(_signal: int, _frame: FrameType | None) -> None:
        stopping.set()

    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    while not stopping.is_set():
        work()
        stopping.wait(seconds)


def _settings(file: Path) -> Settings:
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(levelname)s %(message)s")
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
    for region in settings.description.regions:
        if not region.servers:
            fail(
                f"Error: {file}: region {region.name} has no servers to query; add at least one server under `servers`"
            )
    return settings


def _discovery(
    settings: Settings, file: Path, earlier: Mapping[Place, Known] | None = None, *, is_patient: bool = True
) -> Discovery:
    """Return the discovery for the clusters of *settings*; raises ClickException if a TLS or token file cannot be read."""
    access = settings.description.access
    base = _api_settings(access, file)

    def connect(region: str, address: str) -> NomadApi:
        url = f"{access.scheme}://{address}"
        return NomadApi(replace(named(base, access.server_name_of("server", region)), address=url))

    return Discovery(
        settings.description,
        connect,
        SystemClock(),
        earlier=earlier,
        absent_answers=ABSENT_ANSWERS if is_patient else 1,
        asks_found=access.is_https or not base.token,
    )


def _api_settings(access: Access, file: Path) -> ApiSettings:
    environment = {name: text for name, text in os.environ.items() if name not in _NOT_OURS}
    try:
        given = with_access(ApiSettings.from_environment(environment), access, file)
    except ValueError as error:
        raise click.ClickException(str(error)) from error
    return replace(given, timeout_seconds=TIMEOUT_SECONDS)


_NOT_OURS = frozenset({"NOMAD_ADDR", "NOMAD_REGION", "NOMAD_NAMESPACE"})
"""Ignored here: outrider.yaml has the addresses, and these would send every request to one agent."""
