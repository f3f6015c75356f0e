"""Clients: their host, their resources, and their allocations and tasks.

A series about a task has the labels of its allocation. Every other series has the labels of the node.
"""

from functools import partial

from telemetry.catalogue.metric import Absent, Kind, Metric, Presence, Role, Unit, client_event, client_timer

NODE_LABELS = ("datacenter", "node_class", "node_id", "node_pool", "node_scheduling_eligibility", "node_status")
"""Labels on every node series. `node_class` is `none` for a node without a class."""

ALLOC_LABELS = ("alloc_id", "job", "namespace", "task", "task_group", "parent_id", "periodic_id", "dispatch_id")
"""Labels on every task series. The last three appear only for children of periodic or parameterized jobs."""

_HOOK_LABELS = ("datacenter", "hook_name", "namespace", "node_class", "node_id", "node_pool")
_CLIENT_GO = "client/client.go"
_TASK_GO = "client/allocrunner/taskrunner/task_runner.go"

_client = partial(Metric, exporter=Role.CLIENT)
_node = partial(_client, kind=Kind.GAUGE, present=Presence.ALWAYS, labels=NODE_LABELS, source=_CLIENT_GO)
_node_count = partial(_node, unit=Unit.COUNT)
_host = partial(_node, present=Presence.WHEN_CONFIGURED)
_host_cpu = partial(_host, labels=(*NODE_LABELS, "cpu"))
_host_disk = partial(_host, labels=(*NODE_LABELS, "disk"))
_task = partial(_client, labels=ALLOC_LABELS, labelled_by_job=True, source=_TASK_GO)
_task_event = partial(_task, kind=Kind.COUNTER, unit=Unit.COUNT, present=Presence.AFTER_FIRST_EVENT)
_task_use = partial(_task, kind=Kind.GAUGE, present=Presence.WHEN_CONFIGURED)
_task_memory = partial(_task_use, unit=Unit.BYTES)
_allocation_call = partial(client_timer, source="client/alloc_endpoint.go")

# The host; only with publish_node_metrics.

UPTIME = _host("nomad_client_uptime", "Uptime of the host, not of the agent.", Unit.SECONDS)
HOST_CPU_USER = _host_cpu("nomad_client_host_cpu_user", "Share of a core spent in user mode.", Unit.PERCENT)
HOST_CPU_SYSTEM = _host_cpu("nomad_client_host_cpu_system", "Share of a core spent in the kernel.", Unit.PERCENT)
HOST_CPU_IDLE = _host_cpu("nomad_client_host_cpu_idle", "Share of a core spent idle.", Unit.PERCENT)
HOST_CPU_TOTAL = _host_cpu("nomad_client_host_cpu_total", "Share of a core spent busy.", Unit.PERCENT)
HOST_CPU_TOTAL_PERCENT = _host_cpu(
    "nomad_client_host_cpu_total_percent",
    "Share of a core spent busy. This is the newer name of `nomad_client_host_cpu_total`.",
    Unit.PERCENT,
    dots=4,
)
HOST_CPU_TOTAL_TICKS = _host_cpu(
    "nomad_client_host_cpu_total_ticks", "Utilisation of a core, multiplied by its clock rate.", Unit.MEGAHERTZ, dots=4
)
HOST_CPU_TOTAL_TICKS_COUNT = client_event(
    "nomad_client_host_cpu_total_ticks_count",
    "Running total of `nomad_client_host_cpu_total_ticks`, increased at each collection.",
    unit=Unit.MEGAHERTZ,
    present=Presence.WHEN_CONFIGURED,
    labels=(*NODE_LABELS, "cpu"),
    source=_CLIENT_GO,
    dots=4,
)
HOST_MEMORY_TOTAL = _host("nomad_client_host_memory_total", "Memory of the host.", Unit.BYTES)
HOST_MEMORY_AVAILABLE = _host("nomad_client_host_memory_available", "Memory available without swapping.", Unit.BYTES)
HOST_MEMORY_USED = _host("nomad_client_host_memory_used", "Memory in use, excluding caches.", Unit.BYTES)
HOST_MEMORY_FREE = _host("nomad_client_host_memory_free", "Memory that is completely unused.", Unit.BYTES)
HOST_DISK_SIZE = _host_disk("nomad_client_host_disk_size", "Size of a file system.", Unit.BYTES)
HOST_DISK_USED = _host_disk("nomad_client_host_disk_used", "Used space on a file system.", Unit.BYTES)
HOST_DISK_AVAILABLE = _host_disk(
    "nomad_client_host_disk_available", "Space on a file system that is available to users.", Unit.BYTES
)
HOST_DISK_USED_PERCENT = _host_disk(
    "nomad_client_host_disk_used_percent", "Used share of a file system.", Unit.PERCENT, dots=4
)
HOST_DISK_INODES_PERCENT = _host_disk(
    "nomad_client_host_disk_inodes_percent", "Used share of a file system's inodes.", Unit.PERCENT, dots=4
)

