"""Runtime metrics of the agent's process, with the names that Nomad uses for the Go runtime.

A Python process has no goroutines and no Go heap, so each entry says what our agent reports instead.
"""

from functools import partial

from telemetry.catalogue.metric import Role, Unit, server_gauge, server_timer

_gauge = partial(server_gauge, exporter=Role.AGENT, source="armon/go-metrics metrics.go", dots=2)

NUM_GOROUTINES = _gauge(
    "nomad_runtime_num_goroutines", "Goroutines of a Nomad; threads and unfinished asyncio tasks of an Outrider."
)
ALLOC_BYTES = _gauge(
    "nomad_runtime_alloc_bytes",
    "Bytes in use on the heap of a Nomad; anonymous resident memory (heap and stacks) of an Outrider.",
    unit=Unit.BYTES,
)
SYS_BYTES = _gauge(
    "nomad_runtime_sys_bytes",
    "Bytes that a Nomad took from the system; the data segment's virtual size, heap and stacks, of an Outrider.",
    unit=Unit.BYTES,
)
MALLOC_COUNT = _gauge(
    "nomad_runtime_malloc_count",
    "Objects a Nomad has made since its start; in an Outrider at least so many. Grows at every collection interval, so "
    "one that stands still while scrapes succeed is the sign of a loop that hangs.",
)
FREE_COUNT = _gauge(
    "nomad_runtime_free_count",
    "Objects a Nomad has freed since its start; in an Outrider those that the cycle collector found.",
)
HEAP_OBJECTS = _gauge(
    "nomad_runtime_heap_objects",
    "Objects on the heap of a Nomad; memory blocks that Python's allocator holds now in an Outrider.",
)
TOTAL_GC_PAUSE_NS = _gauge(
    "nomad_runtime_total_gc_pause_ns",
    "Time all collections have stopped the process since its start.",
    unit=Unit.NANOSECONDS,
)
TOTAL_GC_RUNS = _gauge(
    "nomad_runtime_total_gc_runs",
    "Collections since the start of the process; in an Outrider of all three generations together.",
)
GC_PAUSE_NS = server_timer(
    "nomad_runtime_gc_pause_ns",
    "Time one collection stopped the process.",
    unit=Unit.NANOSECONDS,
    exporter=Role.AGENT,
    source="armon/go-metrics metrics.go",
    dots=2,
)
