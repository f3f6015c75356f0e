"""What the commands of `outrider acl` share: how each kind of record is listed, shown, written and removed."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

import click

from agent.cli.formats import boolean
from agent.cli.session import AS_JSON, World, exit_on_error, show, uses_api
from agent.cli.tables import columns, key_values
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import say


@dataclass(frozen=True, slots=True)
class Kind:
    """Titles are separated by commas. Without its spaces, a title is the name of its field."""

    name: str
    plural: str
    listed: str
    shown: str
    long: str = ""
    """A field of several lines."""

    def path(self, key: str) -> str:
        """Return the API path of a record, or for "" the path that creates one."""
        return f"/v1/acl/{self.name}/{quote(key, safe='')}".rstrip("/")

    def text(self, record: Mapping[str, Any]) -> str:
        """Format a record for display."""
        text = key_values(
            (title, _cell(record, title)) for title in f"{self.shown},Create Index,Modify Index".split(",")
        )
        if not self.long:
            return text
        value = record[self.long]
        return f"{text}\n\n{self.long}\n\n{value.rstrip() if isinstance(value, str) else json.dumps(value, indent=4)}"

    def write(self, api: NomadApi, key: str, fields: Mapping[str, Any], *, as_json: bool) -> None:
        """Create a record, or update the given *fields* of the record *key*; then print it."""
        with exit_on_error(f"Error {'updating' if key else 'creating'} ACL {self.name}"):
            known = api.get(self.path(key)).value if key else {}
            given = {name: value for name, value in fields.items() if value not in (None, [])}
            show(api.put(self.path(key), known | given).value, self.text, as_json=as_json)

    def group(self) -> click.Group:
        """Return the group of commands, with `list`, `info` and `delete`."""
        group = DashedGroup(self.name, help=f"Manage ACL {self.plural}.")
        key = click.argument("key", metavar=self.shown.partition(",")[0].upper().replace(" ", "_"))

        @group.command("list", help=f"List the {self.plural}.")
        @AS_JSON
        @uses_api
        def list_all(api: NomadApi, _world: World, *, as_json: bool) -> None:
            with exit_on_error(f"Error listing ACL {self.plural}"):
                found = api.get(f"/v1/acl/{self.plural}").value or []
            titles = self.listed.split(",")
            rows = [[_cell(each, title) for title in titles] for each in found]
            show(found, lambda _: columns([titles, *rows]) if rows else f"No {self.plural} found", as_json=as_json)

        @group.command(help=f"Show one {self.name}.")
        @key
        @click.option("--by-name", is_flag=True, hidden=self.name != "role", help="Find it by its name.")
        @AS_JSON
        @uses_api
        def info(api: NomadApi, _world: World, *, key: str, by_name: bool, as_json: bool) -> None:
            with exit_on_error(f"Error reading ACL {self.name}"):
                path = f"{self.path('name')}/{quote(key, safe='')}" if by_name else self.path(key)
                show(api.get(path).value, self.text, as_json=as_json)

        @group.command(help=f"Remove one {self.name}.")
        @key
        @uses_api
        def delete(api: NomadApi, _world: World, *, key: str) -> None:
            with exit_on_error(f"Error deleting ACL {self.name}"):
                api.delete(self.path(key))
            say(f"Successfully deleted {key} {self.name}!")

        return group


POLICY = Kind("policy", "policies", "Name,Description", "Name,Description,Job ACL", "Rules")
ROLE = Kind("role", "roles", "ID,Name,Description,Policies", "ID,Name,Description,Policies")
TOKEN = Kind(
    "token",
    "tokens",
    "Name,Type,Global,Accessor ID,Expiration Time",
    "Accessor ID,Secret ID,Name,Type,Global,Create Time,Expiration Time,Policies,Roles",
)
AUTH_METHOD = Kind(
    "auth-method",
    "auth-methods",
    "Name,Type,Default",
    "Name,Type,Token Locality,Max Token TTL,Token Name Format,Default",
    "Config",
)
BINDING_RULE = Kind(
    "binding-rule",
    "binding-rules",
    "ID,Description,Auth Method",
    "ID,Description,Auth Method,Selector,Bind Type,Bind Name",
)


def _cell(record: Mapping[str, Any], title: str) -> str:
    match value := record.get(title.replace(" ", "")):
        case bool():
            return boolean(value)
        case list():
            return ",".join(each["Name"] if isinstance(each, dict) else each for each in value)
        case dict():
            return "/".join(filter(None, map(value.get, ("Namespace", "JobID", "Group", "Task"))))
        case _:
            return "" if value is None else str(value)
