"""Every job of a region, those with trouble first."""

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
    wanted,
)
from dashboards.panel import Choice, Color, Dashboard, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    CRITICAL,
    LED,
    NOTIFYING,
    REGION,
    SERVERS,
    SHOWN_MAX,
    TO_JOB,
    WHERE,
    alerts_note,
    cell_steps,
    column,
    counted,
    firing,
    foremost,
    none_is_plain,
    versions_note,
)
from dashboards.state import jobs_are_seen, unless_outage
from telemetry.catalogue.metric import Unit

_JOB = ("namespace", "exported_job")
_BY_JOB = ", ".join(_JOB)
_ALL = f'{WHERE}, namespace=~"$namespace"'
_MISSING = f"outrider:job_missing{{{_ALL}}}"
_RUN = ".+/(periodic|dispatch)-.+"
_RUNS = f'{_ALL}, exported_job=~"{_RUN}"'
_NOT_RUNS = f'{_ALL}, exported_job!~"{_RUN}"'

_WATCHED = f"outrider_job_wanted{{{_ALL}}}"
_SUMMARIZED = f'nomad_nomad_job_summary_running{{parent_id="", {_ALL}}} {LED}'
_ROWS = f"group by ({_BY_JOB}) ({_WATCHED} or on ({_BY_JOB}) {_SUMMARIZED})"
"""Every job by its ID, without the runs of periodic and parameterized jobs."""

_column = partial(column, rows=_ROWS, by=_BY_JOB)
_watched_column = partial(column, rows=f"group by ({_BY_JOB}) ({_SUMMARIZED})", by=_BY_JOB)
"""A column whose query already has a value for every job that `serve` watches."""


def _each(expr: str) -> str:
    """Return PromQL for the sum of *expr* for each job. Runs count under their parent, which the job dashboard lists."""
    # Without a distinguishing label, the runs of one job would be duplicate series.
    apart = f'label_replace({expr}, "run", "$1", "exported_job", "({_RUN})")'
    return f'sum by ({_BY_JOB}) (label_replace({apart}, "exported_job", "$1", "run", "(.+?)/(periodic|dispatch)-.+"))'


def _as_name(expr: str) -> str:
    return f'label_replace({expr}, "name", "$1", "exported_job", "(.+)")'


def _by_id(expr: str) -> str:
    """Return PromQL for *expr* by each job's ID and `name`. Clients label their series with the name, which may differ."""
    names = f"group by ({_BY_JOB}, name) (outrider_job_name{{{_ALL}}}) or {_as_name(_ROWS)}"
    return f"{_as_name(expr)} * on (namespace, name) group_right () ({names})"


def _share(used: str, reserved: str) -> str:
    """Return PromQL for each job's usage as a share of its reservation. Only runs need the slow relabeling of `_each`."""
    jobs = " / ".join(f"sum by ({_BY_JOB}) ({name}{{{_NOT_RUNS}}})" for name in (used, reserved))
    runs = " / ".join(_each(f"{name}{{{_RUNS}}}") for name in (used, reserved))
    return _by_id(f"{jobs} or {runs}")


def _restarts() -> str:
    """Return PromQL for each job's restarts. It is 0 only if restarts could be matched to the job by ID or name."""
    jobs, runs = (f"outrider:task_memory_reserved_bytes{{{of}}}" for of in (_NOT_RUNS, _RUNS))
    counts = _each(f"{restarts(_ALL, _BY_JOB)} or 0 * {runs}") + f" or 0 * group by ({_BY_JOB}) ({jobs})"
    return f"{_by_id(counts)} or on ({_BY_JOB}) 0 * {_WATCHED}"


def _peak(series: str) -> str:
    return f"max_over_time({series}[$__range] @ end())"


def _most(name: str) -> str:
    """Return PromQL for the jobs with the highest values of the metric *name* in the time range."""
    series = f"{name}{{{_ALL}}}"
    peaks = _each(_peak(series))
    # Drop the other jobs first, because `_each` works on every series at every step. Runs match only after `_each`.
    candidates = f"{foremost(series, peaks, _BY_JOB)} or {name}{{{_RUNS}}}"
    return foremost(_each(candidates), peaks, _BY_JOB)


_FAILING = " or ".join(f"last_over_time(nomad_client_allocs_{event}{{{_ALL}}}[10m])" for event in ("restart", "failed"))

_FAILED = f'max by ({_BY_JOB}) (outrider_job_deployment_seconds{{status="failed", {_ALL}}})'

