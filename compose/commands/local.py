"""`outrider up`, `down` and `ps`: the local cluster from the command line."""

import shlex
import shutil
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any, NoReturn

import click
from click.core import ParameterSource

from compose.commands.shared import Duration, tools_option
from compose.lab.local.cluster import READY_SECONDS, LocalCluster, LocalError
from compose.lab.local.config import recall
from compose.lab.local.demo import run_demo_jobs, undeployed_demo_jobs
from compose.lab.local.settings import LOCAL_FOLDER, LOOPBACK, LocalSettings
from compose.settings.yaml_reader import SettingsError
from compose.tools import ToolError
from telemetry.apis.nomad_api import ApiFailure
from telemetry.scrape.duration import format_duration

_SHIPPED = LocalSettings()
_DOES_COLUMN = 26
EXPORTER_OFFSET = 4
"""Offset from the first agent's first port. Each agent reserves ten ports and uses four."""


def _start_folder() -> Path:
    """Return the folder that the default paths start from. Inside the demo's folder, that is where the demo was started."""
    here, depth = Path.cwd(), len(LOCAL_FOLDER.parts)
    return here.parents[depth - 1] if here.parts[-depth:] == LOCAL_FOLDER.parts else Path()


def _default_from_the_start_folder(context: click.Context, option: click.Parameter, path: Path) -> Path:
    is_default = context.get_parameter_source(str(option.name)) is ParameterSource.DEFAULT
    return _start_folder() / path if is_default else path


_folder = click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    default=LOCAL_FOLDER,
    callback=_default_from_the_start_folder,
    show_default=True,
    help="Directory for data, logs and configuration.",
)


def _interval[F: Callable[..., Any]](name: str, seconds: float, text: str) -> Callable[[F], F]:
    return click.option(name, type=Duration(), default=format_duration(seconds), show_default=True, help=text)


@click.command("up")
@_folder
@click.option(
    "--servers",
    default=_SHIPPED.servers,
    show_default=True,
    help="Number of servers. A cluster of 3 survives the loss of one server.",
)
@click.option("--clients", default=_SHIPPED.clients, show_default=True, help="Number of clients, which run tasks.")
@click.option("--port-base", default=_SHIPPED.port_base, show_default=True, help="First port of the first agent.")
@click.option("--prometheus-port", default=_SHIPPED.prometheus_port, show_default=True)
@click.option("--alertmanager-port", default=_SHIPPED.alertmanager_port, show_default=True)
@click.option("--receiver-port", default=_SHIPPED.receiver_port, show_default=True)
@click.option(
    "--exporter-port",
    type=int,
    help="Port of `outrider serve`, which monitors Nomad jobs. Use 0 to run the cluster without `outrider serve`."
    "  [default: --port-base plus 4]",
)
@click.option("--tls", is_flag=True, help="Use mutual TLS between agents. The command creates the certificates.")
@_interval("--scrape-interval", _SHIPPED.scrape_interval_seconds, "How often Prometheus scrapes each agent.")
@_interval("--evaluation-interval", _SHIPPED.evaluation_interval_seconds, "How often Prometheus evaluates the rules.")
@_interval("--group-wait", _SHIPPED.group_wait_seconds, "How long Alertmanager waits before a first notification.")
@_interval(
    "--group-interval",
    _SHIPPED.group_interval_seconds,
    "How long Alertmanager waits before it notifies you of changes to a group of alerts.",
)
@tools_option(callback=_default_from_the_start_folder)
def up_command(
    *,
    scrape_interval: float,
    evaluation_interval: float,
    group_wait: float,
    group_interval: float,
    exporter_port: int | None,
    **options: Any,
) -> None:
    """Start a cluster with its monitoring on 127.0.0.1.

    If the cluster is already running, the command restarts only the killed processes, which keep their data. Otherwise,
    the command starts a new cluster with five small jobs.
    """
    try:
        settings = LocalSettings(
            scrape_interval_seconds=scrape_interval,
            evaluation_interval_seconds=evaluation_interval,
            group_wait_seconds=group_wait,
            group_interval_seconds=group_interval,
            exporter_port=_exporter_port(exporter_port, options["directory"], options["port_base"]),
            is_demo=True,
            **options,
        )
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    # On SIGTERM, `up` must stop what it started, as on Ctrl-C.
    signal.signal(signal.SIGTERM, _interrupt)
    try:
        cluster = LocalCluster(settings)
        is_new = not cluster.is_running()
        _start(cluster)
    except (LocalError, ToolError, SettingsError) as error:
        raise click.ClickException(str(error)) from error
    if is_new and settings.clients:
        try:
            run_demo_jobs(settings)
            if waiting := undeployed_demo_jobs(settings):
                click.echo(
                    f"these example jobs do not work yet: {', '.join(waiting)}. To see the cause, run `outrider why`"
                )
        except ApiFailure as error:
            click.echo(f"the cluster is running, but the example jobs could not be started: {error}")
    click.echo(screen(cluster))


