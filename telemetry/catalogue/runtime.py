"""Runtime metrics of the agent's process, with the names that Nomad uses for the Go runtime.

A Python process has no goroutines and no Go heap, so each entry says what our agent reports instead.
"""

from functools import partial

from telemetry.catalogue.metric import Role, Unit, server_gauge, server_timer

_gauge = partial(server_gauge, exporter=Role.AGENT, source="armon/go-metrics metrics.go", dots=2)

NUM_GOROUTINES = _gauge(
    "nomad_runtime_num_goroutines", "Goroutines. Outrider reports threads plus unfinished asyncio tasks."
)
ALLOC_BYTES = _gauge(
    "nomad_runtime_alloc_bytes",
    "Heap bytes in use. Outrider reports anonymous resident memory (heap and stacks).",
    unit=Unit.BYTES,
)
SYS_BYTES = _gauge(
    "nomad_runtime_sys_bytes",
    "Bytes taken from the system. Outrider reports the virtual size of its data segment (heap and stacks).",
    unit=Unit.BYTES,
)
MALLOC_COUNT = _gauge(
    "nomad_runtime_malloc_count",
    "Objects allocated since the process started. Outrider reports a lower bound. The value rises in every collection"
    " interval. If it stays constant while scrapes succeed, the agent's metrics loop is stuck.",
)
FREE_COUNT = _gauge(
    "nomad_runtime_free_count",
    "Objects freed since the process started. Outrider counts only objects that Python's cycle collector freed.",
)
HEAP_OBJECTS = _gauge(
    "nomad_runtime_heap_objects",
    "Objects on the heap. Outrider reports the memory blocks that Python currently has allocated.",
)
TOTAL_GC_PAUSE_NS = _gauge(
    "nomad_runtime_total_gc_pause_ns",
    "Total duration of garbage collection pauses since the process started.",
    unit=Unit.NANOSECONDS,
)
TOTAL_GC_RUNS = _gauge(
    "nomad_runtime_total_gc_runs",
    "Garbage collections since the process started. Outrider sums Python's three generations.",
)
GC_PAUSE_NS = server_timer(
    "nomad_runtime_gc_pause_ns",
    "Duration of a garbage collection pause.",
    unit=Unit.NANOSECONDS,
    exporter=Role.AGENT,
    source="armon/go-metrics metrics.go",
    dots=2,
)
