"""Describes how an existing Prometheus scrapes a cluster's agents, as outrider.yaml settings; pure.

Targets are matched to agents by address, or by name if Prometheus uses DNS names.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from urllib.parse import urlsplit

from compose.inspection.check.facts import ScrapeTarget
from compose.install.configure.found import ConfigureError, FoundCluster, FoundRegion, Scraping, Server
from telemetry.scrape.description import Region
from telemetry.scrape.lookup import escape_regex

_CLUSTER_LABELS = ("cluster", "nomad_cluster", "cluster_name", "env", "environment", "stage")
_REGION_LABELS = ("region", "nomad_region")
_ROLE_LABELS = ("role", "nomad_role", "tier", "type", "component")
_METRICS = "/v1/metrics"


@dataclass(frozen=True, slots=True)
class _Agent:
    """A target of the cluster. *server* is None for an agent that is only a client."""

    target: ScrapeTarget
    region: str
    server: Server | None

    def label(self, name: str) -> str:
        return self.target.labels.get(name, "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Fleet:
    """What is known about a cluster that may be one of several, whose agents can have the same names."""

    name: str
    own: Sequence[Region] = ()
    """Its regions in outrider.yaml."""
    others: Mapping[str, Sequence[Region]] = field(default_factory=dict)
    """The regions of the other clusters in outrider.yaml."""


def scraping_of(cluster: FoundCluster, targets: Sequence[ScrapeTarget], fleet: Fleet | None = None) -> Scraping | None:
    """Return how *targets* label the agents of *cluster*; None if no target is one of its agents.

    Raises ConfigureError if no label distinguishes the regions, or this cluster from another. All clusters of a *fleet*
    share their labels and selectors, so the result fits them all.
    """
    nomads = [target for target in targets if target.is_agent or urlsplit(target.url).path.endswith(_METRICS)]
    nomads = [each for each in nomads if not any(each.labels.get(name) in cluster.denied for name in _REGION_LABELS)]
    agents = [agent for target in nomads if (agent := _agent(target, cluster)) is not None]
    if fleet is not None:
        agents = _without_namesakes(agents, cluster, fleet)
        _require_all_or_none(fleet, nomads, is_scraped=bool(agents))
    if not agents:
        return None
    ours = [agent.target for agent in agents]
    others = [target for target in nomads if target not in ours and target.health == "up"]
    cluster_label = _cluster_label(agents, others)
    neighbours = _neighbours(fleet, nomads, cluster_label) if fleet else []
    region_label = _region_label([*agents, *(agent for agent in neighbours if agent.server)])
    everyone = sorted([*agents, *neighbours], key=lambda agent: agent.label(cluster_label))
    labels = {"cluster": cluster_label, "region": region_label}
    return Scraping(
        jobs=_jobs(everyone),
        cluster=agents[0].label(cluster_label),
        labels={name: label for name, label in labels.items() if label != name},
        selectors=_selectors(everyone),
        interval_seconds=max(agent.target.interval_seconds for agent in everyone),
        names={agent.server.address: _named(agent.server, agent.target) for agent in agents if agent.server},
    )


def selector(name: str, values: Iterable[str]) -> str:
    """Return the matcher of a label that has one of *values*."""
    found = list(dict.fromkeys(values))
    if len(found) == 1:
        return f"{name}={json.dumps(found[0], ensure_ascii=False)}"
    return f"{name}=~{json.dumps('|'.join(escape_regex(value) for value in found), ensure_ascii=False)}"


def _without_namesakes(agents: Sequence[_Agent], cluster: FoundCluster, fleet: Fleet) -> list[_Agent]:
    """Return *agents* without the targets of other clusters, which only share a name or a host with an agent."""
    addresses = {server.address for server in cluster.servers} | _addresses(fleet.own)
    for label in _CLUSTER_LABELS:
        # The labels of a server that is known by its address outweigh the name that the operator gave.
        values = {agent.label(label) for agent in agents if agent.target.address in addresses} or {fleet.name}
        labelled = [agent for agent in agents if agent.label(label) in values]
        if "" not in values and 0 < len(labelled) < len(agents):
            return labelled
    hosts = {host for region in cluster.regions for host in region.clients.values()}
    own = []
    for agent in agents:
        if any(_belongs_to(agent.target, name, regions) for name, regions in fleet.others.items()):
            continue
        host = urlsplit(f"//{agent.target.address}").hostname or ""
        is_elsewhere = _is_ip(host) and host not in hosts and agent.target.address not in addresses
        if not is_elsewhere or _belongs_to(agent.target, fleet.name, fleet.own):
            own.append(agent)
    return own


def _is_ip(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _addresses(regions: Sequence[Region]) -> set[str]:
    return {server.address for region in regions for server in region.servers}


def _belongs_to(target: ScrapeTarget, cluster: str, regions: Sequence[Region]) -> bool:
    """Return whether *target* is a listed server of *cluster*, or its most specific label names that cluster."""
    named = next((target.labels[label] for label in _CLUSTER_LABELS if label in target.labels), "")
    return named == cluster or target.address in _addresses(regions)


def _require_all_or_none(fleet: Fleet, targets: Sequence[ScrapeTarget], *, is_scraped: bool) -> None:
    """Raise ConfigureError if the operator scrapes only some clusters, because a file has one way to find targets."""
    for name, regions in fleet.others.items():
        if is_scraped == any(_belongs_to(target, name, regions) for target in targets):
            continue
        scraped, missing = (fleet.name, name) if is_scraped else (name, fleet.name)
        raise ConfigureError(
            f"your own Prometheus jobs scrape cluster {scraped}, but not cluster {missing}. The clusters of one file"
            f" must be scraped in the same way. Add the agents of {missing} to your scrape jobs, with a label that names"
            f" the cluster. Or give {fleet.name} its own file with -f"
        )


def _neighbours(fleet: Fleet, targets: Sequence[ScrapeTarget], label: str) -> list[_Agent]:
    """Return the agents of the other clusters. Raises ConfigureError unless *label* has the name of each cluster."""
    agents = []
    for name, regions in fleet.others.items():
        labelled = [target for target in targets if target.labels.get(label) == name]
        if not labelled:
            raise ConfigureError(
                f"no label of your Prometheus targets names both cluster {name} and cluster {fleet.name}; give the"
                f" targets of each cluster the label `{label or 'cluster'}`, with that name as its value"
            )
        agents += [_listed_agent(target, regions) for target in labelled]
    return agents


def _listed_agent(target: ScrapeTarget, regions: Sequence[Region]) -> _Agent:
    """Return *target* as one of the servers of *regions*, or else as a client of an unknown region."""
    labelled = {target.labels.get(label) for label in _REGION_LABELS}
    for region in [region for region in regions if region.name in labelled] or regions:
        for server in region.servers:
            if target.address == server.address or target.labels.get("instance") in {server.name, server.address}:
                return _Agent(target, region.name, Server(name=server.name, address=server.address, datacenter=""))
    return _Agent(target, "", None)


def _agent(target: ScrapeTarget, cluster: FoundCluster) -> _Agent | None:
    where, instance = urlsplit(f"//{target.address}"), target.labels.get("instance", "")
    host = where.hostname or instance
    names = {instance, host, host.partition(".")[0]}
    labelled = {target.labels.get(label) for label in _REGION_LABELS}
    regions = sorted(cluster.regions, key=lambda region: region.name not in labelled)
    servers = [(region.name, server) for region in regions for server in region.servers]
    # Addresses and the labelled region come first, because the agents of two regions can have the same name.
    for region_name, server in servers:
        if where.netloc == server.address:
            return _Agent(target, region_name, server)
    for region_name, server in servers:
        if server.name in names:
            return _Agent(target, region_name, server)
    return next(
        (_Agent(target, region.name, None) for region in regions if _is_client(region, host, names)),
        None,
    )


def _is_client(region: FoundRegion, host: str, names: set[str]) -> bool:
    return host in region.clients.values() or not names.isdisjoint(region.clients)


def _named(server: Server, target: ScrapeTarget) -> tuple[str, str]:
    """Return the name and address of *server*, chosen so that one of them equals the target's `instance` label."""
    address, instance = target.address or server.address, target.labels.get("instance", "")
    return (server.name if instance in {"", server.name, address} else instance), address


