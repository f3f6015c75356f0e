"""Alerts about the service and system jobs that run on Nomad, from what `outrider exporter` says of each task group.

Nomad's own metrics suffice only for tasks that ran out of memory. They do not say how many allocations a job wants, and
they count a restart by an operator like a crash.

One job is one notification: no warning begins while it is down, or while another warning about it fires. So a crash loop
that makes a deployment fail is not reported twice.
"""

from dataclasses import replace

from alert_rules.budget import Onset
from alert_rules.groups import Group
from alert_rules.owners import (
    CAUSE,
    REASON,
    REVERTED,
    SECRETS,
    SERVICE,
    SIDECAR,
    SIDECAR_OPTION,
    STUCK,
    TASK_OPTION,
    UNPLACED,
    UNSEEN,
)
from alert_rules.recording.evidence import current
from alert_rules.rule_types import Part
from alert_rules.settings import Severity
from alert_rules.spec import NOT_SCHEDULING, AlertSpec, Carried, Number
from alert_rules.views import JOB, JOBS, Also
from telemetry.catalogue.metric import Unit
from telemetry.exporting.owner import DOWN_AFTER_SECONDS
from telemetry.judging.alerts import MEMORY_SECONDS

EVENT_SECONDS = 1.0
"""From a change on a client to the exporter: clients tell their servers at once, or a fifth of a second later."""

RESTART_SECONDS = 60.0
"""How long a portable warning fires on without its series, so that a restart of the exporter does not resolve it."""

_TOLD = Onset(scrapes=1, seconds=EVENT_SECONDS)
_OWNER = "team, severity, runbook"
OF_A_JOB = f"cluster, region, namespace, exported_job, {_OWNER}"
OF_A_GROUP = f"cluster, region, namespace, exported_job, task_group, {_OWNER}"
_SAME_JOB = "unless on (cluster, region, namespace, exported_job)"

WARNINGS = (
    "NomadJobCrashLooping",
    "NomadJobOutOfMemory",
    "NomadDeploymentFailed",
    "NomadDeploymentStuck",
    "NomadAllocationNotStarting",
    "NomadJobAllocationsMissing",
    "NomadSystemJobMissing",
)
"""Those of which a job has one at a time."""

PRECISE = ("NomadJobSidecarDown", "NomadJobServiceFailing", "NomadJobAllocationsUnknown")
"""Warnings that name a cause. `WARNINGS` do not begin beside them; they themselves yield to the exporter's series alone."""

_JOB = "-namespace {{ $labels.namespace }} {{ $labels.exported_job }}"
_JOB_BY_FLAG = "-namespace {{ $labels.namespace }} -job {{ $labels.exported_job }}"
WHY_COMMAND = f"`outrider why {_JOB}`"
"""The first command in every alert about a job. A notification shows it and all that follows under "What to do"."""
WHY = f"{WHY_COMMAND} shows the likely cause."
LOOK = f"{WHY} `nomad alloc logs -stderr{TASK_OPTION} {_JOB_BY_FLAG}` shows the logs."


def group_summary(title: str) -> str:
    """Return a summary that names the group."""
    return (
        f"Group {{{{ $labels.task_group }}}} of Nomad job {{{{ $labels.exported_job }}}} {title}"
        " (namespace {{ $labels.namespace }}, cluster {{ $labels.cluster }}, region {{ $labels.region }})."
    )


def job_summary(title: str) -> str:
    """Return a summary that names the job."""
    return (
        f"{title.format(job='Nomad job {{ $labels.exported_job }}')}"
        " (namespace {{ $labels.namespace }}, cluster {{ $labels.cluster }}, region {{ $labels.region }})."
    )


_NOT_SCHEDULED = f"""
    or (outrider_job_missing or outrider_job_unplaced)
    and on (cluster, region) ALERTS{{alertname=~"{"|".join(NOT_SCHEDULING)}", alertstate="firing"}}
    """
"""Adds the jobs that are missing allocations while their region schedules nothing."""


def _other_alert(alert: str, more: str = "") -> Part:
    """Return the jobs for which another alert inhibits *alert*. *more* adds jobs for which it does not begin."""
    others = "|".join(name for name in WARNINGS if name != alert)
    precise = "|".join(PRECISE)
    return Part(
        f"other_alert:{alert}",
        f"""
        group by (cluster, region, namespace, exported_job) (
          ALERTS{{alertname=~"{others}", alertstate="firing"}}
          or (
            (outrider_job_down or ALERTS{{alertname=~"{precise}", alertstate="firing"}}{more})
            {_SAME_JOB} ALERTS{{alertname="{alert}", alertstate="firing"}}
          )
        )
        """,
        f"1 for each job that has another alert instead of {alert}. An outage or a more precise warning that comes later"
        " does not end an open alert.",
    )


