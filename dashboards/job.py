"""One job: its task groups, allocations and tasks."""

from collections.abc import Callable
from functools import partial

from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.job_queries import (
    DEPLOYMENT_WORDS,
    MEMORY_STEPS,
    deployment,
    job_is_down,
    oom_kills,
    restarts,
    running,
    task_memory,
    wanted,
)
from dashboards.panel import Choice, Color, Dashboard, Note, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    LED,
    REGION,
    SHOWN_MAX,
    TO_CLIENT,
    WHERE,
    Seen,
    cell_steps,
    column,
    counted,
    highest,
    marked,
    marked_alerts,
    none_is_plain,
    out_of,
    versions_note,
)
from dashboards.state import jobs_are_seen
from telemetry.catalogue.metric import Unit

_RUNS = "(/(periodic|dispatch)-.*)?"
_OF = f'{WHERE}, namespace="$namespace", exported_job=~`${{job:regex}}{_RUNS}`'
"""Selects the job and, for a periodic or parameterized job, its runs.

Grafana's `regex` format puts one backslash before each special character. Only a backtick string accepts that, and it
also accepts quotes and line breaks.
"""
_OF_TASKS = f'{WHERE}, namespace="$namespace", exported_job=~`(${{job:regex}}|${{alias:regex}}){_RUNS}`'
"""Selects the job and its runs in client metrics, which are labelled with the job's name instead of its ID."""
_ALLOCATION = "allocation, task"
_TASK = f"{_ALLOCATION}, instance"


def _shortened(expr: str) -> str:
    """Return PromQL that adds the label `allocation` to *expr*: the short ID, as in Nomad's CLI."""
    return f'label_replace({expr}, "allocation", "$1", "alloc_id", "(.{{8}}).*")'


def _of_tasks(name: str) -> str:
    return f"nomad_client_allocs_{name}{{{_OF_TASKS}}}"


def _by_allocation(expr: str) -> str:
    return f"max by ({_TASK}) ({_shortened(expr)})"


def _usage(used: Callable[[Seen], str], reserved: str) -> tuple[Series, ...]:
    """Return two queries: the usage of the top allocations, and the amount that each task reserves."""

    def usage(seen: Seen) -> str:
        return f"max by ({_ALLOCATION}) ({_shortened(used(seen))})"

    return (
        Series(highest(usage, _ALLOCATION), "{{allocation}} {{task}}"),
        Series(f"max by (task) ({_of_tasks(reserved)})", "{{task}} reserved"),
    )


def _within_the_hour(name: str) -> str:
    return f"last_over_time({_of_tasks(name)}[1h])"


_CLIENT_DOWN = f"and on (cluster, region, instance) outrider:client_silent{{{WHERE}}}"
_STATES = (
    (5, "failed", Color.BAD, _within_the_hour("failed")),
    (0, "complete", Color.PLAIN, _within_the_hour("complete")),
    (4, "client down", Color.BAD, f"{_within_the_hour('memory_allocated')} {_CLIENT_DOWN}"),
    (3, "restarting", Color.CAUTION, _of_tasks("restart")),
    (1, "running", Color.TEXT, _of_tasks("memory_allocated")),
    (2, "unknown", Color.CAUTION, _within_the_hour("restart")),
)
"""Task states. Nomad exports no task status, so a task gets the first state whose series exists.

The table is sorted by the state's number. A client exports a counter for a minute after its event, and a task's
resources for a minute after the task stops.
"""
_STATUS = " or ".join(f"{value} * group by (alloc_id, task, instance) ({expr})" for value, _, _, expr in _STATES)
_task_column = partial(column, rows=f"group by ({_TASK}) ({_shortened(_STATUS)})", by=_TASK)

_MISSING = f"clamp_min(({wanted(_OF)}) - ({running(_OF)}), 0)"
"""Missing allocations per group, so that a canary in one group does not hide a shortfall in another."""
_RUNNING, _WANTED = f"sum({running(_OF)})", f"sum({wanted(_OF)})"
_RUNNING_VERDICT = " or ".join(
    (
        f"group({job_is_down(_OF)})",
        f"sum({_MISSING}) > 0",
        f"-1 * group({_WANTED} == 0)",
        f"-1 * group(outrider_job_state_seconds{{{_OF}}})",
        f"0 * group(outrider_job_wanted{{{_OF}}} and on (cluster, region) {jobs_are_seen(WHERE)})",
        f"-2 * group({_WANTED})",
    )
)
"""Above 0 in trouble, and 0 if `serve` sees the job serve.

It is -1 for a job that is not steady yet or wants no allocations, such as a periodic job between two runs. It is -2 if
nothing shows whether the allocations work.
"""
_OF_JOB_OR_REGION = f'{WHERE}, namespace=~"$namespace|", exported_job=~`(${{job:regex}}{_RUNS})?`'
"""Selects the job's alerts, and those that are about no job."""

