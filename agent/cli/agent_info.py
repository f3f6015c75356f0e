"""`outrider agent-info`: the statistics of one agent."""

import click

from agent.cli.session import World, exit_on_error, show_json, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import say


@click.command("agent-info", cls=DashedCommand)
@click.option("--json", "as_json", is_flag=True, help="Print the whole answer as JSON.")
@uses_api
def agent_info(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """Show an agent's configuration and statistics."""
    with exit_on_error("Error querying agent info"):
        info = api.get("/v1/agent/self").value
    if as_json:
        show_json(info)
        return
    for section, values in sorted(info["stats"].items()):
        say(section)
        for name, value in sorted(values.items()):
            say(f"  {name} = {value}")
