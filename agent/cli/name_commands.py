"""`outrider namespace`, `node pool` and `service`."""

from urllib.parse import quote

import click

from agent.cli.dashes import DashedGroup
from agent.cli.formats import short
from agent.cli.session import AS_JSON, World, show, told, uses_api
from agent.cli.tables import columns
from telemetry.nomad_api import NomadApi
from telemetry.scrape.address import join_host_port


def _group(name: str, noun: str, path: str) -> click.Group:
    group = DashedGroup(name, help=f"List, create and remove {noun}s.")

    @group.command("list", help=f"List the {noun}s.")
    @AS_JSON
    @uses_api
    def list_all(api: NomadApi, _world: World, *, as_json: bool) -> None:
        with told(f"Error retrieving {noun}s"):
            found = api.get(f"{path}s").value
        rows = [(each["Name"], each["Description"]) for each in found]
        show(found, lambda _: columns([("Name", "Description"), *rows]), as_json=as_json)

    @group.command(help=f"Create the {noun} NAME, or change its description.")
    @click.argument("name")
    @click.option("--description", metavar="TEXT", help="What it is for.")
    @uses_api
    def apply(api: NomadApi, _world: World, *, name: str, description: str | None) -> None:
        with told(f"Error applying {noun}"):
            known = next((each for each in api.get(f"{path}s").value if each["Name"] == name), {"Name": name})
            api.put(
                f"{path}/{quote(name, safe='')}", known | ({} if description is None else {"Description": description})
            )
        click.echo(f'Successfully applied {noun} "{name}"!')

    @group.command(help=f"Remove the {noun} NAME, if nothing uses it.")
    @click.argument("name")
    @uses_api
    def delete(api: NomadApi, _world: World, *, name: str) -> None:
        with told(f"Error deleting {noun}"):
            api.delete(f"{path}/{quote(name, safe='')}")
        click.echo(f'Successfully deleted {noun} "{name}"!')

    return group


namespace = _group("namespace", "namespace", "/v1/namespace")
pool = _group("pool", "node pool", "/v1/node/pool")


@click.group(cls=DashedGroup)
def service() -> None:
    """Show registered services."""


@service.command("list")
@AS_JSON
@uses_api
def list_services(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """List the services."""
    with told("Error listing service registrations"):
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
    with told("Error listing service registrations"):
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
