"""Identifies the back end at an address, and the targets that its series come from.

Every back end has `up`. Only a back end that does the scraping also lists its targets, with their URLs and errors.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from statistics import median_low
from typing import Any

from alert_rules.choices.backend import GAP_SECONDS, Kind
from alert_rules.queries.matchers import quoted
from compose.inspection.check.facts import ScrapeTarget
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure, Result
from telemetry.scrape.configuration import JOB_CLIENTS, JOB_SERVERS

_AGES = "time() - timestamp(up)"
_JOBS_OF_AGENTS = 'group by (job) ({__name__=~"nomad_(.+_)?runtime_num_goroutines|outrider_agent_info"})'
"""Without `disable_hostname`, Nomad puts the host's name into the name of the metric."""
_INTERVAL_RANGE = "10m"


def kind_of(client: Prometheus) -> Kind | None:
    """Return the kind of back end; None if it is unknown. Thanos counts as Prometheus."""
    try:
        info = client.read("status/buildinfo")
    except PrometheusFailure:
        return None
    if not isinstance(info, Mapping):
        return None
    # VictoriaMetrics reports nothing but the version of Prometheus that it imitates. Only Mimir names itself.
    if set(info) == {"version"}:
        return Kind.VICTORIAMETRICS
    return Kind.MIMIR if str(info.get("application", "")).startswith("Grafana") else Kind.PROMETHEUS


def listed_targets(client: Prometheus) -> list[Mapping[str, Any]] | None:
    """Return the entries of /api/v1/targets; None for a back end that has no such list."""
    try:
        return list(client.read("targets", {"state": "active"})["activeTargets"] or ())
    except PrometheusFailure:
        return None


def targets_of(client: Prometheus, listed: Sequence[ScrapeTarget], now: float) -> tuple[ScrapeTarget, ...]:
    """Return the *listed* targets, plus unlisted targets that have an `up` series. Raises PrometheusFailure."""
    known = {_identity(target.labels) for target in listed}
    ups = [each for each in client.query("up", now) if each.labels.get("__name__") == "up"]
    others = [each for each in ups if _identity(each.labels) not in known]
    if not others:
        return tuple(listed)
    ages = {_whole(each.labels): each.last for each in client.query(_AGES, now)}
    of_agents = {each.labels.get("job", "") for each in client.query(_JOBS_OF_AGENTS, now)} | {JOB_SERVERS, JOB_CLIENTS}
    intervals = _intervals(client, [each for each in others if each.labels.get("job", "") in of_agents], now)
    scraped_here = {target.labels.get("job") for target in listed}
    found = []
    for up in others:
        job, age = up.labels.get("job", ""), ages.get(_whole(up.labels), 0.0)
        target = _target(up, intervals.get(job, 0.0), is_agent=job in of_agents)
        if age <= GAP_SECONDS + target.interval_seconds:
            found.append(target)
        # If this Prometheus scrapes the job, an unlisted target is not down: it was removed during a restart. Its old
        # `up` sample is still visible because a restart writes no stale markers.
        elif job not in scraped_here:
            found.append(replace(target, health="down", error=f"the last `up` sample arrived {age:.0f} s ago"))
    return (*listed, *found)


def _target(up: Result, interval_seconds: float, *, is_agent: bool) -> ScrapeTarget:
    return ScrapeTarget(
        url="",
        pool=up.labels.get("job", ""),
        labels=dict(_whole(up.labels)),
        health="up" if up.last else "down",
        error="" if up.last else "the metric `up` is 0; for the cause, open the Targets page of your scraper",
        interval_seconds=interval_seconds,
        has_nomad_series=is_agent,
    )


def _intervals(client: Prometheus, ups: Iterable[Result], now: float) -> dict[str, float]:
    """Return the median sample interval of each job, measured on one target. Gaps do not affect the median."""
    chosen = {each.labels.get("job", ""): each.labels.get("instance", "") for each in ups}
    found = {}
    for job, instance in chosen.items():
        series = client.query(f'up{{job="{quoted(job)}", instance="{quoted(instance)}"}}[{_INTERVAL_RANGE}]', now)
        steps = [later - earlier for each in series for (earlier, _), (later, _) in pairwise(each.points)]
        if steps:
            found[job] = float(round(median_low(steps)))
    return found


def _identity(labels: Mapping[str, str]) -> tuple[str, str]:
    """Identify a target by job and instance only, because its series may also have external labels."""
    return labels.get("job", ""), labels.get("instance", "")


def _whole(labels: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted((name, value) for name, value in labels.items() if name != "__name__"))
