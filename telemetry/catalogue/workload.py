"""The exporter's metrics about jobs: three series for each task group, and more while the group has a problem.

Children of a periodic or parameterized job count under their parent. Series about a problem have the alert settings
from the job's `meta` as labels, so that alerts reach the owner's team.
"""

from telemetry.catalogue.metric import Metric, Unit, exporter_gauge

_JOB = ("namespace", "job")
_GROUP = (*_JOB, "task_group")
OWNER = ("team", "severity", "runbook")
"""Labels that a job's owner may set. Unset labels are omitted."""


def _gauge(name: str, unit: Unit, meaning: str, *labels: str) -> Metric:
    return exporter_gauge(name, meaning, unit, labels=labels)


def _trouble(name: str, unit: Unit, meaning: str, *labels: str) -> Metric:
    return _gauge(name, unit, meaning, *labels, *OWNER)


# Always there, for each task group of a service or system job.

WANTED = _gauge("outrider_job_wanted", Unit.COUNT, "Allocations that the job asks for.", *_GROUP)
RUNNING = _gauge("outrider_job_running", Unit.COUNT, "Allocations whose main tasks all run.", *_GROUP)
PENDING = _gauge("outrider_job_pending", Unit.COUNT, "Allocations that are placed and do not run yet.", *_GROUP)
LEFT_OUT = _gauge(
    "outrider_jobs_left_out", Unit.COUNT, "Jobs without series, because they are past a limit or cannot be read."
)

# What the exporter can see.

NAMESPACE_SEEN = _gauge(
    "outrider_namespace_seen_seconds",
    Unit.UNIX_SECONDS,
    "The time of the last judgement, while the exporter has a current and complete view of the jobs of the namespace.",
    "namespace",
)
BLIND = _gauge(
    "outrider_jobs_blind",
    Unit.BOOLEAN,
    "1 while the exporter cannot see what it should; absent otherwise. `reason` is starting, denied, unreachable,"
    " no leader, unreadable, clock, checks or consul.",
    "reason",
)
SKIPPED = _gauge(
    "outrider_jobs_skipped",
    Unit.COUNT,
    "Jobs of the namespace that are not watched (`reason` is skipped), whose checks are read too late (behind), or"
    " whose services cannot be read (catalog). `cause` names up to five skipped jobs.",
    "namespace",
    "reason",
    "cause",
)
HISTORY_FAILING = _gauge(
    "outrider_history_failing",
    Unit.BOOLEAN,
    "1 while `outrider serve` cannot keep the history for `outrider why`; absent otherwise. `reason` is unwritable, slow,"
    " damaged or logs denied.",
    "reason",
)
PARTIAL = _gauge(
    "outrider_jobs_partial",
    Unit.COUNT,
    "Namespaces that are watched, while the token allows only some of them; absent otherwise.",
)
SERVICES_UNWATCHED = _gauge(
    "outrider_services_unwatched",
    Unit.COUNT,
    "Services with checks whose results the exporter does not have. `reason` is no consul or unreadable.",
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
    "Time between two reads of Nomad's checks of a healthy group; absent if no group has such checks.",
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
    "1 for a job with a schedule, or settings in its `meta`, that cannot be understood; `problem` says what to write.",
    *_JOB,
    "problem",
)

