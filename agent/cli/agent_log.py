"""`outrider monitor`."""

import base64
import json

import click

from agent.cli.node_choice import found
from agent.cli.session import World, exit_on_error, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import say_lines


@click.command(cls=DashedCommand)
@click.option("--log-level", default="INFO", metavar="LEVEL", help="Show this level and above. [INFO]")
@click.option("--node-id", metavar="NODE", help="Follow this client instead of the agent that is asked.")
@click.option("--json", "as_json", is_flag=True, help="Print each line as JSON.")
@uses_api
def monitor(api: NomadApi, _world: World, *, log_level: str, node_id: str | None, as_json: bool) -> None:
    """Follow an agent's log."""
    with exit_on_error("Error monitoring logs"):
        params = {
            "log_level": log_level,
            "log_json": str(as_json),
            "node_id": found(api, node_id)["ID"] if node_id else "",
        }
        rest = b""
        for part in api.follow("/v1/agent/monitor", params):
            *frames, rest = (rest + part).split(b"}")
            for frame in frames:
                data = base64.b64decode(json.loads(frame + b"}").get("Data", ""))
                click.echo(data, nl=False) if as_json else say_lines(data.decode(errors="backslashreplace"), nl=False)
