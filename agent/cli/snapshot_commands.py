"""`outrider operator snapshot`: saves, inspects and restores the servers' state."""

import functools
import os
from datetime import datetime
from pathlib import Path

import click

from agent.cli.session import World, exit_on_error, uses_api
from agent.cli.tables import columns
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say, say_lines
from telemetry.shared.whole_files import File, NotWritten, Way, write_files


@click.group(cls=DashedGroup)
def snapshot() -> None:
    """Save the state of the servers, restore it, or inspect a saved one."""


@snapshot.command()
@click.option("--stale", is_flag=True, help="Accept the answer of any server, even without a leader.")
@click.argument("file", required=False, type=click.Path(path_type=Path))
@uses_api
def save(api: NomadApi, world: World, *, stale: bool, file: Path | None) -> None:
    """Save the state to FILE, by default nomad-state-DATE-SECONDS.snap. Existing files are not overwritten."""
    path = file or Path(_default_name(world.now()))
    if os.path.lexists(path):
        fail(f'Destination file already exists: "{path}"')
    download = functools.partial(api.download, "/v1/operator/snapshot", stale=stale)
    try:
        with exit_on_error("Failed to get snapshot file"):
            # Readable for its owner alone: it has the secrets of all nodes.
            write_files([File(path, download, Way.CREATE, 0o600)])
    except NotWritten as error:
        fail(f"Failed to create file: {error}")
    say(f"State file written to {path}")


@snapshot.command()
@click.argument("file", type=click.Path(path_type=Path))
@uses_api
def restore(api: NomadApi, _world: World, *, file: Path) -> None:
    """Replace the state of all servers by the snapshot in FILE.

    Everything that was changed since it was saved is lost. Clients keep running, and stop allocations that the snapshot
    lacks.
    """
    try:
        with file.open("rb") as content, exit_on_error("Failed to restore snapshot"):
            api.upload("/v1/operator/snapshot", content)
    except OSError as error:
        fail(f"Error opening snapshot file: {error}")
    say("Snapshot Restored")


@snapshot.command()
@click.argument("file", type=click.Path(path_type=Path))
def inspect(file: Path) -> None:
    """Check the snapshot in FILE and show its contents. Needs no server."""
    from agent.state.archive import ARCHIVE_BYTES_MAX, ArchiveError, read_archive  # noqa: PLC0415 - other commands are quicker without

    try:
        with file.open("rb") as content:
            meta = read_archive(content.read(ARCHIVE_BYTES_MAX + 1)).meta
    except OSError as error:
        fail(f"Error opening snapshot file: {error}")
    except ArchiveError as error:
        fail(f"Error verifying snapshot: {file}: {error}")
    rows = (("ID", meta.id), ("Size", meta.size), ("Index", meta.index), ("Term", meta.term), ("Version", meta.version))
    say_lines(columns(rows))


def _default_name(now_seconds: float) -> str:
    now = datetime.fromtimestamp(now_seconds).astimezone()
    return f"nomad-state-{now:%Y%m%d}-{int(now_seconds)}.snap"
