"""`outrider operator gossip keyring`: the keys that encrypt gossip."""

import base64
import os

import click

from agent.cli.session import World, exit_on_error, uses_api
from agent.cli.tables import columns
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import say, say_lines

KEY_BYTES = 32


@click.group(cls=DashedGroup)
def gossip() -> None:
    """Manage gossip between servers."""


@gossip.group(cls=DashedGroup)
def keyring() -> None:
    """Manage the keys that encrypt gossip. To change the key: install the new one, use it, remove the old one."""


@keyring.command()
def generate() -> None:
    """Print a new key, for `encrypt` in the configuration or for `install`."""
    say(base64.b64encode(os.urandom(KEY_BYTES)).decode())


@keyring.command("list")
@uses_api
def list_keys(api: NomadApi, _world: World) -> None:
    """List the keys, how many servers have each, and which one encrypts."""
    say("Gathering installed encryption keys...")
    with exit_on_error("error"):
        found = api.get("/v1/agent/keyring/list").value
    primary = found.get("PrimaryKeys") or {}
    rows = [
        (key, f"{count}/{found['NumNodes']}", f"{primary.get(key, 0)}/{found['NumNodes']}")
        for key, count in sorted((found["Keys"] or {}).items())
    ]
    say_lines(columns([("Key", "Servers", "Primary"), *rows]))


@keyring.command()
@click.argument("key")
@uses_api
def install(api: NomadApi, _world: World, *, key: str) -> None:
    """Install KEY on all servers, so that they can decrypt with it."""
    _change(api, "install", key, "Installing new gossip encryption key...")


@keyring.command()
@click.argument("key")
@uses_api
def use(api: NomadApi, _world: World, *, key: str) -> None:
    """Encrypt with KEY from now on. Install it first."""
    _change(api, "use", key, "Changing primary gossip encryption key...")


@keyring.command()
@click.argument("key")
@uses_api
def remove(api: NomadApi, _world: World, *, key: str) -> None:
    """Remove KEY from all servers. The key that encrypts cannot be removed."""
    _change(api, "remove", key, "Removing gossip encryption key...")


def _change(api: NomadApi, operation: str, key: str, doing: str) -> None:
    say(doing)
    with exit_on_error("error"):
        api.put(f"/v1/agent/keyring/{operation}", {"Key": key})
