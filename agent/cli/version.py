"""`outrider version`."""

from importlib.metadata import version as installed_version

import click

from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import say


@click.command(cls=DashedCommand)
def version() -> None:
    """Show the version."""
    say(f"Outrider v{installed_version('outrider')}")
