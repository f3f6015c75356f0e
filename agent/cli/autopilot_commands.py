"""`outrider operator autopilot get-config|set-config`."""

from typing import Any

import click

from agent.cli.formats import boolean
from agent.cli.session import World, exit_on_error, show_json, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say

_PATH = "/v1/operator/autopilot/configuration"

_SETTINGS = (
    "CleanupDeadServers",
    "LastContactThreshold",
    "MaxTrailingLogs",
    "MinQuorum",
    "ServerStabilizationTime",
    "EnableRedundancyZones",
    "DisableUpgradeMigration",
    "EnableCustomUpgrades",
)
"""In the order of Nomad's command."""


@click.command("get-config", cls=DashedCommand)
@click.option("--json", "as_json", is_flag=True, help="Print the settings as JSON.")
@uses_api
def get_config(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """Show the settings of autopilot."""
    with exit_on_error("Error querying Autopilot configuration"):
        found = api.get(_PATH).value
    if as_json:
        show_json(found)
        return
    for name in _SETTINGS:
        value = found[name]
        say(f"{name} = {boolean(value) if isinstance(value, bool) else value}")


@click.command("set-config", cls=DashedCommand)
@click.option("--cleanup-dead-servers", type=bool, help="Remove servers that have failed: true or false.")
@click.option("--last-contact-threshold", help="A healthy server was heard within this time, such as 200ms.")
@click.option(
    "--max-trailing-logs", type=click.IntRange(min=0), help="A healthy server may be this many log entries behind."
)
@click.option(
    "--min-quorum", type=click.IntRange(min=0), help="Never remove failed servers below this number of voters."
)
@click.option("--server-stabilization-time", help="A new server votes after it was healthy for this time, such as 10s.")
@uses_api
def set_config(api: NomadApi, _world: World, **options: Any) -> None:
    """Change settings of autopilot. The others stay unchanged."""
    wanted = {
        "".join(word.capitalize() for word in name.split("_")): value
        for name, value in options.items()
        if value is not None
    }
    if not wanted:
        fail("Error setting Autopilot configuration: name a setting to change; set-config -h lists them")
    with exit_on_error("Error querying Autopilot configuration"):
        found = api.get(_PATH).value
    with exit_on_error("Error setting Autopilot configuration"):
        updated = api.put(_PATH, {**found, **wanted}, {"cas": found["ModifyIndex"]}).value
    if not updated:
        fail("Configuration could not be atomically updated, please try again")
    say("Configuration updated!")
