"""Plain values that describe a running cluster and its monitoring. outrider.yaml is generated from them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from compose.alertmanager_api.sending import Sending
from compose.settings.backend import Login
from telemetry.scrape.access import Access
from telemetry.scrape.description import Region


class ConfigureError(Exception):
    """A setting cannot be detected. The message is one sentence with the place, value and remedy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Server:
    """A server of the cluster; *address* is host:port of its HTTP API."""

    name: str
    address: str
    datacenter: str
    is_client: bool = False
    """Whether the same agent is a client, too."""
    problem: str = ""
    """Why it cannot be scraped from here; empty when it can."""
    raft_id: str = ""
    aliases: tuple[str, ...] = ()
    """The addresses in outrider.yaml that lead to this server, but are spelled differently."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundRegion:
    """A region: its servers sorted by name, and a map from client name to host."""

    name: str
    servers: tuple[Server, ...]
    clients: Mapping[str, str] = field(default_factory=dict)
    voters: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundCluster:
    """The cluster as Nomad reports it. *access* has the connection settings, with this machine's file paths."""

    version: str
    has_acl: bool
    regions: tuple[FoundRegion, ...]
    access: Access = field(default_factory=Access)
    denied: tuple[str, ...] = ()
    """The federated regions that refused the token."""
    is_outrider: bool = False
    """Whether *version* is that of our own agent."""
    asked_as: str = ""
    """The TLS server name of the queried agent, if it differs from the agent's address."""
    region: str = ""
    """The region of the queried agent."""

    @property
    def servers(self) -> tuple[Server, ...]:
        """The servers of all regions."""
        return tuple(server for region in self.regions for server in region.servers)


@dataclass(frozen=True, slots=True, kw_only=True)
class Scraping:
    """How an existing Prometheus labels this cluster's targets, expressed as outrider.yaml settings."""

    jobs: tuple[str, ...]
    cluster: str
    """The value of the label that names the cluster; empty when targets have none."""
    labels: Mapping[str, str] = field(default_factory=dict)
    selectors: Mapping[str, str] = field(default_factory=dict)
    interval_seconds: float
    names: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Maps each server's address in Nomad to the name and address of its target."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundPrometheus:
    """The facts about Prometheus. *scraping* is None if it does not scrape this cluster."""

    url: str
    backend: Mapping[str, object] = field(default_factory=dict)
    """The section `backend` of outrider.yaml; empty for a Prometheus that scrapes by itself and needs no login."""
    scraping: Scraping | None = None
    selectors: Mapping[str, str] = field(default_factory=dict)
    """Selectors for the Prometheus and Alertmanager targets, if their job names differ from ours."""
    alertmanagers: tuple[str, ...] = ()
    """The host:port of each Alertmanager that it sends alerts to."""
    unscraped: tuple[str, ...] = ()
    """The programs that this Prometheus does not scrape: `prometheus`, `alertmanager` or both."""
    sending: Sending | None = None

    @property
    def takes_merged_file(self) -> bool:
        """Whether one prometheus.yml has both the scrape jobs and the rules."""
        return not {"kind", "remote_write"} & self.backend.keys()


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundAlertmanager:
    """An Alertmanager's version, and the receivers that send notifications."""

    url: str
    version: str
    receivers: tuple[str, ...] = ()
    notified: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The receivers that the existing routes send our alerts to, each with its severities."""
    follows_routes: bool = True
    """False if --receiver chose the receiver."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundDelivery:
    """The settings with which `outrider serve` sends its alerts as Prometheus does."""

    external_labels: Mapping[str, str] = field(default_factory=dict)
    alertmanagers: tuple[str, ...] = ()
    """If empty, the Alertmanager is the one that the operator has named."""
    discovers: bool = False
    login: Login = field(default_factory=Login)
    errors: tuple[str, ...] = ()
    """Why this host does not reach some Alertmanagers of Prometheus."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """All results. A field is None if that program's address was not given."""

    cluster: FoundCluster
    prometheus: FoundPrometheus | None = None
    alertmanager: FoundAlertmanager | None = None
    grafana: str = ""
    delivery: FoundDelivery = field(default_factory=FoundDelivery)
    password_file: str = ""
    has_signed_links: bool = False
    token_file: str = ""
    """The file of --create-token; empty without that option."""
    name: str = ""
    """The cluster's name from --cluster or from the file; empty if it has none yet."""
    others: Mapping[str, Sequence[Region]] = field(default_factory=dict)
    """The regions of the file's other clusters."""
