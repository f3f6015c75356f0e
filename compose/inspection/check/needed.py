"""Derives from the rules and dashboards what they need from agents and Prometheus."""

from dataclasses import dataclass
from functools import lru_cache

from alert_rules.choices.settings import RuleSettings, Severity
from alert_rules.model.budget import WINDOW_SCRAPES
from alert_rules.notifications.routes import label
from alert_rules.queries.dialect import CLUSTER, INSTANCE, REGION
from alert_rules.queries.promql import canonical, resolve
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from dashboards.panel import substituted
from dashboards.render import DASHBOARDS
from telemetry.catalogue import CATALOGUE
from telemetry.catalogue.metric import Presence, Role


def needed_series(settings: RuleSettings) -> frozenset[str]:
    """Return the names of all series that the rules of *settings* and the panels select."""
    rules = rule_set(settings)
    queries = [recording.expr for recording in rules.recording] + [alert.expr for alert in rules.alerts]
    queries += [
        substituted(series.expr) for dashboard in DASHBOARDS for panel in dashboard.panels for series in panel.series
    ]
    return frozenset(name for query in queries for name in resolve(query).metrics)


def rule_names(settings: RuleSettings) -> frozenset[str]:
    """Return the names of all rules of *settings*. A recording rule is named after the series that it writes."""
    rules = rule_set(settings)
    return frozenset([rule.record.name for rule in rules.recording] + [rule.alert for rule in rules.alerting_rules])


@dataclass(frozen=True, slots=True)
class SeriesQueries:
    """The Prometheus queries about the series that rules need.

    For each metric name, *received* counts the targets that are up and whose series the rules can join with `up`, and
    *strays* returns one series that matches no target.
    """

    received: str
    strays: str


def series_queries(settings: RuleSettings) -> SeriesQueries:
    """Return the queries about the agent series that the rules of *settings* select."""
    dialect = settings.dialect
    labels = ", ".join(dialect.grouping((CLUSTER, REGION, INSTANCE)))
    # Skip event-driven metrics: they have many series, and their absence is normal.
    names = sorted(name for name in series_of_agents(settings) if not _comes_with_an_event(name))
    series = f'{{__name__=~"{"|".join(names)}"}}'
    received = f"{series} and on ({labels}) ({dialect.expression('up')} == 1)"
    return SeriesQueries(
        received=f"count by (__name__) (group by (__name__, {labels}) ({received}))",
        strays=f"topk by (__name__) (1, {series} unless on ({labels}) up)",
    )


def _comes_with_an_event(name: str) -> bool:
    entry = CATALOGUE.find(name)
    return entry is not None and entry.metric.present is Presence.AFTER_FIRST_EVENT


@lru_cache(maxsize=1)
def series_of_agents(settings: RuleSettings) -> frozenset[str]:
    """Return the names of the agent series that the rules of *settings* select, directly or through recording rules."""
    rules = rule_set(settings)
    queries = [rule.expr for rule in rules.recording] + [rule.expr for rule in rules.alerts]
    names = {name for query in queries for name in resolve(query).metrics}
    found = ((name, CATALOGUE.find(name)) for name in names)
    return frozenset(name for name, entry in found if entry is not None and entry.metric.exporter & Role.AGENT)


@lru_cache(maxsize=1)
def written_rules(settings: RuleSettings) -> frozenset[tuple[str, str]]:
    """Return the name and normalised expression of each rule of *settings*, for comparison with the loaded rules."""
    groups = rule_files(settings)[NOMAD_FILE]["groups"]
    rules = (rule for group in groups for rule in group["rules"])
    return frozenset((rule.get("record") or rule["alert"], canonical(rule["expr"])) for rule in rules)


def pages_of(settings: RuleSettings) -> tuple[dict[str, str], ...]:
    """Return the labels of one critical alert of each region of *settings*, as Alertmanager sees them."""
    return tuple(
        {"alertname": "NomadQuorumLost", "severity": Severity.CRITICAL.value}
        | {
            name: value
            for name, value in (
                (label(settings, "cluster"), region.cluster or settings.cluster),
                (label(settings, "region"), region.name),
            )
            if name
        }
        | dict(settings.alert_labels)
        for region in settings.regions
    )


def shortest_window_seconds(settings: RuleSettings) -> float:
    """Return the shortest range window of the rules, whether configured or derived from the scrape interval."""
    windows = settings.windows
    of_scrapes = WINDOW_SCRAPES * settings.times.scrape_interval_seconds
    return min(of_scrapes, windows.mean_seconds, windows.recent_seconds, windows.events_seconds)
