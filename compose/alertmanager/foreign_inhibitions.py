"""Finds the inhibition rules of an operator's own Alertmanager that would silence our alerts.

For Alertmanager, a label under `equal` is equal if both alerts lack it. So a rule meant for one machine, with
`equal: [instance]`, also lets any critical alert without `instance` silence every warning about a cluster as a whole.
Source: prometheus/alertmanager issues 507 and 1727; tried on 0.25 and 0.33.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from alert_rules.alertmanager.fragment import MARK_LABEL
from compose.alertmanager.conditions import Condition, conditions_of
from compose.settings.yaml_lists import items_at
from compose.settings.yaml_loader import load_nodes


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


def findings(text: str, ours: Iterable[OurAlert], places: Collection[str]) -> Iterator[Finding]:
    """Yield what stands under `inhibit_rules` of *text*, a valid alertmanager.yml, and can silence any of *ours*.

    *places* are the labels of cluster and region. Many alerts share them, so they do not count under `equal`.
    """
    alerts = tuple(ours)
    top = load_nodes(text)
    for rule in items_at(top, "inhibit_rules"):
        sources, targets = (tuple(conditions_of(rule, side)) for side in ("source_", "target_"))
        equal = [str(item.value) for item in items_at(rule, "equal") if item.value not in places]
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


def _lacked(alert: OurAlert, equal: list[str], conditions: tuple[Condition, ...]) -> str | None:
    """Return the label that *alert* lacks, so that the rule applies; "" without `equal`; None if it does not apply."""
    lacked = [name for name in equal if name not in alert.surely]
    if equal and not lacked:
        return None
    if any(condition.name in lacked and not condition.holds("") for condition in conditions):
        return None
    return lacked[0] if lacked else ""


def _can_hold(condition: Condition, alert: OurAlert) -> bool:
    if condition.name in alert.labels:
        return condition.holds(alert.labels[condition.name])
    return condition.name in alert.surely or condition.holds("")
