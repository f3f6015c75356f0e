"""PromQL that the dashboards about jobs share. In each function, *of* has the matchers that select the jobs.

`0 * SELECTOR + 3` gives each series the value 3. Tables use that to turn a series into a word.
"""

from dashboards.panel import Color
from dashboards.selecting import UNKNOWN, WHERE, any_firing
from telemetry.alerting import alerts
from telemetry.catalogue.workload import Trouble

RUN_SUFFIX = "(/(periodic|dispatch)-.*)?"
"""Matches what Nomad appends to the ID of a periodic or parameterized job to name one of its runs."""

TROUBLE_WORDS = (
    (Trouble.UNKNOWN, "unknown", Color.UNKNOWN),
    (Trouble.RECOVERING, "recovering", Color.CAUTION),
    (Trouble.NOT_SERVING, "not serving", Color.CAUTION),
    (Trouble.RUN_FAILED, "run failed", Color.BAD),
    (Trouble.DOWN, "down", Color.BAD),
)

MEMORY_STEPS = ((None, Color.TEXT), (0.9, Color.CAUTION), (1, Color.BAD))
"""Thresholds for a task's memory use as a share of its reservation. Excess CPU is harmless, but may be throttled."""

DEPLOYMENT_WORDS = (
    (0, "complete", Color.PLAIN),
    (1, "in progress", Color.PLAIN),
    (2, "needs promotion", Color.CAUTION),
    (3, "failed", Color.BAD),
)


def paged_as_down(of: str) -> str:
    """Return PromQL for the firing alerts that report a job as down."""
    return any_firing(f'alertname="{alerts.JOB_DOWN.name}", {of}')


def unless_blind(of_serve: str) -> str:
    """Return PromQL for the series *of_serve*, except those of a `serve` that cannot see the jobs or their checks."""
    return f"({of_serve} unless on (instance) outrider_jobs_blind{{{WHERE}}})"


def or_dash(expr: str, rows: str) -> str:
    """Return PromQL for *expr*, and for `DASH` in each of *rows*. Aggregate it with `max`, so that a value wins.

    This keeps a table's column from being empty; `column` says why that matters.
    """
    return f"{expr} or 0 * {rows} - {-UNKNOWN}"


def deployment(of: str) -> str:
    """Return PromQL whose maximum is the state of a job's last deployment, by `DEPLOYMENT_WORDS`. It needs `serve`."""
    return (
        f'0 * outrider_job_deployment_seconds{{status="failed", {of}}} + 3'
        f' or 0 * outrider_job_deployment_seconds{{status="promotion", {of}}} + 2'
        f" or 0 * outrider_job_deployment_seconds{{{of}}} + 1"
        f" or 0 * outrider_job_wanted{{{of}}}"
    )


def task_memory(of: str) -> str:
    """Return PromQL for the memory of each task. Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0."""
    rss, usage = (f"nomad_client_allocs_memory_{name}{{{of}}}" for name in ("rss", "usage"))
    return f"({rss} > 0 or {usage})"


def restarts(of: str) -> str:
    """Return PromQL for how often each task was restarted within the last hour. Use it only in instant queries.

    The counter exists only for a minute after a restart. Zeros fill its gaps, so that `increase` counts each appearance.
    The 45 s span a failed scrape, which must not look like a gap. `floor` drops what `increase` extrapolates.
    """
    counter = f"nomad_client_allocs_restart{{{of}}}"
    without_gaps = f"max_over_time({counter}[45s]) or 0 * max_over_time({counter}[1h] @ end())"
    return f"floor(increase(({without_gaps})[1h:30s]))"