def _exporter_port(given: int | None, directory: Path, port_base: int) -> int | None:
    """Return the exporter's port; None for no exporter. By default, a running cluster keeps its setting."""
    if given is not None:
        return given or None
    running = LocalCluster(recall(directory))
    return running.settings.exporter_port if running.is_running() else port_base + EXPORTER_OFFSET


def _interrupt(_signal: int, _frame: FrameType | None) -> NoReturn:
    raise KeyboardInterrupt


def _start(cluster: LocalCluster) -> None:
    """Start the cluster and wait until it is monitored. If that fails, stop what was started."""
    started = cluster.start()
    if not started:
        click.echo("everything is already running")
        return
    click.echo(f"started {', '.join(started)}; waiting until the cluster and its monitoring are ready")
    try:
        cluster.wait_ready(READY_SECONDS)
    except BaseException:
        cluster.end(started)
        raise


def screen(cluster: LocalCluster) -> str:
    """Return the text after the start: where to look, what to try, how to stop."""
    settings = cluster.settings
    leader = cluster.leader()
    pid = None if leader is None else cluster.pid(leader)
    outrider = _outrider()
    elsewhere = dir_option(settings.directory)
    attempts = (
        []
        if pid is None
        else [
            "What to try (docs/start/try.md has more)",
            *_breaking_the_database(settings, outrider),
            *_attempt(
                f"kill -9 {pid}",
                f"kills {leader}, the leader. Another server takes over within a second.",
                "After a minute, the warning NomadQuorumAtRisk arrives.",
            ),
            *_attempt(
                f"{outrider} ps{elsewhere}",
                "shows the new leader. If you kill the new leader too, NomadQuorumLost pages you.",
            ),
            *_attempt(
                f"{outrider} up{elsewhere}",
                "restarts the killed servers. Use the options that you started the cluster with.",
                "The alerts resolve once the servers are back.",
            ),
            *_attempt(
                f"{outrider} alert test -f {_relative(settings.directory / 'outrider.yaml')}",
                "sends a test notification.",
            ),
            "",
        ]
    )
    return "\n".join(
        [
            "",
            f"A cluster of {settings.servers} servers and {settings.clients} clients is running and monitored.",
            "",
            "Where to look",
            *([f"  incidents       http://{LOOPBACK}:{settings.exporter_port}/"] if settings.exporter_port else []),
            f"  notifications   tail -f {_relative(cluster.log('receiver'))}",
            f"                  http://{LOOPBACK}:{settings.receiver_port}/",
            f"  alerts          {cluster.probes.alerts_page()}",
            f"  dashboards      {_preview(settings, outrider)}",
            f"  silences        {outrider} silence list -f {shlex.quote(_relative(settings.serve_file))}",
            *_asking(settings, outrider),
            f"  logs            {_relative(settings.directory / 'logs')}/",
            "",
            *attempts,
            "How to stop",
            f"  {outrider} down{elsewhere}",
        ]
    )


def _breaking_the_database(settings: LocalSettings, outrider: str) -> list[str]:
    """Return the steps of the demo's incident. They name the agent, because the shell may point at a real cluster."""
    if not settings.clients or not settings.exporter_port:
        return []
    address = f"-address={settings.url(settings.server_agents[0])}"
    put = f"{outrider} var put {address} -force demo/db"
    file = shlex.quote(_relative(settings.serve_file))
    return [
        *_attempt(
            f"{put} cache=huge",
            "breaks the database. Within a minute, one page arrives for it and its two dependants.",
            'To acknowledge the page, open its link and press "Acknowledge".',
        ),
        *_attempt(f"{outrider} why {address} -f {file} billing", "names the culprit."),
        *_attempt(f"{put} cache=64", "repairs the database."),
    ]


