"""`outrider why`: explains in one screen why a job, or the cluster, is in trouble."""

import json
import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from compose.alertmanager_api.addresses import alertmanager_urls
from compose.alertmanager_api.firing import AlertSources
from compose.api_access import credentials_for
from compose.commands.destination import cluster_option, located
from compose.inspection.consul import ConsulRead, consul_of
from compose.inspection.why.answer import Answer, screen
from compose.inspection.why.cluster import explain_cluster
from compose.inspection.why.gather import TIMEOUT_SECONDS, CannotExplain, Gatherer
from compose.inspection.why.history import HistorySource
from compose.inspection.why.job import explain
from compose.locating.identity import Agents, Match
from compose.locating.local_serve import find_local_serve
from compose.locating.request import Destination, Request
from compose.settings.file import Settings
from compose.settings.serve import ServeSettings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiFailure
from telemetry.apis.prometheus_api import Prometheus
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.nomad.reader import Reader
from telemetry.shared.address import watcher
from telemetry.shared.clock import SystemClock
from telemetry.shared.commands import Place
from telemetry.shared.terminal import fail, printable, say

WELL, IN_TROUBLE, COULD_NOT_LOOK = 0, 1, 2
"""The same exit codes as `outrider top`."""
ASK_SECONDS = 3.0


def url_option(_context: click.Context, option: click.Parameter, text: str | None) -> str:
    """Return the URL that an option names, or "" without one."""
    try:
        return watcher(text).url if text else ""
    except ValueError:
        shown = (text or "").rpartition("@")[2]
        raise click.BadParameter(
            f"{shown!r} is not an accepted URL; write a URL without a password, such as http://10.0.0.5:4650",
            param=option,
        ) from None


