"""Finds alerts that cannot fire because the cluster's Nomad does not export the metrics that they need."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from alert_rules.alerts import SPECS
from alert_rules.alerts.regions import BETWEEN_REGIONS
from alert_rules.output.alerts_page import needed_nomad
from alert_rules.rule_set import rule_set
from compose.inspection.check.facts import Facts, RegionFacts
from telemetry.scrape.description import AgentRole
from telemetry.shared.nomad_version import ordered


@dataclass(frozen=True, slots=True)
class Silent:
    """Alerts that cannot fire in a region, and the missing requirement that they share."""

    region: str
    version: str
    alerts: tuple[str, ...]
    needs: str

    @property
    def text(self) -> str:
        """The note for the report."""
        return f"region {self.region}, Nomad {self.version}: {', '.join(self.alerts)} cannot fire without {self.needs}"


def silent_alerts(facts: Facts) -> Iterator[Silent]:
    """Yield the alerts that cannot fire, by region. One server with a recent enough version lets an alert work."""
    enabled = set(facts.rules)
    if facts.settings is not None:
        enabled.update(rule.alert for rule in rule_set(facts.settings).alerts if not rule.has_rule)
    for region in facts.regions:
        versions = [agent.version for agent in facts.servers_of(region.name) if not agent.is_outrider]
        version = max(versions, key=ordered, default="")
        if not version:
            continue
        is_helped = has_exporter(region, facts)
        lacking: dict[str, list[str]] = {}
        is_federated = any(
            each.stat("nomad", "known_regions") not in {"", "1"} for each in facts.servers_of(region.name)
        )
        for spec in SPECS:
            if spec in BETWEEN_REGIONS and not is_federated:
                continue
            if spec.alert in enabled and not spec.can_fire(version, has_exporter=is_helped):
                lacking.setdefault(needed_nomad(spec), []).append(spec.alert)
        for needs, alerts in lacking.items():
            yield Silent(region.name, version, tuple(alerts), needs)


def silent_as_json(silent: Sequence[Silent]) -> list[dict[str, str]]:
    """Return an object for each alert."""
    return [{"alert": alert, "region": each.region, "needs": each.needs} for each in silent for alert in each.alerts]


def has_exporter(region: RegionFacts, facts: Facts) -> bool:
    """Return whether a Prometheus scrapes an exporter of *region*. An exporter without a region label counts."""
    name = region.name.rpartition("/")[2]
    return any(
        target.labels.get("role") == AgentRole.EXPORTER.value
        and target.health == "up"
        and target.labels.get("region", name) == name
        for prometheus in facts.prometheus
        for target in prometheus.targets
    )
