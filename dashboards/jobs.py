"""Every job of a region, those with trouble first."""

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
    unless_blind,
)
from dashboards.panel import Choice, Color, Dashboard, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    DASH,
    LED,
    REGION,
    SERVERS,
    SHOWN_MAX,
    TO_JOB,
    UNKNOWN,
    WHERE,
    alert_notes,
    any_firing,
    cell_steps,
    counted,
    foremost,
    none_is_plain,
    versions_note,
)
from dashboards.state import unless_outage
from telemetry.catalogue.metric import Unit
from telemetry.catalogue.workload import Trouble

_JOB = ("namespace", "exported_job")
_BY_JOB = ", ".join(_JOB)
_NAME = ("namespace", "name")
_BY_NAME = ", ".join(_NAME)
_ALL = f'{WHERE}, namespace=~"$namespace"'
_MISSING = f"outrider:job_missing{{{_ALL}}}"
_TROUBLE = f"outrider_job_trouble{{{_ALL}}}"
_LAST_RUN = f"outrider_job_run_start_seconds{{{_ALL}}}"

_WATCHED = f"outrider_job_wanted{{{_ALL}}}"
_SUMMARIZED = f'nomad_nomad_job_summary_running{{parent_id="", {_ALL}}}'
_ROWS = f"({_WATCHED} or {_SUMMARIZED})"
"""Every job, without the runs of periodic and parameterized jobs. Only a leader exports the summaries."""


def _cells(expr: str) -> str:
    """Return PromQL for a column of the table of jobs."""
    return f"max by ({_BY_JOB}) ({expr})"


def _named(expr: str) -> str:
    """Return PromQL for the sum of *expr* by `name`: the job's label without the suffix of a run."""
    return f'sum by ({_BY_NAME}) (label_replace({expr}, "name", "$1", "exported_job", "(.+?){RUN_SUFFIX}"))'


def _allocations(of_serve: str, of_nomad: str) -> str:
    """Return PromQL for a count of each job's allocations. Runs count under their parent.

    It prefers the series of `serve`, because Nomad's series omit failed allocations that are not rescheduled yet.
    """
    groups = f"max by ({_BY_JOB}, task_group) ({of_serve})"
    with_runs = f'label_replace({of_nomad} {LED}, "exported_job", "$1", "parent_id", "(.+)")'
    return f"sum by ({_BY_JOB}) ({groups} or on ({_BY_JOB}) {with_runs})"


def _alert_column(severity: str, legend: str, color: Color) -> Series:
    alerts = any_firing(f'severity="{severity}", exported_job!="", {_ALL}')
    return Series(_cells(or_dash(alerts, _ROWS)), legend, words=((1, "firing", color), DASH))


def _share(used: str, reserved: str) -> str:
    """Return PromQL for each job's usage as a share of its reservation. The inner sums leave fewer series to relabel."""
    part, whole = (_named(f"sum by ({_BY_JOB}) ({name}{{{_ALL}}})") for name in (used, reserved))
    return f"max by ({_BY_NAME}) ({part} / {whole})"


def _peak(series: str) -> str:
    return f"max_over_time({series}[$__range] @ end())"


def _most(series: str) -> Series:
    """Return a line for each of the jobs with the highest *series* in the time range."""
    return Series(foremost(_named(series), _named(_peak(series)), _BY_NAME), "{{namespace}} {{name}}")


def _most_killed(name: str) -> Series:
    """Return `_most` for a metric of kills. It has no runs, and two `serve` processes export the same kills."""
    kills = f"{name}{{{_ALL}}}"
    now, peak = (f"sum by ({_BY_JOB}) (max by ({_BY_JOB}, task_group) ({each}))" for each in (kills, _peak(kills)))
    return Series(foremost(now, peak, _BY_JOB), "{{namespace}} {{exported_job}}")


_FAILING = " or ".join(f"last_over_time(nomad_client_allocs_{event}{{{_ALL}}}[10m])" for event in ("restart", "failed"))

