"""`outrider operator root keyring list|rotate|remove`."""

from typing import Any
from urllib.parse import quote

import click

from agent.cli.formats import wall_time
from agent.cli.session import World, exit_on_error, uses_api
from agent.cli.tables import columns
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import say, say_lines


@click.group(cls=DashedGroup)
def root() -> None:
    """Manage the keys that encrypt variables and sign identities."""


@root.group(cls=DashedGroup)
def keyring() -> None:
    """List, rotate and remove root keys."""


@keyring.command("list")
@uses_api
def list_keys(api: NomadApi, _world: World) -> None:
    """List the keys."""
    with exit_on_error("Error listing keys"):
        _print(api.get("/v1/operator/keyring/keys").value)


@keyring.command()
@click.option("--full", is_flag=True, help="Encrypt all variables with the new key.")
@click.option("--now", is_flag=True, expose_value=False, help="Accepted; the new key is always used at once.")
@uses_api
def rotate(api: NomadApi, _world: World, *, full: bool) -> None:
    """Make a new key. The old ones still verify identities and decrypt variables."""
    with exit_on_error("Error rotating the key"):
        _print([api.put("/v1/operator/keyring/rotate", None, {"full": "true"} if full else {}).value["Key"]])


@keyring.command()
@click.argument("key")
@click.option("--force", is_flag=True, help="Also if running tasks lose their identities.")
@uses_api
def remove(api: NomadApi, _world: World, *, key: str, force: bool) -> None:
    """Remove a key that is not in use."""
    with exit_on_error("Error removing the key"):
        api.delete(f"/v1/operator/keyring/key/{quote(key, safe='')}", {"force": "true"} if force else {})
    say(f"removed encryption key {key}")


def _print(keys: list[Any]) -> None:
    say_lines(
        columns(
            [
                ("Key", "State", "Create Time"),
                *((each["KeyID"], each["State"], wall_time(each["CreateTime"])) for each in keys),
            ]
        )
    )
