"""The section `serve` of outrider.yaml: where `outrider serve` runs."""

import ipaddress
import re
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from compose.settings.yaml_reader import Section
from telemetry.apis.nomad_api import ApiSettings
from telemetry.scrape.access import Access
from telemetry.scrape.description import Region, Target
from telemetry.shared.address import is_host_port, remedy, split_address, watcher
from telemetry.watching.state.sources import SyntheticJob

DEFAULT_PORT = 4650
DEFAULT_ADDRESS = f"127.0.0.1:{DEFAULT_PORT}"
RUNBOOKS_PATH = "/runbooks"

_NAMESPACE = re.compile(r"[a-zA-Z0-9-]{1,128}")
"""The names that Nomad allows. The name goes into an ACL policy, where `*` would match other namespaces."""
_NEED_IMAGE = ("docker", "podman")


@dataclass(frozen=True, slots=True, kw_only=True)
class HistorySettings:
    """What `serve` keeps for `outrider why`."""

    enabled: bool = True
    logs: bool = False
    """Whether the end of a failed task's stderr is kept, too."""
    anonymous: bool = False
    """Whether to answer callers without a token, even if Nomad requires a client certificate or a login."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServeSettings:
    """The section `serve`. Prometheus reaches each process at its entry in *addresses*, and people use *url*."""

    addresses: tuple[str, ...] = (DEFAULT_ADDRESS,)
    url: str = ""
    """If empty, the first address is used."""
    token_file: str = ""
    password_file: str = ""
    """Has the password for /metrics and /state."""
    name: str = "serve"
    history: HistorySettings = HistorySettings()
    test_job: SyntheticJob | None = None
    elastic_node_pools: tuple[str, ...] = ()
    """Node pools whose clients may disappear without causing a warning."""
    quotes_stderr: bool = False
    """Whether `jobs` lets the messages about any job quote its stderr."""
    tls: tuple[str, str] | None = None
    """The files of the certificate and its key. The same port still answers plain HTTP."""
    ca_file: str = ""
    """The CA of that certificate, unless the system trusts it."""
    signed_links: bool | None = None
    """Whether the link in a message lets its reader see and answer that incident. If unset, only that of `--notify` does."""

    @property
    def home(self) -> str:
        """The URL that people use."""
        return self.url or self.direct_urls[0]

    @property
    def port(self) -> int:
        """The port of the first process."""
        return int(self.addresses[0].rpartition(":")[2])

    @property
    def direct_urls(self) -> tuple[str, ...]:
        """The URL of each process, without a proxy."""
        return tuple(f"{self.access.scheme}://{address}" for address in self.addresses)

    @property
    def targets(self) -> tuple[Target, ...]:
        """One scrape target per `serve` process. If there are several, their names end in a number."""
        is_one = len(self.addresses) == 1
        return tuple(
            Target(name=self.name if is_one else f"{self.name}-{number}", address=address, has_all_regions=True)
            for number, address in enumerate(self.addresses, start=1)
        )

    @property
    def endpoints(self) -> tuple[str, ...]:
        """The URLs of the lists of agents."""
        return tuple(f"http://{address}/targets" for address in self.addresses)

    @property
    def runbooks(self) -> str:
        """The URL of the runbook pages."""
        return self.home + RUNBOOKS_PATH

    @property
    def loopback_address(self) -> str:
        """Without --listen, `serve` listens here, and at the `outer_addresses` that are this machine's."""
        first = self.addresses[0]
        return first if is_loopback(split_address(first)[0]) else f"127.0.0.1:{self.port}"

    @property
    def outer_addresses(self) -> tuple[str, ...]:
        """The addresses at which other machines may reach this process. Another port is another process's."""
        if self.loopback_address == self.addresses[0]:
            return ()
        places = {address: split_address(address) for address in self.addresses}
        return tuple(address for address, (host, port) in places.items() if port == self.port and not is_loopback(host))

    @property
    def access(self) -> Access:
        """How Prometheus, a second process and the commands connect. The certificate is for the host of *url*."""
        if not self.tls:
            return Access()
        return Access(is_https=True, ca_file=self.ca_file, server_name=urlsplit(self.url).hostname or "")

    def api_at(self, address: str, login: str = "") -> ApiSettings:
        """Return how to connect to the process at *address*."""
        access = self.access
        return ApiSettings(
            address=f"{access.scheme}://{address}",
            ca_cert=access.ca_file,
            tls_server_name=access.server_name,
            http_auth=login,
        )


