"""The monitored clusters as the operator configured them: regions, servers and clients.

Pure values. Other modules load them from a file or a live cluster.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import assert_never

from telemetry.scrape.access import Access
from telemetry.scrape.lookup import Lookup
from telemetry.shared.address import is_host_port
from telemetry.shared.commands import Place


class DiscoveryMode(Enum):
    """How Prometheus learns the targets; the value is the word used in outrider.yaml."""

    STATIC = "static"
    """Targets are listed in prometheus.yml."""
    FILE = "file"
    """Targets are listed in separate files, which Prometheus re-reads when they change."""
    HTTP = "http"
    """Prometheus fetches the targets, such as from `outrider discovery serve`."""
    DNS = "dns"
    CONSUL = "consul"
    NOMAD = "nomad"
    """Services that are registered with Nomad itself."""


class AgentRole(Enum):
    """What an agent does; the value is that of the target label `role`."""

    SERVER = "server"
    CLIENT = "client"
    EXPORTER = "exporter"
    """`outrider serve`, which is not a Nomad agent."""


SERVER_AND_CLIENT = "server-client"
"""The `role` of an agent that is both server and client. It is scraped once, in the servers' job."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """One agent as a scrape target.

    *name* becomes the label `instance`, so that alerts show "server-1" instead of an address. *address* is the
    host:port of the agent's HTTP API.
    """

    name: str
    address: str
    datacenter: str = ""
    """Empty for a target without the label `datacenter`."""
    has_all_regions: bool = False
    """Whether the target exports every region, as `outrider serve` does. URL parameters then select the region."""
    raft_id: str = field(default="", compare=False)
    """A server's ID, if the settings have it. Commands recognise a cluster by these IDs."""

    def __post_init__(self) -> None:
        if not self.name:
            raise ValueError("a target needs a name")
        if not is_host_port(self.address):
            raise ValueError(f"the address {self.address!r} of {self.name} is not host:port")


