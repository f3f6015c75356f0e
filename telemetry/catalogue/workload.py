"""The metrics of `serve` about jobs: three series for each task group, and more while the group has a problem.

Children of a periodic or parameterized job count under their parent. Series about a problem have the alert settings
from the job's `meta` as labels, so that alerts reach the owner's team.
"""

from enum import IntEnum

from telemetry.catalogue.metric import Metric, Unit, exporter_gauge

_JOB = ("namespace", "job")
_GROUP = (*_JOB, "task_group")
OWNER = ("team", "severity", "runbook")
"""Labels that a job's owner may set. Unset labels are omitted."""


class Trouble(IntEnum):
    """The values of `TROUBLE`. A higher value is worse."""

    UNKNOWN = 1
    RECOVERING = 2
    NOT_SERVING = 3
    RUN_FAILED = 4
    DOWN = 5


def _gauge(name: str, unit: Unit, meaning: str, *labels: str) -> Metric:
    return exporter_gauge(name, meaning, unit, labels=labels)


def _trouble(name: str, unit: Unit, meaning: str, *labels: str) -> Metric:
    return _gauge(name, unit, meaning, *labels, *OWNER)


# Always there, for each task group of a service or system job.

WANTED = _gauge("outrider_job_wanted", Unit.COUNT, "Allocations that the job asks for.", *_GROUP)
RUNNING = _gauge("outrider_job_running", Unit.COUNT, "Allocations whose main tasks are all running.", *_GROUP)
PENDING = _gauge("outrider_job_pending", Unit.COUNT, "Allocations that are placed but not running yet.", *_GROUP)
LEFT_OUT = _gauge(
    "outrider_jobs_left_out", Unit.COUNT, "Jobs that have no series, because they exceed a limit or cannot be read."
)

# For each job with an availability target.

BUDGET_LEFT = _gauge(
    "outrider_job_error_budget_left_seconds",
    Unit.SECONDS,
    "Down time that the job's `outrider_target` still allows in this calendar month (UTC). Negative once the target is"
    " missed. Unknown time spends none of it.",
    *_JOB,
)

# What the exporter can see.

NAMESPACE_SEEN = _gauge(
    "outrider_namespace_seen_seconds",
    Unit.UNIX_SECONDS,
    "When `serve` last checked the jobs of this namespace. Exported only while its view of them is current and"
    " complete.",
    "namespace",
)
BLIND = _gauge(
    "outrider_jobs_blind",
    Unit.BOOLEAN,
    "1 while `serve` cannot monitor jobs or their checks; absent otherwise. `reason` is `starting`, `denied`,"
    " `unreachable`, `no leader`, `unreadable`, `clock`, `checks` or `consul`.",
    "reason",
)
SKIPPED = _gauge(
    "outrider_jobs_skipped",
    Unit.COUNT,
    "Jobs in the namespace that are not fully monitored. `reason` is `skipped` (not monitored at all), `behind`"
    " (checks are read too late) or `catalog` (services cannot be read). `cause` names up to five skipped jobs.",
    "namespace",
    "reason",
    "cause",
)
HISTORY_FAILING = _gauge(
    "outrider_history_failing",
    Unit.BOOLEAN,
    "1 while `outrider serve` cannot record the history for `outrider why`; absent otherwise. `reason` is"
    " `unwritable`, `slow`, `damaged` or `logs denied`.",
    "reason",
)
PARTIAL = _gauge(
    "outrider_jobs_partial",
    Unit.COUNT,
    "Number of monitored namespaces. Exported only if the token cannot read all namespaces.",
)
SERVICES_UNWATCHED = _gauge(
    "outrider_services_unwatched",
    Unit.COUNT,
    "Services whose check results `serve` cannot read. `reason` is `no consul` or `unreadable`.",
    "reason",
)
SERVICE_UNWATCHED = _gauge(
    "outrider_job_service_unwatched",
    Unit.BOOLEAN,
    "1 for each of the first 100 services that `outrider_services_unwatched` counts.",
    *_GROUP,
    "service",
    "reason",
)
CHECKS_ROUND_SECONDS = _gauge(
    "outrider_checks_round_seconds",
    Unit.SECONDS,
    "Interval at which `serve` reads the Nomad service checks of a healthy group. Absent if no group has such checks.",
)

