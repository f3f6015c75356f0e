"""`outrider ok-to-stop` and `outrider recovery-plan`: keep the quorum, and get it back. Both only read from Nomad."""

import os
import socket
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any
from uuid import UUID

import click

from compose.commands.destination import cluster_option, located
from compose.commands.shared import Duration, file_option, note
from compose.inspection.consul import consul_of
from compose.inspection.servers.recovery import FILE, Refused, plan
from compose.inspection.servers.stopping import Question, UnknownName, decide, unread
from compose.inspection.servers.survey import TIMEOUT_SECONDS, survey
from compose.inspection.servers.verdict import Code
from compose.locating.request import Destination, Request
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.cli.dashes import DashedCommand
from telemetry.cluster.quorum import RUNNING
from telemetry.shared.address import split_address
from telemetry.shared.clock import SystemClock
from telemetry.shared.demo import WHERE
from telemetry.shared.terminal import fail, say
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

RETRY_SECONDS = 1.0
_WORDS = {Code.YES: "Yes", Code.NO: "No", Code.UNKNOWN: "Cannot tell"}

_address = click.option(
    "--address",
    "addresses",
    metavar="URL",
    multiple=True,
    help="Address of an agent. Can be repeated. [env: NOMAD_ADDR]",
)
_region = click.option("--region", metavar="NAME", help="Region to ask. [env: NOMAD_REGION]")
_file = file_option(
    help="The settings file. It has the servers' addresses, the TLS files and a token. [default: outrider.yaml, if it"
    " exists]"
)


def _destination(options: dict[str, Any]) -> Destination:
    request = Request(
        file=options["file"],
        cluster=options["cluster"],
        region=options["region"] or "",
        addresses=options["addresses"],
        credentials=taken_credentials(options),
    )
    destination = located(request)
    for text in destination.notes:
        note(text)
    return destination


@click.command("ok-to-stop", cls=DashedCommand)
@click.argument("names", metavar="[NAME]...", nargs=-1)
@click.option(
    "--datacenter",
    "datacenters",
    metavar="NAME",
    multiple=True,
    help="Check every agent in this datacenter. Can be repeated.",
)
@click.option("--wait", "seconds", type=Duration(), default="0s", help="Wait this long for a yes, such as 5m.")
@click.option(
    "--restart",
    is_flag=True,
    help="Ask about restarting only the agent's process, as KillMode=process does in systemd.",
)
@click.option(
    "--assume-tasks-survive",
    is_flag=True,
    help="With --restart, assume that the tasks outlive an agent whose configuration cannot be read.",
)
@click.option(
    "--accept",
    "accepted",
    metavar="[NAMESPACE/]JOB",
    multiple=True,
    help="Allow an outage of this job. The default namespace is `default`. Can be repeated.",
)
@click.option("--ignore-consul", is_flag=True, help="Do not read Consul, and assume that its health checks pass.")
@_address
@cluster_option
@_region
@_file
@with_credentials
def ok_to_stop_command(*, names: tuple[str, ...], datacenters: tuple[str, ...], seconds: float, **options: Any) -> None:
    """Say whether these servers and clients may be stopped together.

    A server may be stopped if the others keep the quorum. A client may be stopped if every job that serves keeps
    serving, no job is still moving off it, and no batch run is killed. The command takes no lock, so ask and stop from
    one place at a time.

    The exit code is 0 for yes, 1 for no, and 2 if the command cannot tell.
    """
    if not names and not datacenters:
        raise click.UsageError("give the name of a server or a client, or --datacenter NAME")
    destination = _destination(options)
    question = Question(
        names,
        datacenters,
        is_restart=options["restart"],
        assumes_survival=options["assume_tasks_survive"],
        accepted=options["accepted"],
        consul=consul_of(destination),
        ignores_consul=options["ignore_consul"],
        job_defaults=destination.job_defaults,
    )
    clock = SystemClock()
    pause = threading.Event().wait
    deadline = clock.monotonic() + seconds
    reason = ""
    while True:
        try:
            verdict = decide(question, destination.api, destination.agents, clock, pause)
        except UnknownName as error:
            say(f"Error: {error}", f"Asked {destination.place()}.", err=True)
            sys.exit(Code.UNKNOWN)
        if verdict.code is Code.YES or clock.monotonic() >= deadline:
            break
        if verdict.reason != reason:
            say(f"Waiting: {verdict.reason}.", err=True)
        reason = verdict.reason
        pause(min(RETRY_SECONDS, deadline - clock.monotonic()))
    say(f"{_WORDS[verdict.code]}: {verdict.reason}. Asked {destination.place()}.")
    for each in verdict.notes:
        note(each)
    sys.exit(verdict.code)


def _ids(_context: click.Context, option: click.Parameter, texts: tuple[str, ...]) -> dict[str, str]:
    found = dict(text.partition("=")[::2] for text in texts)
    for address, raft_id in found.items():
        try:
            split_address(address)
            found[address] = str(UUID(raft_id.strip()))
        except ValueError:
            problem = f"{address}={raft_id} is not HOST:PORT=ID; the ID is in DATA_DIR/server/node-id on that server"
            raise click.BadParameter(problem, param=option) from None
    return found


def _listens(address: str) -> bool:
    with suppress(OSError), socket.create_connection(split_address(address), TIMEOUT_SECONDS):
        return True
    return False


@click.command("recovery-plan", cls=DashedCommand)
@click.option("--lost", metavar="NAME", multiple=True, help="A server that will never come back. Can be repeated.")
@click.option(
    "--survivor",
    "ids",
    metavar="HOST:PORT=ID",
    multiple=True,
    callback=_ids,
    help="The Raft address and ID of a server that rejects your token. Can be repeated.",
)
@_address
@cluster_option
@_region
@_file
@with_credentials
def recovery_plan_command(*, lost: tuple[str, ...], ids: dict[str, str], **options: Any) -> None:
    """Print the steps that give a region without a quorum a leader again, and write peers.json.

    Use it if most servers are gone for good, or if the servers have new addresses. It changes nothing on any server,
    and overwrites no file. In a read-only folder, the steps have the content of peers.json.

    The exit code is 0 with a plan, 1 if it refuses, and 2 if it cannot tell.
    """
    destination = _destination(options)
    say(f"Asked {destination.place()}.")
    found, path = survey(destination.api, destination.agents), Path(FILE)
    if not any(each.answer in RUNNING for each in found.replies):
        fail(f"Error: {unread(found)}. A plan needs a surviving server that runs.", Code.UNKNOWN)
    try:
        steps = plan(found, lost, ids, _listens, destination.checked_cluster)
    except Refused as error:
        say(f"{'No plan' if error.code is Code.NO else _WORDS[error.code]}: {error}", err=True)
        sys.exit(error.code)
    if os.path.lexists(path) and not _has(path, steps.peers):
        fail(f"Error: this folder has another {FILE}. Move it away, or run the command in another folder.")
    if demo := destination.place().demo:
        say(f"The steps are for a real cluster with systemd. To end this outage, run `{demo.start}` {WHERE}.")
    say(*steps.lines(SystemClock().wall(), write_error=_save(path, steps.peers)))


def _save(path: Path, text: str) -> str:
    """Create the file unless it exists. Return why that failed, or ""."""
    try:
        write_files([] if os.path.lexists(path) else [File(path, text, Way.CREATE)])
    except NotWritten as error:
        return str(error.strerror)
    return ""


def _has(path: Path, text: str) -> bool:
    with suppress(OSError):
        return path.is_file() and path.read_bytes() == text.encode()
    return False
