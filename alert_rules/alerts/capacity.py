"""Capacity alerts: spare room for a lost client's allocations, disk space, memory and CPU."""

from alert_rules.alerts.jobs import WHY_COMMAND, group_summary, job_summary
from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Number, Special, Wording, decided
from alert_rules.recording.slow import FILLING, PRESSURE, SLOW_SECONDS, THROTTLED_PERIODS
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import CLIENTS
from telemetry.alerting import alerts
from telemetry.alerting.health import RECOVERED_SECONDS
from telemetry.catalogue.metric import Unit
from telemetry.watching.polling import variables

_RECORDED = budget.SCRAPE.plus(seconds=SLOW_SECONDS)
_STATE = f"{WHY_COMMAND} shows the state of the job."

NO_SPARE_CLIENT = AlertSpec(
    alert="NomadNoRoomForLostClient",
    group=Group.CAPACITY,
    why="The series exists only while the work of one client would not fit on the other clients of its node pool.",
    expr="outrider:pool_shortage_ratio",
    onset=_RECORDED,
    promise=Promise(975),
    hold_seconds=900.0,
    hold_why="Long enough for an autoscaler to add clients, and for a deployment to release its extra allocations.",
    special=Special(hold_is_stated=True),
    unit=Unit.RATIO,
    hidden_by=worse.CLIENT_DOWN,
    severity=Severity.WARNING,
    summary="Nomad does not have enough spare capacity to lose a client (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Add a client{{ with $labels.node_pool }} to node pool {{ . }}{{ end }}, or lower the `resources` of jobs. If the
    largest client fails, the other clients will not have room for all of its allocations. Some jobs would then stay
    down. To prevent that, the amount of free memory or CPU must grow by a factor of {{ $value | printf "%.1f" }}. Spare
    capacity has been too low for longer than $hold.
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
    group=Group.USAGE,
    why="The disk must be both filling and already well used, so that a burst on an empty disk does not fire."
    " A full disk has stopped filling. A read-only image is always full, and has no free inode or is a CD.",
    expr=f"""
    max by (cluster, region, instance, disk) (
      (nomad_client_host_disk_used_percent > $used and {FILLING})
      or (nomad_client_host_disk_used_percent{{disk!~"/dev/sr.*"}} >= $full unless nomad_client_host_disk_inodes_percent == 100)
    )
    """,
    onset=_RECORDED,
    promise=Promise(195),
    hold_seconds=120.0,
    hold_why="Longer than it takes to unpack an image.",
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=60.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="Fast growth is harmless while a disk is mostly empty.",
        ),
        Number(
            name="full",
            default=95.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="At this level the alert fires without growth. Nomad has collected all finished allocations long before.",
        ),
    ),
    hidden_by=worse.WorseFault("the client dies or the disk has no free inode", 240.0),
    severity=Severity.WARNING,
    summary="Disk {{ $labels.disk }} on Nomad client {{ $labels.instance }} is almost full, or will be full within four hours"
    " (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Free up space on this disk. Look for large logs, old allocations and unused images. The disk is
    {{ $value | printf "%.0f" }} % full. The forecast assumes that the disk keeps filling as fast as in the last 30
    minutes. Allocations fail when the disk is full.
    """,
    dashboard=CLIENTS,
    panels=("Host disk usage",),
    fault="client-disk-filling",
    special=Special(
        standalone=Wording(
            title="A disk of $instance is nearly full",
            summary="A disk of Nomad client $instance is nearly full (cluster $cluster, region $region).",
            description=f"Free up space: look for large logs, old allocations and unused images. {CAUSE} Allocations fail when the"
            " disk is full.",
        )
    ),
)

NODE_PRESSURE = AlertSpec(
    alert="NomadClientExhausted",
    group=Group.USAGE,
    why="Tasks fail on a client without free memory or inodes, whatever Nomad has reserved for them.",
    expr=f"{PRESSURE} > $used",
    onset=_RECORDED,
    promise=Promise(195),
    hold_seconds=120.0,
    hold_why="A starting task may briefly need a lot of memory.",
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=95.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="Above this, the kernel soon starts to kill tasks.",
        ),
    ),
    hidden_by=worse.CLIENT_DOWN,
    severity=Severity.WARNING,
    summary="Nomad client {{ $labels.instance }} is running out of memory or inodes (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Run `free -m` and `df -i` on this client, then stop tasks or move files to another disk. The client is using
    {{ $value | printf "%.0f" }} % of its memory or inodes (alert threshold: $used). When memory runs out, the kernel
    kills tasks. When inodes run out, tasks cannot create files.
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
    group=Group.CAPACITY,
    why="NomadJobOutOfMemory reports a group in which a task has been killed already.",
    expr="""
    100 * outrider:task_memory_filling_ratio > $used
    unless on (cluster, region, namespace, exported_job, task_group) (outrider_job_oom_kills or outrider:group_oom_kills)
    """,
    onset=_RECORDED,
    promise=Promise(1_875),
    special=Special(waits_for_other_groups=False, hold_is_stated=True),
    hold_seconds=1_800.0,
    hold_why="Equal to the window of the forecast, so that a heap or cache that has stopped growing does not fire.",
    unit=Unit.PERCENT,
    numbers=(
        Number(
            name="used",
            default=90.0,
            unit=Unit.PERCENT,
            least=60.0,
            most=100.0,
            why="Heaps and caches are often sized at up to 90 % of the limit, and stay there.",
        ),
    ),
    hidden_by=worse.WorseFault("the task reaches its limit", 120.0),
    severity=Severity.WARNING,
    summary=_task_summary("will reach its memory limit within four hours"),
    description="""
    The task uses {{ $value | printf "%.0f" }} % of its memory limit. Its memory usage has been growing for longer than
    $hold. The kernel will kill the task when it reaches the limit.
    """
    f"{_STATE} `nomad alloc status -stats ID` shows the usage of an allocation. Raise the task's `memory`, or restart"
    " the task if it leaks memory.",
    dashboard=CLIENTS,
    panels=("Task memory usage",),
    fault="memory-leak",
)

THROTTLED = AlertSpec(
    alert="NomadTaskThrottled",
    group=Group.USAGE,
    why="Two minutes have 1,200 CPU periods. The share is clamped, because Nomad samples the counter at its own pace.",
    expr=f"clamp_max(100 * {THROTTLED_PERIODS} / 1200, 100) > $share",
    onset=_RECORDED,
    promise=Promise(675),
    hold_seconds=600.0,
    hold_why="A starting task may need a lot of CPU for a while.",
    special=Special(hold_is_stated=True),
    numbers=(
        Number(
            name="share",
            default=50.0,
            unit=Unit.PERCENT,
            least=1.0,
            most=100.0,
            why="A task that is throttled half of the time takes twice as long.",
        ),
    ),
    severity=Severity.INFO,
    summary=_task_summary("is throttled by its CPU limit"),
    description="""
    The kernel has throttled the task for longer than $hold. The task is throttled in {{ $value | printf "%.0f" }} % of
    its CPU periods.
    """
    f"{_STATE} Raise the task's `cpu`, or set `cpu_hard_limit = false` to let it use idle CPU.",
    dashboard=CLIENTS,
    panels=("Task CPU usage",),
    no_fault="Only the docker driver limits CPU, and no receiver gets an alert of severity info.",
)

AT_MAXIMUM = decided(
    alerts.AT_MAXIMUM,
    group=Group.CAPACITY,
    onset=budget.SCRAPE,
    promise=Promise(15),
    hold_why="The group has been at its maximum for long enough.",
    numbers=(
        Number(
            name="patience",
            default=alerts.AT_MAXIMUM.numbers["patience"],
            unit=Unit.SECONDS,
            least=60.0,
            why="A daily peak may need the maximum for a while.",
        ),
    ),
    summary=group_summary("has reached its autoscaling maximum"),
    description=f"""
    {CAUSE} {alerts.AT_MAXIMUM.step}
    """,
    panels=("Task groups", "CPU usage by allocation", "Memory usage by allocation"),
    fault="scaled-to-maximum",
)

CANNOT_RESTART = decided(
    alerts.CANNOT_RESTART,
    group=Group.CAPACITY,
    onset=budget.SCRAPE.plus(seconds=variables.ROUND_SECONDS),
    promise=Promise(86),
    hold_why="Two lists must lack the variable. A tool may delete it and create it again.",
    summary=group_summary("is running, but could not start again"),
    description=f"Create the missing variable. {CAUSE}",
    panels=("Task groups",),
    no_fault="The simulated region deletes a variable.",
)

EXPECTATION_INVALID = decided(
    alerts.EXPECTATION_INVALID,
    group=Group.CAPACITY,
    onset=budget.SCRAPE,
    promise=Promise(60),
    hold_why="Somebody may be correcting the mistake.",
    summary=job_summary("{job} has an expectation that Outrider cannot watch"),
    description=f"Correct the job's `meta`. {CAUSE}",
    panels=("Task groups",),
    no_fault="The simulated region submits an invalid value.",
)

BUDGET_SPENT = decided(
    alerts.BUDGET_SPENT,
    group=Group.CAPACITY,
    onset=budget.Onset(scrapes=1, seconds=RECOVERED_SECONDS),
    promise=Promise(90),
    hold_why="The history is a few seconds behind, and a late report can still correct the down time.",
    summary=job_summary("{job} has spent half or all of its error budget"),
    description=CAUSE,
    panels=("Last failures", "Error budget left"),
    no_fault="It needs a job with a target. A live test and the simulated region interrupt one.",
)

ALERTS = (
    NO_SPARE_CLIENT,
    DISK_FILLING,
    NODE_PRESSURE,
    MEMORY_FILLING,
    THROTTLED,
    AT_MAXIMUM,
    CANNOT_RESTART,
    EXPECTATION_INVALID,
    BUDGET_SPENT,
)
