"""The parts of outrider.yaml about scraping: `discovery`, one section per mechanism, `scrape`, `consul_checks`.

discovery: consul
consul: {server: "127.0.0.1:8500", token_file: /etc/prometheus/consul-token}
scrape: {scheme: https, ca_file: /etc/prometheus/ca.pem, server_name: "{role}.{region}.nomad"}

A section of a region or cluster replaces that of the whole file. Files are named as Prometheus sees them.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from compose.settings.yaml_reader import Section, SettingsError
from telemetry.scrape.access import Access
from telemetry.scrape.description import AgentRole, DiscoveryMode
from telemetry.scrape.duration import format_duration
from telemetry.scrape.limits import Size, sample_limits
from telemetry.scrape.lookup import ConsulLookup, DnsLookup, HttpLookup, Lookup, NomadLookup, RecordType
from telemetry.shared.address import is_host_port, remedy
from telemetry.watching.state.sources import ConsulSearch, ConsulSettings, ConsulSource

DEFAULT_ENDPOINT = "http://127.0.0.1:4651/targets"
"""Where `outrider discovery serve` listens."""
OLDEST_PROMETHEUS = (2, 42)
HTTP_HEADERS_SINCE = (2, 55)
"""The first Prometheus that supports custom HTTP headers. Version 2.42 rejects the whole file if it has any."""

_DISCOVERIES = {discovery.value: discovery for discovery in DiscoveryMode}
_SECTIONS = tuple(each.value for each in DiscoveryMode if each not in {DiscoveryMode.STATIC, DiscoveryMode.FILE})
_RECORDS = {record.value: record for record in RecordType}
_SCHEMES = {"http": False, "https": True}
_SERVICES = {"servers": "server", "clients": "client", "exporters": "exporter"} | {
    name: name for name in ("prometheus", "alertmanager")
}
"""Maps each key in outrider.yaml to its role or job."""
_VERSION = re.compile(r"v?(\d+)\.(\d+)(?:\.\d+)?\Z")


@dataclass(frozen=True, slots=True, kw_only=True)
class Lookups:
    """The service discovery that adds to the listed targets."""

    discovery: DiscoveryMode
    lookup: Lookup | None
    checks: ConsulSettings | Literal[False] | None = None
    """The most specific `consul_checks` section; False if it is disabled, None if there is no such section."""
    endpoints: tuple[str, ...] = ()
    """The target list URLs of `outrider serve`. `discovery: http` uses them unless it has a `url`."""

    @property
    def consul(self) -> ConsulSource:
        """The Consul whose checks `serve` reads: that of `consul_checks`, that of the discovery, or one to be found."""
        if self.checks is not None:
            return self.checks or None
        if isinstance(self.lookup, ConsulLookup):
            return ConsulSettings(
                server=self.lookup.server, datacenter=self.lookup.datacenter, access=self.lookup.access
            )
        return ConsulSearch.of(os.environ)

    @property
    def finds_servers(self) -> bool:
        """Return whether the discovery finds servers, so that a region need not list them."""
        return self.lookup is not None and self.lookup.finds("server")


@dataclass(frozen=True, slots=True, kw_only=True)
class ScrapeSettings:
    """How agents are scraped."""

    timeout_seconds: float | None = None
    access: Access = field(default_factory=Access)
    sample_limits: Mapping[AgentRole, int] = field(default_factory=dict)
    drops_unused_metrics: bool = False


def read_lookups(section: Section, outer: Lookups | None, endpoints: tuple[str, ...] = ()) -> Lookups:
    """Return the discovery settings of the whole file or, if *outer* is given, of one cluster or region."""
    endpoints = outer.endpoints if outer else endpoints
    found = replace(_finding(section, outer, endpoints), endpoints=endpoints)
    own = section.section("consul_checks")
    if own is None:
        return replace(found, checks=outer.checks if outer else None)
    return replace(found, checks=_consul_checks(own))


def _consul_checks(section: Section) -> ConsulSettings | Literal[False]:
    is_enabled = section.boolean("enabled", default=True)
    server = section.optional_text("server") or ConsulSettings().server
    if not is_host_port(server):
        https = " and `scheme: https`" if server.startswith("https:") else ""
        raise section.error("server", f"is {server!r}; {remedy(server, '127.0.0.1:8500')}{https}")
    found = ConsulSettings(server=server, datacenter=section.optional_text("datacenter") or "", access=_access(section))
    section.finish()
    return found if is_enabled else False


def _finding(section: Section, outer: Lookups | None, endpoints: tuple[str, ...]) -> Lookups:
    discovery = outer.discovery if outer else section.choice("discovery", _DISCOVERIES, DiscoveryMode.STATIC)
    for name in _SECTIONS:
        if name != discovery.value and section.has(name):
            raise section.error(
                name,
                f"applies only to `discovery: {name}`, but `discovery` is {discovery.value}; change `discovery` or"
                " remove this section",
            )
    if discovery in {DiscoveryMode.STATIC, DiscoveryMode.FILE}:
        return Lookups(discovery=discovery, lookup=None)
    own = section.section(discovery.value)
    if own is None and outer is not None:
        return outer
    if own is None and discovery is DiscoveryMode.DNS:
        # Each region may have the `dns` section instead. A region without it must list its servers.
        return Lookups(discovery=discovery, lookup=None)
    lookup = _lookup(discovery, own if own is not None else section.empty(discovery.value), endpoints)
    return Lookups(discovery=discovery, lookup=lookup)


def read_scrape(top: Section, interval_seconds: float) -> ScrapeSettings:
    """Return the scrape settings; raise SettingsError if they are invalid."""
    newest = _prometheus_version(top)
    section = top.fields("scrape")
    timeout = section.seconds("timeout", interval_seconds) if section.has("timeout") else None
    if timeout is not None and timeout > interval_seconds:
        raise section.error(
            "timeout",
            f"is {format_duration(timeout)}, but scrape_interval is {format_duration(interval_seconds)}; "
            "Prometheus rejects a timeout that is longer than the interval",
        )
    access = _access(section, token_header=section.optional_text("token_header") or "")
    _refuse_header(section, access, newest)
    limits = _limits(section.section("size"))
    section.finish()
    # It is not under `scrape`, which `configure` writes for each cluster.
    drops_unused = top.boolean("drop_unused_metrics", default=False)
    return ScrapeSettings(
        timeout_seconds=timeout, access=access, sample_limits=limits, drops_unused_metrics=drops_unused
    )


def read_access(top: Section) -> Access:
    """Return only the connection settings under `scrape`; raise SettingsError if they are invalid."""
    section = top.fields("scrape")
    return _access(section, token_header=section.optional_text("token_header") or "")


def read_own_access(top: Section, cluster: Section) -> Access | None:
    """Return the connection settings under the `scrape` of one *cluster*, if it has any. Raises SettingsError."""
    section = cluster.section("scrape")
    if section is None:
        return None
    for name in ("timeout", "size"):
        if section.has(name):
            raise section.error(name, "applies to all clusters; move it to the `scrape` section at the top level")
    access = _access(section, token_header=section.optional_text("token_header") or "")
    _refuse_header(section, access, _prometheus_version(top))
    section.finish()
    return access


def _refuse_header(section: Section, access: Access, version: tuple[int, int]) -> None:
    if access.token_header and version < HTTP_HEADERS_SINCE:
        since = ".".join(map(str, HTTP_HEADERS_SINCE))
        raise section.error(
            "token_header",
            f"is {access.token_header!r}. A custom header needs Prometheus {since} or newer, but prometheus_version"
            f" is {'.'.join(map(str, version))}. Raise prometheus_version, or remove token_header. Without"
            " token_header, Prometheus sends the token as `Authorization: Bearer`, which Nomad also accepts",
        )


def _prometheus_version(top: Section) -> tuple[int, int]:
    text = top.optional_text("prometheus_version")
    if text is None:
        return OLDEST_PROMETHEUS
    found = _VERSION.match(text)
    if found is None:
        raise top.error("prometheus_version", f'is {text!r}; write a version such as "2.42"')
    version = int(found[1]), int(found[2])
    if version < OLDEST_PROMETHEUS:
        oldest = ".".join(map(str, OLDEST_PROMETHEUS))
        raise top.error("prometheus_version", f"is {text}; the oldest supported version is {oldest}")
    return version


def _lookup(discovery: DiscoveryMode, section: Section, endpoints: tuple[str, ...]) -> Lookup:
    lookup: Lookup
    try:
        match discovery:
            case DiscoveryMode.HTTP:
                given = section.optional_text("url")
                url, *others = (given,) if given else endpoints or (DEFAULT_ENDPOINT,)
                lookup = HttpLookup(
                    url=url,
                    other_urls=tuple(others),
                    is_scraped=section.boolean(
                        "scrape", default=url.endswith(":4651/targets") and url not in endpoints
                    ),
                    access=_access(section, is_https=url.startswith("https:")),
                    refresh_seconds=section.seconds("refresh", 15.0),
                )
            case DiscoveryMode.DNS:
                lookup = DnsLookup(
                    names={role: section.texts(name, ()) for name, role in _SERVICES.items()},
                    record_type=section.choice("type", _RECORDS, RecordType.SRV),
                    port=section.integer("port", 4646),
                    refresh_seconds=section.seconds("refresh", 30.0),
                )
                if not any(lookup.names.values()):
                    raise section.error(
                        "servers",
                        "and `clients` are missing; give the DNS record names, such as _nomad._tcp.example.com",
                    )
            case DiscoveryMode.CONSUL:
                lookup = ConsulLookup(
                    server=section.optional_text("server") or "127.0.0.1:8500",
                    services=_services(section, {"server": "nomad", "client": "nomad-client"}),
                    tags=section.texts("tags", ("http",)),
                    datacenter=section.optional_text("datacenter") or "",
                    access=_access(section),
                )
            case _:
                url = section.optional_text("server") or "http://127.0.0.1:4646"
                lookup = NomadLookup(
                    url=url,
                    services=_services(section, {"client": "nomad-client"}),
                    namespace=section.optional_text("namespace") or "default",
                    access=_access(section, is_https=url.startswith("https:")),
                    refresh_seconds=section.seconds("refresh", 30.0),
                )
    except ValueError as error:
        if isinstance(error, SettingsError):
            raise
        wrong = next(name for name in ("url", "server", "port") if section.has(name))
        raise section.error(wrong, f"cannot be used: {error}") from None
    section.finish()
    return lookup


def _services(section: Section, shipped: Mapping[str, str]) -> dict[str, str]:
    given = {role: section.text(name) for name, role in _SERVICES.items() if section.has(name)}
    return {**shipped, **given}


def _access(section: Section, *, is_https: bool | None = None, token_header: str = "") -> Access:
    """Return the scheme, TLS and token in *section*. Pass *is_https* if a URL already sets the scheme."""
    texts = {
        name: section.optional_text(name) or ""
        for name in ("ca_file", "cert_file", "key_file", "server_name", "token_file")
    }
    section.refuse_secrets("token", "password")
    if is_https is None:
        is_https = section.choice("scheme", _SCHEMES, default=False)
    try:
        return Access(is_https=is_https, token_header=token_header, **texts)
    except ValueError as error:
        wrong = next(
            name for name in ("cert_file", "key_file", "ca_file", "server_name", "token_header") if section.has(name)
        )
        raise section.error(wrong, f"cannot be used: {error}") from None


def _limits(section: Section | None) -> dict[AgentRole, int]:
    if section is None:
        return {}
    try:
        size = Size(
            jobs=section.integer("jobs", 0),
            task_groups_per_job=section.integer("task_groups_per_job", 4),
            clients=section.integer("clients", 1_000),
            tasks_per_client=section.integer("tasks_per_client", 0),
        )
    except ValueError as error:
        raise section.error(str(error).partition(" ")[0], str(error).partition(" ")[2]) from None
    section.finish()
    return sample_limits(size)
