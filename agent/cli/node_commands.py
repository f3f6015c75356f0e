"""`outrider node`: client status, scheduling eligibility and drains."""

from collections.abc import Mapping, Sequence
from typing import Any

import click

from agent.cli import node_choice
from agent.cli.formats import mebibytes, stamp
from agent.cli.job_status import allocs_table
from agent.cli.name_commands import pool
from agent.cli.node_choice import chosen, found, own_id, table
from agent.cli.node_drain import drain_text, node_drain
from agent.cli.session import World, even_prefix, exit_on_error, one_of, show_json, uses_api
from agent.cli.tables import columns, key_values
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say, say_lines

_TERMINAL = frozenset({"complete", "failed", "lost"})


@click.group(cls=DashedGroup)
def node() -> None:
    """Show and drain clients, or make them ineligible for new work."""


node.add_command(node_drain)
node.add_command(pool)


@node.command()
@click.argument("node_id", metavar="NODE")
@uses_api
def purge(api: NomadApi, _world: World, *, node_id: str) -> None:
    """Remove a client that is gone for good. One that still runs registers again."""
    with exit_on_error("Error purging node"):
        whole_id = node_choice.found(api, node_id)["ID"]
        api.put(f"/v1/node/{whole_id}/purge", None)
    say(f'Node "{whole_id}" purged')


