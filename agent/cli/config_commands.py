"""`outrider config validate`."""

import os
from pathlib import Path

import click

from agent.errors import ConfigError
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say, say_lines


@click.group(cls=DashedGroup)
def config() -> None:
    """Check an agent's configuration."""


@config.command()
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(path_type=Path))
def validate(*, paths: tuple[Path, ...]) -> None:
    """Check configuration files or directories as `outrider agent` would on this machine. No agent is started."""
    from agent.config.load import AgentFlags, load  # noqa: PLC0415 - `--help` does without it

    try:
        loaded = load(paths, AgentFlags(), os.environ)
    except ConfigError as error:
        fail(f"{error}\nConfiguration is invalid")
    for warning in loaded.warnings:
        say_lines(f"Warning: {warning}", err=True)
    say("Configuration is valid!")
