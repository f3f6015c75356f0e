"""`outrider alloc`: one allocation, its tasks and their events."""

from collections.abc import Iterator, Mapping
from typing import Any

import click

from agent.cli.alloc_changes import execute, restart, signal_tasks, stop
from agent.cli.alloc_files import find_alloc, fs, logs
from agent.cli.formats import MIB, ago, mebibytes, short, stamp, wall_time
from agent.cli.job_status import allocs_table
from agent.cli.session import World, even_prefix, exit_on_error, one_of, show_json, uses_api
from agent.cli.tables import columns, key_values
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import printable, say_lines


@click.group(cls=DashedGroup)
def alloc() -> None:
    """Show allocations, their files and logs; restart or stop them."""


for command in (execute, fs, logs, restart, signal_tasks, stop):
    alloc.add_command(command)


@alloc.command("status")
@click.argument("alloc_id", metavar="ALLOCATION", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--verbose", is_flag=True, help="Show whole ids.")
@uses_api
def alloc_status(api: NomadApi, world: World, *, alloc_id: str | None, as_json: bool, verbose: bool) -> None:
    """Show an allocation, or without ALLOCATION all of them. The beginning of an id is enough."""
    with exit_on_error("Error querying allocation"):
        params = {"prefix": even_prefix(alloc_id)} if alloc_id else None
        stubs = api.get("/v1/allocations", params).value
    if alloc_id is None:
        show_json(stubs) if as_json else say_lines(allocs_table(stubs, world.now()))
        return
    stub = one_of(stubs, alloc_id, "allocation", lambda: allocs_table(stubs, world.now()))
    with exit_on_error("Error querying allocation"):
        found = api.get(f"/v1/allocation/{stub['ID']}").value
    if as_json:
        show_json(found)
        return
    say_lines(key_values(_basics(found, world.now(), verbose=verbose)))
    if ports := ((found.get("AllocatedResources") or {}).get("Shared") or {}).get("Ports"):
        rows = [
            (port["Label"], f"{port['HostIP']}:{port['Value']}" + (f" -> {port['To']}" if port.get("To") else ""))
            for port in ports
        ]
        say_lines("\nAllocation Addresses:\n" + columns([("Label", "Address"), *rows]))
    for section in _tasks(found, _usage(api, found)):
        say_lines(section)


@alloc.command()
@click.argument("wanted", metavar="ALLOCATION")
@uses_api
def checks(api: NomadApi, world: World, *, wanted: str) -> None:
    """Show the last result of each health check of an allocation."""
    stub = find_alloc(api, world, wanted)
    with exit_on_error("Error querying allocation checks"):
        found = api.get(f"/v1/client/allocation/{stub['ID']}/checks").value or {}
    say_lines(f"Status of {len(found)} Nomad Service Checks")
    for each in found.values():
        say_lines(
            "\n"
            + key_values(
                (name, each.get(name, "")) for name in ("Check", "Task", "Service", "Status", "Mode", "Output")
            )
        )


def _basics(found: Mapping[str, Any], now: float, *, verbose: bool) -> list[tuple[str, object]]:
    shown = str if verbose else short
    pairs: list[tuple[str, object]] = [
        ("ID", found["ID"]),
        ("Eval ID", shown(found["EvalID"])),
        ("Name", found["Name"]),
        ("Node ID", shown(found["NodeID"])),
        ("Node Name", found["NodeName"]),
        ("Job ID", found["JobID"]),
        ("Job Version", (found.get("Job") or {}).get("Version", 0)),
        ("Client Status", found["ClientStatus"]),
        ("Client Description", found["ClientDescription"]),
        ("Desired Status", found["DesiredStatus"]),
        ("Desired Description", found.get("DesiredDescription", "")),
        ("Created", ago(found["CreateTime"], now)),
        ("Modified", ago(found["ModifyTime"], now)),
    ]
    if found.get("DeploymentID"):
        healthy = (found.get("DeploymentStatus") or {}).get("Healthy")
        pairs += [
            ("Deployment ID", shown(found["DeploymentID"])),
            ("Deployment Health", {None: "unset", True: "healthy", False: "unhealthy"}[healthy]),
        ]
    if found.get("NextAllocation"):
        pairs.append(("Replacement Alloc ID", shown(found["NextAllocation"])))
    if found.get("FollowupEvalID"):
        pairs.append(("Follow Up Eval ID", shown(found["FollowupEvalID"])))
    return pairs


def _usage(api: NomadApi, found: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the resource usage of a running allocation by task; empty if the client cannot report it."""
    if found["ClientStatus"] != "running":
        return {}
    try:
        tasks: Mapping[str, Any] = api.get(f"/v1/client/allocation/{found['ID']}/stats").value["Tasks"]
    except ApiFailure:
        return {}
    return tasks


def _tasks(found: Mapping[str, Any], usage: Mapping[str, Any]) -> Iterator[str]:
    """Return a section for each task, by name."""
    resources = (found.get("AllocatedResources") or {}).get("Tasks") or {}
    disk = ((found.get("AllocatedResources") or {}).get("Shared") or {}).get("DiskMB", 0)
    for name, state in sorted((found.get("TaskStates") or {}).items()):
        yield f'\nTask "{printable(name)}" is "{state["State"]}"'
        if name in resources:
            task = resources[name]
            cpu, memory = f"{task['Cpu']['CpuShares']} MHz", mebibytes(task["Memory"]["MemoryMB"])
            if name in usage:
                used = usage[name]["ResourceUsage"]
                cpu = f"{used['CpuStats']['TotalTicks']:.0f}/{cpu}"
                memory = f"{mebibytes(used['MemoryStats']['RSS'] / MIB)}/{memory}"
            row = (cpu, memory, mebibytes(disk), "")
            yield "Task Resources:\n" + columns([("CPU", "Memory", "Disk", "Addresses"), row], empty="")
        yield "\nTask Events:\n" + key_values(
            [
                ("Started At", stamp(state["StartedAt"])),
                ("Finished At", stamp(state["FinishedAt"])),
                ("Total Restarts", state["Restarts"]),
                ("Last Restart", stamp(state["LastRestart"])),
            ]
        )
        rows = [
            (wall_time(event["Time"]), event["Type"], event.get("DisplayMessage") or event.get("Message") or "")
            for event in reversed(state["Events"] or [])
        ]
        yield "\nRecent Events:\n" + columns([("Time", "Type", "Description"), *rows])