@node.command("status")
@click.argument("node_id", metavar="NODE", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--verbose", is_flag=True, help="Show whole ids.")
@click.option("--self", "itself", is_flag=True, help="Show the client of the agent that is asked.")
@click.option("--stats", is_flag=True, help="Show what the host uses of CPU, memory and disks.")
@click.option("--filter", "expression", metavar="TEXT", help="Show only matching items, such as 'Status == ready'.")
@uses_api
def node_status(
    api: NomadApi,
    world: World,
    *,
    node_id: str | None,
    as_json: bool,
    verbose: bool,
    itself: bool,
    stats: bool,
    expression: str | None,
) -> None:
    """List all clients, or show one. The beginning of its id is enough."""
    node_id = own_id(api) if itself else node_id
    params = {"prefix": even_prefix(node_id or ""), "filter": expression or ""}
    with exit_on_error("Error querying node status"):
        nodes = api.get("/v1/nodes", {name: value for name, value in params.items() if value}).value
    if node_id is None:
        if as_json:
            show_json(nodes)
        elif nodes:
            say_lines(table(nodes, verbose=verbose))
        return
    stub = one_of(nodes, node_id, "node", lambda: table(nodes, verbose=verbose))
    with exit_on_error("Error querying node"):
        details = api.get(f"/v1/node/{stub['ID']}").value
    if as_json:
        show_json(details)
        return
    with exit_on_error("Error querying node allocations"):
        allocs = api.get(f"/v1/node/{stub['ID']}/allocations").value
    say_lines(key_values(_basics(details)))
    say_lines(_events(details["Events"] or ()))
    say_lines(_allocated(details, allocs))
    if stats:
        with exit_on_error("Error fetching node stats"):
            say_lines(_stats(api.get("/v1/client/stats", {"node_id": stub["ID"]}).value))
    say_lines("\nAllocations\n" + (allocs_table(allocs, world.now()) if allocs else "No allocations placed"))


@node.command("eligibility")
@click.argument("node_id", metavar="NODE", required=False)
@click.option("--enable", is_flag=True, help="Allow new allocations on the client.")
@click.option("--disable", is_flag=True, help="Allow no new allocations on the client. Its allocations keep running.")
@click.option("--self", "itself", is_flag=True, help="The client of the agent that is asked.")
@uses_api
def node_eligibility(
    api: NomadApi, _world: World, *, node_id: str | None, enable: bool, disable: bool, itself: bool
) -> None:
    """Make a client eligible or ineligible for new work. The beginning of its id is enough."""
    if enable == disable:
        fail(f"Either the '-enable' or '-disable' flag must be set\n{_HELP}")
    wanted = chosen(api, node_id, itself=itself, help_line=_HELP)
    with exit_on_error("Error updating scheduling eligibility"):
        meant = found(api, wanted)
        body = {"Eligibility": "eligible" if enable else "ineligible"}
        api.put(f"/v1/node/{meant['ID']}/eligibility", body)
    say(f'Node "{meant["ID"]}" scheduling eligibility set: {body["Eligibility"]} for scheduling')


_HELP = "For additional help try 'outrider node eligibility -h'"


def _basics(details: Mapping[str, Any]) -> list[tuple[str, object]]:
    volumes = ",".join(sorted(details.get("HostVolumes") or {}))
    networks = ",".join(sorted(details.get("HostNetworks") or {}))
    return [
        ("ID", details["ID"]),
        ("Name", details["Name"]),
        ("Node Pool", details.get("NodePool", "")),
        ("Class", details["NodeClass"]),
        ("DC", details["Datacenter"]),
        ("Drain", drain_text(details)),
        ("Eligibility", details["SchedulingEligibility"]),
        ("Status", details["Status"]),
        ("CSI Controllers", ",".join(sorted(details.get("CSIControllerPlugins") or {}))),
        ("CSI Drivers", ",".join(sorted(details.get("CSINodePlugins") or {}))),
        ("Host Volumes", volumes),
        ("Host Networks", networks),
        ("CSI Volumes", ""),
        ("Driver Status", ",".join(_drivers(details["Drivers"] or {}))),
    ]


def _stats(host: Mapping[str, Any]) -> str:
    shares, memory, sizes = (
        ("User", "System", "Idle"),
        ("Total", "Available", "Used", "Free"),
        ("Size", "Used", "Available"),
    )
    cores = [(core["CPU"], *(f"{core[key]:.2f}%" for key in shares)) for core in host["CPU"]]
    disks = [
        (disk["Device"], disk["Mountpoint"], *(mebibytes(disk[key] >> 20) for key in sizes))
        for disk in host["DiskStats"] or ()
    ]
    return (
        f"\nCPU Stats\n{columns([('CPU', *shares), *cores])}\n"
        f"\nMemory Stats\n{key_values((key, mebibytes(host['Memory'][key] >> 20)) for key in memory)}\n"
        f"\nDisk Stats\n{columns([('Device', 'MountPoint', *sizes), *disks])}"
    )


def _drivers(drivers: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return the detected drivers sorted by name, with unhealthy ones marked."""
    return [
        name if driver["Healthy"] else f"{name} (unhealthy)"
        for name, driver in sorted(drivers.items())
        if driver["Detected"]
    ]


def _events(events: Sequence[Mapping[str, Any]]) -> str:
    rows = [(stamp(event["Timestamp"]), event["Subsystem"], event["Message"]) for event in reversed(events)]
    return "\nNode Events\n" + columns([("Time", "Subsystem", "Message"), *rows])


def _allocated(details: Mapping[str, Any], allocs: Sequence[Mapping[str, Any]]) -> str:
    """Return the client's resources that non-terminal allocations reserve."""
    live = [alloc for alloc in allocs if alloc["DesiredStatus"] == "run" and alloc["ClientStatus"] not in _TERMINAL]
    tasks = [task for alloc in live for task in alloc["AllocatedResources"]["Tasks"].values()]
    cpu = sum(task["Cpu"]["CpuShares"] for task in tasks)
    memory = sum(task["Memory"]["MemoryMB"] for task in tasks)
    disk = sum(alloc["AllocatedResources"]["Shared"]["DiskMB"] for alloc in live)
    total = details["NodeResources"]
    row = (
        f"{cpu}/{total['Cpu']['CpuShares']} MHz",
        f"{mebibytes(memory)}/{mebibytes(total['Memory']['MemoryMB'])}",
        f"{mebibytes(disk)}/{mebibytes(total['Disk']['DiskMB'])}",
        len(live),
    )
    return "\nAllocated Resources\n" + columns([("CPU", "Memory", "Disk", "Alloc Count"), row])