CHANGE_DEADLINE = _gauge(
    "outrider_job_change_deadline_seconds",
    Unit.UNIX_SECONDS,
    "When a deployment, drain or replacement that is under way has to be done.",
    *_GROUP,
    "change",
)
STATE_SECONDS = _trouble(
    "outrider_job_state_seconds",
    Unit.SECONDS,
    "How long a wanted group has not served steadily. `state` is starting, replacing, interrupted, unknown, down"
    " or recovering, and `cause` says in a sentence what broke.",
    *_GROUP,
    "state",
    "cause",
)
DOWN = _trouble(
    "outrider_job_down",
    Unit.COUNT,
    "0 from the moment a group that served stops serving, and how many allocations it wants once that lasts too"
    " long; absent otherwise, and while a healthy group is being replaced. `together` is yes if its page shares an"
    " incident with other alerts.",
    *_GROUP,
    "together",
)
PAGED = _trouble(
    "outrider_job_paged_seconds",
    Unit.UNIX_SECONDS,
    "When the page about a group became due. 0 for some minutes after the page has ended.",
    *_GROUP,
    "together",
)
OUTAGE_SEEN = _trouble(
    "outrider_job_outage_seen_seconds",
    Unit.UNIX_SECONDS,
    "The time of the last judgement, while the page about the group is open.",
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
    "Allocations whose main tasks run while the sidecar `task` does not.",
    *_GROUP,
    "task",
)
SERVICE_FAILING = _trouble(
    "outrider_job_service_failing",
    Unit.COUNT,
    "Allocations on which the checks of `service` fail, while they pass on none and are not known to have ever passed.",
    *_GROUP,
    "service",
)
UNPLACED = _trouble(
    "outrider_job_unplaced",
    Unit.COUNT,
    "Allocations for which the scheduler finds no client. `reason` is Nomad's.",
    *_GROUP,
    "reason",
)
MISSING = _trouble(
    "outrider_job_missing",
    Unit.COUNT,
    "Allocations that the job asks for and that do not run or are unusable, while nothing is under way to replace them. `type` is the"
    " job's; `cause` is client where they were lost with one.",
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
    "How long templates have been restarting `task` at least every 90 s. `template` lists those that can.",
    *_GROUP,
    "task",
    "template",
)
FAILURES = _trouble(
    "outrider_job_failures",
    Unit.COUNT,
    "Failures in a row of the allocation that failed most, restarts and replacements counted together; it has to run for"
    " 5 minutes to be well again. `reason` is the last one.",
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
    "How long the oldest allocation that has not started yet has been placed.",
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
    "How long the group has had as many allocations as its autoscaler may give it.",
    *_GROUP,
)
DEPLOYMENT_SECONDS = _trouble(
    "outrider_job_deployment_seconds",
    Unit.SECONDS,
    "Time since the last progress of a deployment that is not done. Its status is Nomad's, or promotion while healthy"
    " canaries wait for it; a failed one stays until the next one, or for an hour after Nomad reverted it."
    " `reverted_to` is the version of the job that Nomad went back to.",
    *_JOB,
    "status",
    "reverted_to",
)

# Runs of batch jobs.

RUNS_FAILED = _trouble(
    "outrider_job_runs_failed",
    Unit.COUNT,
    "Runs of a batch, dispatched or periodic job that failed within the last hour; the last run counts for longer."
    " `run` is the job ID of the last failed one, and `reason` its last failure.",
    *_JOB,
    "run",
    "task_group",
    "reason",
)
RUN_START = _gauge(
    "outrider_job_run_start_seconds", Unit.UNIX_SECONDS, "When the last run of a batch job was started.", *_JOB
)
RUN_DURATION = _gauge(
    "outrider_job_run_duration_seconds", Unit.SECONDS, "How long the last finished run of a batch job took.", *_JOB
)
RUN_USUAL = _gauge(
    "outrider_job_run_usual_seconds", Unit.SECONDS, "The longest of the last ten successful runs, from three on.", *_JOB
)
RUN_SECONDS = _trouble(
    "outrider_job_run_seconds", Unit.SECONDS, "How long the oldest unfinished run of a batch job has taken.", *_JOB
)
LATE_SECONDS = _trouble(
    "outrider_job_late_seconds",
    Unit.SECONDS,
    "How long ago a periodic job should have started and did not.",
    *_JOB,
)
RUN_WAITING_SECONDS = _trouble(
    "outrider_job_run_waiting_seconds",
    Unit.SECONDS,
    "How long the run that has waited longest has had no client, or a main task that has not started; absent below 5 s."
    " `run` is its job ID, and `reason` says what it waits for.",
    *_JOB,
    "run",
    "task_group",
    "reason",
)
BLOCKED_SECONDS = _trouble(
    "outrider_job_blocked_seconds",
    Unit.SECONDS,
    "How long ago Nomad first skipped a start of a job with `prohibit_overlap`, because a run is still on a client.",
    *_JOB,
)
