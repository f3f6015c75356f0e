"""Metrics of the agent's process: the standard `process_*` series, and Nomad's `nomad_runtime_*`.

`process_*` series are sampled at each scrape and are always present. The collection loop records `nomad_runtime_*`, as
in Nomad; `telemetry.catalogue.runtime` defines their meaning for Python. Series that need /proc exist only on Linux.
"""

import gc
import os
import resource
import sys
import threading
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from telemetry.catalogue import external, runtime
from telemetry.metrics.recorder import Recorder
from telemetry.metrics.registry import Sampled
from telemetry.shared.clock import Clock

_PROC = Path("/proc")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
_PAUSES_KEPT = 1_000
"""Maximum GC pauses recorded individually between two runs of the collection loop. A few dozen are typical."""

_MADE_A_RECORDING = 4.0
"""Minimum increase of the malloc count per recording: gc.get_stats() alone creates a list and three dictionaries.

CPython does not count allocations, so the count is estimated from memory blocks. In an idle process, the block count is
unchanged in one interval out of nine (measured, for up to 3 s). Without this minimum, a rule would mistake the
unchanged gauges for a dead collection loop.
"""


def memory_bytes(own: Path = _PROC / "self") -> list[int]:
    """Return the process's memory in the order of `statm`: whole, resident, shared, text, library, data; raises OSError."""
    return [int(pages) * _PAGE_BYTES for pages in (own / "statm").read_bytes().split()]


class Process:
    """Reads the metrics of the current process. Each agent has one instance."""

    def __init__(self, clock: Clock, proc: Path = _PROC) -> None:
        self._clock = clock
        self._self = proc / "self"
        self._started = _start_time(proc)
        self._pauses: deque[float] = deque(maxlen=_PAUSES_KEPT)
        self._pause_began = 0.0
        self._pause_total_seconds = 0.0
        self._made = 0.0
        self.longest_pause_seconds = 0.0

    def sample(self) -> Iterator[Sampled]:
        """Yield the `process_*` series. This is a sampler for `Registry.register_sampler`."""
        if self._started is not None:
            yield Sampled(external.PROCESS_START_TIME_SECONDS, self._started)
        times = os.times()
        yield Sampled(external.PROCESS_CPU_SECONDS_TOTAL, times.user + times.system)
        yield Sampled(external.PROCESS_MAX_FDS, float(_limit(resource.getrlimit(resource.RLIMIT_NOFILE)[0])))
        try:
            memory = memory_bytes(self._self)
            descriptors = len(os.listdir(self._self / "fd"))  # noqa: PTH208 - iterdir() makes a Path of each name
        except OSError:
            return
        yield Sampled(external.PROCESS_VIRTUAL_MEMORY_BYTES, float(memory[0]))
        yield Sampled(external.PROCESS_RESIDENT_MEMORY_BYTES, float(memory[1]))
        # One descriptor is open for the listing itself.
        yield Sampled(external.PROCESS_OPEN_FDS, float(descriptors - 1))

    def watch_collections(self) -> None:
        """Measure every pause of the cycle collector from now on, until `unwatch_collections`."""
        gc.callbacks.append(self._collected)

    def unwatch_collections(self) -> None:
        """Stop measuring."""
        gc.callbacks.remove(self._collected)

    def record_runtime(self, recorder: Recorder, tasks: int) -> None:
        """Set `nomad_runtime_*`; *tasks* is the number of unfinished tasks of the event loop.

        To be called by the collection loop, at every collection interval.
        """
        stats = gc.get_stats()
        held = float(sys.getallocatedblocks())
        freed = float(sum(generation["collected"] for generation in stats))
        recorder.set(runtime.NUM_GOROUTINES, float(threading.active_count() + tasks))
        recorder.set(runtime.HEAP_OBJECTS, held)
        recorder.set(runtime.FREE_COUNT, freed)
        self._made = max(self._made + _MADE_A_RECORDING, held + freed)
        recorder.set(runtime.MALLOC_COUNT, self._made)
        recorder.set(runtime.TOTAL_GC_RUNS, float(sum(generation["collections"] for generation in stats)))
        recorder.set(runtime.TOTAL_GC_PAUSE_NS, self._pause_total_seconds * 1e9)
        self._record_memory(recorder)
        while self._pauses:
            recorder.observe(runtime.GC_PAUSE_NS, self._pauses.popleft() * 1e9)

    def _record_memory(self, recorder: Recorder) -> None:
        try:
            _, resident, shared, _, _, data, *_ = memory_bytes(self._self)
        except OSError:
            return
        recorder.set(runtime.ALLOC_BYTES, float(resident - shared))
        recorder.set(runtime.SYS_BYTES, float(data))

    def _collected(self, phase: str, _info: dict[str, Any]) -> None:
        # This runs in the thread that triggered the GC, perhaps inside the registry, so it only stores the pause.
        # CPython collects in one thread at a time, so the phases of two collections never interleave.
        if phase == "start":
            self._pause_began = self._clock.monotonic()
            return
        pause = self._clock.monotonic() - self._pause_began
        self._pause_total_seconds += pause
        self.longest_pause_seconds = max(self.longest_pause_seconds, pause)
        self._pauses.append(pause)


def _limit(soft: int) -> float:
    return float("inf") if soft == resource.RLIM_INFINITY else soft


def _start_time(proc: Path) -> float | None:
    """Return when this process began, in Unix seconds, from the boot time and field 22 of its stat."""
    try:
        stat = (proc / "self" / "stat").read_text()
        boot = next(row for row in (proc / "stat").read_text().splitlines() if row.startswith("btime "))
    except OSError, StopIteration:
        return None
    # The process name is in parentheses, and may itself contain spaces and parentheses.
    ticks = int(stat.rpartition(")")[2].split()[19])
    return int(boot.split()[1]) + ticks / _TICKS_PER_SECOND
