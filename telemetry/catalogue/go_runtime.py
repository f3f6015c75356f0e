"""Go runtime metrics, which a real Nomad exports through client_golang.

Prometheus and Alertmanager export most of them too. The section `external` has those that rules or dashboards use.
"""

from functools import partial

from telemetry.catalogue.metric import Absent, Kind, Metric, Presence, Role, Unit

_go = partial(
    Metric,
    exporter=Role.AGENT,
    present=Presence.ALWAYS,
    source="prometheus/client_golang go_collector.go",
    absent=Absent.GO,
)
_gauge = partial(_go, kind=Kind.GAUGE)
_bytes = partial(_gauge, unit=Unit.BYTES)
_total = partial(_go, kind=Kind.COUNTER)

GC_GOGC_PERCENT = _gauge(
    "go_gc_gogc_percent", "Growth of the heap at which it is collected again.", Unit.PERCENT, oldest_nomad="1.9.7"
)
GC_GOMEMLIMIT_BYTES = _bytes(
    "go_gc_gomemlimit_bytes",
    "Memory beyond which the heap is collected more often; huge when unlimited.",
    oldest_nomad="1.9.7",
)
MEMSTATS_ALLOC_BYTES_TOTAL = _total(
    "go_memstats_alloc_bytes_total", "Bytes that were ever put on the heap.", Unit.BYTES
)
MEMSTATS_BUCK_HASH_SYS_BYTES = _bytes("go_memstats_buck_hash_sys_bytes", "Bytes of the profiler's own tables.")
MEMSTATS_FREES_TOTAL = _total("go_memstats_frees_total", "Objects that were freed.", Unit.COUNT)
MEMSTATS_GC_SYS_BYTES = _bytes("go_memstats_gc_sys_bytes", "Bytes of the collector's own tables.")
MEMSTATS_HEAP_ALLOC_BYTES = _bytes("go_memstats_heap_alloc_bytes", "Bytes in objects on the heap.")
MEMSTATS_HEAP_IDLE_BYTES = _bytes("go_memstats_heap_idle_bytes", "Bytes of the heap that hold no object.")
MEMSTATS_HEAP_OBJECTS = _gauge("go_memstats_heap_objects", "Objects on the heap.", Unit.COUNT)
MEMSTATS_HEAP_RELEASED_BYTES = _bytes(
    "go_memstats_heap_released_bytes", "Bytes of the heap that were given back to the system."
)
MEMSTATS_HEAP_SYS_BYTES = _bytes("go_memstats_heap_sys_bytes", "Bytes of the heap taken from the system.")
MEMSTATS_LAST_GC_TIME_SECONDS = _gauge(
    "go_memstats_last_gc_time_seconds", "When the heap was collected last.", Unit.UNIX_SECONDS
)
MEMSTATS_MALLOCS_TOTAL = _total("go_memstats_mallocs_total", "Objects that were ever put on the heap.", Unit.COUNT)
MEMSTATS_MCACHE_INUSE_BYTES = _bytes(
    "go_memstats_mcache_inuse_bytes", "Bytes of the processors' caches of free memory in use."
)
MEMSTATS_MCACHE_SYS_BYTES = _bytes("go_memstats_mcache_sys_bytes", "Bytes of the processors' caches of free memory.")
MEMSTATS_MSPAN_INUSE_BYTES = _bytes("go_memstats_mspan_inuse_bytes", "Bytes that describe runs of pages, in use.")
MEMSTATS_MSPAN_SYS_BYTES = _bytes("go_memstats_mspan_sys_bytes", "Bytes that describe runs of pages.")
MEMSTATS_NEXT_GC_BYTES = _bytes("go_memstats_next_gc_bytes", "Size of the heap at which it is collected next.")
MEMSTATS_OTHER_SYS_BYTES = _bytes("go_memstats_other_sys_bytes", "Bytes taken for anything else.")
MEMSTATS_STACK_INUSE_BYTES = _bytes("go_memstats_stack_inuse_bytes", "Bytes of goroutines' stacks.")
MEMSTATS_STACK_SYS_BYTES = _bytes(
    "go_memstats_stack_sys_bytes", "Bytes of stacks taken from the system, those of threads included."
)
MEMSTATS_SYS_BYTES = _bytes("go_memstats_sys_bytes", "Bytes taken from the system in all.")
SCHED_GOMAXPROCS_THREADS = _gauge(
    "go_sched_gomaxprocs_threads", "Threads that may run Go code at the same time.", Unit.COUNT, oldest_nomad="1.9.7"
)