# Exported only while they apply.

NAME = _gauge(
    "outrider_job_name",
    Unit.BOOLEAN,
    "1 for a job whose `name` differs from its ID. Nomad's clients label the series of tasks with the name.",
    *_JOB,
    "name",
)
SETTING_REFUSED = _gauge(
    "outrider_job_setting_refused",
    Unit.BOOLEAN,
    "1 for a job whose schedule or `meta` settings cannot be parsed. `problem` says how to fix them.",
    *_JOB,
    "problem",
)

CHANGE_DEADLINE = _gauge(
    "outrider_job_change_deadline_seconds",
    Unit.UNIX_SECONDS,
    "Deadline of the deployment, drain or replacement that is in progress.",
    *_GROUP,
    "change",
)
TROUBLE = _gauge(
    "outrider_job_trouble",
    Unit.NONE,
    "The state of a job's worst task group: 1 is unknown, 2 recovering, 3 not serving and 5 down. It is 4 if the last"
    " run of a batch job failed, and absent otherwise. Also exported for a job whose alerts are off.",
    *_JOB,
)
STATE_SECONDS = _trouble(
    "outrider_job_state_seconds",
    Unit.SECONDS,
    "How long a group that should be running has not been serving steadily. `state` is starting, replacing,"
    " interrupted, unknown, booting, down or recovering. `cause` explains what broke.",
    *_GROUP,
    "state",
    "cause",
)
DOWN = _trouble(
    "outrider_job_down",
    Unit.COUNT,
    "Appears with the value 0 when a group stops serving. Once the outage pages, the value is the group's desired"
    " count. Absent while the group is healthy, and during a planned replacement. `together` is `yes` if the page"
    " shares an incident with other alerts.",
    *_GROUP,
    "together",
)
PAGED = _trouble(
    "outrider_job_paged_seconds",
    Unit.UNIX_SECONDS,
    "The time at which the group's page became due. After the page resolves, the value is 0 for a few minutes.",
    *_GROUP,
    "together",
)
OUTAGE_SEEN = _trouble(
    "outrider_job_outage_seen_seconds",
    Unit.UNIX_SECONDS,
    "When `serve` last checked the group. Exported only while the group's page is open.",
    *_GROUP,
)
UNKNOWN = _trouble(
    "outrider_job_unknown",
    Unit.COUNT,
    "Allocations on disconnected clients. Nomad does not know whether they run.",
    *_GROUP,
)
SIDECARS_DOWN = _trouble(
    "outrider_job_sidecars_down",
    Unit.COUNT,
    "Allocations whose main tasks are running but whose sidecar is not. `task` names the sidecar.",
    *_GROUP,
    "task",
)
SERVICE_FAILING = _trouble(
    "outrider_job_service_failing",
    Unit.COUNT,
    "Allocations on which the checks of `service` fail. Exported only if the checks have never been seen to pass on"
    " any allocation.",
    *_GROUP,
    "service",
)
UNPLACED = _trouble(
    "outrider_job_unplaced",
    Unit.COUNT,
    "Allocations that the scheduler cannot place. `reason` is Nomad's explanation.",
    *_GROUP,
    "reason",
)
MISSING = _trouble(
    "outrider_job_missing",
    Unit.COUNT,
    "Desired allocations that are not running or are unusable. Absent during a deployment. Allocations that are"
    " starting do not count for five minutes."
    " `type` is the job type. `cause` is `client` if the allocations were lost with their client.",
    *_GROUP,
    "type",
    "cause",
)
UNUSABLE = _trouble(
    "outrider_job_unusable",
    Unit.COUNT,
    "Allocations that run, but fail a check that deployments require, or are missing from Nomad's catalog.",
    *_GROUP,
    "reason",
)
TEMPLATE_LOOP_SECONDS = _trouble(
    "outrider_job_template_loop_seconds",
    Unit.SECONDS,
    "How long templates have been restarting `task` in a loop. `template` lists the templates that can restart it.",
    *_GROUP,
    "task",
    "template",
)
FAILURES = _trouble(
    "outrider_job_failures",
    Unit.COUNT,
    "Consecutive failures of the group's most-failed allocation, counting both restarts and replacements. The count"
    " resets after the allocation has run for 5 minutes. `reason` describes the last failure.",
    *_GROUP,
    "task",
    "reason",
)
OOM_KILLS = _trouble(
    "outrider_job_oom_kills", Unit.COUNT, "Tasks killed for lack of memory within the last hour.", *_GROUP
)
PENDING_SECONDS = _trouble(
    "outrider_job_pending_seconds",
    Unit.SECONDS,
    "Age of the oldest allocation that is placed but has not started.",
    *_GROUP,
)
WITHOUT_SECRETS = _gauge(
    "outrider_job_without_secrets",
    Unit.BOOLEAN,
    "1 while a task of the job waits for a secret from Vault, or is not running because it got none.",
    *_JOB,
)
AT_MAXIMUM_SECONDS = _trouble(
    "outrider_job_at_maximum_seconds",
    Unit.SECONDS,
    "How long the group has been at the maximum count of its scaling policy.",
    *_GROUP,
)
DEPLOYMENT_SECONDS = _trouble(
    "outrider_job_deployment_seconds",
    Unit.SECONDS,
    "Time since an unfinished or failed deployment last made progress. `status` is Nomad's status, or `promotion`"
    " while healthy canaries wait to be promoted. A failed deployment is exported until the next deployment, or for an"
    " hour after Nomad reverted it. `reverted_to` is the job version that Nomad reverted to.",
    *_JOB,
    "status",
    "reverted_to",
)
DEPLOYED_AT = _gauge(
    "outrider_job_deployed_timestamp_seconds",
    Unit.UNIX_SECONDS,
    "When a job got a version with other settings, or was reverted. Exported for the five minutes after that, if the"
    " history is enabled. Scaling, stops and routine runs have no series.",
    *_JOB,
    "version",
)