@dataclass(frozen=True, slots=True, kw_only=True)
class Region:
    """One Nomad region: the servers that form one Raft quorum, and their clients.

    These are the targets that the operator lists; *lookup* lets Prometheus discover more. An agent that is both server
    and client appears in both lists with the same address, and its server name is used.
    """

    name: str
    expected_servers: int
    servers: tuple[Target, ...]
    clients: tuple[Target, ...] = ()
    exporters: tuple[Target, ...] = ()
    lookup: Lookup | None = None
    cluster: str = ""
    """Empty means the description's default cluster."""
    access: Access | None = None
    """How the agents of its cluster are reached. None means as in the description."""
    token_file: str = ""
    """The cluster's own token for `outrider serve` and the commands."""

    def __post_init__(self) -> None:
        if self.expected_servers < 1:
            raise ValueError(
                f"region {self.name!r}: expected_servers is {self.expected_servers}, it must be at least 1"
            )
        names = Counter(target.name for target in (*self.servers, *self.scraped(AgentRole.CLIENT)))
        for name, times in names.items():
            if times > 1:
                raise ValueError(f"region {self.name!r}: the name {name!r} is listed twice")
        exporters = [target.name for target in self.exporters]
        if len(set(exporters)) != len(exporters):
            raise ValueError(f"region {self.name!r}: an exporter is listed twice in {exporters}")

    @property
    def quorum(self) -> int:
        """The majority of the expected servers. The region needs this many to have a leader."""
        return self.expected_servers // 2 + 1

    @property
    def has_own_credentials(self) -> bool:
        """Whether its cluster has a token or connection settings of its own."""
        return self.access is not None or bool(self.token_file)

    @property
    def has_exporter(self) -> bool:
        """Whether `outrider serve` or an exporter is listed, or can be discovered."""
        return bool(self.exporters) or (self.lookup is not None and self.lookup.finds(AgentRole.EXPORTER.value))

    @property
    def servers_and_clients(self) -> tuple[Target, ...]:
        """The agents that are server and client at once."""
        clients = {client.address for client in self.clients}
        return tuple(server for server in self.servers if server.address in clients)

    def scraped(self, role: AgentRole) -> tuple[Target, ...]:
        """Return the targets that the scrape job of *role* has: a server that is a client too is scraped as a server."""
        both = self.servers_and_clients if role is AgentRole.CLIENT else ()
        return tuple(target for target in self.targets(role) if target not in both)

    def targets(self, role: AgentRole) -> tuple[Target, ...]:
        """Return every agent that has *role*, in the order they were given."""
        match role:
            case AgentRole.SERVER:
                return self.servers
            case AgentRole.CLIENT:
                servers = {server.address: server for server in self.servers}
                return tuple(servers.get(client.address, client) for client in self.clients)
            case AgentRole.EXPORTER:
                return self.exporters
            case _:
                assert_never(role)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterDescription:
    """The clusters that one Prometheus monitors, and its intervals. *cluster* is the default cluster name for regions.

    *other_prometheus* and *other_alertmanagers* list additional replicas. Each address is host:port or a URL; see
    `telemetry.shared.address.watcher`.
    """

    cluster: str
    regions: tuple[Region, ...]
    prometheus: str = "127.0.0.1:9090"
    alertmanager: str = "127.0.0.1:9093"
    other_prometheus: tuple[str, ...] = ()
    other_alertmanagers: tuple[str, ...] = ()
    external_labels: Mapping[str, str] = field(default_factory=dict)
    """Prometheus' `external_labels`, such as the replica name in an HA pair."""
    replica_label: str = ""
    """The external label that distinguishes HA replicas. It is dropped from alerts, so that they deduplicate."""
    scrape_password_file: str = ""
    """Has the password with which Prometheus scrapes `serve`."""
    serve_access: Access = field(default_factory=Access)
    scrape_interval_seconds: float = 5.0
    evaluation_interval_seconds: float = 5.0
    scrape_timeout_seconds: float | None = None
    """None means the scrape interval, capped at 10 s."""
    discovery: DiscoveryMode = DiscoveryMode.STATIC
    lookup: Lookup | None = None
    """Service discovery for Prometheus and Alertmanager, if the lookup has services for them."""
    access: Access = field(default_factory=Access)
    """How Prometheus reaches the agents. A cluster can have its own settings, so use `access_of`."""
    sample_limits: Mapping[AgentRole, int] = field(default_factory=dict)
    """The `sample_limit` for each role. Roles that are not listed have no limit."""
    drops_unused_metrics: bool = False

    def __post_init__(self) -> None:
        if not self.cluster:
            raise ValueError("a cluster needs a name")
        if not self.regions:
            raise ValueError(f"cluster {self.cluster!r} has no region")
        names = [(region.cluster or self.cluster, region.name) for region in self.regions]
        if len(set(names)) != len(names):
            raise ValueError(f"cluster {self.cluster!r}: a region is listed twice in {names}")
        if self.scrape_interval_seconds <= 0 or self.evaluation_interval_seconds <= 0:
            raise ValueError("scrape and evaluation intervals must be longer than 0s")
        if self.scrape_timeout_seconds is not None and not (
            0 < self.scrape_timeout_seconds <= self.scrape_interval_seconds
        ):
            raise ValueError(
                f"the scrape timeout {self.scrape_timeout_seconds:g}s must be above 0s and at most the interval "
                f"{self.scrape_interval_seconds:g}s"
            )

    def access_of(self, region: Region) -> Access:
        """Return how the agents of *region* are reached."""
        return region.access or self.access

    def cluster_of(self, region: Region) -> str:
        """Return the name of the cluster that *region* belongs to."""
        return region.cluster or self.cluster

    def place_of(self, region: Region) -> Place:
        """Return the place for commands in generated files, which cannot know which server runs."""
        access = self.access_of(region)
        return Place(
            cluster=self.cluster_of(region),
            region=region.name,
            address=f"{access.scheme}://{region.servers[0].address}" if region.servers else "",
            tls_server_name=access.server_name_of(AgentRole.SERVER.value, region.name),
        )

    @property
    def has_separate_credentials(self) -> bool:
        """Whether several clusters have their own credentials. No token is then used for all of them."""
        return len(self.clusters) > 1 and any(region.has_own_credentials for region in self.regions)

    @property
    def has_servers_and_clients(self) -> bool:
        """Whether any listed agent is server and client at once."""
        return any(region.servers_and_clients for region in self.regions)

    @property
    def clusters(self) -> tuple[str, ...]:
        """The names of the clusters, in the order of their first region."""
        return tuple(dict.fromkeys(region.cluster or self.cluster for region in self.regions))

    @property
    def prometheus_servers(self) -> tuple[str, ...]:
        """The addresses of all Prometheus replicas. Each replica scrapes all of them."""
        return (self.prometheus, *self.other_prometheus)

    @property
    def alertmanagers(self) -> tuple[str, ...]:
        """The addresses of all Alertmanagers. Prometheus sends every alert to each of them."""
        return (self.alertmanager, *self.other_alertmanagers)
