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
    "go_gc_gogc_percent",
    "Heap growth that triggers the next garbage collection (`GOGC`).",
    Unit.PERCENT,
    oldest_nomad="1.9.7",
)
GC_GOMEMLIMIT_BYTES = _bytes(
    "go_gc_gomemlimit_bytes",
    "Go's soft memory limit (`GOMEMLIMIT`), at which garbage collection runs more often. The value is huge if no"
    " limit is set.",
    oldest_nomad="1.9.7",
)
MEMSTATS_ALLOC_BYTES_TOTAL = _total(
    "go_memstats_alloc_bytes_total", "Total bytes allocated on the heap, including freed bytes.", Unit.BYTES
)
MEMSTATS_BUCK_HASH_SYS_BYTES = _bytes("go_memstats_buck_hash_sys_bytes", "Bytes of the profiler's own tables.")
MEMSTATS_FREES_TOTAL = _total("go_memstats_frees_total", "Objects that were freed.", Unit.COUNT)
MEMSTATS_GC_SYS_BYTES = _bytes("go_memstats_gc_sys_bytes", "Bytes of garbage collection metadata.")
MEMSTATS_HEAP_ALLOC_BYTES = _bytes("go_memstats_heap_alloc_bytes", "Bytes in objects on the heap.")
MEMSTATS_HEAP_IDLE_BYTES = _bytes("go_memstats_heap_idle_bytes", "Bytes of the heap that hold no object.")
MEMSTATS_HEAP_OBJECTS = _gauge("go_memstats_heap_objects", "Objects on the heap.", Unit.COUNT)
MEMSTATS_HEAP_RELEASED_BYTES = _bytes(
    "go_memstats_heap_released_bytes", "Bytes of the heap that were given back to the system."
)
MEMSTATS_HEAP_SYS_BYTES = _bytes("go_memstats_heap_sys_bytes", "Bytes of the heap taken from the system.")
MEMSTATS_LAST_GC_TIME_SECONDS = _gauge(
    "go_memstats_last_gc_time_seconds", "Time of the last garbage collection.", Unit.UNIX_SECONDS
)
MEMSTATS_MALLOCS_TOTAL = _total(
    "go_memstats_mallocs_total", "Total objects allocated on the heap, including freed objects.", Unit.COUNT
)
MEMSTATS_MCACHE_INUSE_BYTES = _bytes(
    "go_memstats_mcache_inuse_bytes", "Bytes in use by mcache structures, the per-processor allocation caches."
)
MEMSTATS_MCACHE_SYS_BYTES = _bytes("go_memstats_mcache_sys_bytes", "Bytes taken from the system for mcache structures.")
MEMSTATS_MSPAN_INUSE_BYTES = _bytes(
    "go_memstats_mspan_inuse_bytes", "Bytes in use by mspan structures, which track heap pages."
)
MEMSTATS_MSPAN_SYS_BYTES = _bytes("go_memstats_mspan_sys_bytes", "Bytes taken from the system for mspan structures.")
MEMSTATS_NEXT_GC_BYTES = _bytes("go_memstats_next_gc_bytes", "Heap size that triggers the next garbage collection.")
MEMSTATS_OTHER_SYS_BYTES = _bytes(
    "go_memstats_other_sys_bytes", "Bytes taken from the system for other runtime structures."
)
MEMSTATS_STACK_INUSE_BYTES = _bytes("go_memstats_stack_inuse_bytes", "Bytes of goroutines' stacks.")
MEMSTATS_STACK_SYS_BYTES = _bytes(
    "go_memstats_stack_sys_bytes", "Bytes taken from the system for stacks, including thread stacks."
)
MEMSTATS_SYS_BYTES = _bytes("go_memstats_sys_bytes", "Total bytes taken from the system.")
SCHED_GOMAXPROCS_THREADS = _gauge(
    "go_sched_gomaxprocs_threads", "Threads that may run Go code at the same time.", Unit.COUNT, oldest_nomad="1.9.7"
)