# Allocated and unallocated resources of the node.

ALLOCATED_CPU = _node("nomad_client_allocated_cpu", "CPU reserved by allocations.", Unit.MEGAHERTZ)
ALLOCATED_MEMORY = _node("nomad_client_allocated_memory", "Memory reserved by allocations.", Unit.MEGABYTES)
ALLOCATED_MAX_MEMORY = _node(
    "nomad_client_allocated_max_memory",
    "Memory that allocations may use with memory oversubscription.",
    Unit.MEGABYTES,
    dots=3,
)
ALLOCATED_DISK = _node("nomad_client_allocated_disk", "Disk reserved by allocations.", Unit.MEGABYTES)
UNALLOCATED_CPU = _node("nomad_client_unallocated_cpu", "CPU left for new allocations.", Unit.MEGAHERTZ)
UNALLOCATED_MEMORY = _node("nomad_client_unallocated_memory", "Memory left for new allocations.", Unit.MEGABYTES)
UNALLOCATED_DISK = _node("nomad_client_unallocated_disk", "Disk left for new allocations.", Unit.MEGABYTES)
UNALLOCATED_NETWORK = _node(
    "nomad_client_unallocated_network",
    "Bandwidth of a network device that is left for new allocations.",
    Unit.MEGABITS,
    present=Presence.AFTER_FIRST_EVENT,
    labels=(*NODE_LABELS, "device"),
)

# Allocations and tasks by state.

ALLOCATIONS_BLOCKED = _node_count(
    "nomad_client_allocations_blocked", "Allocations that are waiting for a previous allocation to stop."
)
ALLOCATIONS_MIGRATING = _node_count(
    "nomad_client_allocations_migrating", "Allocations that are migrating data from a previous allocation."
)
ALLOCATIONS_PENDING = _node_count("nomad_client_allocations_pending", "Allocations that are about to start.")
ALLOCATIONS_RUNNING = _node_count("nomad_client_allocations_running", "Running allocations.")
ALLOCATIONS_TERMINAL = _node_count(
    "nomad_client_allocations_terminal", "Allocations that ended and are not cleaned up yet."
)
TASKS_PENDING = _node_count("nomad_client_tasks_pending", "Tasks that are about to start.", oldest_nomad="1.9.7")
TASKS_RUNNING = _node_count("nomad_client_tasks_running", "Running tasks.", oldest_nomad="1.9.7")
TASKS_DEAD = _node_count(
    "nomad_client_tasks_dead", "Tasks that ended and are not cleaned up yet.", oldest_nomad="1.9.7"
)

# Task events. These are counters, despite their names.

ALLOCS_RUNNING = _task_event("nomad_client_allocs_running", "Times a task started.")
ALLOCS_COMPLETE = _task_event("nomad_client_allocs_complete", "Times a task completed successfully.")
ALLOCS_FAILED = _task_event(
    "nomad_client_allocs_failed", "Task failures that are not followed by a restart. Each failure adds 2."
)
ALLOCS_RESTART = _task_event("nomad_client_allocs_restart", "Times a task was restarted.")
ALLOCS_OOM_KILLED = _task_event("nomad_client_allocs_oom_killed", "Times a task was killed for lack of memory.")

# Resources a task uses; only with publish_allocation_metrics.

ALLOCS_CPU_ALLOCATED = _task_use("nomad_client_allocs_cpu_allocated", "CPU reserved by a task.", Unit.MEGAHERTZ)
ALLOCS_CPU_USER = _task_use(
    "nomad_client_allocs_cpu_user", "CPU a task used in user mode; 100 is one core.", Unit.PERCENT
)
ALLOCS_CPU_SYSTEM = _task_use(
    "nomad_client_allocs_cpu_system", "CPU a task used in the kernel; 100 is one core.", Unit.PERCENT
)
ALLOCS_CPU_TOTAL_PERCENT = _task_use(
    "nomad_client_allocs_cpu_total_percent", "CPU a task used; 100 is one core.", Unit.PERCENT, dots=4
)
ALLOCS_CPU_TOTAL_TICKS = _task_use(
    "nomad_client_allocs_cpu_total_ticks", "CPU a task used, as a clock rate.", Unit.MEGAHERTZ, dots=4
)
ALLOCS_CPU_TOTAL_TICKS_COUNT = _task_event(
    "nomad_client_allocs_cpu_total_ticks_count",
    "Running total of `nomad_client_allocs_cpu_total_ticks`, increased at each collection.",
    unit=Unit.MEGAHERTZ,
    present=Presence.WHEN_CONFIGURED,
    dots=4,
)
ALLOCS_CPU_THROTTLED_PERIODS = _task_use(
    "nomad_client_allocs_cpu_throttled_periods",
    "CPU quota periods in which a task was throttled, since the task started. A period is 100 ms by default.",
    Unit.COUNT,
    dots=4,
)
ALLOCS_CPU_THROTTLED_TIME = _task_use(
    "nomad_client_allocs_cpu_throttled_time",
    "Total time that a task has been throttled since it started, summed over its cores.",
    Unit.NANOSECONDS,
    dots=4,
)
ALLOCS_MEMORY_ALLOCATED = _task_memory("nomad_client_allocs_memory_allocated", "Memory reserved by a task.")
ALLOCS_MEMORY_MAX_ALLOCATED = _task_memory(
    "nomad_client_allocs_memory_max_allocated",
    "The task's `memory_max`, if memory oversubscription is enabled. The task may use this much while its client has"
    " spare memory.",
    dots=4,
    absent=Absent.SCHEDULING,
)
ALLOCS_MEMORY_RSS = _task_memory("nomad_client_allocs_memory_rss", "Resident memory of a task.")
ALLOCS_MEMORY_USAGE = _task_memory(
    "nomad_client_allocs_memory_usage",
    "Memory usage of a task, including the file cache. Only drivers that limit tasks with cgroups report it.",
)
ALLOCS_MEMORY_DETAILS = _task_memory(
    "nomad_client_allocs_memory_{}",
    "A task's file cache, mapped files, peak memory and kernel memory. Only drivers that limit tasks with cgroups"
    " report these values, and only if the kernel provides them.",
    dots=4,
    expansions=("cache", "kernel_max_usage", "kernel_usage", "mapped_file", "max_usage"),
)
ALLOCS_MEMORY_SWAP = _task_memory("nomad_client_allocs_memory_swap", "Swap used by a task.")