_FAILED = f'max by ({_BY_JOB}) (outrider_job_deployment_seconds{{status="failed", {_ALL}}})'

_DOWN = f"group by ({_BY_JOB}) ({paged_as_down(_ALL)} or {_TROUBLE} == {Trouble.DOWN})"
_SEEN = unless_blind(f"outrider_jobs_left_out{{{WHERE}}}")
_HAS_LEADER = unless_outage(f"outrider:leader{{{WHERE}}}", WHERE)

_STATE = or_dash(f"{_TROUBLE} or 0 * {unless_blind(f'({_WATCHED} or {_LAST_RUN})')}", _ROWS)
_STATE_WORDS = (*TROUBLE_WORDS, (0, "no failure", Color.TEXT), (UNKNOWN, "unknown", Color.UNKNOWN))
"""The state "no failure" is not green, because an alert about the job may fire all the same."""

_MISSING_BY_JOB = f'label_replace({_named(_MISSING)}, "exported_job", "$1", "name", "(.+)")'
_RUNNING = f"nomad_nomad_job_summary_running{{{_ALL}}}"
_PLACED = f"{_RUNNING} + nomad_nomad_job_summary_starting{{{WHERE}}} + nomad_nomad_job_summary_queued{{{WHERE}}}"

_SUMS = Row(
    "Summary",
    (
        critical_alerts(WHERE, is_about_jobs=True),
        stat(
            title="Jobs down",
            description=(
                "Jobs with a task group that is down, even if its allocations run; only `serve` knows this. The table "
                "below begins with them."
            ),
            unit=Unit.COUNT,
            series=(Series(f"count({_DOWN}) or 0 * group({_SEEN})", "jobs"),),
            steps=none_is_plain(Color.BAD),
            width=4,
        ),
        stat(
            title="Jobs below their count",
            description="Jobs that run fewer allocations than they ask for. The table below has them near the top.",
            unit=Unit.COUNT,
            series=(Series(f"count({_named(_MISSING)}) or 0 * group({_HAS_LEADER})", "jobs"),),
            steps=none_is_plain(Color.BAD),
            width=5,
        ),
        stat(
            title="Failing tasks",
            description="Tasks that failed or were restarted within the last 10 minutes. Open their jobs below.",
            series=(Series(counted(f"count(count by ({_BY_JOB}, task_group, task) ({_FAILING}))", WHERE), "tasks"),),
            steps=none_is_plain(Color.CAUTION),
            width=5,
        ),
        stat(
            title="Failed deployments",
            description=("Jobs whose last deployment failed; the table below names them. Only `serve` knows this."),
            unit=Unit.COUNT,
            series=(Series(f"count({_FAILED}) or 0 * max(outrider_jobs_left_out{{{WHERE}}})", "jobs"),),
            steps=none_is_plain(Color.BAD),
            when_empty="needs serve",
            width=5,
        ),
        stat(
            title="Blocked placements",
            description=(
                "Evaluations that found no client with enough room, or none that the job may run on. Add clients, or check "
                "the constraints."
            ),
            series=(Series(f"outrider:evaluations_blocked{{{WHERE}}}", "blocked"),),
            steps=none_is_plain(Color.CAUTION),
            width=5,
        ),
    ),
)

