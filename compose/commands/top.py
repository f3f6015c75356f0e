"""`outrider top`: shows the leader, server health, pending work and firing alerts, once or continuously."""

import sys
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.live import Live
from rich.text import Text

from compose.api_access import credentials_for
from compose.commands.destination import cluster_option, located
from compose.commands.shared import file_option, note
from compose.inspection.check.options import with_agent_options
from compose.inspection.top.facts import Facts
from compose.inspection.top.gather import TIMEOUT_SECONDS, NobodyAnswered, look
from compose.inspection.top.view import as_json, screen
from compose.locating.request import Request
from compose.settings.file import Settings
from telemetry.apis.prometheus_api import Prometheus
from telemetry.cli.credentials import taken_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.scrape.duration import parse_duration
from telemetry.shared.address import watcher
from telemetry.shared.clock import SystemClock
from telemetry.shared.terminal import printable, say

LED, LEADERLESS, COULD_NOT_LOOK = 0, 1, 2
"""Exit codes."""

WATCH_DEFAULT = "2s"
_SHORTEST_SECONDS = 0.5


def _seconds(_context: click.Context, option: click.Parameter, text: str | None) -> float | None:
    """Return the seconds of "5", "5s" or "1m", None where the option is not given."""
    if text is None:
        return None
    try:
        seconds = float(text) if text.replace(".", "", 1).isdecimal() else parse_duration(text)
    except ValueError:
        raise click.BadParameter(f"{text!r} is not a duration: write 2, 2s or 1m", param=option) from None
    if seconds < _SHORTEST_SECONDS:
        raise click.BadParameter(f"{text} is too short: write {_SHORTEST_SECONDS:g}s or more", param=option)
    return seconds


@click.command("top", cls=DashedCommand)
@click.option(
    "--prometheus",
    metavar="URL",
    default="",
    help="Also show firing alerts and the leader's uptime. [default: the first Prometheus in the settings]",
)
@cluster_option
@click.option("--region", default="", metavar="NAME", help="The region to show. [env: NOMAD_REGION]")
@click.option(
    "--watch",
    "every_seconds",
    metavar="[SECONDS]",
    is_flag=False,
    flag_value=WATCH_DEFAULT,
    callback=_seconds,
    help=f"Refresh every SECONDS until Ctrl-C. [default: {WATCH_DEFAULT}]",
)
@file_option(
    help="The settings file. It has the Prometheus login, the label names and the other servers. If you give no"
    " Nomad token, the command uses the token from the settings. [default: outrider.yaml]",
)
@with_agent_options
def top_command(
    *,
    prometheus: str,
    cluster: str,
    region: str,
    every_seconds: float | None,
    addresses: tuple[str, ...],
    as_json: bool,
    file: Path | None = None,
    **options: Any,
) -> None:
    """Show the state of a region: leader, servers, nodes, evaluations, alerts.

    Reads from the first agent that answers, and changes nothing.
    The token needs agent:read, node:read, operator:read and read-job.
    The exit code is 0 if there is a leader, 1 if there is none, and 2 if the command cannot tell.
    """
    request = Request(
        file=file,
        cluster=cluster,
        region=region,
        addresses=addresses,
        credentials=taken_credentials(options),
    )
    destination = located(request)
    for text in destination.notes:
        note(text)
    settings = destination.settings
    api = replace(destination.api, region=destination.region, timeout_seconds=TIMEOUT_SECONDS)
    try:
        login = credentials_for(prometheus, settings)
        client = Prometheus(prometheus, timeout_seconds=TIMEOUT_SECONDS, credentials=login) if prometheus else None
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="'--prometheus'") from None
    if client is None and settings is not None:
        client = _prometheus_of(settings)
    rules = settings.rules if settings else None

    def looked() -> Facts:
        facts = look(api, list(destination.agents), client, destination.cluster, SystemClock(), rules)
        return replace(facts, cluster=destination.checked_cluster)

    console = Console(highlight=False)
    if every_seconds is not None:
        watch(looked, every_seconds, console, is_json=as_json)
        return
    try:
        facts = looked()
    except NobodyAnswered as error:
        say(f"Error: cannot tell the state of {destination.place()}: {error}", err=True)
        sys.exit(COULD_NOT_LOOK)
    _print(console, facts, is_json=as_json)
    sys.exit(LED if facts.leader else LEADERLESS)


def _prometheus_of(settings: Settings) -> Prometheus | None:
    # Skip the default address: on the caller's machine, that port may belong to any program.
    if "prometheus" not in settings.named_watchers or not settings.description.prometheus_servers:
        return None
    try:
        url = watcher(settings.description.prometheus_servers[0]).url
        return Prometheus(url, timeout_seconds=TIMEOUT_SECONDS, credentials=credentials_for(url, settings))
    except ValueError as error:
        note(f"cannot read the alerts: {error}")
        return None


def _print(console: Console, facts: Facts, *, is_json: bool) -> None:
    if is_json:
        click.echo(as_json(facts))
    else:
        console.print(screen(facts))


def watch(looked: Callable[[], Facts], every_seconds: float, console: Console, *, is_json: bool) -> None:
    """Refresh until Ctrl-C, even if no agent responds. Redraw in place on a terminal; otherwise append."""
    pause = threading.Event().wait
    try:
        if is_json or not console.is_terminal:
            while True:
                try:
                    _print(console, looked(), is_json=is_json)
                except NobodyAnswered as error:
                    say(f"Error: {error}", err=True)
                sys.stdout.flush()
                pause(every_seconds)
        with Live(console=console, screen=True, auto_refresh=False) as live:
            while True:
                try:
                    live.update(screen(looked()), refresh=True)
                except NobodyAnswered as error:
                    live.update(Text.assemble(("Error: ", "bold red"), printable(str(error))), refresh=True)
                pause(every_seconds)
    except KeyboardInterrupt:
        return
