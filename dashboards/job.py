"""One job: its task groups, allocations and tasks."""

from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.job_queries import (
    DEPLOYMENT_WORDS,
    MEMORY_STEPS,
    RUN_SUFFIX,
    TROUBLE_WORDS,
    deployment,
    or_dash,
    paged_as_down,
    restarts,
    task_memory,
    unless_blind,
)
from dashboards.panel import Choice, Color, Dashboard, Note, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    DASH,
    LED,
    REGION,
    SHOWN_MAX,
    TO_CLIENT,
    WHERE,
    cell_steps,
    counted,
    last,
    marked,
    marked_alerts,
    none_is_plain,
    versions_note,
)
from telemetry.catalogue.metric import Unit
from telemetry.catalogue.workload import Trouble

_NAMESPACE = f'{WHERE}, namespace="$namespace"'
_JOB = f"{_NAMESPACE}, exported_job=~`${{job:regex}}`"
"""Selects the job in the series of `serve`, which counts runs under their parent.

Grafana's `regex` format puts one backslash before each special character. Only a backtick string accepts that, and it
also accepts quotes and line breaks.
"""
_OF = f"{_NAMESPACE}, exported_job=~`${{job:regex}}{RUN_SUFFIX}`"
"""Selects the job and, for a periodic or parameterized job, its runs."""
_ID_OR_NAME = f"exported_job=~`(${{job:regex}}|${{alias:regex}}){RUN_SUFFIX}`"
_OF_TASKS = f"{_NAMESPACE}, {_ID_OR_NAME}"
"""Selects the job and its runs in client metrics, which are labelled with the job's name instead of its ID."""
_ROUGHLY = 'cluster="$cluster", exported_job=~`${job:regex}.*`'
_ROUGHLY_TASKS = f'cluster="$cluster", {_ID_OR_NAME}'
"""Shorter matchers that select too much. They suit an operand that is joined on all labels to one that has the rest."""

_TASK = ("alloc_id", "task", "instance")

_WATCHED = f"outrider_job_wanted{{{_JOB}}}"
_SUMMARIZED = f"nomad_nomad_job_summary_running{{{_OF}}}"
_EXISTS = f"group({_WATCHED} or {_SUMMARIZED})"


def _of_groups(of_serve: str, of_nomad: str) -> str:
    """Return PromQL whose sum is a count of allocations.

    It prefers the series of `serve`, because Nomad's series omit failed allocations that are not rescheduled yet.
    """
    return f"max by (task_group) ({of_serve}) or on (task_group) {of_nomad} {LED}"


_STARTING = f"nomad_nomad_job_summary_starting{{{_ROUGHLY}}}"
_RUNNING = _of_groups(f"outrider_job_running{{{_JOB}}}", _SUMMARIZED)
_WANTED = _of_groups(_WATCHED, f"{_SUMMARIZED} + {_STARTING} + nomad_nomad_job_summary_queued{{{_ROUGHLY}}}")
_MISSING = _of_groups(
    f"clamp_min({_WATCHED} - outrider_job_running{{{_ROUGHLY}}}, 0)",
    f"nomad_nomad_job_summary_queued{{{_OF}}} + {_STARTING}",
)
"""Missing allocations per group, so that a canary in one group does not hide a shortfall in another."""

_TOO_FEW = -max(Trouble) - 1
_SEEN = unless_blind(f"outrider_namespace_seen_seconds{{{_NAMESPACE}}}")
_VERDICTS = (
    Series(f"-max(outrider_job_trouble{{{_JOB}}} or {Trouble.DOWN} * {paged_as_down(_JOB)})", "state"),
    Series(f"{_TOO_FEW} * group(outrider:job_missing{{{_OF}}})", "allocations"),
    Series(f"{-Trouble.UNKNOWN} * {_EXISTS} unless on () {_SEEN}", "health"),
)
"""Tiles that appear beside the counts if something is wrong or unknown. Their values are negative, unlike any count."""
_VERDICT_WORDS = (*((-value, word, color) for value, word, color in TROUBLE_WORDS), (_TOO_FEW, "too few", Color.BAD))

_KILLS = f"max by (task_group) (outrider_job_oom_kills{{{_JOB}}} or outrider:group_oom_kills{{{_JOB}}})"


