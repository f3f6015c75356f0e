"""Decides how `outrider serve` watches Prometheus."""

from alert_rules.choices.settings import Choice
from alert_rules.model import budget
from alert_rules.queries.series import SERVERS_EXPECTED
from compose.serve.access.logins import in_this_process
from compose.settings.file import Settings
from telemetry.alerting.alerts import PROMETHEUS_UNAVAILABLE
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import watcher
from telemetry.watching.state.settings import PrometheusWatch


def prometheus_watch(settings: Settings, cluster: str, region: str) -> PrometheusWatch | None:
    """Return the watch of a region. Only the first region has one, because all regions share their Prometheus."""
    rules = settings.rules
    description = settings.description
    first = description.regions[0]
    is_first = (cluster, region) == (description.cluster_of(first), first.name)
    if not (is_first and rules.choices.get(PROMETHEUS_UNAVAILABLE.name, Choice()).enabled):
        return None
    series = SERVERS_EXPECTED.name
    fresh = format_duration(budget.visible_seconds(rules.times))
    query = f"max(present_over_time({series}[{fresh}])) or 0 * max(present_over_time({series}[1d]))"
    return PrometheusWatch(
        urls=tuple(watcher(address).url for address in description.prometheus_servers),
        login=in_this_process(settings.login, settings),
        query=rules.dialect.expression(query),
        scraped_seconds=budget.WINDOW_SCRAPES * rules.times.scrape_interval_seconds,
    )