# Hooks around allocations and tasks, and the calls a client answers.

ALLOC_HOOK_PRERUN_ELAPSED = client_timer(
    "nomad_client_alloc_hook_prerun_elapsed",
    "Duration of an allocation's prerun hook. Outrider's only such hook is `alloc_dir`, which creates the"
    " allocation's directories.",
    labels=_HOOK_LABELS,
    source="client/allocrunner/alloc_runner_hooks.go",
    key="nomad.client.alloc_hook.prerun.elapsed",
)
ALLOC_HOOK_PRERUN_SUCCESS = client_event(
    "nomad_client_alloc_hook_prerun_success",
    "Times an allocation's prerun hook succeeded.",
    labels=_HOOK_LABELS,
    source="client/allocrunner/alloc_runner_hooks.go",
    key="nomad.client.alloc_hook.prerun.success",
)
TASK_HOOK_PRESTART_ELAPSED = client_timer(
    "nomad_client_task_hook_prestart_elapsed",
    "Duration of a task's prestart hook. Outrider's only such hook is `task_dir`, which creates the task's"
    " directories.",
    labels=_HOOK_LABELS,
    source="client/allocrunner/taskrunner/task_runner_hooks.go",
    key="nomad.client.task_hook.prestart.elapsed",
)
TASK_HOOK_PRESTART_SUCCESS = client_event(
    "nomad_client_task_hook_prestart_success",
    "Times a task's prestart hook succeeded.",
    labels=_HOOK_LABELS,
    source="client/allocrunner/taskrunner/task_runner_hooks.go",
    key="nomad.client.task_hook.prestart.success",
)
TASK_HOOK_PRESTART_FAILED = client_event(
    "nomad_client_task_hook_prestart_failed",
    "Times a task's prestart hook failed.",
    labels=_HOOK_LABELS,
    source="client/allocrunner/taskrunner/task_runner_hooks.go",
    key="nomad.client.task_hook.prestart.failed",
)
ALLOCATIONS_CHECKS = _allocation_call(
    "nomad_client_allocations_checks", "Time to handle a request for an allocation's checks."
)
ALLOCATIONS_CHANGE = _allocation_call(
    "nomad_client_allocations_{}",
    "Time to handle a request to restart or signal tasks.",
    expansions=("restart", "signal"),
)
ALLOCATIONS_STATS = _allocation_call(
    "nomad_client_allocations_stats", "Time to handle a request for an allocation's resource usage."
)
CLIENT_STATS_STATS = client_timer(
    "nomad_client_client_stats_stats",
    "Time to handle a request for the host's resource usage.",
    source="client/client_stats_endpoint.go",
    key="nomad.client.client_stats.stats",
)
FILE_SYSTEM_LIST = client_timer(
    "nomad_client_file_system_list",
    "Time to list a directory of an allocation.",
    source="client/fs_endpoint.go",
    key="nomad.client.file_system.list",
)
FILE_SYSTEM_READ = client_timer(
    "nomad_client_file_system_{}",
    "Time to open a task's log, or to stat a file of an allocation.",
    source="client/fs_endpoint.go",
    key="nomad.client.file_system.{}",
    expansions=("logs", "stat"),
)
RPC_ACCEPT_CONN = client_event(
    "nomad_client_rpc_accept_conn",
    "Connections that servers opened to this client.",
    source="client/rpc.go",
    dots=3,
    absent=Absent.RELAYED,
)
RPC_REQUEST = client_event(
    "nomad_client_rpc_request", "RPCs from servers to this client.", source="client/rpc.go", absent=Absent.RELAYED
)