def is_loopback(host: str) -> bool:
    """Return whether only this machine reaches *host*."""
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def read_serve(top: Section) -> ServeSettings | None:
    """Return the section, or None if the file has none. Raises SettingsError."""
    section = top.section("serve")
    if section is None:
        return None
    shipped = ServeSettings()
    addresses = section.texts("address", shipped.addresses)
    for address in addresses:
        if not is_host_port(address):
            raise section.error("address", f"is {address!r}; {remedy(address, DEFAULT_ADDRESS)}")
        if address.rpartition(":")[0] in {"0.0.0.0", "[::]"}:
            raise section.error(
                "address", f"is {address!r}; write an address at which Prometheus can reach `outrider serve`"
            )
    section.refuse_none_or_repeated("address", addresses, "address")
    serve = ServeSettings(
        addresses=addresses,
        url=_url(section),
        token_file=section.optional_text("token_file") or "",
        password_file=section.optional_text("password_file") or "",
        name=section.optional_text("name") or shipped.name,
        history=_history(section),
        test_job=_test_job(section),
        elastic_node_pools=section.texts("elastic_node_pools", ()),
        signed_links=section.optional_boolean("signed_links"),
    )
    serve = _with_tls(serve, section)
    if serve.tls and not serve.home.lower().startswith("https:"):
        raise section.error("url", f"is {serve.url!r}, but `serve.tls` is set; begin the URL with https://")
    section.refuse_secrets("token", "password")
    section.finish()
    return serve


def _with_tls(serve: ServeSettings, outer: Section) -> ServeSettings:
    if (section := outer.section("tls")) is None:
        return serve
    files = section.text("cert_file"), section.text("key_file")
    ca_file = section.optional_text("ca_file") or ""
    section.finish()
    return replace(serve, tls=files, ca_file=ca_file)


def _history(serve: Section) -> HistorySettings:
    section = serve.fields("history")
    history = HistorySettings(
        enabled=section.boolean("enabled", default=True),
        logs=section.boolean("logs", default=False),
        anonymous=section.boolean("anonymous", default=False),
    )
    if history.logs and not history.enabled:
        raise section.error(
            "logs",
            "is true, but `serve.history.enabled` is false, so no task logs are kept for `outrider why`; set"
            " `enabled: true` or `logs: false`",
        )
    section.finish()
    return history


def _test_job(serve: Section) -> SyntheticJob | None:
    section = serve.section("test_job")
    if section is None:
        return None
    job = SyntheticJob(namespace=section.text("namespace"), driver=section.text("driver"))
    job = replace(
        job,
        image=section.optional_text("image") or "",
        command=section.texts("command", job.command),
        datacenters=section.texts("datacenters", job.datacenters),
        node_pool=section.optional_text("node_pool") or "",
    )
    section.finish()
    if not _NAMESPACE.fullmatch(job.namespace):
        raise section.error(
            "namespace", f"is {job.namespace!r}; write a single namespace name, using only letters, digits and hyphens"
        )
    if job.driver in _NEED_IMAGE and not job.image:
        raise section.error("image", f"is missing; the driver {job.driver} needs an image, such as busybox:1.37")
    if not job.command:
        raise section.error("command", "is empty; write a program that exits with 0, such as /bin/true")
    if not job.datacenters:
        raise section.error("datacenters", "is empty; name a datacenter, or remove the setting to use all datacenters")
    return job


def _url(section: Section) -> str:
    text = section.optional_text("url")
    if text is None:
        return ""
    try:
        watcher(text)
    except ValueError:
        is_url = False
    else:
        # The URL becomes part of a template in the rules.
        is_url = "://" in text and text.isprintable() and set(text).isdisjoint(" {}")
    if not is_url:
        shown = text.rpartition("@")[2]  # omit any password before the host
        raise section.error(
            "url", f"is {shown!r}; write a URL without a password, such as https://outrider.example.com"
        )
    return text.rstrip("/")


def served(top: Section, regions: tuple[Region, ...], serve: ServeSettings | None) -> tuple[Region, ...]:
    """Return *regions* with the processes of *serve* as the exporters of each. Raises SettingsError."""
    if serve is None:
        return regions
    for region in regions:
        if not region.servers:
            raise top.error("serve", f"is set, but region {region.name} lists no servers; list them under `servers`")
    return tuple(replace(region, exporters=serve.targets) for region in regions)
