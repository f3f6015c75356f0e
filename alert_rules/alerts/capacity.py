"""Alerts about the room that jobs have: for the work of a lost client, on disks, in memory and on the CPU."""

from alert_rules import budget
from alert_rules.alerts.jobs import OF_A_GROUP, group_summary
from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.settings import Severity
from alert_rules.spec import KEPT_SECONDS, AlertSpec, Number
from alert_rules.views import CLIENTS, JOB
from telemetry.catalogue.metric import Unit

_RECORDED = budget.SCRAPE.plus(seconds=SLOW_SECONDS)

NO_SPARE_CLIENT = AlertSpec(
    alert="NomadNoRoomForLostClient",
    expr="outrider:pool_shortage_ratio",
    onset=_RECORDED,
    hold_seconds=900.0,
    hold_why="An autoscaler brings clients by then, and a deployment needs more for a while.",
    hold_is_stated=True,
    unit=Unit.RATIO,
    severity=Severity.WARNING,
    summary="The work of one client of Nomad cluster {{ $labels.cluster }} would find no room if it died, in region {{ $labels.region }}.",
    description="""
    For longer than $hold the other clients{{ with $labels.node_pool }} of node pool {{ . }}{{ end }} have had too little
    free memory or CPU for its work: it has {{ $value | printf "%.1f" }} times what is free on all clients. If it dies, some
    jobs stay down. Add a client, or reserve less.
    """,
    dashboard=CLIENTS,
    panels=(
        "Memory allocated by client",
        "CPU allocated by client",
    ),
    fault="no-spare-client",
)

DISK_FILLING = AlertSpec(
    alert="NomadClientDiskFilling",
    expr="outrider:disk_filling_percent > $used",
    onset=_RECORDED,
    hold_seconds=120.0,
    hold_why="An image that is being unpacked is soon done.",
    keep_firing_seconds=KEPT_SECONDS,
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=60.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="An empty disk may fill fast for a while without harm.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Disk {{ $labels.disk }} of {{ $labels.instance }} in Nomad cluster {{ $labels.cluster }} fills within four hours, in region {{ $labels.region }}.",
    description="""
    It is {{ $value | printf "%.0f" }} % full and grows as in the last half hour. Allocations on it fail when it is full:
    look for logs, old allocations and images.
    """,
    dashboard=CLIENTS,
    panels=("Host disk usage",),
    fault="client-disk-filling",
)

NODE_PRESSURE = AlertSpec(
    alert="NomadClientExhausted",
    expr="outrider:client_pressure_percent > $used",
    onset=_RECORDED,
    hold_seconds=120.0,
    hold_why="A task that starts may need much for a moment.",
    keep_firing_seconds=KEPT_SECONDS,
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=95.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="The kernel begins to kill tasks soon after.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Memory or inodes of {{ $labels.instance }} in Nomad cluster {{ $labels.cluster }} run out, in region {{ $labels.region }}.",
    description="""
    {{ $value | printf "%.0f" }} % are used (limit $used). The kernel kills tasks when memory runs out, and no file can be
    made without inodes.
    """,
    dashboard=CLIENTS,
    panels=(
        "Host memory usage",
        "Host disk usage",
    ),
    fault="client-out-of-inodes",
)


def _task_summary(title: str) -> str:
    """Return a summary that names the task."""
    return (
        f"Task {{{{ $labels.task }}}} of Nomad job {{{{ $labels.exported_job }}}} {title} (group {{{{ $labels.task_group }}}},"
        " namespace {{ $labels.namespace }}, cluster {{ $labels.cluster }}, region {{ $labels.region }})."
    )


MEMORY_FILLING = AlertSpec(
    alert="NomadTaskMemoryFilling",
    expr="""
    100 * outrider:task_memory_filling_ratio > $used
    unless on (cluster, region, namespace, exported_job, task_group) (outrider_job_oom_kills or outrider:group_oom_kills)
    """,
    onset=_RECORDED,
    hold_seconds=1_800.0,
    hold_why="As far back as the rule looks: what has stopped growing by then, such as a heap or a cache, may stay as it is.",
    hold_is_stated=True,
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=90.0,
            unit=Unit.PERCENT,
            least=60.0,
            most=100.0,
            why="Heaps and caches are often given up to nine tenths of the limit, and stay there.",
        ),
    ),
    severity=Severity.WARNING,
    summary=_task_summary("reaches its memory limit within four hours"),
    description="""
    It uses {{ $value | printf "%.0f" }} % of the limit and has grown for longer than $hold. At the limit the kernel kills it.
    Raise its `memory`, or restart it if it leaks. `nomad job status -namespace {{ $labels.namespace }}
    {{ $labels.exported_job }}` shows its allocations, and `nomad alloc status -stats ID` what each of them uses.
    """,
    dashboard=CLIENTS,
    panels=("Task memory usage",),
    fault="memory-leak",
)

THROTTLED = AlertSpec(
    alert="NomadTaskThrottled",
    # Nomad samples the counter at its own pace, so two minutes can seem to have more than their 1,200 periods.
    expr="clamp_max(100 * outrider:task_throttled_periods / 1200, 100) > $share",
    onset=_RECORDED,
    hold_seconds=600.0,
    hold_why="A task that starts may need much CPU for a while.",
    hold_is_stated=True,
    numbers=(
        Number(
            name="share",
            default=50.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="A task that is held back half of the time takes twice as long.",
        ),
    ),
    severity=Severity.INFO,
    summary=_task_summary("is slowed down by its CPU limit"),
    description="""
    It needs more than its `cpu`: for longer than $hold the kernel has stopped it in most periods of 100 ms, now in
    {{ $value | printf "%.0f" }} %. Raise `cpu`, or allow it to use idle CPU: `cpu_hard_limit = false`.
    `nomad job status -namespace {{ $labels.namespace }} {{ $labels.exported_job }}` shows its allocations.
    """,
    dashboard=CLIENTS,
    panels=("Task CPU usage",),
    no_fault="Only the docker driver limits CPU, and no receiver gets an alert of severity info.",
)

AT_MAXIMUM = AlertSpec(
    alert="NomadJobAtMaximum",
    expr=f"max by ({OF_A_GROUP}) (outrider_job_at_maximum_seconds) > $patience",
    onset=budget.SCRAPE,
    hold_why="The group has been at its maximum for long enough.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=3_600.0,
            unit=Unit.SECONDS,
            least=60.0,
            why="A daily peak may take as much for a while.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("has reached its autoscaling maximum"),
    description="""
    For {{ $value | humanizeDuration }} its autoscaler could not have added an allocation. Raise `max` in its `scaling`
    block if there is room. `nomad job status -namespace {{ $labels.namespace }} {{ $labels.exported_job }}` shows its
    allocations, and `nomad alloc logs -namespace {{ $labels.namespace }} -job {{ $labels.exported_job }}` the logs.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Task groups", "CPU usage by allocation", "Memory usage by allocation"),
    fault="scaled-to-maximum",
)

ALERTS = (NO_SPARE_CLIENT, DISK_FILLING, NODE_PRESSURE, MEMORY_FILLING, THROTTLED, AT_MAXIMUM)