_KILLED = foremost(_each(oom_kills(_ALL)), _each(oom_kills(_ALL, _peak)), _BY_JOB)

_SEEN = jobs_are_seen(WHERE)
_HAS_LEADER = unless_outage(f"outrider:leader{{{WHERE}}}", WHERE)
_OF_SEEN_NAMESPACES = f"{_ROWS} and on (namespace) (outrider_namespace_seen_seconds{{{_ALL}}} and on () {_SEEN})"


def _alerted(severity: str) -> str:
    return firing(f'{severity}, exported_job!="", {_ALL}')


_STATES = (
    (6, "down", Color.BAD, job_is_down(_ALL)),
    (5, "critical alert", Color.BAD, _alerted(CRITICAL)),
    (4, "not serving", Color.CAUTION, f'outrider_job_state_seconds{{state!~"unknown|recovering", {_ALL}}}'),
    (3, "warning", Color.CAUTION, _alerted(NOTIFYING)),
    (2, "degraded", Color.CAUTION, _each(_MISSING)),
    (1, "unknown", Color.UNKNOWN, f'outrider_job_state_seconds{{state="unknown", {_ALL}}}'),
    (0, "no alert", Color.GOOD, _OF_SEEN_NAMESPACES),
    (1, "unknown", Color.UNKNOWN, _ROWS),
)
"""A job gets the first state whose series exists. The table is sorted by the state's number."""
_STATE = " or ".join(f"{value} * group by ({_BY_JOB}) ({expr})" for value, _, _, expr in _STATES)
_STATE_WORDS = tuple(dict.fromkeys((value, word, color) for value, word, color, _ in _STATES))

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
            series=(Series(f"count({job_is_down(_ALL)}) or 0 * group({_SEEN})", "jobs"),),
            steps=none_is_plain(Color.BAD),
            width=4,
        ),
        stat(
            title="Jobs below their count",
            description="Jobs that run fewer allocations than they ask for. The table below has them near the top.",
            unit=Unit.COUNT,
            series=(Series(f"count({_each(_MISSING)}) or 0 * group({_SEEN} or {_HAS_LEADER})", "jobs"),),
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
                "Each job's state, allocations, restarts within the last hour, and the share of its reserved CPU and "
                "memory that it uses; a dash means unknown. Memory is that of each task's fullest allocation; states and "
                "deployments need `serve`."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=_JOB,
            series=(
                Series(f"max by ({_BY_JOB}) ({_STATE})", "state", words=_STATE_WORDS),
                _column(Series(_each(_MISSING), "missing", steps=cell_steps(Color.BAD)), otherwise=0),
                Series(_each(running(_ALL)), "running"),
                Series(_each(wanted(_ALL)), "wanted"),
                _watched_column(Series(_restarts(), "restarts", steps=cell_steps(Color.CAUTION))),
                _watched_column(Series(deployment(_ALL), "last deployment", words=DEPLOYMENT_WORDS)),
                _column(
                    Series(
                        _share("nomad_client_allocs_cpu_total_ticks", "nomad_client_allocs_cpu_allocated"),
                        "CPU",
                        unit=Unit.RATIO,
                        steps=cell_steps(Color.CAUTION),
                    )
                ),
                _column(
                    Series(
                        _share("outrider:task_memory_bytes", "outrider:task_memory_reserved_bytes"),
                        "memory",
                        unit=Unit.RATIO,
                        steps=MEMORY_STEPS,
                    )
                ),
            ),
            highest_first=("state", "missing", "restarts", "memory"),
            leads=(TO_JOB,),
            when_empty="-",
            width=24,
            height=13,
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
            series=(Series(_most("outrider:job_missing"), "{{namespace}} {{exported_job}}"),),
            when_empty="none",
        ),
        Panel(
            title="Task restarts by job",
            description=(
                f"Restarts of tasks in a row, of the {SHOWN_MAX} jobs with most. If many jobs restart at once, look for "
                "what they share."
            ),
            series=(Series(_most("nomad_client_allocs_restart"), "{{namespace}} {{exported_job}}"),),
            when_empty="none",
        ),
        Panel(
            title="Out-of-memory kills by job",
            description=f"Tasks killed for lack of memory within the last hour, of the {SHOWN_MAX} jobs with most.",
            series=(Series(_KILLED, "{{namespace}} {{exported_job}}"),),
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
    notes=(alerts_note(f'exported_job!="", {_ALL}'), versions_note(_ALL)),
    rows=(_SUMS, _TABLE, _TIME, _CAUSES),
)
