"""Alerts about the service and system jobs that run on Nomad, which `outrider serve` decides.

Nomad's own metrics suffice only for tasks that ran out of memory. They do not say how many allocations a job wants, and
they count a restart by an operator like a crash.

`telemetry/jobs/warnings.py` decides which warning reports a fault, so that one fault is one notification.
"""

from dataclasses import replace

from alert_rules.model.budget import Onset
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import Number, Special, decided
from alert_rules.texts.causes import CAUSE, cause_or
from alert_rules.texts.views import JOBS, Also
from telemetry.alerting import alerts
from telemetry.alerting.read_times import SETTLE_SECONDS
from telemetry.catalogue.metric import Unit
from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS, GATHER_MISSED_SECONDS

EVENT_SECONDS = 1.0
"""Delay from a change on a client to the exporter. Clients report to the servers within 0.2 s."""

RESTART_SECONDS = 60.0
"""`keep_firing_for` of warnings on the exporter's metrics, so that an exporter restart does not resolve them."""

_TOLD = Onset(scrapes=1, seconds=EVENT_SECONDS)
_OWNER = "team, severity, runbook"
OF_A_JOB = f"cluster, region, namespace, exported_job, {_OWNER}"
OF_A_GROUP = f"cluster, region, namespace, exported_job, task_group, {_OWNER}"


_JOB = "-namespace {{ $labels.namespace }} {{ $labels.exported_job }}"
_JOB_BY_FLAG = "-namespace {{ $labels.namespace }} -job {{ $labels.exported_job }}"
WHY_COMMAND = f"`outrider why {_JOB}`"
LOOK = f"{WHY_COMMAND} shows the likely cause. `nomad alloc logs -stderr {_JOB_BY_FLAG}` shows the logs."
"""The commands of alerts on Nomad's metrics. `telemetry.alerting.advice` writes those of the alerts of `serve`."""


def group_summary(title: str) -> str:
    """Return a summary that names the group."""
    return (
        f"Group $task_group of Nomad job $exported_job {title}"
        " (namespace $namespace, cluster $cluster, region $region)."
    )


def job_summary(title: str) -> str:
    """Return a summary that names the job."""
    return f"{title.format(job='Nomad job $exported_job')} (namespace $namespace, cluster $cluster, region $region)."


DOWN = decided(
    alerts.JOB_DOWN,
    group=Group.JOB_HEALTH,
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS + DOWN_AFTER_SECONDS),
    promise=Promise(50),
    hold_why="`serve` already waits 30 s, or the job's `outrider_down_after`, so that one restart does not page.",
    summary=group_summary("is down"),
    description=f"The group stopped serving. {CAUSE}",
    panels=("Running allocations", "Groups that do not serve", "Task groups", "Last failures"),
    see_also=(
        Also(
            JOBS,
            ("Jobs down", "Groups that do not serve", "Jobs below their count", "Missing allocations by job"),
            "whether other jobs are affected",
        ),
    ),
    fault="job-down",
)

WAS_DOWN = decided(
    alerts.JOB_WAS_DOWN,
    group=Group.JOB_HEALTH,
    onset=Onset(scrapes=1, seconds=SETTLE_SECONDS + GATHER_MISSED_SECONDS),
    promise=Promise(90),
    hold_why="The outage is over, so a `for` has no effect. The promised time counts from when `serve` sees the job work.",
    summary=job_summary("{job} was down while Outrider could not see it"),
    description=CAUSE,
    panels=("Running allocations", "Last failures"),
    no_fault="It takes two faults at once: a job fails while `serve` is blind. The stories and the random drill do that.",
)

CRASH_LOOPING = decided(
    alerts.CRASH_LOOPING,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(16),
    hold_why="The failures have already happened. The count resets after the task has run for five minutes.",
    numbers=(
        Number(
            name="failures",
            default=alerts.CRASH_LOOPING.numbers["failures"],
            unit=Unit.COUNT,
            least=1.0,
            why="By default, Nomad restarts a service's task twice, and gives up at the third failure.",
        ),
        Number(
            name="restarts",
            default=alerts.CRASH_LOOPING.numbers["restarts"],
            unit=Unit.COUNT,
            why="With 2 or more, this many restarts at most five minutes apart warn even if they are normal work: after"
            " exit code 0, a deployment or a changed variable.",
        ),
    ),
    summary=group_summary("keeps failing"),
    description=CAUSE,
    panels=("Last failures", "Task restarts", "Task restarts and failures"),
    see_also=(
        Also(
            JOBS, ("Failing tasks", "Task restarts by job", "Restarts and usage by job"), "whether other jobs fail, too"
        ),
    ),
    fault="crash-looping-task",
)