_TABLE = Row(
    "Status",
    (
        Panel(
            title="Jobs",
            description=(
                "Each job's state, alerts and allocations, and the start of a batch job's last run; a dash means none or "
                "unknown. States, deployments and runs need `serve`."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=_JOB,
            series=(
                Series(_cells(_STATE), "state", unit=Unit.NONE, words=_STATE_WORDS),
                _alert_column("critical", "critical alert", Color.BAD),
                _alert_column("warning", "warning", Color.CAUTION),
                Series(_cells(f"{_MISSING_BY_JOB} or 0 * {_ROWS}"), "missing", steps=cell_steps(Color.BAD)),
                Series(_allocations(f"outrider_job_running{{{_ALL}}}", _RUNNING), "running"),
                Series(_allocations(_WATCHED, _PLACED), "wanted"),
                Series(
                    _cells(or_dash(deployment(_ALL), _SUMMARIZED)), "last deployment", words=(*DEPLOYMENT_WORDS, DASH)
                ),
                Series(_cells(or_dash(_LAST_RUN, _ROWS)), "last run", unit=Unit.UNIX_SECONDS, words=(DASH,)),
            ),
            highest_first=("critical alert", "state", "warning", "missing"),
            leads=(TO_JOB,),
            when_empty="-",
            width=24,
            height=13,
        ),
        Panel(
            title="Restarts and usage by job",
            description=(
                "Each job's restarts within the last hour, and the share of its reserved CPU and memory that it uses. "
                "Memory is that of each task's fullest allocation; clients report a job by its name, not its ID."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=_NAME,
            series=(
                Series(
                    _named(f"{restarts(_ALL)} or 0 * outrider:task_memory_reserved_bytes{{{_ALL}}}"),
                    "restarts",
                    steps=cell_steps(Color.CAUTION),
                ),
                Series(
                    _share("nomad_client_allocs_cpu_total_ticks", "nomad_client_allocs_cpu_allocated"),
                    "CPU",
                    unit=Unit.RATIO,
                    steps=cell_steps(Color.CAUTION),
                ),
                Series(
                    _share("outrider:task_memory_bytes", "outrider:task_memory_reserved_bytes"),
                    "memory",
                    unit=Unit.RATIO,
                    steps=MEMORY_STEPS,
                ),
            ),
            highest_first=("restarts", "memory"),
            when_empty="-",
            width=24,
        ),
    ),
)

_TIME = Row(
    "History",
    (
        Panel(
            title="Missing allocations by job",
            description=(
                f"Allocations that do not run although their job asks for them, of the {SHOWN_MAX} jobs that lack most. "
                "The first to rise is closest to the cause."
            ),
            series=(_most(_MISSING),),
            when_empty="none",
        ),
        Panel(
            title="Task restarts by job",
            description=(
                f"Restarts of tasks in a row, of the {SHOWN_MAX} jobs with most. If many jobs restart at once, look for "
                "what they share."
            ),
            series=(_most(f"nomad_client_allocs_restart{{{_ALL}}}"),),
            when_empty="none",
        ),
        Panel(
            title="Out-of-memory kills by job",
            description=(
                f"Tasks killed for lack of memory within the last hour, of the {SHOWN_MAX} jobs with most. Without "
                "`serve`, the number is a lower bound."
            ),
            series=(_most_killed("outrider_job_oom_kills"), _most_killed("outrider:group_oom_kills")),
            when_empty="none",
        ),
    ),
)

_CAUSES = Row(
    "Causes",
    (
        Panel(
            title="Groups that do not serve",
            description=(
                "Service groups that do not serve steadily, with their state, the cause and for how long. Look for a "
                "cause that they share; only `serve` knows this."
            ),
            kind=PanelKind.TABLE,
            columns=(*_JOB, "task_group", "state", "cause"),
            series=(
                Series(f"max by ({_BY_JOB}, task_group, state, cause) (outrider_job_state_seconds{{{_ALL}}})", "for"),
            ),
            highest_first=("for",),
            leads=(TO_JOB,),
            when_empty="none, or needs serve",
            width=24,
        ),
    ),
)

JOBS = Dashboard(
    view=views.JOBS,
    description="Every job of one region: allocations, restarts, deployments, CPU and memory.",
    choices=(
        CLUSTER,
        REGION,
        Choice("namespace", "Namespace", f"nomad_nomad_job_summary_running{{{SERVERS}}}", "namespace", has_all=True),
    ),
    notes=(*alert_notes(f'exported_job!="", {_ALL}'), versions_note(_ALL)),
    rows=(_SUMS, _TABLE, _TIME, _CAUSES),
)
