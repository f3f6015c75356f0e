"""The exporter's settings: servers, intervals and credentials."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from telemetry.alerting.thresholds import Thresholds
from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.prometheus_api import Credentials
from telemetry.jobs.budget import Budgets, BudgetSource
from telemetry.jobs.evaluated import Recorder
from telemetry.jobs.owner import Default
from telemetry.nomad.job_bodies import Allocation, Evaluation
from telemetry.nomad.reader import Reader
from telemetry.nomad.source import LIST_SECONDS
from telemetry.scrape.description import Target
from telemetry.shared.commands import Place
from telemetry.watching.state.saved_state import SavedState
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS, ConsulSource, SyntheticJob

Observer = Callable[[Allocation | Evaluation], None]
"""A callback for each allocation and evaluation that is read. It must not block."""


CHECKS_PER_SECOND = 500.0
"""Rate limit for reading Nomad checks. Each read covers one allocation and goes through a server to the client."""

LEADERLESS_POLL_SECONDS = 1.0
"""Poll interval while a server has no leader. Rules page after 9 s, so a finished failover must show quickly."""

CLIENTS_ASKED = 3
"""Clients that are asked for the leader when no server reports one."""

_SLOWEST_SECONDS = 60.0
_MARGIN_SECONDS = 15.0


class QueryLogin(Protocol):
    """A login for Prometheus's query API."""

    def credentials(self) -> Credentials:
        """Return it in the form that the client takes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PrometheusWatch:
    """How to find out whether Prometheus works."""

    urls: tuple[str, ...]
    login: QueryLogin
    query: str
    """Returns 1 if a recent sample is stored, 0 if there are only old ones, and nothing without any."""
    scraped_seconds: float
    """A working Prometheus scrapes at least twice in this time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ExporterSettings:
    """Which servers to watch and how. *api* supplies the token and TLS files; its address and region are ignored.

    Raises ValueError if there is no server, a name or address is duplicated, or a duration is out of range.
    """

    servers: tuple[Target, ...]
    cluster: str = ""
    region: str = ""
    """The names for printed commands."""
    poll_seconds: float = 5.0
    list_seconds: float = LIST_SECONDS
    timeout_seconds: float = 2.0
    scheme: str = "http"
    api: ApiSettings = field(default_factory=ApiSettings)
    job_defaults: tuple[Default, ...] = ()
    """Default alert settings for jobs that do not set them in `meta`."""
    checks_per_second: float = CHECKS_PER_SECOND
    consul: ConsulSource = None
    state_file: Path | None = None
    saved_state: SavedState | None = None
    """What *state_file* held at the start."""
    password_file: str = ""
    """Has the password for the peers."""
    peer_api: ApiSettings = field(default_factory=ApiSettings)
    """Has the TLS options for the peers."""
    peers: tuple[str, ...] = ()
    """The URL of `/state` of each process that watches the region, if there are several. This process may be among them."""
    thresholds: Thresholds = field(default_factory=Thresholds)
    elastic_pools: tuple[str, ...] = ()
    expected_servers: int = 0
    """0 derives the number from the listed servers or the Raft voters."""
    clients: tuple[Target, ...] = ()
    client_tls_name: str = ""
    """The name in the clients' certificates, if it differs from that of the servers."""
    scrape_seconds: float = _SLOWEST_SECONDS
    evaluation_seconds: float = _SLOWEST_SECONDS
    """The intervals at which the series are scraped, and the rules evaluated."""
    observer: Observer | None = None
    recorder: Recorder | None = None
    budgets: BudgetSource = Budgets
    synthetic_job: SyntheticJob | None = None
    """If None, the exporter writes nothing to Nomad."""
    prometheus: PrometheusWatch | None = None
    is_standalone: bool = False
    """Whether it also decides the alerts about disks, certificates and Raft, because no Prometheus does."""
    warns_of_credentials: bool = True
    """False if another region has the same token and certificate, and warns of them."""
    events_seconds: float = 600.0
    """The window in which elections are counted."""
    knows_servers: bool = True
    """False if *servers* has only the address of some agent. A server that it lacks has then not been removed."""

    def __post_init__(self) -> None:
        if not self.servers:
            raise ValueError("no server to watch: name at least one")
        for what, words in (
            ("name", [server.name for server in self.servers]),
            ("address", [server.address for server in self.servers]),
        ):
            twice = next((word for word in words if words.count(word) > 1), None)
            if twice is not None:
                raise ValueError(f"the {what} {twice!r} is listed twice; give each server a different {what}")
        for option, seconds, least in (
            ("poll", self.poll_seconds, 1.0),
            ("lists", self.list_seconds, 5.0),
            ("timeout", self.timeout_seconds, 0.1),
        ):
            if not least <= seconds <= 600:
                raise ValueError(f"{option} is {seconds:g}s; write {least:g}s to 600s")
        if not 1 <= self.checks_per_second <= 500:
            raise ValueError(f"checks-per-second is {self.checks_per_second:g}; write 1 to 500")

    def api_of(self, server: Target, timeout_seconds: float) -> ApiSettings:
        """Return the API settings for *server*."""
        return replace(
            self.api,
            address=f"{self.scheme}://{server.address}",
            region="",
            namespace="",
            timeout_seconds=timeout_seconds,
            retry_seconds=0.0,
        )

    def place(self, server: Target, region: str = "") -> Place:
        """Return the place for printed commands that ask *server*. *region* is Nomad's own name, if it is known."""
        return Place(
            cluster=self.cluster,
            region=region or self.region,
            address=f"{self.scheme}://{server.address}",
            tls_server_name=self.api.tls_server_name,
        )

    def reader(self) -> Reader:
        """Return a reader that asks the servers in turn."""
        return Reader(*(self.api_of(server, self.timeout_seconds) for server in self.servers))

    @property
    def view_kept_seconds(self) -> float:
        """Maximum age of a server's view: two timed-out polls. Only a stuck reader exceeds it."""
        return 2 * (self.poll_seconds + self.timeout_seconds)

    @property
    def clients_kept_seconds(self) -> float:
        """Maximum age of the client probe's result: two rounds in which both requests to every client time out."""
        return 2 * (1 + 2 * CLIENTS_ASKED * self.timeout_seconds)

    @property
    def linger_seconds(self) -> float:
        """How long an ended alert stays exported, so that both the rules and a second scraper with a 60 s interval see it."""
        return max(2 * self.scrape_seconds + self.evaluation_seconds, _SLOWEST_SECONDS + _MARGIN_SECONDS)

    @property
    def list_kept_seconds(self) -> float:
        """Maximum age of a list's data."""
        return 2 * (self.list_seconds + LIST_TIMEOUT_SECONDS)