def _summary_cells(state: str) -> str:
    """Return PromQL for a column of the table of task groups. Only a leader exports the summaries."""
    count = f"sum by (task_group) (nomad_nomad_job_summary_{state}{{{_OF}}} {LED})"
    return f"max by (task_group) ({or_dash(count, _WATCHED)})"


def _of_tasks(name: str) -> str:
    return f"nomad_client_allocs_{name}{{{_OF_TASKS}}}"


def _largest(used: str) -> str:
    """Return PromQL for the tasks with the highest last value of the selector *used*."""
    return f"topk({SHOWN_MAX}, {last(used)})"


def _usage(expr: str) -> Series:
    """Return a line for each task of *expr*, named by its allocation's short ID, as in Nomad's CLI."""
    shortened = f'label_replace({expr}, "allocation", "$1", "alloc_id", "(.{{8}}).*")'
    return Series(f"max by (allocation, task) ({shortened})", "{{allocation}} {{task}}")


def _reserved(name: str) -> Series:
    return Series(f"max by (task) ({_of_tasks(name)})", "{{task}} reserved")


_CPU, _RSS = _of_tasks("cpu_total_ticks"), _of_tasks("memory_rss")
_WITHOUT_RSS = (
    f"nomad_client_allocs_memory_usage{{{_ROUGHLY_TASKS}}} and {_largest(_of_tasks('memory_usage'))}"
    f" unless nomad_client_allocs_memory_rss{{{_ROUGHLY_TASKS}}} > 0"
)
"""Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0."""


def _cells(expr: str) -> str:
    """Return PromQL for a column of the table of allocations."""
    return f"max by ({', '.join(_TASK)}) ({expr})"


def _within_the_hour(name: str) -> str:
    return f"last_over_time({_of_tasks(name)}[1h])"


_HAS_RUN = _within_the_hour("cpu_allocated")
_STATUS = (
    f"0 * {_within_the_hour('failed')} + 2 or 0 * {_within_the_hour('complete')}"
    f" or 0 * {_of_tasks('cpu_allocated')} + 1"
)
"""Nomad exports no task status, so a task gets the first status whose series exists.

A client exports a counter for a minute after its event, and a task's resources for a minute after the task stops.
"""
_MEMORY_SHARE = f"{task_memory(_ROUGHLY_TASKS)} / nomad_client_allocs_memory_allocated{{{_NAMESPACE}}}"
"""The divisor reads the whole namespace, because one more matcher for the job would make the query too long."""
_STATUS_WORDS = ((2, "failed", Color.BAD), (1, "started", Color.TEXT), (0, "complete", Color.PLAIN))
_CLIENT_DOWN = f"0 * {_HAS_RUN} + 1 and on (instance) outrider:client_silent{{{WHERE}}}"

_OF_JOB_OR_REGION = f'{WHERE}, namespace=~"$namespace|", exported_job=~`(${{job:regex}}{RUN_SUFFIX})?`'
"""Selects the job's alerts, and those that are about no job."""

_SUMS = Row(
    "Summary",
    (
        critical_alerts(WHERE, of=_OF_JOB_OR_REGION, is_about_jobs=True),
        stat(
            title="Running allocations",
            description=(
                "Allocations that run, and how many the job asks for; a grey tile means that no `serve` sees whether they "
                "work. If a red tile appears, look at the task groups below."
            ),
            unit=Unit.COUNT,
            series=(Series(f"sum({_RUNNING})", "running"), Series(f"sum({_WANTED})", "wanted"), *_VERDICTS),
            words=_VERDICT_WORDS,
            when_empty="no such job, or no leader",
            width=8,
        ),
        stat(
            title="Task restarts",
            description="Restarts of the job's tasks within the last hour. The last failures below say why.",
            unit=Unit.COUNT,
            series=(Series(counted(restarts(_OF_TASKS), WHERE), "restarts"),),
            steps=none_is_plain(Color.CAUTION),
            width=4,
        ),
        stat(
            title="Out-of-memory kills",
            description="Tasks killed for lack of memory within the last hour. Raise their `memory`, or find the leak.",
            unit=Unit.COUNT,
            series=(Series(f"sum({_KILLS}) or 0 * {_EXISTS}", "kills"),),
            steps=none_is_plain(Color.BAD),
            width=4,
        ),
        stat(
            title="Last deployment",
            description=(
                "State of the last deployment. `nomad deployment status` says what it waits for; only `serve` "
                "knows this."
            ),
            unit=Unit.NONE,
            series=(Series(f"max({deployment(_JOB)})", "deployment"),),
            words=DEPLOYMENT_WORDS,
            width=4,
        ),
        stat(
            title="Last run",
            description=(
                "When a batch job last started. If it is overdue, force a launch in Nomad; only `serve` knows this."
            ),
            series=(Series(f"max(outrider_job_run_start_seconds{{{_JOB}}})", "last run"),),
            when_empty="no batch job",
            width=4,
        ),
    ),
)

