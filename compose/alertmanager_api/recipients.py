"""Who is notified for each region and severity, as `build` and `check` print it; pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from alert_rules.choices.settings import NOTIFYING, ExpectedRegion, RuleSettings, Severity
from alert_rules.notifications.fragment import prefix_of
from alert_rules.notifications.routes import place_labels
from compose.alertmanager_api.notified import ALERT, TEST_ALERT, Routing
from telemetry.shared.commands import Place


@dataclass(frozen=True, slots=True)
class Recipients:
    """The receivers of one region's alerts. Routes for teams and mute times are left out."""

    place: Place
    by_severity: Mapping[Severity, tuple[str, ...]]

    def __str__(self) -> str:
        parts = [f"{severity.value} to {', '.join(names) or 'NOBODY'}" for severity, names in self.by_severity.items()]
        return f"{self.place}: {'; '.join(parts)}"


def recipients_of(rules: RuleSettings, routing: Routing, external: Mapping[str, str]) -> list[Recipients]:
    """Return the receivers that *routing* notifies for each region. *external* are Prometheus's external labels."""
    found = []
    for region in rules.regions:
        by_severity = {}
        for severity in NOTIFYING:
            names = routing.notified(probe(rules, region, severity, external))
            by_severity[severity] = tuple(name.removeprefix(prefix_of(rules)) for name in names)
        found.append(Recipients(Place(cluster=region.cluster or rules.cluster, region=region.name), by_severity))
    return found


def probe(
    rules: RuleSettings, region: ExpectedRegion | None, severity: Severity, external: Mapping[str, str]
) -> dict[str, str]:
    """Return the labels of an alert about *region*, or about no region, as Alertmanager gets them."""
    labels = {**external, **rules.alert_labels, "alertname": _enabled_alert(rules), "severity": severity.value}
    if region is not None:
        labels |= place_labels(rules.label_names, region.cluster or rules.cluster, region.name)
    return labels


def _enabled_alert(rules: RuleSettings) -> str:
    """Return an alert that our routes match. They do not match a disabled alert."""
    choice = rules.choices.get(ALERT)
    return TEST_ALERT if choice is not None and choice.enabled is False else ALERT