@click.command("why", cls=DashedCommand)
@click.argument("job", required=False)
@click.option("--namespace", metavar="NAME", help="The job's namespace. [env: NOMAD_NAMESPACE]")
@click.option("--region", metavar="NAME", help="Region to ask. [env: NOMAD_REGION]")
@click.option("--address", metavar="URL", help="Address of an agent. [env: NOMAD_ADDR]")
@click.option(
    "--history",
    metavar="URL",
    envvar="OUTRIDER_HISTORY",
    callback=url_option,
    help="Address of `outrider serve`, which stores the job failures of the last seven days. Your Nomad token is sent"
    " to this address. [env: OUTRIDER_HISTORY; default: the one in the settings, or on this machine]",
)
@click.option(
    "--history-over-http",
    is_flag=True,
    envvar="OUTRIDER_HISTORY_OVER_HTTP",
    help="Allow sending your token to `outrider serve` over plain HTTP, even if Nomad uses TLS. [env:"
    " OUTRIDER_HISTORY_OVER_HTTP]",
)
@click.option(
    "--alertmanager",
    metavar="URL",
    callback=url_option,
    help="Read the firing alerts from this Alertmanager. Ignored if you give a JOB.",
)
@click.option(
    "--prometheus",
    metavar="URL",
    callback=url_option,
    help="Read the firing alerts from this Prometheus. Ignored if you give a JOB.",
)
@cluster_option
@click.option(
    "-f",
    "--file",
    "file",
    type=click.Path(path_type=Path),
    help="The settings file. The command reads the addresses of `outrider serve`, Alertmanager, Prometheus"
    " and the other servers from this file. [default: outrider.yaml, if it exists]",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@with_credentials
def why_command(*, job: str | None, file: Path | None, cluster: str, as_json: bool, **options: Any) -> None:
    """Explain why JOB is in trouble. Without JOB, explain the cluster.

    Shows the state, the most likely cause, the last change, task events, stderr and the next command to run. It
    changes nothing. The token needs read-job, and read-logs for stderr.

    The exit code is 0 if all is well, 1 if it is not, and 2 if nothing could be read.
    """
    if job == "":
        raise click.UsageError("JOB is empty; give the ID of a job, or leave JOB out to explain the cluster")
    request = Request(
        file=file,
        cluster=cluster,
        region=options["region"] or "",
        addresses=(options["address"],) if options["address"] else (),
        credentials=taken_credentials(options),
    )
    destination = located(request)
    namespace = options["namespace"] or destination.api.namespace or "default"
    if job is not None and namespace == "*":
        raise click.UsageError(
            "a job cannot be looked up in the namespace `*`; give the job's namespace with --namespace"
        )
    notes = list(destination.notes)
    nomad = _reader(destination, notes)
    place = destination.place(nomad.api.address)
    cluster = destination.cluster
    options["history"] = history_url(options["history"], uses_shell=destination.uses_shell)
    history = history_source(options["history"], destination.settings, is_named=destination.trusts_file)
    if history is None and not (destination.settings and destination.settings.serve):
        short = destination.short_settings
        history = nearby_source([Agents([nomad.api])], short.serve if short else None, is_file_named=file is not None)
    if history and history.is_local and not history.is_named and nomad.api.token:
        notes.append(f"To read the history and the open alerts, {history.how_to_name(str(request.path))}.")
    if history is not None:
        history = replace(history, cluster=cluster, allows_http=options["history_over_http"])
    reader = Gatherer(nomad, history, SystemClock().wall, ConsulRead(consul_of(destination), nomad.api).health)
    flags = _source_flags(file, options)
    try:
        if job is None:
            answer, place = _of_cluster(reader, destination.settings, place, cluster, options, flags)
        else:
            answer = explain(reader.evidence(namespace, job), place, reader.stderr, flags)
    except CannotExplain as error:
        fail("\n".join((f"Error: {error}", *map(printable, (f"Asked {place}.", *notes)))), COULD_NOT_LOOK)
    answer = replace(answer, notes=(*answer.notes, *notes))
    if as_json:
        where = {"cluster": destination.checked_cluster, "region": place.region, "address": place.public_address}
        click.echo(json.dumps(where | asdict(answer), indent=2))
    else:
        say(*screen(answer, place))
    sys.exit(WELL if answer.is_well else IN_TROUBLE)


def _reader(destination: Destination, notes: list[str]) -> Reader:
    """Return a reader that asks the first agent that answers."""
    api = replace(destination.api, namespace="", timeout_seconds=TIMEOUT_SECONDS)
    reader = Reader(*(replace(api, address=url) for url in destination.agents))
    if len(destination.agents) == 1:
        return reader
    try:
        reader.leader(ASK_SECONDS)
    except ApiFailure:
        return Reader(api)  # The next read reports the error, without waiting for every server again.
    if reader.api != api:
        silent, answering = (destination.place(each.address).public_address for each in (api, reader.api))
        notes.append(f"The agent at {silent} does not answer, so this answer comes from {answering}.")
    return reader


def history_url(url: str, *, uses_shell: bool) -> str:
    """Return the value of --history. OUTRIDER_HISTORY belongs to the shell's cluster, like the NOMAD_* variables."""
    is_variable = click.get_current_context().get_parameter_source("history") is ParameterSource.ENVIRONMENT
    return "" if is_variable and not uses_shell else url


def history_source(url: str, settings: Settings | None, *, is_named: bool) -> HistorySource | None:
    """Return the `outrider serve` at *url*, or else that of the settings if it keeps a history."""
    if url:
        return HistorySource(url=url)
    serve = settings.serve if settings else None
    if serve is None or not serve.history.enabled:
        return None
    return HistorySource(
        url=serve.home,
        other_urls=() if serve.url else serve.direct_urls[1:],
        is_named=is_named,
        ca_file=serve.access.ca_file,
    )


def nearby_source(
    regions: Sequence[Agents], serve: ServeSettings | None, *, is_file_named: bool, needs_match: bool = True
) -> HistorySource | None:
    """Return the `outrider serve` on this machine, or else the one that a short settings file has in *serve*.

    With *needs_match*, the former must be known to watch *regions*.
    """
    found = find_local_serve(regions, serve.port if serve else None)
    local = None
    if found and (found.match is Match.SAME or not needs_match):
        local = HistorySource(url=found.url, is_named=found.may_get_token, is_local=True)
    has_address = serve is not None and serve.home != ServeSettings().home
    if serve is None or not has_address or (local and (local.is_named or not is_file_named)):
        return local
    return HistorySource(url=serve.home, is_named=is_file_named)


def _source_flags(file: Path | None, options: dict[str, Any]) -> list[str]:
    """Return the given flags that say where to read. People share the answer, so leave out all credentials."""
    given = {"-f": file, "--history": options["history"]}
    flags = [word for flag, value in given.items() if value for word in (flag, str(value))]
    return [*flags, "--history-over-http"] if options["history_over_http"] else flags


def _of_cluster(
    reader: Gatherer, settings: Settings | None, place: Place, cluster: str, options: dict[str, Any], flags: list[str]
) -> tuple[Answer, Place]:
    alertmanager, prometheus = options["alertmanager"], options["prometheus"]
    alertmanagers, urls = [alertmanager] * bool(alertmanager), [prometheus] * bool(prometheus)
    if settings is not None and not alertmanager and not prometheus:
        # Skip the default addresses: on the caller's machine, those ports may belong to any program.
        named, description = settings.named_watchers, settings.description
        alertmanagers = alertmanager_urls(settings) if settings.names_alertmanagers else []
        urls = [watcher(each).url for each in description.prometheus_servers if "prometheus" in named]
    try:
        clients = [
            Prometheus(url, timeout_seconds=ASK_SECONDS, credentials=credentials_for(url, settings)) for url in urls
        ]
    except SettingsError as error:
        raise CannotExplain(str(error)) from None
    login = settings.alertmanager_login.credentials() if settings and not alertmanager else None
    return explain_cluster(
        reader, AlertSources(alertmanagers, clients, cluster, settings.rules if settings else None, login), place, flags
    )
