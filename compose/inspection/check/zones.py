"""Checks that the targets' `datacenter` label distinguishes Nomad's datacenters."""

from collections import Counter
from collections.abc import Iterator

from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import Facts, PrometheusFacts
from compose.inspection.check.targets import answering, target_of
from telemetry.shared.finding import Weight


def _merged_zones(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Yield each value of the label that covers several of Nomad's datacenters. Other or finer names are fine."""
    covered: dict[tuple[str, str], set[str]] = {}
    unlabelled = []
    for agent in facts.agents:
        target = target_of(agent, prometheus, facts)
        label = target.labels.get("datacenter") if target is not None else None
        if label and (zone := agent.config.get("Datacenter")):
            covered.setdefault((agent.region, label), set()).add(zone)
        elif target is not None and not label:
            unlabelled.append(agent)
    labelled = Counter(region for region, _ in covered)
    if names := [agent.name for agent in unlabelled if labelled[agent.region] > 1]:
        seen = f"the region has several zones, but these targets have no label datacenter: {some(sorted(names))}"
        yield Seen(Weight.WARNING, prometheus.url, seen, "While `serve` is down, NomadZoneDown needs that label.")
    for (region, label), zones in sorted(covered.items()):
        if len(zones) > 1:
            seen = f'the targets with datacenter="{label}" are in several Nomad datacenters: {some(sorted(zones))}'
            yield Seen(Weight.WARNING, f"{prometheus.url}, region {region}", seen)


ZONE_CHECKS = (
    Check(
        name="zone-labels",
        what="Targets in different Nomad datacenters should have different `datacenter` labels.",
        why="NomadZoneDown uses the `datacenter` label to tell zones apart. If two datacenters have the same"
        " label value and only one datacenter fails, NomadZoneDown does not fire.",
        remedy=(
            'With Consul discovery, add `tags = ["datacenter=ZONE"]` to the `consul` block of each Nomad agent. '
            "If outrider.yaml lists the agents, correct each agent's `datacenter` setting, or run `outrider configure`."
        ),
        subjects=answering,
        look=_merged_zones,
    ),
)
