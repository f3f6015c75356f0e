"""`outrider system`: cluster-wide maintenance."""

import click

from agent.cli.session import World, exit_on_error, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup


@click.group(cls=DashedGroup)
def system() -> None:
    """Run garbage collection."""


@system.command()
@uses_api
def gc(api: NomadApi, _world: World) -> None:
    """Remove dead jobs and ended evaluations and allocations now, not after some hours."""
    with exit_on_error("Error running system garbage-collection"):
        api.put("/v1/system/gc", None)
