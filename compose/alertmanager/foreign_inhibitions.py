"""Finds the inhibition rules of an operator's own Alertmanager that would silence our alerts.

For Alertmanager, a label under `equal` is equal if both alerts lack it. So a rule meant for one machine, with
`equal: [instance]`, also lets any critical alert without `instance` silence every warning about a cluster as a whole.
Source: prometheus/alertmanager issues 507 and 1727; tried on 0.25 and 0.33.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

import yaml

from alert_rules.alertmanager.fragment import MARK_LABEL
from compose.alertmanager.merge import node_at
from compose.settings.yaml_loader import load_nodes

_MATCHER = re.compile(r'\s*("?)([^"=!~,{}\s]+)\1\s*(=~|!~|!=|=)\s*(?:"((?:[^"\\]|\\.)*)"|([^",{}]*))\s*(?:,|\Z)')


@dataclass(frozen=True, slots=True)
class OurAlert:
    """One of our alerts: the labels with known values, and the names of all labels that it always has."""

    labels: Mapping[str, str]
    surely: frozenset[str]


@dataclass(frozen=True, slots=True)
class Finding:
    """A rule at *line* that can silence *alerts*, because they lack *label*; empty if the rule has no `equal`."""

    line: int
    alerts: tuple[str, ...]
    label: str


@dataclass(frozen=True, slots=True)
class _Condition:
    name: str
    sign: str
    value: str

    def holds(self, text: str) -> bool:
        try:
            is_met = re.fullmatch(self.value, text) is not None if "~" in self.sign else self.value == text
        except re.error:  # Go has expressions that Python has not
            return True
        return is_met != self.sign.startswith("!")


def findings(text: str, ours: Iterable[OurAlert], places: Collection[str]) -> Iterator[Finding]:
    """Yield what stands under `inhibit_rules` of *text*, a valid alertmanager.yml, and can silence any of *ours*.

    *places* are the labels of cluster and region. Many alerts share them, so they do not count under `equal`.
    """
    alerts = tuple(ours)
    top = load_nodes(text)
    for rule in _items(node_at(top, "inhibit_rules")):
        sources, targets = (tuple(_conditions(rule, side)) for side in ("source", "target"))
        equal = [str(item.value) for item in _items(node_at(rule, "equal")) if item.value not in places]
        if "alertname" in equal or any(condition.name == MARK_LABEL for condition in sources):
            continue
        silenced: dict[str, str] = {}
        for alert in alerts:
            label = _lacked(alert, equal, (*sources, *targets))
            if label is not None and all(_can_hold(condition, alert) for condition in targets):
                silenced[alert.labels["alertname"]] = label
        if silenced:
            # The finding names one label, and only if all these alerts lack one.
            label = "" if "" in silenced.values() else next(iter(silenced.values()))
            yield Finding(rule.start_mark.line + 1, tuple(sorted(silenced)), label)


def _lacked(alert: OurAlert, equal: list[str], conditions: tuple[_Condition, ...]) -> str | None:
    """Return the label that *alert* lacks, so that the rule applies; "" without `equal`; None if it does not apply."""
    lacked = [name for name in equal if name not in alert.surely]
    if equal and not lacked:
        return None
    if any(condition.name in lacked and not condition.holds("") for condition in conditions):
        return None
    return lacked[0] if lacked else ""


def _can_hold(condition: _Condition, alert: OurAlert) -> bool:
    if condition.name in alert.labels:
        return condition.holds(alert.labels[condition.name])
    return condition.name in alert.surely or condition.holds("")


def _conditions(rule: yaml.Node, side: str) -> Iterator[_Condition]:
    """Yield the conditions on one *side* of *rule*, which Alertmanager accepts in three notations."""
    for sign, name in (("=", f"{side}_match"), ("=~", f"{side}_match_re")):
        found = node_at(rule, name)
        for key, value in found.value if isinstance(found, yaml.MappingNode) else ():
            yield _Condition(str(key.value), sign, str(value.value))
    for item in _items(node_at(rule, f"{side}_matchers")):
        for _, name, sign, quoted, bare in _MATCHER.findall(
            str(item.value).strip().removeprefix("{").removesuffix("}")
        ):
            yield _Condition(name, sign, re.sub(r"\\(.)", r"\1", quoted) if quoted else bare.strip())


def _items(node: yaml.Node | None) -> list[yaml.Node]:
    return list(node.value) if isinstance(node, yaml.SequenceNode) else []
