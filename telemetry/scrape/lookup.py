"""Prometheus service discovery through an HTTP endpoint, DNS, Consul, or Nomad services.

Each lookup returns the discovery configuration for one role in one region, and the relabelling from `__meta_*` to
`instance` and `datacenter`. The caller adds the constant labels. Source: Prometheus 2.42, configuration of http_sd,
dns_sd, consul_sd and nomad_sd. Nomad registers the Consul services `nomad` (tags http, rpc, serf) and `nomad-client`
(tag http).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any
from urllib.parse import urlencode, urlsplit

from telemetry.scrape.access import Access
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import is_host_port, remedy

LISTED = "__tmp_listed"
"""Marks the targets listed in outrider.yaml. Discovered targets with the same name or address are dropped."""

Rules = list[dict[str, Any]]


class RecordType(Enum):
    """The DNS record type to query."""

    SRV = "SRV"
    A = "A"
    AAAA = "AAAA"


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpLookup:
    """An HTTP service discovery endpoint. Raises ValueError if *url* is invalid."""

    url: str
    access: Access = field(default_factory=Access)
    refresh_seconds: float = 15.0
    other_urls: tuple[str, ...] = ()
    """Further endpoints with the same list. Prometheus scrapes a target once, even if several endpoints list it."""
    is_scraped: bool = False
    """Whether it is `outrider discovery serve`, whose own series then need a scrape job."""

    def __post_init__(self) -> None:
        _check_url(self.url)

    def finds(self, role: str) -> bool:
        """Return whether targets of *role* are found this way."""
        return role in {"server", "client"}

    def discovery(self, role: str, cluster: str, region: str) -> dict[str, Any]:
        """Return the `http_sd_configs`, with role, cluster and region as query parameters."""
        query = urlencode({"cluster": cluster, "region": region, "role": role})
        urls = (f"{url}{'&' if '?' in url else '?'}{query}" for url in (self.url, *self.other_urls))
        refresh = format_duration(self.refresh_seconds)
        return {"http_sd_configs": [{"url": url, "refresh_interval": refresh, **self.access.client()} for url in urls]}

    def relabelling(self, role: str) -> Rules:
        """Return no rules: the endpoint sets `instance` and `datacenter` itself."""
        del role
        return []


@dataclass(frozen=True, slots=True, kw_only=True)
class DnsLookup:
    """DNS names by role. *port* applies to A and AAAA records; SRV records include a port."""

    names: Mapping[str, tuple[str, ...]]
    record_type: RecordType = RecordType.SRV
    port: int = 4646
    refresh_seconds: float = 30.0

    def __post_init__(self) -> None:
        if not 0 < self.port < 65_536:
            raise ValueError(f"the port {self.port} is not between 1 and 65535")

    def finds(self, role: str) -> bool:
        """Return whether there are names for *role*."""
        return bool(self.names.get(role))

    def discovery(self, role: str, cluster: str, region: str) -> dict[str, Any]:
        """Return the `dns_sd_configs`."""
        del cluster, region
        config: dict[str, Any] = {"names": list(self.names[role]), "type": self.record_type.value}
        if self.record_type is not RecordType.SRV:
            config["port"] = self.port
        config["refresh_interval"] = format_duration(self.refresh_seconds)
        return {"dns_sd_configs": [config]}

    def relabelling(self, role: str) -> Rules:
        """Set `instance` to the SRV record's host. With other record types, it stays the address."""
        del role
        if self.record_type is not RecordType.SRV:
            return []
        return [_copied("__meta_dns_srv_record_target", "instance", "(.+?)\\.?")]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsulLookup:
    """Consul services by role. *datacenter* is a Consul datacenter; empty means that of the Consul agent."""

    server: str = "127.0.0.1:8500"
    services: Mapping[str, str]
    tags: tuple[str, ...] = ("http",)
    """A Nomad server is in Consul three times; only the entry with this tag is its HTTP API."""
    datacenter: str = ""
    access: Access = field(default_factory=Access)

    def __post_init__(self) -> None:
        if not is_host_port(self.server):
            raise ValueError(f"{self.server!r} is not host:port; {remedy(self.server, '127.0.0.1:8500')}")

    def finds(self, role: str) -> bool:
        """Return whether there is a service for *role*."""
        return bool(self.services.get(role))

    def discovery(self, role: str, cluster: str, region: str) -> dict[str, Any]:
        """Return the `consul_sd_configs`. They do not filter by health, because a dead agent must stay a target."""
        del cluster, region
        config: dict[str, Any] = {"server": self.server}
        if self.access.is_https:
            config["scheme"] = "https"
        if self.datacenter:
            config["datacenter"] = self.datacenter
        config["services"] = [self.services[role]]
        if self.tags and role in {"server", "client"}:
            config["tags"] = list(self.tags)
        return {"consul_sd_configs": [config | self.access.client()]}

    def relabelling(self, role: str) -> Rules:
        """Name each target by its node in Consul. Its zone is in the tag `datacenter=ZONE`, else Consul's datacenter.

        Nomad does not register its own datacenter, so only a tag can carry it.
        """
        del role
        return [
            _copied("__meta_consul_node", "instance"),
            _copied("__meta_consul_dc", "datacenter"),
            _copied("__meta_consul_tags", "datacenter", ".*,datacenter=([^,]+),.*"),
        ]


@dataclass(frozen=True, slots=True, kw_only=True)
class NomadLookup:
    """Nomad services by role. Raises ValueError if *url* is invalid.

    Agents do not register themselves, so a job must register them.
    """

    url: str = "http://127.0.0.1:4646"
    services: Mapping[str, str]
    namespace: str = "default"
    access: Access = field(default_factory=Access)
    refresh_seconds: float = 30.0

    def __post_init__(self) -> None:
        _check_url(self.url)

    def finds(self, role: str) -> bool:
        """Return whether there is a service for *role*."""
        return bool(self.services.get(role))

    def discovery(self, role: str, cluster: str, region: str) -> dict[str, Any]:
        """Return the `nomad_sd_configs`. Stale reads are allowed, so no leader is needed."""
        del role, cluster
        config: dict[str, Any] = {
            "server": self.url,
            "region": region,
            "namespace": self.namespace,
            "refresh_interval": format_duration(self.refresh_seconds),
        }
        return {"nomad_sd_configs": [config | self.access.client()]}

    def relabelling(self, role: str) -> Rules:
        """Return rules that keep only the service of *role*, because Nomad lists all services.

        `instance` stays the address, because Nomad's service discovery provides no node names.
        """
        service = escape_regex(self.services[role])
        return [
            {"source_labels": [LISTED, "__meta_nomad_service"], "regex": f"yes;.*|;{service}", "action": "keep"},
            _copied("__meta_nomad_dc", "datacenter"),
        ]


Lookup = HttpLookup | DnsLookup | ConsulLookup | NomadLookup


def escape_regex(text: str) -> str:
    """Return an RE2 expression that matches *text* literally."""
    return "".join(f"\\{letter}" if letter in "\\.+*?()|[]{}^$" else letter for letter in text)


def _copied(source: str, target: str, regex: str = "(.+)") -> dict[str, Any]:
    """Return a rule that copies the label *source* if present, so that listed targets keep their labels."""
    return {"source_labels": [source], "regex": regex, "target_label": target}


def _check_url(url: str) -> None:
    parts = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ValueError(f"{url!r} is not a URL; write a URL such as http://127.0.0.1:4646")
