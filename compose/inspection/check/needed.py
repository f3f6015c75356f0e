"""What rules and dashboards need of agents and of Prometheus, read out of them."""

from dataclasses import dataclass
from functools import lru_cache

from alert_rules.alertmanager.routes import label
from alert_rules.choices.settings import RuleSettings, Severity
from alert_rules.model.budget import WINDOW_SCRAPES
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
    """Return the names of all rules of *settings*, recording rules by the series they write."""
    rules = rule_set(settings)
    return frozenset([rule.record.name for rule in rules.recording] + [rule.alert for rule in rules.alerts])


@dataclass(frozen=True, slots=True)
class SeriesQueries:
    """What Prometheus is asked about the series that rules need.

    *received* counts for each name the targets that are up and whose series the rules can join with `up`; *strays*
    gives for each name one series that belongs to no target.
    """

    received: str
    strays: str


def series_queries(settings: RuleSettings) -> SeriesQueries:
    """Return what to ask about the series of agents that the rules of *settings* select."""
    dialect = settings.dialect
    labels = ", ".join(dialect.grouping((CLUSTER, REGION, INSTANCE)))
    # What comes with an event alone has many series, and that it is lacking says nothing.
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
    """Return the names of the series of agents that the rules of *settings* select, directly or by way of others."""
    rules = rule_set(settings)
    queries = [rule.expr for rule in rules.recording] + [rule.expr for rule in rules.alerts]
    names = {name for query in queries for name in resolve(query).metrics}
    found = ((name, CATALOGUE.find(name)) for name in names)
    return frozenset(name for name, entry in found if entry is not None and entry.metric.exporter & Role.AGENT)


@lru_cache(maxsize=1)
def written_rules(settings: RuleSettings) -> frozenset[tuple[str, str]]:
    """Return name and expression of each rule that *settings* give, as Prometheus has them when they are loaded."""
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
    """Return the shortest time that rules look back over: a window of scrapes, or a chosen one."""
    windows = settings.windows
    of_scrapes = WINDOW_SCRAPES * settings.times.scrape_interval_seconds
    return min(of_scrapes, windows.mean_seconds, windows.recent_seconds, windows.events_seconds)
