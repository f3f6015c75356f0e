"""The current resource use of an allocation's tasks and of the host, in the shape of Nomad's API.

Source: Nomad, `GET /v1/client/allocation/:id/stats`.
"""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import astuple
from typing import Any

from agent.client.drivers.base import Driver, TaskHandle, TaskUsage
from agent.client.telemetry import Disk, core_mhz, core_shares, disk_at, host_sample, task_shares
from agent.model.node import Node
from telemetry.shared.clock import Clock

MOMENT_SECONDS = 0.25
"""Time over which CPU use is measured; the kernel counts in hundredths of a second."""

Json = dict[str, Any]


async def alloc_stats(
    handles: Mapping[str, TaskHandle], drivers: Mapping[str, Driver], node: Node, clock: Clock
) -> Json:
    """Return the use of the tasks with these *handles*, by name and together."""
    began, before = clock.monotonic(), await asyncio.to_thread(_read_usage, handles, drivers)
    await asyncio.sleep(MOMENT_SECONDS)
    after = await asyncio.to_thread(_read_usage, handles, drivers)
    seconds, at = clock.monotonic() - began, int(clock.wall() * 1e9)
    used = {
        name: _used(before.get(name, usage), usage, seconds, core_mhz(node)) for name, usage in sorted(after.items())
    }
    return {
        "ResourceUsage": _together(used.values()),
        "Tasks": {name: {"Pids": None, "ResourceUsage": usage, "Timestamp": at} for name, usage in used.items()},
        "Timestamp": at,
    }


async def host_stats(node: Node, alloc_dir: str, clock: Clock) -> Json:
    """Return the body of /v1/client/stats."""
    before = await asyncio.to_thread(host_sample, clock)
    await asyncio.sleep(MOMENT_SECONDS)
    after = await asyncio.to_thread(host_sample, clock)
    cores: list[Json] = [
        {"CPU": f"cpu{number}", "User": core.user, "System": core.system, "Idle": core.idle}
        | {"TotalPercent": core.total, "TotalTicks": core.total / 100 * core_mhz(node)}
        for number, core in enumerate(core_shares(before, after))
    ]
    return {
        "CPU": cores, "CPUTicksConsumed": sum(core["TotalTicks"] for core in cores), "DeviceStats": None,
        "Memory": dict(zip(("Total", "Available", "Used", "Free"), after.memory or (), strict=True)),
        "DiskStats": list(map(_disk, after.disks)), "AllocDirStats": _disk(await asyncio.to_thread(disk_at, alloc_dir)),
        "Uptime": int(after.uptime_seconds), "Timestamp": int(clock.wall() * 1e9),
    }  # fmt: skip


def _disk(disk: Disk) -> Json:
    names = ("Device", "Size", "Used", "Available", "UsedPercent", "InodesUsedPercent", "Mountpoint")
    return dict(zip(names, astuple(disk), strict=True))


def _read_usage(handles: Mapping[str, TaskHandle], drivers: Mapping[str, Driver]) -> dict[str, TaskUsage]:
    found: dict[str, TaskUsage] = {}
    for name, handle in handles.items():
        usage = drivers[handle.driver].usages([handle]).get(handle.task_id)
        if usage is not None:
            found[name] = usage
    return found


def _used(before: TaskUsage, after: TaskUsage, seconds: float, mhz: float) -> Json:
    user, system = task_shares(before, after, seconds)
    return _body(user, system, (user + system) / 100 * mhz, after.rss_bytes, after.swap_bytes)


def _together(parts: Collection[Json]) -> Json:
    cpu, memory = [part["CpuStats"] for part in parts], [part["MemoryStats"] for part in parts]
    return _body(
        sum(each["UserMode"] for each in cpu),
        sum(each["SystemMode"] for each in cpu),
        sum(each["TotalTicks"] for each in cpu),
        sum(each["RSS"] for each in memory),
        sum(each["Swap"] for each in memory),
    )


def _body(user: float, system: float, ticks: float, rss: int, swap: int) -> Json:
    return {
        "CpuStats": {
            "Measured": ["System Mode", "User Mode", "Percent"], "Percent": user + system, "SystemMode": system,
            "UserMode": user, "TotalTicks": ticks, "ThrottledPeriods": 0, "ThrottledTime": 0,
        },
        "MemoryStats": {
            "Measured": ["RSS", "Swap"], "RSS": rss, "Swap": swap, "Usage": 0, "MaxUsage": 0, "Cache": 0,
            "KernelUsage": 0, "KernelMaxUsage": 0, "MappedFile": 0,
        },
        "DeviceStats": [],
    }  # fmt: skip
