"""`outrider exporter`: reads from Nomad's API what its metrics lack, and serves it to Prometheus."""

import gc
import logging
import os
import signal
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from importlib.metadata import version
from pathlib import Path
from types import FrameType
from typing import Any

import click

from compose.api_access import named, with_access
from compose.commands.shared import Duration
from compose.serve.plan import peers_of
from compose.settings.jobs import load_job_defaults
from compose.settings.thresholds import load_thresholds
from compose.settings.topology import load_consuls, load_regions
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings, from_options
from telemetry.apis.tokens import read_token, shown_path
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.exporting.exporter import Exporter
from telemetry.exporting.memory import read_memory
from telemetry.exporting.settings import CHECKS_PER_SECOND, ConsulSettings, ExporterSettings
from telemetry.judging.alerts import Thresholds
from telemetry.scrape.description import Region, Target

DEFAULT_LISTEN = "127.0.0.1:4650"
GC_OBJECTS = 50_000
"""New objects between two garbage collections. At Python's 700, each scrape and each read of a large cluster's checks
causes dozens, and often a full one."""

log = logging.getLogger("outrider.exporter")


@dataclass(frozen=True, slots=True)
class _Choice:
    """The servers that the command line chooses. A reload evaluates it again."""

    file: Path | None
    cluster: str
    region: str
    servers: tuple[str, ...]

    def watched(self, api: ApiSettings) -> tuple[tuple[Target, ...], ApiSettings, bool]:
        """Return the servers, *api* with the TLS files and token of the file, and whether the file says https.

        Raises click.ClickException.
        """
        if self.servers:
            return tuple(_target(word) for word in self.servers), api, False
        if self.file is None:
            raise click.UsageError(
                "no servers to watch: give -f outrider.yaml, or -server NAME=HOST:PORT for each server"
            )
        try:
            regions, access = load_regions(self.file)
            region = self._region(regions)
            api = named(with_access(api, access, self.file), access.server_name_of("server", region.name))
        except SettingsError as error:
            raise click.ClickException(str(error)) from None
        if not region.servers:
            raise click.ClickException(
                f"{self.file}: region {region.name} lists no server; list the servers under `servers`, or pass each"
                " server as -server NAME=HOST:PORT"
            )
        return region.servers, api, access.is_https

    def with_region(self, settings: ExporterSettings) -> ExporterSettings:
        """Return *settings* with the expected servers and the clients of the file's region. Raises SettingsError."""
        if self.servers or self.file is None:
            return settings
        regions, access = load_regions(self.file)
        region = self._region(regions)
        name = access.server_name_of("client", region.name)
        return replace(
            settings,
            expected_servers=region.expected_servers,
            clients=region.clients,
            client_tls_name=name,
            peers=peers_of(region, region.cluster),
        )

    def consul(self) -> ConsulSettings | None:
        """Return the Consul that the file names for the chosen region. Raises SettingsError."""
        if self.file is None:
            return None
        found = {
            consul
            for (cluster, region), consul in load_consuls(self.file).items()
            if self.cluster in {"", cluster} and self.region in {"", region}
        }
        if len(found) > 1:
            log.warning(
                "the exporter does not watch Consul's health checks, because the regions have different Consul"
                " settings. Choose one region with -cluster and -region"
            )
        return found.pop() if len(found) == 1 else None

    def _region(self, regions: tuple[Region, ...]) -> Region:
        found = [
            region for region in regions if self.cluster in {"", region.cluster} and self.region in {"", region.name}
        ]
        if len(found) == 1:
            return found[0]
        names = ", ".join(f"{region.cluster}/{region.name}" for region in regions)
        which = "no" if not found else "more than one"
        raise click.ClickException(
            f"{self.file}: {which} region matches your selection (cluster: {self.cluster or 'any'},"
            f" region: {self.region or 'any'}). The file has these regions: {names}. An exporter watches exactly one"
            " region. Choose the region with -cluster and -region"
        )


