"""Limits and measures the processes of a task, with cgroups of version 1 or 2. Source: the kernel's admin guide."""

import contextlib
import os
from pathlib import Path
from typing import NamedTuple

from agent.client.drivers.base import TaskUsage

ROOT = Path("/sys/fs/cgroup")
_SLICE = "outrider.slice"


class Cgroup(NamedTuple):
    """The directories of three controllers; with version 2 all three are the same."""

    memory: Path
    cpu: Path
    cpuacct: Path

    @classmethod
    def of_process(cls, pid: int) -> Cgroup:
        """Return the cgroup of a process; raises OSError."""
        lines = [line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines()]
        paths = {name: path.lstrip("/") for _, names, path in lines for name in names.split(",")}
        return cls(*(ROOT / name / paths[name] if name in paths else ROOT / paths.get("", "") for name in cls._fields))

    @classmethod
    def make(cls, name: str, cpu_mhz: int, memory_mb: int) -> Cgroup:
        """Make a cgroup with a share of the CPU and a limit of memory, without swap; raises OSError."""
        shares, limit = min(max(cpu_mhz, 2), 262_144), memory_mb << 20
        if (ROOT / "cgroup.controllers").exists():
            # Version 2 allows no children with limits below the agent's own cgroup.
            for parent in (ROOT, ROOT / _SLICE):
                parent.mkdir(exist_ok=True)
                (parent / "cgroup.subtree_control").write_text("+cpu +memory")
            made = cls(*[ROOT / _SLICE / name] * 3)
            values = {"cpu.weight": 1 + (shares - 2) * 9_999 // 262_142, "memory.max": limit, "memory.swap.max": 0}
        else:
            made = cls(*(own / f"outrider-{name}" for own in cls.of_process(os.getpid())))
            values = {"cpu.shares": shares, "memory.limit_in_bytes": limit, "memory.swappiness": 0}
        for folder in made:
            folder.mkdir(exist_ok=True)
        for file, value in values.items():
            path = (made.cpu if file.startswith("cpu") else made.memory) / file
            if "swap" not in file or path.exists():
                path.write_text(str(value))
        return made

    def usage(self) -> TaskUsage:
        """Return the resource usage of the cgroup's processes."""
        memory, cpu, ticks = (
            _numbers(self.memory / "memory.stat"),
            _numbers(self.cpu / "cpu.stat"),
            _numbers(self.cpuacct / "cpuacct.stat"),
        )
        user, system = (cpu.get(f"{mode}_usec", 0) / 1e6 or ticks.get(mode, 0) / 100 for mode in ("user", "system"))
        return TaskUsage(
            user_seconds=user,
            system_seconds=system,
            rss_bytes=memory.get("anon", memory.get("total_rss", 0)),
            swap_bytes=memory.get("total_swap", 0),
            counted_bytes=(
                _numbers(self.memory / "memory.current") or _numbers(self.memory / "memory.usage_in_bytes")
            ).get("", 0),
            throttled_periods=cpu.get("nr_throttled", 0),
            throttled_ns=cpu.get("throttled_time", 1000 * cpu.get("throttled_usec", 0)),
            memory_details=self._details(memory),
        )

    def _details(self, stat: dict[str, int]) -> tuple[tuple[str, int], ...]:
        def number(file: str) -> int | None:
            return _numbers(self.memory / file).get("")

        if "anon" in stat:  # version 2
            found = {
                "cache": stat.get("file"),
                "mapped_file": stat.get("file_mapped"),
                "max_usage": number("memory.peak"),
            }
        else:
            found = {
                "cache": stat.get("total_cache"),
                "mapped_file": stat.get("total_mapped_file"),
                "max_usage": number("memory.max_usage_in_bytes"),
                "kernel_usage": number("memory.kmem.usage_in_bytes"),
                "kernel_max_usage": number("memory.kmem.max_usage_in_bytes"),
            }
        return tuple((word, value) for word, value in found.items() if value is not None)

    def ran_out_of_memory(self) -> bool:
        """Return whether the kernel killed one of its processes for lack of memory."""
        return any(_numbers(self.memory / file).get("oom_kill") for file in ("memory.events", "memory.oom_control"))

    def remove(self) -> None:
        """Remove the cgroup once it is empty."""
        for folder in self:
            with contextlib.suppress(OSError):
                folder.rmdir()


def _numbers(path: Path) -> dict[str, int]:
    """Return the lines "name number" of a file; a bare number has the name "". A missing file has none."""
    try:
        return {name: int(value) for name, _, value in (line.rpartition(" ") for line in path.read_text().splitlines())}
    except OSError:
        return {}
