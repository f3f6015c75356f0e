"""`outrider serve`: the exporter, the discovery and the runbook pages for all regions, on one port."""

import logging
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from compose.commands.notify_options import with_notify
from compose.commands.shared import errors_as_sentences, settings_file
from compose.install.standalone.moving import carry_state, report_open_notifications
from compose.install.standalone.planning import StandalonePlans, loopback_address
from compose.serve.http.server import ServePort
from compose.serve.notify import heartbeat
from compose.serve.notify.region import Standalone
from compose.serve.notify.urls import GivenUrl, given_urls, services_of
from compose.serve.running.changes import Changes, with_successors
from compose.serve.running.plan import Options, ServePlan, read_plan
from compose.serve.running.process import ServiceProcess, given_api, listening, start_log, with_log_level
from compose.serve.running.service import WatchedRegions
from compose.serve.storage.state import default_folder
from compose.serve.storage.state_folder import FolderInUse, FolderLock
from compose.settings.serve import DEFAULT_ADDRESS, is_loopback
from compose.settings.yaml_reader import SettingsError
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import SystemClock
from telemetry.shared.shortage import DescriptorReserve
from telemetry.watching.state.settings import CHECKS_PER_SECOND

TOKEN_SECONDS = 5.0
"""How often the token's file is read."""

log = logging.getLogger("outrider.serve")


@click.command("serve", cls=DashedCommand)
@with_notify
@click.option(
    "--dead-mans-switch",
    metavar="URL",
    envvar=heartbeat.VARIABLE,
    help=f"With --notify: request this URL every minute while notifications work. [env: {heartbeat.VARIABLE}]",
)
@settings_file
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help="The only address to listen on, such as 0.0.0.0:4650 in a container or behind NAT. The default is the setting"
    " `serve.address` and loopback, or 127.0.0.1:4650.",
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
@click.option(
    "--trust-visitors",
    is_flag=True,
    help="Only for the demo, whose port no other machine reaches: let every visitor at a loopback address silence alerts.",
)
@with_log_level
def serve_command(file: Path, listen: str | None, state_dir: Path | None, **options: Any) -> None:
    """Detect the faults of jobs, servers and clients, and serve the web pages about them.

    Without a settings file, the command watches the cluster at NOMAD_ADDR with all its regions, and notifies the services in --notify.
    With outrider.yaml, it watches all regions in the file, and Alertmanager notifies.

    Serves the incidents, /jobs, /metrics, /targets, /history, /report and /runbooks on one port. The command only reads
    from Nomad, unless you turn on `serve.test_job`. With ACLs, it needs a token with Outrider's read-only policy.
    SIGHUP reloads the settings and --notify-file.
    """
    start_log(options["log_level"])
    is_named = click.get_current_context().get_parameter_source("file") is not ParameterSource.DEFAULT
    given = _Given(
        file=file,
        has_file=is_named or os.path.lexists(file),
        listen=listen,
        state_dir=state_dir,
        token_file=options["token_file"],
        checks_per_second=options["checks_per_second"],
        credentials=taken_credentials(options),
        urls=partial(given_urls, options["notify"], options["notify_file"], os.environ),
        dead_mans_switch=options["dead_mans_switch"],
        trusts_visitors=options["trust_visitors"],
    )
    with errors_as_sentences(SettingsError, FolderInUse):
        has_urls = bool(given.urls())
        if given.dead_mans_switch is not None and not has_urls:
            raise click.UsageError(
                "--dead-mans-switch needs --notify. With Alertmanager, add a receiver with `watchdog: true` instead"
            )
        if has_urls or not given.has_file:
            _serve_standalone(given)
        else:
            _serve_with_prometheus(given)


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class _Given:
    """The command line. Its files are read again at each reload."""

    file: Path
    has_file: bool
    listen: str | None
    state_dir: Path | None
    token_file: Path | None
    checks_per_second: float
    credentials: dict[str, Any]
    urls: Callable[[], list[GivenUrl]]
    dead_mans_switch: str | None
    trusts_visitors: bool

    def options(self) -> Options:
        api = given_api(self.token_file, self.credentials)
        return Options(file=self.file, api=api, token_file=self.token_file, checks_per_second=self.checks_per_second)

    def port(self, loopback: str) -> ServePort:
        port_at = partial(ServePort, follows_settings=not self.listen, trusts_visitors=self.trusts_visitors)
        return listening(self.listen or loopback, port_at)

    def folder(self, server: ServePort) -> Path:
        return self.state_dir or default_folder(os.environ, server.server_address[1])


