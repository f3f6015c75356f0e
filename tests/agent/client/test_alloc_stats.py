"""What the tasks of an allocation use, in the shape of Nomad's API."""

import asyncio
import json
from pathlib import Path

import pytest

from agent.client import alloc_stats as module
from agent.client.drivers.base import TaskHandle, TaskUsage
from agent.model.base import NodeID
from agent.model.node import Node, NodeCpu, NodeResources
from telemetry.shared.clock import ManualClock

RECORDED = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api" / "allocation-stats.json"
NODE = Node(id=NodeID("n"), name="n", node_resources=NodeResources(cpu=NodeCpu(cpu_shares=8000, total_cpu_cores=4)))


class Busy:
    """A driver whose tasks have used a quarter of a second more at each look, and which has lost one of them."""

    def __init__(self, clock):
        self.clock = clock
        self.looks = 0

    def usages(self, handles):
        (handle,) = handles
        if handle.task_id == "gone":
            return {}
        self.looks += 1
        self.clock.advance(0.5)
        seconds = 0.25 * self.looks
        return {handle.task_id: TaskUsage(user_seconds=seconds, system_seconds=0.0, rss_bytes=4096)}


@pytest.fixture
def found(monkeypatch):
    monkeypatch.setattr(module, "MOMENT_SECONDS", 0.0)
    clock = ManualClock(1000.0)
    handles = {"web": TaskHandle("busy", "web"), "gone": TaskHandle("busy", "gone")}
    return asyncio.run(module.alloc_stats(handles, {"busy": Busy(clock)}, NODE, clock))


def test_the_use_of_cpu_and_memory(found):
    """
    CPU is measured over the time between two looks, in percent of a core and in MHz; a task that ended is left out. Every
    field that a Nomad gives is there.
    """
    assert ["web"] == list(found["Tasks"])
    cpu, memory = (found["ResourceUsage"][name] for name in ("CpuStats", "MemoryStats"))
    assert (25.0, 25.0, 500.0) == (cpu["UserMode"], cpu["Percent"], cpu["TotalTicks"])
    assert 4096 == memory["RSS"]
    wanted = json.loads(RECORDED.read_text(encoding="utf-8"))
    assert (wanted.keys(), wanted["Tasks"]["sleep"].keys()) == (found.keys(), found["Tasks"]["web"].keys())
    for name in ("CpuStats", "MemoryStats"):
        assert wanted["ResourceUsage"][name].keys() == found["ResourceUsage"][name].keys()
