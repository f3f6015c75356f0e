"""How the loaded configuration of an Alertmanager groups and inhibits an alert; pure.

Source: Alertmanager's dispatch/route.go and inhibit/inhibit.go.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache, lru_cache
from typing import Any, NamedTuple

from alert_rules.queries.dialect import ABOUT
from compose.alertmanager_api.conditions import Condition
from compose.alertmanager_api.notified import conditions_of_section, routing_of
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.scrape.duration import parse_duration

Fingerprint = frozenset[tuple[str, str]]
"""Alertmanager tells alerts apart by all their labels."""

_DEFAULTS = {"receiver": "", "group_by": (), "group_wait": "30s", "group_interval": "5m", "repeat_interval": "4h"}
_ALL_LABELS = "..."
_CACHED_ALERTS = 50_000


def fingerprint_of(labels: Mapping[str, str]) -> Fingerprint:
    """Return the identity of an alert in Alertmanager."""
    return frozenset(labels.items())


class AlertGroup(NamedTuple):
    """The alerts that one receiver gets in one message. *route* has the route's place on each level of the tree."""

    route: tuple[int, ...]
    receiver: str
    labels: Fingerprint
    wait_seconds: float
    interval_seconds: float
    repeat_seconds: float

    @property
    def turn_seconds(self) -> float:
        """The longest time from a change to its notification."""
        return max(self.wait_seconds, self.interval_seconds)

    @property
    def takes_foreign_alerts(self) -> bool:
        """Whether the alerts of other programs can join it."""
        return not any(name in {"alertname", ABOUT} for name, _ in self.labels)

    @property
    def is_about_one_job(self) -> bool:
        """Whether no alert about another job can join it."""
        return any(name == "exported_job" for name, _ in self.labels)


class _Route(NamedTuple):
    conditions: tuple[Condition, ...]
    options: Mapping[str, Any]
    seconds: tuple[float, ...]
    passes_on: bool
    children: tuple[_Route, ...]


class _Inhibition(NamedTuple):
    source: tuple[Condition, ...]
    target: tuple[Condition, ...]
    equal: tuple[str, ...]


class Grouping:
    """The routes and inhibit rules of one configuration. Thread-safe."""

    def __init__(self, config: Mapping[str, Any], *, is_known: bool = True) -> None:
        self.is_known = is_known
        """If not, it has Alertmanager's default times, and one group for all alerts."""
        self._notifying = frozenset(routing_of(config).notifying)
        self._root = _route_of(config["route"], _DEFAULTS)
        self._inhibitions = [_inhibition_of(rule) for rule in config.get("inhibit_rules") or ()]
        self.groups_of = lru_cache(_CACHED_ALERTS)(self._groups_of)
        """Returns the groups of an alert that notify somebody."""
        self.inhibitions_of = lru_cache(_CACHED_ALERTS)(self._inhibitions_with_target)
        """Returns the rules of which an alert is a target."""

    def _groups_of(self, alert: Fingerprint) -> tuple[AlertGroup, ...]:
        groups = _groups_below(self._root, (), dict(alert))
        return tuple(group for group in groups if group.receiver in self._notifying or not self.is_known)

    def _inhibitions_with_target(self, alert: Fingerprint) -> list[_Inhibition]:
        labels = dict(alert)
        return [rule for rule in self._inhibitions if _all_hold(rule.target, labels)]


class Inhibited:
    """Which alerts the *firing* ones inhibit. Alertmanager says that only of an alert that fires."""

    def __init__(self, grouping: Grouping, firing: Sequence[Mapping[str, str]]) -> None:
        self._grouping = grouping
        self._firing = firing
        self._sources = cache(self._sources_of)

    def has(self, labels: Mapping[str, str]) -> bool:
        """Return whether an alert with *labels* is inhibited. Two alerts that both match both sides spare each other."""
        for rule in self._grouping.inhibitions_of(fingerprint_of(labels)):
            sources = self._sources(rule).get(_equal_values(rule, labels), ())
            is_source_too = bool(sources) and _all_hold(rule.source, labels)
            if any(not (is_source_too and _all_hold(rule.target, source)) for source in sources):
                return True
        return False

    def _sources_of(self, rule: _Inhibition) -> Mapping[tuple[str, ...], list[Mapping[str, str]]]:
        sources = defaultdict(list)
        for labels in self._firing:
            if _all_hold(rule.source, labels):
                sources[_equal_values(rule, labels)].append(labels)
        return sources


@lru_cache(maxsize=8)
def grouping_in(text: str) -> Grouping:
    """Return the grouping of the configuration *text*. It is not `is_known` if that cannot be read."""
    try:
        return Grouping(load_values(text))
    except KeyError, TypeError, AttributeError, ValueError, YamlError:
        return Grouping({"route": {}}, is_known=False)


def _route_of(section: Mapping[str, Any], inherited: Mapping[str, Any]) -> _Route:
    options = {name: section.get(name, value) for name, value in inherited.items()}
    return _Route(
        conditions=tuple(conditions_of_section(section)),
        options=options,
        seconds=tuple(parse_duration(options[name]) for name in ("group_wait", "group_interval", "repeat_interval")),
        passes_on=bool(section.get("continue")),
        children=tuple(_route_of(child, options) for child in section.get("routes") or ()),
    )


def _inhibition_of(section: Mapping[str, Any]) -> _Inhibition:
    return _Inhibition(
        source=tuple(conditions_of_section(section, "source_")),
        target=tuple(conditions_of_section(section, "target_")),
        equal=tuple(section.get("equal") or ()),
    )


def _groups_below(route: _Route, place: tuple[int, ...], labels: Mapping[str, str]) -> Iterator[AlertGroup]:
    is_taken = False
    for number, child in enumerate(route.children):
        if _all_hold(child.conditions, labels):
            is_taken = True
            yield from _groups_below(child, (*place, number), labels)
            if not child.passes_on:
                break
    if not is_taken:
        names = route.options["group_by"] or ()
        shared = {name: value for name, value in labels.items() if name in names or _ALL_LABELS in names}
        yield AlertGroup(place, str(route.options["receiver"]), fingerprint_of(shared), *route.seconds)


def _equal_values(rule: _Inhibition, labels: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(labels.get(name, "") for name in rule.equal)


def _all_hold(conditions: Iterable[Condition], labels: Mapping[str, str]) -> bool:
    return all(condition.holds(labels.get(condition.name, "")) for condition in conditions)
