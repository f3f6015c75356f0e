"""What a running cluster and the programs around it said: plain values, from which outrider.yaml is written."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from telemetry.scrape.access import Access


class ConfigureError(Exception):
    """Something cannot be found out; the message is one sentence with place, value and remedy."""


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


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundRegion:
    """A region: its servers in the order of their names, and the hosts of its clients by their names."""

    name: str
    servers: tuple[Server, ...]
    clients: Mapping[str, str] = field(default_factory=dict)
    voters: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundCluster:
    """What Nomad says. *access* is how its agents are reached, with files named as they are on this machine."""

    version: str
    has_acl: bool
    regions: tuple[FoundRegion, ...]
    access: Access = field(default_factory=Access)
    denied: tuple[str, ...] = ()
    """The federated regions that refused the token."""
    is_outrider: bool = False
    """Whether *version* is that of our own agent."""
    asked_as: str = ""
    """The name in the certificate of the agent that was asked, if that is not its address."""

    @property
    def servers(self) -> tuple[Server, ...]:
        """The servers of all regions."""
        return tuple(server for region in self.regions for server in region.servers)


@dataclass(frozen=True, slots=True, kw_only=True)
class Scraping:
    """How a Prometheus that scrapes this cluster already calls its targets, in the words of outrider.yaml."""

    jobs: tuple[str, ...]
    cluster: str
    """The value of the label that names the cluster; empty when targets have none."""
    labels: Mapping[str, str] = field(default_factory=dict)
    selectors: Mapping[str, str] = field(default_factory=dict)
    interval_seconds: float
    names: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Name and address of each server as its target has them, by the address that Nomad names."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundPrometheus:
    """What Prometheus says; *scraping* is None when it does not scrape this cluster."""

    url: str
    backend: Mapping[str, object] = field(default_factory=dict)
    """The section `backend` of outrider.yaml; empty for a Prometheus that scrapes by itself and needs no login."""
    scraping: Scraping | None = None
    selectors: Mapping[str, str] = field(default_factory=dict)
    """What picks Prometheus and Alertmanager out of its targets, where their jobs have other names than ours."""
    alertmanagers: tuple[str, ...] = ()
    """host:port of those that it sends alerts to."""
    unscraped: tuple[str, ...] = ()
    """Those of `prometheus` and `alertmanager` that it does not scrape."""

    @property
    def takes_merged_file(self) -> bool:
        """Whether one prometheus.yml has both the scrape jobs and the rules."""
        return not {"kind", "remote_write"} & self.backend.keys()


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundAlertmanager:
    """What Alertmanager says: its version, and which of its receivers notify somebody."""

    url: str
    version: str
    receivers: tuple[str, ...] = ()
    notified: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Receivers that alerts of ours reach by its own routes, each with the severities that it gets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """Everything that was asked for; None for a program that was not named."""

    cluster: FoundCluster
    prometheus: FoundPrometheus | None = None
    alertmanager: FoundAlertmanager | None = None
    grafana: str = ""
    token_file: str = ""
    """The file of --create-token; empty without that option."""
