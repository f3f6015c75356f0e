"""Finds the rules in an operator's Alertmanager configuration that would inhibit our alerts.

Alertmanager treats a label under `equal` as equal if it is missing from both alerts. So a rule meant for one machine,
with `equal: [instance]`, also lets any critical alert without `instance` inhibit every cluster-wide warning. Source:
prometheus/alertmanager issues 507 and 1727; tried on 0.25 and 0.33.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from alert_rules.choices.settings import NOTIFYING, RuleSettings
from alert_rules.notifications.fragment import MARK_LABEL
from alert_rules.rule_set import rule_set
from compose.alertmanager_api.conditions import Condition, conditions_of
from compose.settings.yaml_lists import items_at
from compose.settings.yaml_loader import load_nodes


@dataclass(frozen=True, slots=True)
class OurAlert:
    """One of our alerts: the labels with known values, and the names of all labels that it always has."""

    labels: Mapping[str, str]
    surely: frozenset[str]


@dataclass(frozen=True, slots=True)
class Finding:
    """A rule at *line* that can inhibit *alerts* because they have no *label* (empty if the rule has no `equal`)."""

    line: int
    alerts: tuple[str, ...]
    label: str
    sources: tuple[Condition, ...]
    """The matchers of the alerts that inhibit."""

    @property
    def effect(self) -> str:
        """The rule's possible effect and its reason, worded as the predicate of a sentence."""
        first, *others = self.alerts
        more = f" and {len(others)} more Outrider alerts" if others else ""
        if self.label:
            why = f"the rule's `equal` list also matches two alerts that both lack the label `{self.label}`"
        else:
            why = "the rule applies whenever any alert of the same cluster matches its source_matchers"
        return f"can inhibit {first}{more}: {why}"

    @property
    def matcher(self) -> str:
        """The target matcher that leaves our alerts out."""
        return f'{self.label}!=""' if self.label else 'alertname!~"Nomad.+|Outrider.+"'


def our_alerts(rules: RuleSettings) -> list[OurAlert]:
    """Return the alerts that notify somebody."""
    return [
        OurAlert(
            labels={"alertname": rule.alert, "severity": rule.severity.value, **rules.alert_labels, **rule.labels},
            surely=frozenset(rules.label_names.get(name, name) for name in rule.surely_labelled),
        )
        for rule in rule_set(rules).alerts
        if rule.severity in NOTIFYING
    ]


def findings(text: str, ours: Iterable[OurAlert], places: Collection[str]) -> Iterator[Finding]:
    """Yield the `inhibit_rules` in *text*, a valid alertmanager.yml, that can inhibit any of *ours*.

    *places* are the cluster and region labels. Many alerts share them, so they do not count under `equal`.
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
            # Name a label only if each of these alerts is inhibited because of a missing label.
            label = "" if "" in silenced.values() else next(iter(silenced.values()))
            yield Finding(rule.start_mark.line + 1, tuple(sorted(silenced)), label, sources)


def _lacked(alert: OurAlert, equal: list[str], conditions: tuple[Condition, ...]) -> str | None:
    """Return the first label in *equal* that *alert* may be missing, or "" if *equal* is empty.

    Alertmanager treats a label that both alerts are missing as equal, so an unrelated alert could inhibit ours. Return
    None if no label is missing, or if a matcher requires a missing label.
    """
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
