"""`outrider var`: put, get, list and purge."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

import click

from agent.cli.formats import wall_time
from agent.cli.session import World, exit_on_error, pairs, show, text_of, uses_api
from agent.cli.tables import columns, key_values
from agent.config.variable_spec import VariableSpec, parse_spec
from agent.errors import ConfigError
from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say

_CHECK = click.option("--check-index", type=int, metavar="N", help="Only if the variable's modify index is N.")
_OUT = click.option("--out", type=click.Choice(["table", "json"]), default="table", help="The format. [table]")


@click.group(cls=DashedGroup)
def var() -> None:
    """Write and read encrypted variables."""


@var.command()
@click.argument("path", metavar="[PATH] [@FILE]")
@click.argument("items", metavar="[KEY=VALUE]...", nargs=-1)
@click.option("--force", is_flag=True, help="Replace a variable that exists.")
@click.option("--in", "form", type=click.Choice(["hcl", "json"]), help="The format of FILE. [hcl for *.hcl, else json]")
@_CHECK
@uses_api
def put(
    api: NomadApi,
    _world: World,
    *,
    path: str,
    items: tuple[str, ...],
    force: bool,
    check_index: int | None,
    form: str | None = None,
) -> None:
    """Create a variable from a specification in FILE, from KEY=VALUE items, or from both.

    - in place of @FILE reads standard input. A value @FILE is read from that file. KEY= removes an item of the
    specification.
    """
    spec = VariableSpec()
    if _names_file(path):
        spec, path = _spec(path, form), ""
    elif items and _names_file(items[0]):
        spec, items = _spec(items[0], form), items[1:]
    path, namespace = (path or spec.path).strip("/"), api.settings.namespace or spec.namespace or "default"
    if not path or not (items or spec.items):
        fail("A variable needs a path and at least one item: write PATH KEY=VALUE, or set path and items in @FILE")
    # The index in a file belongs to the variable from which the file was made, not to a copy.
    is_same = (path, namespace) == (spec.path.strip("/"), spec.namespace or "default")
    index = spec.modify_index * is_same if check_index is None else check_index
    try:
        values = {
            key: Path(value[1:]).read_bytes().decode() if value.startswith("@") else value
            for key, value in pairs(items).items()
        }
    except (OSError, UnicodeError) as error:
        fail(f"Error reading a value: {error}")
    removed = {key for key, value in values.items() if not value and key in spec.items}
    body = {"Items": {key: value for key, value in (spec.items | values).items() if key not in removed}}
    with _writing("Error creating variable"):
        found = api.put(_path(path), body, {"namespace": namespace} | ({} if force else {"cas": str(index)})).value
    say(f'Wrote variable "{path}" with modify index {found["ModifyIndex"]}')


@var.command()
@click.argument("path")
@click.option("--item", metavar="KEY", help="Print only this value.")
@_OUT
@uses_api
def get(api: NomadApi, _world: World, *, path: str, item: str | None, out: str) -> None:
    """Show a variable."""
    with exit_on_error("Error retrieving variable"):
        found = api.get(_path(path)).value
    if item is None:
        show(found, _variable, as_json=out == "json")
    elif item in found["Items"]:
        click.echo(found["Items"][item], nl=False)
    else:
        fail(f'Variable does not contain "{item}" item')


@var.command("list")
@click.argument("prefix", default="")
@_OUT
@uses_api
def list_all(api: NomadApi, _world: World, *, prefix: str, out: str) -> None:
    """List the variables whose path begins with PREFIX."""
    with exit_on_error("Error retrieving vars"):
        found = api.get("/v1/vars", {"prefix": prefix}).value
    rows = [(each["Namespace"], each["Path"], wall_time(each["ModifyTime"])) for each in found]
    show(
        found,
        lambda _: columns([("Namespace", "Path", "Last Updated"), *rows]) if rows else "No variables found",
        as_json=out == "json",
    )


@var.command()
@click.argument("path")
@_CHECK
@uses_api
def purge(api: NomadApi, _world: World, *, path: str, check_index: int | None) -> None:
    """Remove a variable."""
    with _writing("Error purging variable"):
        api.delete(_path(path), {} if check_index is None else {"cas": check_index})
    say(f'Successfully purged variable "{path}"!')


@contextmanager
def _writing(doing: str) -> Iterator[None]:
    """As `exit_on_error`, but without the body of a conflict, which has the variable's values."""
    with exit_on_error(doing):
        try:
            yield
        except ApiError as error:
            if error.status != 409 or not error.body.startswith("{"):
                raise
            fail(
                f"{doing}: the variable has a lock, or another index than -check-index expects. `var get` shows its index"
            )


def _names_file(word: str) -> bool:
    return word == "-" or word.startswith("@")


def _spec(word: str, form: str | None) -> VariableSpec:
    file = word.removeprefix("@")
    is_json = form == "json" if form else not file.lower().endswith(".hcl")
    try:
        return parse_spec(text_of(file), "standard input" if file == "-" else file, is_json=is_json)
    except ConfigError as error:
        fail(f"Error reading the variable: {error}")


def _path(path: str) -> str:
    return f"/v1/var/{quote(path.strip('/'))}"


def _variable(found: Mapping[str, Any]) -> str:
    head = [
        ("Namespace", found["Namespace"]),
        ("Path", found["Path"]),
        ("Create Time", wall_time(found["CreateTime"])),
        ("Check Index", found["ModifyIndex"]),
    ]
    return f"{key_values(head)}\n\nItems\n{key_values(sorted(found['Items'].items()))}"