def _cluster_label(agents: Sequence[_Agent], others: Sequence[ScrapeTarget]) -> str:
    """Return a label whose value all *agents* share and no target in *others* has; empty if none is needed."""
    for label in _CLUSTER_LABELS:
        values = {agent.label(label) for agent in agents}
        if len(values) == 1 and "" not in values and not any(other.labels.get(label) in values for other in others):
            return label
    same_job = [other for other in others if other.labels.get("job") in _jobs(agents)]
    if same_job:
        raise ConfigureError(
            f"the Prometheus job {same_job[0].labels.get('job')!r} scrapes {same_job[0].shown}, which is not an agent"
            " of this cluster. Outrider needs a label to tell your clusters apart. Add a"
            " `cluster` label to the targets of each cluster"
        )
    return ""


def _region_label(agents: Sequence[_Agent]) -> str:
    """Return the label whose value is the region of each agent; empty when there is one region and no such label."""
    for label in _REGION_LABELS:
        if all(agent.label(label) == agent.region for agent in agents):
            return label
    regions = sorted({agent.region for agent in agents})
    if len(regions) > 1:
        raise ConfigureError(
            f"the Prometheus job {_jobs(agents)[0]!r} scrapes several Nomad regions ({', '.join(regions)}), but no"
            " target label identifies the region. Add a `region` label to each target"
        )
    return ""


def _jobs(agents: Iterable[_Agent]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(agent.label("job") for agent in agents))


def _selectors(agents: Sequence[_Agent]) -> dict[str, str]:
    """Return the selectors for servers and clients; empty if the `role` label already matches our rules."""
    servers = [agent for agent in agents if agent.server is not None]
    clients = [agent for agent in agents if agent.server is None]
    roles = {agent.label("role") for agent in servers}, {agent.label("role") for agent in clients}
    if roles[0] <= {"server"} and roles[1] <= {"client"}:
        return {}
    # Prometheus may have no targets for one role yet. Then assume that it uses the other role's scrape jobs.
    jobs = {"servers": _jobs(servers or clients), "clients": _jobs(clients or servers)}
    chosen = {name: selector("job", found) for name, found in jobs.items()}
    if set(jobs["servers"]).isdisjoint(jobs["clients"]):
        return chosen
    for label, of_servers, of_clients in _distinguishing_labels(servers, clients):
        return {
            "servers": f"{chosen['servers']}, {selector(label, [of_servers])}",
            "clients": f"{chosen['clients']}, {selector(label, [of_clients])}",
        }
    return chosen


def _distinguishing_labels(servers: Sequence[_Agent], clients: Sequence[_Agent]) -> Iterator[tuple[str, str, str]]:
    """Yield each label that has one value on all servers and another on all clients, with both values."""
    for label in _ROLE_LABELS:
        of_servers, of_clients = ({agent.label(label) for agent in agents} for agents in (servers, clients))
        if len(of_servers) == len(of_clients) == 1 and of_servers != of_clients:
            yield label, of_servers.pop(), of_clients.pop()