DOWN = AlertSpec(
    alert="NomadJobDown",
    group=Group.JOB_HEALTH,
    why="The page is open while the newest view of the namespace has the outage. `topk` keeps the label"
    " `together` as it was when the page opened. The page ends when `outrider_job_paged_seconds` is 0. The last"
    " operand covers an exporter without these series, and two exporters whose clocks differ.",
    expr=f"""
    topk by ({OF_A_GROUP}) (
      1, max by ({OF_A_GROUP}, together) (last_over_time(outrider_job_paged_seconds[$memory])) > 0
    )
    and on ({OF_A_GROUP}) $outage_in_newest_view == 1
    or on ({OF_A_GROUP})
    max by ({OF_A_GROUP}, together) (
      {current("outrider_job_down")} unless last_over_time(outrider_job_paged_seconds[$window]) == 0
    ) > 0
    """,
    carried=Carried(
        word=CAUSE,
        series="outrider_job_state_seconds",
        label="cause",
        on="cluster, region, namespace, exported_job, task_group",
        by=f"{OF_A_GROUP}, together",
        always="last_over_time(outrider_job_paged_seconds[$memory]) or outrider_job_down",
    ),
    parts=(
        Part(
            "outage_in_newest_view",
            """
            last_over_time(outrider_job_outage_seen_seconds[$memory])
            >= bool on (cluster, region, namespace) group_left ()
            max by (cluster, region, namespace) (last_over_time(outrider_namespace_seen_seconds[$memory]))
            """,
            "1 if the newest view that any exporter has of the namespace contains this outage of a job; otherwise 0.",
        ),
    ),
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS + DOWN_AFTER_SECONDS),
    hold_why="The exporter already waits 30 s, or the job's `outrider_down_after`, so that one restart does not page.",
    numbers=(
        Number(
            name="memory",
            default=MEMORY_SECONDS,
            unit=Unit.SECONDS,
            least=600.0,
            is_window=True,
            why="How long the alert keeps firing while no exporter sees the job. OutriderBlind pages long before that.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.CRITICAL,
    summary=group_summary("is down"),
    description=f"The group stopped serving. {CAUSE} {UNSEEN} {REVERTED} {LOOK}",
    is_owned=True,
    is_portable=True,
    dashboard=JOB,
    panels=("Running allocations", "Groups that do not serve", "Task groups", "Last failures"),
    see_also=(
        Also(
            JOBS,
            ("Groups that do not serve", "Jobs below their count", "Missing allocations by job"),
            "whether other jobs are affected",
        ),
    ),
    fault="job-down",
)

CRASH_LOOPING = AlertSpec(
    alert="NomadJobCrashLooping",
    group=Group.JOB_WARNINGS,
    why="The exporter counts the failures, because Nomad's metrics count a restart by an operator like a crash.",
    expr=f"max by ({OF_A_GROUP}) (outrider_job_failures) >= $failures {_SAME_JOB} $other_alert",
    parts=(_other_alert("NomadJobCrashLooping"),),
    onset=_TOLD,
    hold_why="The failures have already happened. The count resets after the task has run for five minutes.",
    numbers=(
        Number(
            name="failures",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="By default Nomad restarts a service's task twice. The third failure fails the allocation.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("keeps failing"),
    description=f"""
    An allocation failed {{{{ $value }}}} times in a row. That count includes restarts and reschedules. {REASON}
    {REVERTED} {LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last failures", "Task restarts", "Task restarts and failures"),
    see_also=(Also(JOBS, ("Failing tasks", "Task restarts by job"), "whether other jobs fail, too"),),
    fault="crash-looping-task",
)

OUT_OF_MEMORY = AlertSpec(
    alert="NomadJobOutOfMemory",
    group=Group.JOB_WARNINGS,
    why="The exporter counts the kills. Without an exporter, the rule uses Nomad's own counter.",
    expr=f"(max by ({OF_A_GROUP}) (outrider_job_oom_kills) > 0 or outrider:group_oom_kills) {_SAME_JOB} $other_alert",
    parts=(_other_alert("NomadJobOutOfMemory"),),
    onset=_TOLD,
    hold_why="The kernel has killed a task already.",
    severity=Severity.WARNING,
    summary=group_summary("ran out of memory"),
    description=f"""
    In the last hour, at least {{{{ $value }}}} of the group's tasks reached the memory limit. The kernel killed those
    tasks. {LOOK} Raise `memory` in the task's `resources`, or fix the leak.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Out-of-memory kills", "Memory usage by allocation"),
    see_also=(Also(JOBS, ("Out-of-memory kills by job",), "whether other jobs are affected"),),
    fault="out-of-memory",
)

DEPLOYMENT_FAILED = AlertSpec(
    alert="NomadDeploymentFailed",
    group=Group.JOB_WARNINGS,
    why="Nomad has no metric of deployments. The exporter reports the last deployment of each job.",
    expr=f'max by ({OF_A_JOB}) (outrider_job_deployment_seconds{{status="failed"}}) {_SAME_JOB} $other_alert',
    parts=(_other_alert("NomadDeploymentFailed"),),
    onset=_TOLD,
    hold_why="The deployment has already failed.",
    unit=Unit.SECONDS,
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("The last deployment of {job} failed"),
    description=f"""
    The deployment failed {{{{ $value | humanizeDuration }}}} ago.
    {REVERTED} {UNPLACED} Without `auto_revert`, old and new allocations run side by side until the next deployment.
    {LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last deployment", "Last failures", "Task groups"),
    see_also=(Also(JOBS, ("Failed deployments",), "whether others failed, too"),),
    fault="deployment-failed",
)

DEPLOYMENT_STUCK = AlertSpec(
    alert="NomadDeploymentStuck",
    group=Group.JOB_WARNINGS,
    why="A deployment that waits for a manual promotion has its own limit.",
    expr=f"$deployment_stuck_seconds {_SAME_JOB} $other_alert",
    parts=(
        Part(
            "deployment_stuck_seconds",
            f"""
            max by ({OF_A_JOB}) (outrider_job_deployment_seconds{{status!~"failed|promotion"}}) > $patience
            or max by ({OF_A_JOB}) (outrider_job_deployment_seconds{{status="promotion"}}) > $promotion
            """,
            "Duration of each deployment that has exceeded its limit.",
        ),
        _other_alert("NomadDeploymentStuck"),
    ),
    onset=_TOLD,
    hold_why="The deployment has waited long enough.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=900.0,
            unit=Unit.SECONDS,
            least=60.0,
            why="Nomad itself fails a deployment after ten minutes without progress, but not if it could place no"
            " allocation.",
        ),
        Number(
            name="promotion",
            default=3_600.0,
            unit=Unit.SECONDS,
            least=60.0,
            why="Operators watch canaries for a while before they promote them. After an hour they have probably"
            " forgotten.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("The deployment of {job} is stuck"),
    description=f"""
    The deployment has made no progress for {{{{ $value | humanizeDuration }}}}. {STUCK} {UNPLACED} {LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last deployment", "Task groups"),
    fault="deployment-stuck",
)

NOT_STARTING = AlertSpec(
    alert="NomadAllocationNotStarting",
    group=Group.JOB_WARNINGS,
    why="The value is how long an allocation of the group has been pending.",
    expr=f"max by ({OF_A_GROUP}) (outrider_job_pending_seconds) > $patience {_SAME_JOB} $other_alert",
    parts=(_other_alert("NomadAllocationNotStarting"),),
    onset=_TOLD,
    hold_why="The allocation has waited long enough.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=240.0,
            unit=Unit.SECONDS,
            least=10.0,
            why="Large images take minutes to pull. Nomad's pull times out after five minutes.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("is not starting"),
    description=f"""
    An allocation was placed {{{{ $value | humanizeDuration }}}} ago, but at least one of its main tasks has not
    started. {SECRETS} {WHY} `nomad job status {_JOB}` lists the allocations.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Task groups",),
    fault="task-waits",
)

_PLACED_AGAIN = "Nomad reschedules a failed allocation after 30 s, and the next time after a minute."

ALLOCATIONS_MISSING = AlertSpec(
    alert="NomadJobAllocationsMissing",
    group=Group.JOB_WARNINGS,
    why="Allocations that were lost with a client do not count while an alert about clients fires. During a"
    " deployment, only `outrider_job_unplaced` counts the missing allocations. The alert does not begin while another"
    " alert says that the region schedules nothing.",
    expr=f"$allocations_missing > 0 {_SAME_JOB} $other_alert",
    parts=(
        Part(
            "allocations_missing",
            f"""
            max by ({OF_A_GROUP}) (
              outrider_job_missing{{type="service", cause=""}}
              or
              outrider_job_missing{{type="service"}}
              unless on (cluster, region) ALERTS{{alertname=~"NomadClientDown|NomadManyClientsDown|NomadZoneDown", alertstate="firing"}}
              or
              outrider_job_unplaced and on (cluster, region, namespace, exported_job) outrider_job_deployment_seconds
            )
            """,
            "Allocations that a group of a service job lacks.",
        ),
        _other_alert("NomadJobAllocationsMissing", _NOT_SCHEDULED),
    ),
    onset=_TOLD,
    hold_seconds=120.0,
    hold_why=_PLACED_AGAIN,
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("has too few running allocations"),
    description=f"""
    Missing allocations: {{{{ $value }}}}. {UNPLACED} {REASON} {LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Task groups", "Running and wanted allocations", "Sidecars, checks and placement"),
    see_also=(Also(JOBS, ("Blocked placements",), "whether other jobs cannot be placed either"),),
    fault="job-too-large",
)

SYSTEM_MISSING = AlertSpec(
    alert="NomadSystemJobMissing",
    group=Group.JOB_WARNINGS,
    why="The exporter counts the missing allocations, because Nomad's metrics do not say how many a job wants.",
    expr=f'max by ({OF_A_GROUP}) (outrider_job_missing{{type="system"}}) > 0 {_SAME_JOB} $other_alert',
    parts=(_other_alert("NomadSystemJobMissing"),),
    onset=_TOLD,
    hold_seconds=60.0,
    hold_why="A client that has just joined starts its system jobs one after the other.",
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("is missing on some clients"),
    description=f"""
    The group should run on every client, but is missing on {{{{ $value }}}} of them. {UNPLACED} {REASON} Nomad
    does not reschedule failed system allocations. {LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Task groups", "Allocations"),
    fault="system-job-missing",
)

SIDECAR_DOWN = AlertSpec(
    alert="NomadJobSidecarDown",
    group=Group.JOB_HEALTH,
    why="A job that is down or keeps failing has its own alert.",
    expr=f"""
    max by ({OF_A_GROUP}) (outrider_job_sidecars_down) > 0
    {_SAME_JOB} outrider_job_down
    {_SAME_JOB} outrider_job_failures >= $failures
    """,
    onset=_TOLD,
    hold_seconds=60.0,
    hold_why="Longer than one restart, for which Nomad waits 15 s by default.",
    numbers=(
        replace(
            CRASH_LOOPING.number("failures"),
            why="After this many failures NomadJobCrashLooping reports the job instead. Keep both numbers the same.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("has a sidecar that is down"),
    description=f"""
    {SIDECAR} The main tasks are still running. Allocations affected: {{{{ $value }}}}. {REASON} {WHY} `nomad alloc logs
    -stderr{SIDECAR_OPTION} {_JOB_BY_FLAG}` shows the sidecar's logs.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last failures", "Sidecars, checks and placement"),
    is_portable=True,
    keep_firing_seconds=RESTART_SECONDS,
    fault="sidecar-dead",
)

SERVICE_FAILING = AlertSpec(
    alert="NomadJobServiceFailing",
    group=Group.JOB_HEALTH,
    why="NomadJobDown reports a job that is down, so this warning leaves such a job out.",
    expr=f"""
    max by ({OF_A_GROUP}) (outrider_job_service_failing) > 0
    {_SAME_JOB} outrider_job_down
    """,
    onset=_TOLD,
    hold_seconds=300.0,
    hold_is_stated=True,
    hold_why="The default `healthy_deadline` of Nomad. A slow start may take this long.",
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("is failing its health checks"),
    description=f"""
    {SERVICE} The checks have been failing for $hold. Outrider has never seen them pass. Allocations affected:
    {{{{ $value }}}}. {LOOK} Make sure that the health check uses the right port and path for the task.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Groups that do not serve", "Sidecars, checks and placement"),
    is_portable=True,
    keep_firing_seconds=RESTART_SECONDS,
    fault="check-never-passes",
)

ALLOCATIONS_UNKNOWN = AlertSpec(
    alert="NomadJobAllocationsUnknown",
    group=Group.JOB_HEALTH,
    why="Allocations on a disconnected client may still run. NomadJobDown reports a job that is down.",
    expr=f"""
    max by ({OF_A_GROUP}) (outrider_job_unknown) > 0
    {_SAME_JOB} outrider_job_down
    """,
    onset=_TOLD,
    hold_seconds=60.0,
    hold_why="A job with a `disconnect` block expects short disconnects.",
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=group_summary("has allocations in an unknown state"),
    description=f"""
    Allocations on disconnected clients: {{{{ $value }}}}. Nomad cannot tell whether these allocations are still
    running, so they do not trigger NomadJobDown. {WHY} `nomad job status {_JOB}` shows their clients.
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Groups that do not serve", "Sidecars, checks and placement"),
    is_portable=True,
    keep_firing_seconds=RESTART_SECONDS,
    fault="client-disconnected",
)

ALERTS = (
    DOWN,
    CRASH_LOOPING,
    OUT_OF_MEMORY,
    DEPLOYMENT_FAILED,
    DEPLOYMENT_STUCK,
    NOT_STARTING,
    ALLOCATIONS_MISSING,
    SYSTEM_MISSING,
    SIDECAR_DOWN,
    SERVICE_FAILING,
    ALLOCATIONS_UNKNOWN,
)