@click.command("exporter", cls=DashedCommand)
@click.option(
    "-f",
    "--file",
    type=click.Path(path_type=Path),
    help="Take the servers, TLS files, token and Consul settings from this outrider.yaml.",
)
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
    help="Minimum interval for refreshing each list from the Nomad API, such as the node list or the job list.",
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
    help="File in which the exporter records which task groups and checks have been healthy. Without --state-file,"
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
@click.option(
    "--log-level", type=click.Choice(["DEBUG", "INFO", "WARNING", "ERROR"]), default="INFO", show_default=True
)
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
    logging.basicConfig(level=log_level, format="%(asctime)s [%(levelname)s] %(name)s: %(message)s")
    choice = _Choice(file, cluster, region, servers)
    credentials = taken_credentials(options)
    if token_file is not None and credentials["token"]:
        raise click.UsageError("-token and -token-file cannot be combined; give one of them")

    def read() -> ExporterSettings:
        servers, api, is_https = choice.watched(given_api(token_file, credentials))
        is_https = is_https or tls or api.chooses_tls or api.address.startswith("https://")
        try:
            settings = ExporterSettings(
                servers=servers,
                poll_seconds=poll,
                list_seconds=lists,
                timeout_seconds=timeout,
                checks_per_second=checks_per_second,
                scheme="https" if is_https else "http",
                api=api,
                job_defaults=() if file is None else load_job_defaults(file),
                thresholds=Thresholds() if file is None else load_thresholds(file),
                consul=choice.consul(),
                state_file=state_file,
                memory=None if state_file is None else read_memory(state_file),
            )
            return choice.with_region(settings)
        except (SettingsError, ValueError) as error:
            raise click.ClickException(str(error)) from None

    _serve(read, listen)


def _serve(read: Callable[[], ExporterSettings], listen: str) -> None:
    """Run an exporter until a signal stops it. *read* returns its settings, at the start and on each SIGHUP."""
    settings = read()
    try:
        exporter = Exporter(settings, host_and_port(listen), version=version("outrider"))
    except OSError as error:
        raise click.ClickException(
            f"cannot listen on {listen}: {error.strerror}; choose another address with -listen"
        ) from None

    def reload() -> None:
        try:
            renewed = read()
        except click.ClickException as error:
            log.warning("not reloaded, nothing changed error=%r", error.message)
            return
        exporter.watch(renewed)
        log.info("reloaded servers=%s", ",".join(server.name for server in renewed.servers))

    _on(signal.SIGTERM, exporter.stop)
    _on(signal.SIGINT, exporter.stop)
    _on(signal.SIGHUP, reload)
    host, port = exporter.address
    names = ",".join(server.name for server in settings.servers)
    log.info("watching servers=%s; metrics at http://%s:%d/metrics", names, host, port)
    gc.set_threshold(GC_OBJECTS)
    exporter.run()
    log.info("ended")


def _on(number: signal.Signals, act: Callable[[], None]) -> None:
    def handle(_signal: int, _frame: FrameType | None) -> None:
        # In another thread, because the interrupted one may hold a lock.
        threading.Thread(target=act, name=number.name, daemon=True).start()

    signal.signal(number, handle)


def given_api(
    token_file: Path | None, credentials: dict[str, Any], environment: Mapping[str, str] = os.environ
) -> ApiSettings:
    """Return token and TLS. Options override the environment. Raises ClickException."""
    try:
        api = from_options({**credentials, "token": read_token(token_file)} if token_file else credentials, environment)
    except OSError as error:
        raise click.ClickException(
            f"{shown_path(token_file or '')}: the token cannot be read: {error.strerror}; give the token file with -token-file"
        ) from None
    except ValueError as error:
        raise click.ClickException(str(error)) from None
    for path in (api.ca_cert, api.client_cert, api.client_key):
        if path and not Path(path).is_file():
            raise click.ClickException(f"the TLS file {path} was not found; correct the path")
    if api.ca_path and not Path(api.ca_path).is_dir():
        raise click.ClickException(
            f"the directory {api.ca_path} was not found; give the directory of CA certificates with -ca-path"
        )
    return api


def _target(word: str) -> Target:
    name, equals, address = word.partition("=")
    try:
        return Target(name=name if equals else "", address=address)
    except ValueError as error:
        raise click.UsageError(f"-server {word!r}: {error}; write NAME=HOST:PORT, such as s1=10.0.0.11:4646") from None


def host_and_port(listen: str) -> tuple[str, int]:
    """Return the two parts of the option -listen. Raises UsageError."""
    host, _, port = listen.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65_535:
        raise click.UsageError(f"-listen {listen!r}: write HOST:PORT, such as {DEFAULT_LISTEN}")
    return host.strip("[]"), int(port)