OUT_OF_MEMORY = decided(
    alerts.OUT_OF_MEMORY,
    group=Group.JOB_WARNINGS,
    fallback=Fallback(expr="outrider:group_oom_kills", why="Nomad counts the kills itself.", onset=_TOLD, scrapes=0.0),
    onset=_TOLD,
    promise=Promise(16),
    hold_why="The kernel has killed a task already. If that interrupts the whole group, the promised time counts from"
    " when the group has served again for 30 s.",
    summary=group_summary("ran out of memory"),
    description=f"""
    {cause_or("In the last hour, the kernel killed a task that reached its memory limit. " + LOOK)}
    {alerts.OUT_OF_MEMORY.step}
    """,
    panels=("Out-of-memory kills", "Memory usage by allocation"),
    see_also=(Also(JOBS, ("Out-of-memory kills by job",), "whether other jobs are affected"),),
    fault="out-of-memory",
)

DEPLOYMENT_FAILED = decided(
    alerts.DEPLOYMENT_FAILED,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(16),
    hold_why="The deployment has already failed.",
    summary=job_summary("The last deployment of {job} failed"),
    description=CAUSE,
    panels=("Last deployment", "Last failures", "Task groups"),
    see_also=(Also(JOBS, ("Failed deployments",), "whether others failed, too"),),
    fault="deployment-failed",
)

DEPLOYMENT_STUCK = decided(
    alerts.DEPLOYMENT_STUCK,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(16),
    hold_why="The deployment has waited long enough.",
    numbers=(
        Number(
            name="patience",
            default=alerts.DEPLOYMENT_STUCK.numbers["patience"],
            unit=Unit.SECONDS,
            least=60.0,
            why="Nomad itself fails a deployment after ten minutes without progress, but not if it could place no"
            " allocation.",
        ),
        Number(
            name="promotion",
            default=alerts.DEPLOYMENT_STUCK.numbers["promotion"],
            unit=Unit.SECONDS,
            least=60.0,
            why="Operators watch canaries for a while before they promote them. After an hour they have probably"
            " forgotten.",
        ),
    ),
    summary=job_summary("The deployment of {job} is stuck"),
    description=CAUSE,
    panels=("Last deployment", "Task groups"),
    fault="deployment-stuck",
)

NOT_STARTING = decided(
    alerts.NOT_STARTING,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(16),
    hold_why="The allocation has waited long enough.",
    numbers=(
        Number(
            name="patience",
            default=alerts.NOT_STARTING.numbers["patience"],
            unit=Unit.SECONDS,
            least=10.0,
            why="Large images take minutes to pull. Nomad's pull times out after five minutes.",
        ),
    ),
    summary=group_summary("is not starting"),
    description=CAUSE,
    panels=("Task groups",),
    fault="task-waits",
)

_PLACED_AGAIN = "Nomad reschedules a failed allocation after 30 s, and the next time after a minute."

ALLOCATIONS_MISSING = decided(
    alerts.ALLOCATIONS_MISSING,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(136),
    hold_why=_PLACED_AGAIN,
    summary=group_summary("has too few working allocations"),
    description=CAUSE,
    panels=("Task groups", "Running and wanted allocations", "Sidecars, checks and placement"),
    see_also=(Also(JOBS, ("Blocked placements",), "whether other jobs cannot be placed either"),),
    fault="job-too-large",
)

SYSTEM_MISSING = decided(
    alerts.SYSTEM_MISSING,
    group=Group.JOB_WARNINGS,
    onset=_TOLD,
    promise=Promise(76),
    hold_why="A client that has just joined starts its system jobs one after the other.",
    summary=group_summary("does not run everywhere it should"),
    description=CAUSE,
    panels=("Task groups", "Allocations"),
    fault="system-job-missing",
)

SIDECAR_DOWN = decided(
    alerts.SIDECAR_DOWN,
    group=Group.JOB_HEALTH,
    onset=_TOLD,
    promise=Promise(76),
    hold_why="Longer than one restart, for which Nomad waits 15 s by default.",
    numbers=(
        replace(
            CRASH_LOOPING.number("failures"),
            why="After this many failures NomadJobCrashLooping reports the job instead. Keep both numbers the same.",
        ),
    ),
    summary=group_summary("has a sidecar that is down"),
    description=CAUSE,
    panels=("Last failures", "Sidecars, checks and placement"),
    fault="sidecar-dead",
)

SERVICE_FAILING = decided(
    alerts.SERVICE_FAILING,
    group=Group.JOB_HEALTH,
    onset=_TOLD,
    promise=Promise(316),
    special=Special(hold_is_stated=True),
    hold_why="The default `healthy_deadline` of Nomad. A slow start may take this long.",
    summary=group_summary("is failing its health checks"),
    description=f"""
    The checks have been failing for $hold. Outrider has never seen them pass. {CAUSE} {alerts.SERVICE_FAILING.step}
    """,
    panels=("Groups that do not serve", "Sidecars, checks and placement"),
    fault="check-never-passes",
)

ALLOCATIONS_UNKNOWN = decided(
    alerts.ALLOCATIONS_UNKNOWN,
    group=Group.JOB_HEALTH,
    onset=_TOLD,
    promise=Promise(76),
    hold_why="A job with a `disconnect` block expects short disconnects.",
    summary=group_summary("has allocations in an unknown state"),
    description=CAUSE,
    panels=("Groups that do not serve", "Sidecars, checks and placement"),
    no_fault="Needs a client that answers `serve`, but reaches no server.",
)

ALERTS = (
    DOWN,
    WAS_DOWN,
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
