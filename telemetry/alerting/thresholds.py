"""The settings of the alerts that `outrider serve` decides. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from telemetry.alerting.definition import AlertDefinition

INFO = "info"
"""The severity that notifies nobody."""
JobRules = tuple[tuple[tuple[str, str], float], ...]
"""The thresholds that one job has for itself, by alert and setting. Later ones override earlier ones."""


@dataclass(frozen=True, slots=True)
class Thresholds:
    """What outrider.yaml sets under `rules`, by alert and setting. `enabled` and `critical` are 0 or 1."""

    chosen: Mapping[tuple[str, str], float] = field(default_factory=dict)
    private: frozenset[tuple[str, bool]] = frozenset()
    """The teams whose receivers show an incident's list of jobs: with True for pages, and with False for warnings."""
    has_second_opinion: bool = True
    """Whether a Prometheus pages if nothing answers. It can tell an outage from a firewall in front of `serve`."""

    def with_rules(self, rules: JobRules) -> Thresholds:
        """Return the thresholds of a job with these *rules*."""
        return replace(self, chosen={**self.chosen, **dict(rules)}) if rules else self

    def for_seconds(self, alert: AlertDefinition) -> float:
        """Return the `for` of *alert*."""
        return self.chosen.get((alert.name, "for"), alert.for_seconds)

    def number(self, alert: AlertDefinition, name: str) -> float:
        """Return a threshold of *alert*."""
        return self.chosen.get((alert.name, name), alert.numbers[name])

    def steady(self, alert: AlertDefinition) -> float:
        """Return how long a flapping subject must be good, or 0 if *alert* knows no flapping."""
        return self.number(alert, "steady") if "steady" in alert.numbers else 0.0

    def is_enabled(self, alert: AlertDefinition) -> bool:
        """Return whether *alert* is enabled in the rules."""
        return bool(self.chosen.get((alert.name, "enabled"), True))

    def is_private(self, alert: AlertDefinition, owner: tuple[str, str, str]) -> bool:
        """Return whether a record must not list the other jobs of its incident, because its team would see them."""
        return (owner[0], self.is_page(alert, owner[1])) in self.private

    def is_page(self, alert: AlertDefinition, severity: str = "") -> bool:
        """Return whether *alert* is critical. *severity* is the choice of a job's owner."""
        return (
            severity == "critical" if severity else bool(self.chosen.get((alert.name, "critical"), alert.is_critical))
        )
