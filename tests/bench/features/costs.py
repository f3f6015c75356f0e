"""Measures the CPU time and the peak memory of a command, or of a running process while it does something."""

import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.bench.figures import sized

RUNS = sized(3, 1)
_LAUNCHER = """
import os, sys
_, _, used = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)
print(f"\\n{used.ru_utime + used.ru_stime} {used.ru_maxrss}")
"""
"""A child's peak memory starts at the size of its parent, so a small process must start the command."""


class Cost(NamedTuple):
    cpu_seconds: float
    megabytes: float


class Row(NamedTuple):
    """The cost of one feature at one size. *baseline* names what has the cost *theirs*."""

    ours: Cost
    baseline: str = ""
    theirs: Cost | None = None


Measure = Callable[[], Cost]


def row_of(ours: Measure, baseline: str = "", theirs: Measure | None = None) -> Row:
    """Return the medians. The two sides alternate, so that the load of the machine affects both alike."""
    runs = [[measure() for measure in (ours, theirs) if measure] for _ in range(RUNS)]
    own, *other = (Cost(*map(statistics.median, zip(*side, strict=True))) for side in zip(*runs, strict=True))
    return Row(own, baseline, *other) if other else Row(own)


def of_command(command: Sequence[str], folder: Path, environment: Mapping[str, str], expected: str) -> Cost:
    """Run *command*, whose output must contain *expected*."""
    launcher = [sys.executable, "-I", "-S", "-c", _LAUNCHER, *command]
    done = subprocess.run(launcher, cwd=folder, env=environment, capture_output=True, text=True, check=True)
    assert expected in done.stdout + done.stderr, f"{command}: {done.stdout[:2_000]}{done.stderr[-2_000:]}"
    seconds, kilobytes = done.stdout.split()[-2:]
    return Cost(float(seconds), int(kilobytes) * 1024 / 1e6)


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process. /proc counts only in steps of 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)  # Linux's ID of that process's CPU clock


def of_process(pid: int, work: Callable[[], object]) -> Cost:
    """Return what the process *pid* uses during *work*, with everything else that it does meanwhile."""
    Path(f"/proc/{pid}/clear_refs").write_text("5")  # Resets the peak.
    before = cpu_seconds(pid)
    work()
    seconds = cpu_seconds(pid) - before
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    return Cost(seconds, int(peak[1]) * 1024 / 1e6)
