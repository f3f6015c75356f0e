"""Keeps the routes of a renamed cluster while an open alert carries its former name; pure.

Alertmanager knows a notified group by its route's matchers and its receiver's name. So both stay as they are.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from alert_rules.choices.settings import NOBODY, PREFIX
from alert_rules.notifications.routes import label
from compose.alertmanager_api.conditions import conditions_in
from compose.install.builder.records import Record, records_of_same_servers
from compose.settings.file import Settings
from compose.settings.yaml_loader import load_values

OpenAlerts = Callable[[], Sequence[Mapping[str, str]] | None]
"""Returns the labels of the alerts in Alertmanager, or None if they are unknown."""


@dataclass(frozen=True, slots=True)
class FormerName:
    """A name that a cluster had, and its top-level routes."""

    record: Record
    routes: list[dict[str, Any]]


def former_names(settings: Settings, text: str, open_alerts: OpenAlerts = lambda: None) -> list[FormerName]:
    """Return the names whose routes must stay in *text*, a valid alertmanager.yml.

    The merge that renames a cluster always keeps them, because `serve` may not have read the new name yet.
    """
    cluster_label = label(settings.rules, "cluster")
    records = [each for each in records_of_same_servers(settings, text) if each.cluster not in settings.rules.clusters]
    alerts = open_alerts() if any(record.is_former for record in records) else None
    if alerts is not None:
        in_use = {labels.get(cluster_label) for labels in alerts}
        records = [record for record in records if not record.is_former or record.cluster in in_use]
    names = []
    for record in records:
        ours = (route for route in _top_routes(text) if route.get("receiver") == record.prefix + NOBODY)
        if routes := [route for route in ours if _is_for(route, cluster_label, record.cluster)]:
            names.append(FormerName(replace(record, is_former=True), routes))
    return names


def with_former_names(
    parts: Mapping[str, Any], names: Sequence[FormerName], settings: Settings, text: str
) -> dict[str, Any]:
    """Return *parts* with the routes of *names*, and with the receivers and mute times in *text* that those need."""
    if not names:
        return dict(parts)
    rules = settings.rules
    routes = [route for route in _top_routes(text) if any(route in name.routes for name in names)]
    # A route that also takes a present cluster must not overrule the new settings.
    shared = [each for each in routes if any(_is_for(each, label(rules, "cluster"), name) for name in rules.clusters)]
    first = [route for route in routes if route not in shared]
    extended = {**parts, "routes": [*first, *parts.get("routes", ()), *shared]}
    needed = {name for route in routes for name in _names_in(route) if name.startswith(PREFIX)}
    config = load_values(text)
    for section in ("receivers", "time_intervals"):
        entries = parts.get(section, [])
        missing = needed - {entry["name"] for entry in entries}
        extended[section] = [*(entry for entry in config.get(section) or () if entry.get("name") in missing), *entries]
    return extended


def _top_routes(text: str) -> list[dict[str, Any]]:
    return list(load_values(text)["route"].get("routes") or ())


def _is_for(route: Mapping[str, Any], cluster_label: str, cluster: str) -> bool:
    conditions = (condition for matcher in route.get("matchers", ()) for condition in conditions_in(matcher))
    return any(condition.name == cluster_label and condition.holds(cluster) for condition in conditions)


def _names_in(route: Mapping[str, Any]) -> Iterator[str]:
    yield str(route.get("receiver", ""))
    yield from map(str, route.get("mute_time_intervals") or ())
    for child in route.get("routes") or ():
        yield from _names_in(child)