def _asking(settings: LocalSettings, outrider: str) -> list[str]:
    """Return the hints on how to read metrics and members. With TLS, they include the certificates."""
    address = settings.url(settings.server_agents[0])
    files = settings.tls_files
    if files is None:
        return [
            f"  metrics         {address}/v1/metrics?format=prometheus",
            f"  members         {outrider} server members -address={address}",
            f"  causes          {outrider} why -address={address} -f {shlex.quote(_relative(settings.serve_file))}",
        ]
    named = {
        "NOMAD_ADDR": address,
        "NOMAD_CACERT": shlex.quote(_relative(files.authority)),
        "NOMAD_CLIENT_CERT": shlex.quote(_relative(files.certificate(files.command_line))),
        "NOMAD_CLIENT_KEY": shlex.quote(_relative(files.key(files.command_line))),
    }
    return [
        "  the agents require a TLS client certificate; set these variables first:",
        *(f"                  export {name}={value}" for name, value in named.items()),
        '  metrics         curl --cacert "$NOMAD_CACERT" --cert "$NOMAD_CLIENT_CERT" --key "$NOMAD_CLIENT_KEY" \\',
        '                       "$NOMAD_ADDR/v1/metrics?format=prometheus"',
        f"  members         {outrider} server members",
    ]


def _preview(settings: LocalSettings, outrider: str) -> str:
    """Return the command that draws the cluster's dashboards."""
    ours, other = settings.prometheus_port, _SHIPPED.prometheus_port
    prometheus = "" if ours == other else f" --prometheus http://{LOOPBACK}:{ours}"
    return f"{outrider} dashboards preview --dir {_relative(settings.directory / 'config/dashboards')}{prometheus}"


def dir_option(directory: Path) -> str:
    """Return the `--dir` option that later commands need to find the cluster; empty for the default directory."""
    is_default = directory.absolute() == (_start_folder() / LOCAL_FOLDER).absolute()
    return "" if is_default else f" --dir {_relative(directory)}"


def _attempt(command: str, *does: str) -> list[str]:
    """Format a suggested command, with its description beside it, or below it if the command is long."""
    beside = f"  {command} ".ljust(_DOES_COLUMN)
    if len(beside) > _DOES_COLUMN:
        return [beside.rstrip(), *(" " * _DOES_COLUMN + text for text in does)]
    return [beside + does[0], *(" " * _DOES_COLUMN + text for text in does[1:])]


@click.command("down")
@_folder
def down_command(directory: Path) -> None:
    """Stop the local cluster.

    The next start begins with an empty cluster.
    """
    try:
        ended = LocalCluster(recall(directory)).stop()
    except LocalError as error:
        raise click.ClickException(str(error)) from error
    if not ended:
        click.echo(f"no cluster is running in {directory}")
        return
    click.echo(f"stopped {', '.join(ended)}")
    click.echo("The next start begins with an empty cluster, without your jobs, incidents and metrics.")


@click.command("ps")
@_folder
def ps_command(directory: Path) -> None:
    """List the processes of the local cluster."""
    rows = LocalCluster(recall(directory)).ps()
    if not rows:
        click.echo(f"no cluster is running in {directory}; start one with `outrider up`")
        return
    table = [("NAME", "PID", "STATE", "ADDRESS", "ROLE")]
    table += [
        (row.name, str(row.pid), row.state.value, row.address, "leader" if row.is_leader else row.role.value)
        for row in rows
    ]
    widths = [max(len(row[column]) for row in table) for column in range(len(table[0]))]
    for row in table:
        click.echo("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def _outrider() -> str:
    """Return how to call this program: by name if it is on PATH, else by path."""
    own = Path(sys.executable).with_name("outrider")
    found = shutil.which("outrider")
    if found is None and own.exists():
        return _relative(own)
    return "outrider"


def _relative(path: Path) -> str:
    """Return *path* relative to the current folder, if it is below it."""
    here = Path.cwd()
    return str(path.relative_to(here)) if path.is_relative_to(here) else str(path)
