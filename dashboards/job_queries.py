"""PromQL about jobs. In each function, *of* has the matchers that select the jobs."""

from dashboards.panel import Color
from dashboards.selecting import LED, Seen, firing
from dashboards.state import named
from telemetry.alerting import alerts

_GROUP = "namespace, exported_job, task_group"


def wanted(of: str) -> str:
    """Return PromQL for the desired number of allocations of each task group.

    It prefers the exporter's series, because Nomad's series omit failed allocations that are not rescheduled yet.
    """
    placed = " + ".join(f"nomad_nomad_job_summary_{state}{{{of}}}" for state in ("running", "starting", "queued"))
    return _of_groups(f"outrider_job_wanted{{{of}}}", placed)


def running(of: str) -> str:
    """Return PromQL for how many allocations of each task group run."""
    return _of_groups(f"outrider_job_running{{{of}}}", f"nomad_nomad_job_summary_running{{{of}}}")


def oom_kills(of: str, seen: Seen = str) -> str:
    """Return PromQL for how many tasks of each group were killed for lack of memory within the last hour."""
    counts = (seen(f"{name}{{{of}}}") for name in ("outrider_job_oom_kills", "outrider:group_oom_kills"))
    return " or ".join(f"max by ({_GROUP}) ({count})" for count in counts)


def _of_groups(exporters: str, nomads: str) -> str:
    return f"max by ({_GROUP}) ({exporters} or on ({_GROUP}) {nomads} {LED})"


def task_memory(of: str, seen: Seen = str) -> str:
    """Return PromQL for the memory of each task. Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0."""
    rss, usage = (seen(f"nomad_client_allocs_memory_{name}{{{of}}}") for name in ("rss", "usage"))
    return f"({rss} > 0 or {usage})"


MEMORY_STEPS = ((None, Color.TEXT), (0.9, Color.CAUTION), (1, Color.BAD))
"""Thresholds for a task's memory use as a share of its reservation. Excess CPU is harmless, but may be throttled."""

DEPLOYMENT_WORDS = (
    (0, "complete", Color.PLAIN),
    (1, "in progress", Color.PLAIN),
    (2, "needs promotion", Color.CAUTION),
    (3, "failed", Color.BAD),
)


def deployment(of: str) -> str:
    """Return PromQL for the state of each job's last deployment, by `DEPLOYMENT_WORDS`; only the exporter knows it."""
    states = ((3, 'status="failed"'), (2, 'status="promotion"'), (1, 'status!~"failed|promotion"'))
    found = [f"{value} * (outrider_job_deployment_seconds{{{status}, {of}}} >= bool 0)" for value, status in states]
    return f"max by (namespace, exported_job) ({' or '.join(found)} or 0 * outrider_job_wanted{{{of}}})"


def restarts(of: str, by: str) -> str:
    """Return PromQL for how often tasks were restarted within the last hour.

    The counter exists only for a minute after a restart. Each step looks back one step, so that each appearance and each
    increase counts once. The 45 s span a failed scrape, after which the series must not count as new.
    """
    last = f"last_over_time(nomad_client_allocs_restart{{{of}}}[45s]"
    growth = f"{last}) - ({last} offset 30s) or 0 * {last}))"
    return f"sum by ({by}) ( sum_over_time( clamp_min( {growth}, 0 )[1h:30s] ) )"


def job_is_down(of: str) -> str:
    """Return PromQL that is 1 for each job that is down. *of* selects jobs, whose alerts may be turned off."""
    paged = firing(f"{named(alerts.JOB_DOWN)}, {of}")
    return f'group by (namespace, exported_job) ({paged} or outrider_job_state_seconds{{state="down", {of}}})'