# Runs of batch jobs.

RUNS_FAILED = _trouble(
    "outrider_job_runs_failed",
    Unit.COUNT,
    "Runs of a batch, dispatched or periodic job that failed within the last hour. If the latest run failed, the"
    " value is at least 1, however long ago that was. `run` is the job ID of the last failed run, and `reason` says"
    " why it failed.",
    *_JOB,
    "run",
    "task_group",
    "reason",
)
RUN_START = _gauge(
    "outrider_job_run_start_seconds", Unit.UNIX_SECONDS, "When the last run of a batch job was started.", *_JOB
)
RUN_SUCCESS = _gauge(
    "outrider_job_run_last_success_seconds",
    Unit.UNIX_SECONDS,
    "When the last successful run of a batch job ended. Absent until a run has succeeded.",
    *_JOB,
)
RUN_DURATION = _gauge(
    "outrider_job_run_duration_seconds", Unit.SECONDS, "How long the last finished run of a batch job took.", *_JOB
)
RUN_USUAL = _gauge(
    "outrider_job_run_usual_seconds",
    Unit.SECONDS,
    "Longest duration among the last ten successful runs. Absent until three runs have succeeded.",
    *_JOB,
)
RUN_SECONDS = _trouble(
    "outrider_job_run_seconds", Unit.SECONDS, "How long the oldest unfinished run of a batch job has taken.", *_JOB
)
LATE_SECONDS = _trouble(
    "outrider_job_late_seconds",
    Unit.SECONDS,
    "How long the next run of a periodic job is overdue.",
    *_JOB,
)
RUN_WAITING_SECONDS = _trouble(
    "outrider_job_run_waiting_seconds",
    Unit.SECONDS,
    "Longest time that a run has been waiting to be placed, or for a main task to start. Absent below 5 s. `run` is"
    " the run's job ID, and `reason` says what it is waiting for.",
    *_JOB,
    "run",
    "task_group",
    "reason",
)
BLOCKED_SECONDS = _trouble(
    "outrider_job_blocked_seconds",
    Unit.SECONDS,
    "How long Nomad has been skipping the launches of a job with `prohibit_overlap`, because an earlier run is still"
    " active.",
    *_JOB,
)
