"""Derives the agents to check and the expected number of servers from outrider.yaml and Prometheus."""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from alert_rules.queries.dialect import CLUSTER, INSTANCE, REGION, ROLE, Dialect
from compose.inspection.check.facts import Configured, Expected, PrometheusFacts, ScrapeTarget
from compose.inspection.check.targets import agents_among, roles_of
from compose.settings.topology import read_text
from telemetry.catalogue.metric import Role
from telemetry.scrape.description import SERVER_AND_CLIENT, AgentRole, ClusterDescription, DiscoveryMode

_ROLES = {AgentRole.SERVER: Role.SERVER, AgentRole.CLIENT: Role.CLIENT}
"""Exporters are not agents, so they are not queried."""
_WORDS = {word.value: role for word, role in _ROLES.items()} | {SERVER_AND_CLIENT: Role.AGENT}
"""The role for each value of a target's `role` label."""
_ADDRESS = re.compile(r"(?:\[[\w:.%]+\]|(?<![\w.-])[\w.-]+):\d+")


def agents_of(
    description: ClusterDescription, file: Path, watchers: Sequence[PrometheusFacts], dialect: Dialect | None = None
) -> tuple[Configured, ...]:
    """Return the agents that *file* lists and, with service discovery, the agents that *watchers* discovered.

    *dialect* describes the targets' labels; None means our own labels.
    """
    listed = tuple(_listed(description, file))
    if description.discovery is DiscoveryMode.STATIC:
        return listed
    # Deduplicate by address: both Prometheus replicas discover each agent. A listed agent keeps its listed name.
    found = {each.address: each for each in _found(description, watchers, dialect or Dialect())} | {
        each.address: each for each in listed
    }
    return tuple(found.values())


def expected_of(description: ClusterDescription, file: Path) -> dict[str, Expected]:
    """Return for each region how many servers *file* expects."""
    lines = _lines_of_addresses(file)
    return {
        f"{region.cluster or description.cluster}/{region.name}": Expected(
            region.expected_servers,
            f"{file}:{lines.get(region.servers[0].address, 1)}" if region.servers else f"{file}, region {region.name}",
        )
        for region in description.regions
    }


def _listed(description: ClusterDescription, file: Path) -> Iterator[Configured]:
    lines = _lines_of_addresses(file)
    for region in description.regions:
        access, both = description.access_of(region), region.servers_and_clients
        for word, role in _ROLES.items():
            for target in region.scraped(word):
                yield Configured(
                    name=target.name,
                    address=target.address,
                    role=Role.AGENT if target in both else role,
                    place=f"{file}:{lines.get(target.address, 1)}",
                    region=f"{region.cluster or description.cluster}/{region.name}",
                    server_name=access.server_name_of(word.value, region.name),
                    cluster=description.cluster_of(region),
                    is_https=access.is_https,
                )


def _found(
    description: ClusterDescription, watchers: Sequence[PrometheusFacts], dialect: Dialect
) -> Iterator[Configured]:
    accesses = {description.cluster_of(each): description.access_of(each) for each in description.regions}
    for prometheus in watchers:
        for target in agents_among(prometheus, description.clusters, dialect):
            role = _WORDS.get(target.labels.get(ROLE, "")) or roles_of(target, dialect)
            cluster, region = (_label_value(target, name, dialect) for name in (CLUSTER, REGION))
            if role and cluster in accesses and (address := target.address):
                yield Configured(
                    name=target.labels.get(dialect.label(INSTANCE), address),
                    address=address,
                    role=role,
                    place=f"found by {prometheus.url}",
                    region=f"{cluster}/{region}",
                    server_name=accesses[cluster].server_name_of(_certified(role), region),
                    cluster=cluster,
                    is_https=accesses[cluster].is_https,
                )


def _label_value(target: ScrapeTarget, name: str, dialect: Dialect) -> str:
    """Return the cluster or region of *target*. If the dialect has no label for it, return the only possible value."""
    label = dialect.label(name)
    labels: Mapping[str, str] = target.labels if label else dialect.literals
    return labels.get(label or name, "")


def _certified(role: Role) -> str:
    """Return the role in an agent's certificate. An agent with both roles has a server certificate."""
    return AgentRole.SERVER.value if Role.SERVER in role else AgentRole.CLIENT.value


def _lines_of_addresses(file: Path) -> dict[str, int]:
    """Return the number of the first line that has each address."""
    found: dict[str, int] = {}
    for number, line in enumerate(read_text(file).splitlines(), start=1):
        if not line.startswith("#"):
            for address in _ADDRESS.findall(line):
                found.setdefault(address, number)
    return found


def regions_with_exporter(description: ClusterDescription) -> tuple[str, ...]:
    """Return the regions for which *description* lists an exporter, as CLUSTER/REGION."""
    return tuple(f"{each.cluster or description.cluster}/{each.name}" for each in description.regions if each.exporters)