def _serve_with_prometheus(given: _Given) -> None:
    changes = Changes(given.file)
    plan = read_plan(given.options())
    serve = plan.settings.serve
    server = given.port(serve.loopback_address if serve else DEFAULT_ADDRESS)

    def reload() -> str:
        changes.note_reload()
        return _follow(server.service, read_plan(given.options()))

    process = ServiceProcess(reload, lambda: changes.are_due(server.service))
    if serve is None:
        log.warning(
            "%s has no `serve` section, so Prometheus does not use `outrider serve`; add a `serve` section and"
            " run `outrider build`",
            given.file,
        )
    folder = given.folder(server)
    with server, closing(FolderLock(folder)) as lock:
        lock.acquire()
        carry_state(folder, plan)
        report_open_notifications(folder, plan)
        _run(process, server, plan, folder, [lock.renew])


def _serve_standalone(given: _Given) -> None:
    file = given.file if given.has_file else None
    switch = "" if given.dead_mans_switch is None else heartbeat.checked_url(given.dead_mans_switch)
    changes = Changes(given.file)
    server = given.port(loopback_address(file))
    folder = given.folder(server)
    host, port = server.server_address[:2]
    plans = StandalonePlans(file, folder, str(host), port, SystemClock())

    def read() -> ServePlan:
        services = services_of(given.urls(), folder / "apprise")
        return plans.read(given.options(), Standalone(services=services, dead_mans_switch=switch))

    def reload() -> str:
        changes.note_reload()
        summary = _follow(server.service, read())
        plans.remember()
        return summary

    def is_due() -> bool:
        plans.follow_token(server.service.plan)
        return plans.is_outdated or (given.has_file and changes.are_due(server.service))

    with server, closing(FolderLock(folder)) as lock:
        lock.acquire()
        plan = read()
        carry_state(folder, plan)
        plans.remember()
        plans.has_open_outage = lambda: server.service.has_open_outage
        _log_services(plan)
        _run(ServiceProcess(reload, is_due), server, plan, folder, [lock.renew, plans.restore_file], plans.unwatched)


def _log_services(plan: ServePlan) -> None:
    if plan.standalone and plan.standalone.services:
        log.info("notifying %s", ", ".join(service.name for service in plan.standalone.services))
        if is_loopback(urlsplit(plan.settings.rules.links.serve_url).hostname or ""):
            log.info("the links in notifications open only on this machine; to change that, add --listen HOST:4650")


def _follow(service: WatchedRegions, plan: ServePlan) -> str:
    service.follow(with_successors(plan, service))
    return f"regions={_names(service.plan)}"


def _run(
    process: ServiceProcess,
    server: ServePort,
    plan: ServePlan,
    folder: Path,
    chores: Sequence[Callable[[], None]],
    unwatched: Callable[[], Mapping[str, str] | None] = dict,
) -> None:
    """Serve until a signal stops the process. The *chores* run every few seconds. *unwatched* returns the missing regions."""
    host, port = server.server_address[:2]
    reserve = DescriptorReserve()
    reserve.check()
    server.service = WatchedRegions(plan, folder, SystemClock(), version("outrider"))
    log.info("watching regions=%s state=%s at http://%s/", _names(plan), folder, join_host_port(str(host), port))

    def tend() -> None:
        if shortage := reserve.check():
            server.service.note_shortage(shortage)
        for chore in chores:
            chore()
        server.service.tend()
        server.service.note_troubles(process.refusal, unwatched(), server.own_address.problem)

    try:
        process.serve(server, tend, TOKEN_SECONDS)
    finally:
        reserve.close()
        server.service.stop()


def _names(plan: ServePlan) -> str:
    return ",".join(f"{cluster}/{region}" for cluster, region in plan.regions)