_GROUPS = Row(
    "Status",
    (
        Panel(
            title="Groups that do not serve",
            description=(
                "Service groups that do not serve steadily, with their state, the cause and for how long. Fix the cause "
                "of those that are down; only `serve` knows this."
            ),
            kind=PanelKind.TABLE,
            columns=("task_group", "state", "cause"),
            series=(Series(f"max by (task_group, state, cause) (outrider_job_state_seconds{{{_JOB}}})", "for"),),
            highest_first=("for",),
            when_empty="none, or needs serve",
            height=6,
        ),
        Panel(
            title="Task groups",
            description=(
                "Allocations of each task group. Add capacity for queued ones, and read the logs of failed ones with "
                "`nomad alloc logs`."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=("task_group",),
            series=(
                Series(f"sum by (task_group) ({_MISSING})", "missing", steps=cell_steps(Color.BAD)),
                Series(f"sum by (task_group) ({_RUNNING})", "running"),
                Series(f"sum by (task_group) ({_WANTED})", "wanted"),
                *(
                    Series(_summary_cells(state), state, steps=cell_steps(Color.CAUTION), words=(DASH,))
                    for state in ("queued", "failed", "lost")
                ),
            ),
            highest_first=("missing",),
            when_empty="no such job, or no leader",
            width=9,
            height=6,
        ),
        Panel(
            title="Last failures",
            description=(
                "Why tasks failed last, and how often in a row; a task that runs for 5 minutes is well again. Only "
                "`serve` knows this."
            ),
            kind=PanelKind.TABLE,
            columns=("task_group", "task", "reason"),
            series=(
                Series(
                    f"max by (task_group, task, reason) (outrider_job_failures{{{_JOB}}})",
                    "failures",
                    steps=((None, Color.CAUTION), (3, Color.BAD)),
                ),
            ),
            highest_first=("failures",),
            when_empty="none, or needs serve",
            width=7,
            height=6,
        ),
    ),
)

_TIME = Row(
    "History",
    (
        Panel(
            title="Running and wanted allocations",
            description="Allocations that ran, and how many the job asked for. Where the lines part, look for marks of deployments.",
            series=(Series(f"sum({_RUNNING})", "running"), Series(f"sum({_WANTED})", "wanted")),
            when_empty="no such job, or no leader",
            height=6,
        ),
        Panel(
            title="Task restarts and failures",
            description="Restarts and failures of each task, counted while they follow each other. Read its logs with `nomad alloc logs`.",
            series=tuple(
                Series(f"sum by (task) ({_of_tasks(event)})", f"{{{{task}}}} {word}")
                for event, word in (("restart", "restarts"), ("failed", "failures"))
            ),
            when_empty="none",
            height=6,
        ),
        Panel(
            title="Run duration",
            description=(
                "Duration of a batch job's last and current run, and the longest of its last ten successful ones. Only "
                "`serve` knows this."
            ),
            series=tuple(
                Series(f"max(outrider_job_run_{name}seconds{{{_JOB}}})", legend)
                for name, legend in (
                    ("duration_", "last run"),
                    ("", "current run"),
                    ("usual_", "longest successful run"),
                )
            ),
            when_empty="no batch job",
            height=6,
        ),
        Panel(
            title="Error budget left",
            description=(
                "Down time that the job's `outrider_target` still allows this month; below zero, the target is missed. "
                "The job's page in `serve` lists the outages."
            ),
            series=(Series(f"min(outrider_job_error_budget_left_seconds{{{_JOB}}})", "left"),),
            when_empty="no target, or needs serve",
            width=24,
            height=6,
        ),
    ),
)

_DETAILS = Row(
    "Causes",
    (
        Panel(
            title="Sidecars, checks and placement",
            description=(
                "Allocations with a dead sidecar, with checks that never passed, on disconnected clients, or without a "
                "client. Look at them with `nomad job status`; only `serve` knows this."
            ),
            series=tuple(
                Series(f"max by (task_group{by}) (outrider_job_{name}{{{_JOB}}})", f"{{{{task_group}}}}: {legend}")
                for name, by, legend in (
                    ("sidecars_down", ", task", "sidecar {{task}} down"),
                    ("service_failing", ", service", "service {{service}} failing"),
                    ("unknown", "", "unknown"),
                    ("unplaced", ", reason", "not placed, {{reason}}"),
                )
            ),
            when_empty="none, or needs serve",
            width=24,
            height=6,
        ),
    ),
)

_ALLOCATIONS = Row(
    "Resources",
    (
        Panel(
            title="CPU usage by allocation",
            description=(
                f"CPU usage of the {SHOWN_MAX} busiest tasks, and what they reserve. Raise the `cpu` of tasks that stay "
                "above it: on a busy client they get no more."
            ),
            series=(_usage(f"{_CPU} and {_largest(_CPU)}"), _reserved("cpu_allocated")),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
        Panel(
            title="Memory usage by allocation",
            description=(
                f"Memory usage of the {SHOWN_MAX} largest tasks, and what they reserve. The kernel kills a task that "
                "reaches this limit, or `memory_max` where the job sets it."
            ),
            series=(_usage(f"{_RSS} > 0 and {_largest(_RSS)}"), _usage(_WITHOUT_RSS), _reserved("memory_allocated")),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
        Panel(
            title="Allocations",
            description=(
                "Status and client of each task, its most consecutive restarts within the last hour, and the share of its "
                "reserved CPU and memory that it uses. Pass an allocation's ID to `nomad alloc status` for its events."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=_TASK,
            series=(
                Series(_cells(or_dash(_CLIENT_DOWN, _HAS_RUN)), "client", words=((1, "down", Color.BAD), DASH)),
                Series(_cells(_STATUS), "status", words=_STATUS_WORDS),
                Series(
                    _cells(f"max_over_time({_of_tasks('restart')}[1h]) or 0 * {_HAS_RUN}"),
                    "consecutive restarts",
                    steps=cell_steps(Color.CAUTION),
                ),
                Series(
                    _cells(or_dash(f"{_CPU} / nomad_client_allocs_cpu_allocated{{{_ROUGHLY_TASKS}}}", _HAS_RUN)),
                    "CPU",
                    unit=Unit.RATIO,
                    steps=cell_steps(Color.CAUTION),
                    words=(DASH,),
                ),
                Series(
                    _cells(or_dash(_MEMORY_SHARE, _HAS_RUN)),
                    "memory",
                    unit=Unit.RATIO,
                    steps=MEMORY_STEPS,
                    words=(DASH,),
                ),
            ),
            highest_first=("client", "status", "consecutive restarts", "memory"),
            leads=(TO_CLIENT,),
            when_empty="-",
            width=24,
            height=10,
        ),
    ),
)

_SUMMARY = f'nomad_nomad_job_summary_running{{{WHERE}, parent_id=""}}'

JOB = Dashboard(
    view=views.JOB,
    description="One job: its task groups, allocations and tasks, with its alerts and deployments.",
    choices=(
        CLUSTER,
        REGION,
        Choice("namespace", "Namespace", _SUMMARY, "namespace"),
        Choice("job", "Job", _SUMMARY.replace("}", ', namespace="$namespace"}'), "exported_job"),
        Choice(
            "alias",
            "Job name",
            f"outrider_job_name{{{_JOB}}}",
            "name",
            is_hidden=True,
        ),
    ),
    notes=(
        Note("Alerts", marked_alerts(_OF_TASKS), "{{alertname}}", "{{severity}}"),
        Note(
            "Deployments",
            marked(f'outrider_job_deployment_seconds{{status!="failed", {_JOB}}}'),
            "Deployment: {{status}}",
            "{{namespace}}",  # not the job's name: Grafana reads this text as HTML
            Color.PLAIN,
        ),
        versions_note(_JOB),
    ),
    rows=(_SUMS, _GROUPS, _TIME, _ALLOCATIONS, _DETAILS),
)