_SUMS = Row(
    "Summary",
    (
        critical_alerts(WHERE, of=_OF_JOB_OR_REGION, is_about_jobs=True),
        stat(
            title="Running allocations",
            description=(
                "Allocations that run, of those that the job asks for; grey means that no `serve` sees whether they work. "
                "If it is red, some are missing or the job is down: look at the task groups below."
            ),
            unit=Unit.NONE,
            series=(out_of(_RUNNING, _WANTED, _RUNNING_VERDICT, "no such job"),),
            shows_name=True,
            steps=((None, Color.UNKNOWN), (-1, Color.PLAIN), (0, Color.GOOD), (1, Color.BAD)),
            when_empty="no such job",
            width=5,
        ),
        stat(
            title="Task restarts",
            description="Restarts of the job's tasks within the last hour. The last failures below say why.",
            series=(Series(counted(restarts(_OF_TASKS, "task"), WHERE), "restarts"),),
            steps=none_is_plain(Color.CAUTION),
            width=4,
        ),
        stat(
            title="Out-of-memory kills",
            description="Tasks killed for lack of memory within the last hour. Raise their `memory`, or find the leak.",
            series=(Series(f"sum({oom_kills(_OF)}) or 0 * sum({running(_OF)})", "kills"),),
            steps=none_is_plain(Color.BAD),
            width=5,
        ),
        stat(
            title="Last deployment",
            description=(
                "State of the last deployment. `nomad deployment status` says what it waits for; only `serve` "
                "knows this."
            ),
            unit=Unit.NONE,
            series=(Series(deployment(_OF), "deployment"),),
            words=DEPLOYMENT_WORDS,
            width=5,
        ),
        stat(
            title="Last run",
            description=(
                "When a batch job last started. If it is overdue, force a launch in Nomad; only `serve` knows this."
            ),
            series=(Series(f"max(outrider_job_run_start_seconds{{{_OF}}})", "last run"),),
            when_empty="no batch job",
            width=5,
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
            series=(Series(f"max by (task_group, state, cause) (outrider_job_state_seconds{{{_OF}}})", "for"),),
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
                Series(f"sum by (task_group) ({running(_OF)})", "running"),
                Series(f"sum by (task_group) ({wanted(_OF)})", "wanted"),
                *(
                    column(
                        Series(
                            f"sum by (task_group) (nomad_nomad_job_summary_{state}{{{_OF}}} {LED})",
                            state,
                            steps=cell_steps(Color.CAUTION),
                        ),
                        rows=f"group by (task_group) ({running(_OF)})",
                        by="task_group",
                    )
                    for state in ("queued", "failed", "lost")
                ),
            ),
            highest_first=("missing",),
            when_empty="no such job",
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
                    f"max by (task_group, task, reason) (outrider_job_failures{{{_OF}}})",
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
            series=(Series(_RUNNING, "running"), Series(_WANTED, "wanted")),
            when_empty="no such job",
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
                Series(f"max(outrider_job_run_{name}seconds{{{_OF}}})", legend)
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
            series=(Series(f"min(outrider_job_error_budget_left_seconds{{{_OF}}})", "left"),),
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
                Series(f"max by (task_group{by}) (outrider_job_{name}{{{_OF}}})", f"{{{{task_group}}}}: {legend}")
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
            series=_usage(lambda seen: seen(_of_tasks("cpu_total_ticks")), "cpu_allocated"),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
        Panel(
            title="Memory usage by allocation",
            description=(
                f"Memory usage of the {SHOWN_MAX} largest tasks, and what they reserve. The kernel kills a task that "
                "reaches this limit, or `memory_max` where the job sets it."
            ),
            series=_usage(partial(task_memory, _OF_TASKS), "memory_allocated"),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
        Panel(
            title="Allocations",
            description=(
                "Status and client of each task that has started, its restarts within the last hour, and the share of its "
                "reserved CPU and memory that it uses. Pass an allocation's ID to `nomad alloc status` for its events."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=("allocation", "task", "instance"),
            series=(
                Series(_by_allocation(_STATUS), "status", words=tuple(state[:3] for state in _STATES)),
                _task_column(
                    Series(
                        _by_allocation(restarts(_OF_TASKS, "alloc_id, task, instance")),
                        "restarts",
                        steps=cell_steps(Color.CAUTION),
                    ),
                    otherwise=0,
                ),
                _task_column(
                    Series(
                        _by_allocation(f"{_of_tasks('cpu_total_ticks')} / {_of_tasks('cpu_allocated')}"),
                        "CPU",
                        unit=Unit.RATIO,
                        steps=cell_steps(Color.CAUTION),
                    )
                ),
                _task_column(
                    Series(
                        _by_allocation(f"{task_memory(_OF_TASKS)} / {_of_tasks('memory_allocated')}"),
                        "memory",
                        unit=Unit.RATIO,
                        steps=MEMORY_STEPS,
                    )
                ),
            ),
            highest_first=("status", "restarts", "memory"),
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
            f'outrider_job_name{{{WHERE}, namespace="$namespace", exported_job=~`${{job:regex}}`}}',
            "name",
            is_hidden=True,
        ),
    ),
    notes=(
        Note("Alerts", marked_alerts(_OF_TASKS), "{{alertname}}", "{{severity}}"),
        Note(
            "Deployments",
            marked(f'outrider_job_deployment_seconds{{status!="failed", {_OF}}}'),
            "Deployment: {{status}}",
            "{{namespace}}",  # not the job's name: Grafana reads this text as HTML
            Color.PLAIN,
        ),
        versions_note(_OF),
    ),
    rows=(_SUMS, _GROUPS, _TIME, _ALLOCATIONS, _DETAILS),
)
