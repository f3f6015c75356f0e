"""Finds the quiet hours in an operator's routes, and the alert names that they share with ours; pure."""

from collections.abc import Collection, Iterator, Mapping
from copy import deepcopy
from typing import Any

import yaml

from alert_rules.choices.settings import PREFIX, RuleSettings, Severity
from alert_rules.notifications.routes import label
from alert_rules.queries.matchers import equal
from compose.alertmanager_api.conditions import conditions_of
from compose.settings.yaml_lists import items_at, node_at, node_of, text_at
from compose.settings.yaml_loader import value_of

_TIMES = ("mute_time_intervals", "active_time_intervals")
_WARNING = Severity.WARNING.value


def with_quiet_hours(ours: dict[str, Any], root: yaml.Node | None, settings: RuleSettings) -> dict[str, Any]:
    """Return our route with the operator's quiet hours applied to warnings. Pages are never held back.

    The quiet hours come from the routes below *root* that send warnings to the same receiver.
    """
    wanted = {each.name: each for each in conditions_of(node_of(ours))}
    if "severity" not in wanted or not wanted["severity"].holds(_WARNING):
        return ours
    teams = (
        team for each in settings.receivers for team in each.teams if "team" in wanted and wanted["team"].holds(team)
    )
    usual = {"team": next(teams, ""), **settings.alert_labels, "alertname": "Nomad", "severity": _WARNING}
    quiet, children = [], ours.get("routes", ())
    for region in settings.regions:
        names = {"cluster": region.cluster or settings.cluster, "region": region.name}
        place = {label(settings, name): value for name, value in names.items() if label(settings, name)}
        found = [times for receiver, times in _ends(root, usual | place, "") if receiver == ours["receiver"]]
        scope = [equal(*pair) for pair in place.items()] if len(settings.regions) > 1 else []
        for number, times in enumerate(found if all(found) else (), start=1):
            both = {key: listed for key in _TIMES if (listed := [*ours.get(key, ()), *times.get(key, ())])}
            # A child route does not inherit time intervals.
            below = [deepcopy(each | both) for each in children]
            matchers = [equal("severity", _WARNING), *scope]
            quiet.append({"matchers": matchers, **both, "continue": number < len(found), "routes": below})
    return ours | {"routes": [*quiet, *children]} if quiet else ours


def named_alerts(route: yaml.Node | None, names: Collection[str]) -> set[str]:
    """Return the alert *names* that an operator's route below *route* matches literally."""
    found: set[str] = set()
    for child in _children(route):
        asked = (each.value for each in conditions_of(child) if each.name == "alertname" and each.sign[0] == "=")
        found |= {name.strip("^()$") for text in asked for name in text.split("|")} | named_alerts(child, names)
    return found & set(names)


def _children(route: yaml.Node | None) -> list[yaml.Node]:
    return [each for each in items_at(route, "routes") if not text_at(each, "receiver").startswith(PREFIX)]


def _ends(route: yaml.Node | None, labels: Mapping[str, str], outer: str) -> Iterator[tuple[str, dict[str, list[str]]]]:
    """Yield the receiver and time intervals of each route that finally handles an alert with *labels*."""
    receiver, is_taken = text_at(route, "receiver") or outer, False
    for child in _children(route):
        if all(each.holds(labels.get(each.name, "")) for each in conditions_of(child)):
            is_taken = True
            yield from _ends(child, labels, receiver)
            if (passes_on := node_at(child, "continue")) is None or value_of(passes_on) is not True:
                break
    if not is_taken:
        yield receiver, {key: names for key in _TIMES if (names := list(map(text_at, items_at(route, key))))}
