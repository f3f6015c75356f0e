"""`outrider namespace`, `node pool` and `service`."""

import json
from typing import Any
from urllib.parse import quote

import click

from agent.cli import node_choice
from agent.cli.formats import short
from agent.cli.session import AS_JSON, World, exit_on_error, show, text_of, uses_api
from agent.cli.tables import columns, key_values
from agent.config.reader import convert, plain
from agent.config.schema_keys import Kind
from agent.hcl.ast import Block, Body, HclError
from agent.hcl.parser import Dialect, parse
from agent.model.base import nomad_name
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.address import join_host_port
from telemetry.shared.terminal import fail, say

_KEYS = {
    "name", "description", "quota", "meta", "capabilities", "node_identity_ttl", "enabled_task_drivers",
    "disabled_task_drivers", "enabled_network_modes", "disabled_network_modes",
}  # fmt: skip


def _specified(file: str) -> dict[str, Any]:
    """Return the namespace or node pool in *file*, as the API takes it."""
    text = text_of(file)
    try:
        found: dict[str, Any] = (
            json.loads(text) if text.lstrip().startswith("{") else _fields(parse(text, file, Dialect.AGENT))
        )
    except (ValueError, HclError) as error:
        fail(f"Failed to read {file}: {error}")
    if not isinstance(found.get("Name"), str):
        fail(f'{file} has no name: write name = "web" for a namespace, or node_pool "web" {{ }}')
    return found


def _fields(body: Body) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for item in body.items:
        name = item.type if isinstance(item, Block) else item.name
        if isinstance(item, Block) and name == "node_pool" and item.labels and not found:
            found = {"Name": item.labels[0], **_fields(item.body)}
        elif name not in _KEYS:
            raise HclError(item.position, f'"{name}" is not supported here; use {", ".join(sorted(_KEYS))}')
        elif not isinstance(item, Block):
            found[nomad_name(name)] = plain(item.value)
        elif name == "meta":
            found["Meta"] = {each.name: convert(plain(each.value), Kind.STRING) for each in item.body.attributes}
        else:
            found[nomad_name(name)] = _fields(item.body)
    return found


def _described(found: dict[str, Any]) -> str:
    limits = [(name, ",".join(values)) for name, values in (found.get("Capabilities") or {}).items() if values]
    text = key_values([("Name", found["Name"]), ("Description", found["Description"]), *limits])
    return f"{text}\n\nMetadata\n{key_values(sorted(found['Meta'].items()))}" if found.get("Meta") else text


def _group(name: str, noun: str, path: str, info: str) -> click.Group:
    group = DashedGroup(name, help=f"List, create and remove {noun}s.")

    @group.command("list", help=f"List the {noun}s.")
    @AS_JSON
    @uses_api
    def list_all(api: NomadApi, _world: World, *, as_json: bool) -> None:
        with exit_on_error(f"Error retrieving {noun}s"):
            found = api.get(f"{path}s").value
        rows = [(each["Name"], each["Description"]) for each in found]
        show(found, lambda _: columns([("Name", "Description"), *rows]), as_json=as_json)

    @group.command(info, help=f"Show the {noun} NAME.")
    @click.argument("name")
    @AS_JSON
    @uses_api
    def status(api: NomadApi, _world: World, *, name: str, as_json: bool) -> None:
        with exit_on_error(f"Error retrieving {noun}"):
            show(api.get(f"{path}/{quote(name, safe='')}").value, _described, as_json=as_json)

    @group.command(
        help=f"Create the {noun} NAME, or change its description. With a dot or slash, NAME is a file in HCL or JSON."
    )
    @click.argument("name")
    @click.option("--description", metavar="TEXT", help="What it is for.")
    @click.option("--json", is_flag=True, expose_value=False, hidden=True)
    @uses_api
    def apply(api: NomadApi, _world: World, *, name: str, description: str | None) -> None:
        with exit_on_error(f"Error applying {noun}"):
            if name == "-" or set(name) & set("./"):
                known = _specified(name)
            else:
                known = next((each for each in api.get(f"{path}s").value if each["Name"] == name), {"Name": name})
            name = known["Name"]
            api.put(
                f"{path}/{quote(name, safe='')}", known | ({} if description is None else {"Description": description})
            )
        say(f'Successfully applied {noun} "{name}"!')

    @group.command(help=f"Remove the {noun} NAME, if nothing uses it.")
    @click.argument("name")
    @uses_api
    def delete(api: NomadApi, _world: World, *, name: str) -> None:
        with exit_on_error(f"Error deleting {noun}"):
            api.delete(f"{path}/{quote(name, safe='')}")
        say(f'Successfully deleted {noun} "{name}"!')

    return group


namespace = _group("namespace", "namespace", "/v1/namespace", "status")
pool = _group("pool", "node pool", "/v1/node/pool", "info")


@pool.command("nodes")
@click.argument("name")
@AS_JSON
@uses_api
def pool_nodes(api: NomadApi, _world: World, *, name: str, as_json: bool) -> None:
    """List the clients of the node pool NAME."""
    with exit_on_error("Error querying nodes"):
        found = api.get(f"/v1/node/pool/{quote(name, safe='')}/nodes").value
    show(found, lambda _: node_choice.table(found, verbose=False) if found else "No nodes", as_json=as_json)


@pool.command("jobs")
@click.argument("name")
@AS_JSON
@uses_api
def pool_jobs(api: NomadApi, _world: World, *, name: str, as_json: bool) -> None:
    """List the jobs of the node pool NAME."""
    with exit_on_error("Error querying jobs"):
        found = api.get(f"/v1/node/pool/{quote(name, safe='')}/jobs").value
    head = ("ID", "Namespace", "Type", "Priority", "Status")
    rows = [[each[key] for key in head] for each in found]
    show(found, lambda _: columns([head, *rows]) if rows else "No jobs", as_json=as_json)


@click.group(cls=DashedGroup)
def service() -> None:
    """Show registered services."""


@service.command("list")
@AS_JSON
@uses_api
def list_services(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """List the services."""
    with exit_on_error("Error listing service registrations"):
        found = api.get("/v1/services").value
    rows = [(each["ServiceName"], f"[{','.join(each['Tags'])}]") for space in found for each in space["Services"]]
    show(
        found,
        lambda _: columns([("Service Name", "Tags"), *rows]) if rows else "No service registrations found",
        as_json=as_json,
    )


@service.command()
@click.argument("name")
@AS_JSON
@uses_api
def info(api: NomadApi, _world: World, *, name: str, as_json: bool) -> None:
    """Show where a service runs."""
    with exit_on_error("Error listing service registrations"):
        found = api.get(f"/v1/service/{quote(name, safe='')}").value
    rows = [
        (
            each["JobID"],
            join_host_port(each["Address"], each["Port"]),
            f"[{','.join(each['Tags'])}]",
            short(each["NodeID"]),
            short(each["AllocID"]),
        )
        for each in found
    ]
    head = ("Job ID", "Address", "Tags", "Node ID", "Alloc ID")
    show(found, lambda _: columns([head, *rows]) if rows else "No service registrations found", as_json=as_json)
