"""`outrider operator debug`: an archive with what is needed to understand a cluster's trouble.

It reads only lists and settings. Job specifications, variables and tokens can hold secrets, and stay out.
"""

import io
import json
import re
import tarfile
import threading
from pathlib import Path
from typing import Any, BinaryIO

import click

from agent.cli.formats import NANOSECONDS, wall_time
from agent.cli.session import World, exit_on_error, uses_api
from agent.config.units import parse_duration
from agent.shared.redaction import HIDDEN, without_credentials
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say
from telemetry.shared.whole_files import File, Way, write_files

_ONCE = (
    "agent/self",
    "agent/members",
    "regions",
    "namespaces",
    "operator/autopilot/configuration",
    "operator/scheduler/configuration",
)
_REPEATED = (
    "metrics",
    "operator/raft/configuration",
    "operator/autopilot/health",
    "nodes",
    "jobs",
    "allocations",
    "evaluations",
    "deployments",
)
_SECRET = re.compile(r"(token|secret|secretid|password|auth|encryptkey|meta)\Z", re.IGNORECASE)


@click.command(cls=DashedCommand)
@click.option("--duration", default="2m", type=parse_duration, metavar="DURATION", help="How long to record. [2m]")
@click.option(
    "--interval", default="30s", type=parse_duration, metavar="DURATION", help="Time between two readings. [30s]"
)
@click.option("--log-level", default="DEBUG", metavar="LEVEL", help="Of the log of the agent that is asked. [DEBUG]")
@click.option(
    "--output",
    default=".",
    type=click.Path(exists=True, file_okay=False, writable=True),
    help="Folder for the archive. [.]",
)
@uses_api
def debug(api: NomadApi, world: World, *, duration: float, interval: float, log_level: str, output: str) -> None:
    """Record state, metrics and log in an archive, without secrets. Ctrl-C ends it early."""
    if interval <= 0 or duration < 0:
        fail("-interval must be above 0, and -duration at least 0")
    with exit_on_error("Error querying the agent"):
        api.get("/v1/agent/self")
    name = f"outrider-debug-{wall_time(int(world.now() * NANOSECONDS)).replace(':', '')}"
    file, log = Path(output, f"{name}.tar.gz"), list[bytes]()
    threading.Thread(target=_follow, args=(api, log_level, log), name="debug-log", daemon=True).start()
    say(f"Recording for {duration:g} s...")
    failures: dict[str, str] = {}

    def record(into: BinaryIO) -> None:
        with tarfile.open(file.name, "w:gz", into) as archive:

            def add(path: str, data: bytes) -> None:
                entry = tarfile.TarInfo(f"{name}/{path}")
                entry.size, entry.mtime = len(data), world.now()
                archive.addfile(entry, io.BytesIO(data))

            try:
                for number in range(int(duration / interval) + 1):
                    world.pause(interval if number else 0)
                    for path in _REPEATED if number else (*_ONCE, *_REPEATED):
                        folder = "cluster" if path in _ONCE else f"interval/{number:04}"
                        add(f"{folder}/{path.replace('/', '-')}.json", _read(api, path, failures))
                world.pause(duration % interval)
            except KeyboardInterrupt:
                say("Interrupted.")
            add("monitor.log", without_credentials(b"".join(log).decode(errors="replace")).encode())

    write_files([File(file, record, Way.REPLACE, 0o600)])
    for path, reason in failures.items():
        say(f"Not recorded: {path}: {reason}", err=True)
    say(f"Created debug archive: {file}")


def _read(api: NomadApi, path: str, failures: dict[str, str]) -> bytes:
    try:
        # Stale, because a cluster in trouble may have no leader.
        found = _redacted(api.get(f"/v1/{path}", {"namespace": "*"}, stale=True, accept={429}).value)
    except ApiFailure as error:
        failures[path] = str(error)
        found = {"Error": without_credentials(str(error))}
    return json.dumps(found, indent=1).encode()


def _redacted(value: Any) -> Any:
    if isinstance(value, str):
        # Nomad quotes the whole URL of an artifact in task events.
        return without_credentials(value)
    if isinstance(value, dict):
        return {key: HIDDEN if each and _SECRET.search(key) else _redacted(each) for key, each in value.items()}
    return [_redacted(each) for each in value] if isinstance(value, list) else value


def _follow(api: NomadApi, level: str, log: list[bytes]) -> None:
    try:
        with NomadApi(api.settings) as own:
            log.extend(own.follow("/v1/agent/monitor", {"log_level": level, "plain": "true"}, silence_seconds=86_400))
    except ApiFailure as error:
        log.append(f"the log ends here: {error}\n".encode())
