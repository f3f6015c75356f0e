"""What was gathered of a cluster, as plain values that checks look at.

Nothing here does I/O; `compose.inspection.check.gather` fills these from the API of agents and of Prometheus.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any
from urllib.parse import urlsplit

from alert_rules.choices.backend import Backend, Kind
from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import SELECTORS_WITH_BOTH, SHIPPED_SELECTORS, Dialect
from alert_rules.queries.promql import canonical
from compose.alertmanager.notified import Routing
from telemetry.apis.certificate import Validity
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue.comparison import AgentState
from telemetry.catalogue.metric import Role
from telemetry.nomad.bodies import Member, Node, typed
from telemetry.scrape.duration import parse_duration
from telemetry.shared.address import is_host_port
from telemetry.shared.scraped import Scrape

_OUR_SERIES = "outrider_agent_info"
_ELECTED = "nomad_nomad_leader_establish_leadership_count"
"""There for a minute after an election, on the server that won it."""
_STARTED = "process_start_time_seconds"
_ELECTION_SHOWS_SECONDS = 60.0


@dataclass(frozen=True, kw_only=True)
class AgentFacts:
    """One agent: what it says of itself, what it exports, and what it would not say.

    *place* is how findings name it, *group* the region that the settings put it in. *body* is /v1/agent/self, empty
    when that was refused, with the reason in *self_error*; the same goes for *scrape* and *scrape_error*. *asked_at* is
    our clock when it was asked, *served_at* its own, both Unix seconds, *took_seconds* how long the answer took.
    """

    place: str
    address: str
    group: str = ""
    body: Mapping[str, Any] = field(default_factory=dict)
    self_error: str = ""
    scrape: Scrape | None = None
    scrape_error: str = ""
    asked_at: float = 0.0
    took_seconds: float = 0.0
    served_at: float | None = None
    disks: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Of a Nomad, by mount point; only asked for the architecture."""

    @property
    def answered(self) -> bool:
        """Whether anything came from it."""
        return bool(self.body) or self.scrape is not None

    @property
    def config(self) -> Mapping[str, Any]:
        """Its configuration, as it runs."""
        return self.body.get("config") or {}

    @property
    def telemetry(self) -> Mapping[str, Any]:
        """Its telemetry block."""
        return self.config.get("Telemetry") or {}

    @property
    def has_acl(self) -> bool:
        """Whether ACLs are on."""
        return bool((self.config.get("ACL") or {}).get("Enabled"))

    def stat(self, group: str, name: str) -> str:
        """Return one of its statistics, "" when it has none such."""
        return str(((self.body.get("stats") or {}).get(group) or {}).get(name, ""))

    @cached_property
    def roles(self) -> Role:
        """Whether it is a server, a client or both; told by its statistics, else by its series."""
        names = self.scrape.names if self.scrape is not None else frozenset()
        found = Role(0)
        if self.stat("nomad", "server") == "true" or "nomad_raft_appliedIndex" in names:
            found |= Role.SERVER
        if (self.body.get("stats") or {}).get("client") or "nomad_client_allocations_running" in names:
            found |= Role.CLIENT
        return found

    @property
    def name(self) -> str:
        """The node's name, or its address where it does not say."""
        return str(self.config.get("NodeName") or (self.body.get("member") or {}).get("Name") or self.address)

    @property
    def region(self) -> str:
        """The region it belongs to, as the settings call it, else as it does itself."""
        return self.group or str(self.config.get("Region", ""))

    @property
    def version(self) -> str:
        """Its version, "" when it does not say."""
        version = self.config.get("Version") or {}
        return str(version.get("Version", "")) if isinstance(version, Mapping) else str(version)

    @property
    def is_leader(self) -> bool:
        """Whether it says that it leads."""
        return self.stat("nomad", "leader") == "true"

    @cached_property
    def is_outrider(self) -> bool:
        """Whether it is our agent rather than a Nomad."""
        if self.scrape is not None:
            return _OUR_SERIES in self.scrape.names
        return self.stat("runtime", "version").startswith("python")

    @property
    def servers(self) -> int:
        """How many servers its Raft configuration has; 3 when it does not say."""
        peers = self.stat("raft", "num_peers")
        return int(peers) + 1 if peers.isdecimal() else 3

    @property
    def clock_seconds(self) -> float | None:
        """How far its clock is ahead of ours, None when it did not say; whole seconds are all that it says."""
        if self.served_at is None:
            return None
        # A Date header is cut to a second: its middle is the best guess.
        return self.served_at + 0.5 - (self.asked_at + self.took_seconds / 2)

    def state(self) -> AgentState:
        """Return what the catalogue has to know of it."""
        scrape = self.scrape or Scrape(())
        started = scrape.value(_STARTED)
        now = self.served_at if self.served_at is not None else self.asked_at
        return AgentState(
            place=self.place,
            roles=self.roles,
            is_leader=self.is_leader,
            seconds=max(0.0, now - started) if started is not None else 0.0,
            leads_seconds=0.0 if _ELECTED in scrape.names else _ELECTION_SHOWS_SECONDS,
            servers=self.servers,
            is_outrider=self.is_outrider,
            version=self.version,
        )


@dataclass(frozen=True, kw_only=True)
class RegionFacts:
    """What the servers of a region know together: members, autopilot's view, and the nodes.

    Each is as the API gives it, empty when it could not be asked; *errors* say why.
    """

    name: str
    members: tuple[Mapping[str, Any], ...] = ()
    autopilot: Mapping[str, Any] = field(default_factory=dict)
    voters: tuple[Mapping[str, Any], ...] = ()
    """Not asked for, because only a management token may read the Raft configuration."""
    nodes: tuple[Mapping[str, Any], ...] = ()
    leader: str = ""
    errors: tuple[str, ...] = ()

    @cached_property
    def servers(self) -> list[Member]:
        """The members that have not left."""
        return [each for each in typed(self.members, list[Member]) if each.Status != "left"]

    @cached_property
    def ready(self) -> list[Node]:
        """The clients that are ready."""
        return [each for each in typed(self.nodes, list[Node]) if each.Status == "ready"]


@dataclass(frozen=True, slots=True, kw_only=True)
class ScrapeTarget:
    """One target whose series Prometheus has. *url* is empty if another program scrapes it."""

    url: str
    pool: str
    labels: Mapping[str, str]
    health: str
    error: str
    interval_seconds: float
    has_nomad_series: bool = False
    """Whether its scrape job brings the series of Nomad agents; only looked up for a target without URL."""

    @property
    def is_agent(self) -> bool:
        """Whether it is a Nomad agent, of any cluster."""
        return self.has_nomad_series or urlsplit(self.url).path == "/v1/metrics"

    @property
    def address(self) -> str:
        """Its host:port; empty if neither its URL nor its label `instance` has one."""
        instance = self.labels.get("instance", "")
        return urlsplit(self.url).netloc or (instance if is_host_port(instance) else "")

    @property
    def shown(self) -> str:
        """How findings name it."""
        return self.url or f"{self.labels.get('instance', '')} of job {self.pool}"

    @classmethod
    def from_body(cls, body: Mapping[str, Any]) -> "ScrapeTarget":
        """Return one entry of `activeTargets`; raises ValueError for an interval that is none."""
        return cls(
            url=str(body.get("scrapeUrl", "")),
            pool=str(body.get("scrapePool", "")),
            labels=dict(body.get("labels") or {}),
            health=str(body.get("health", "unknown")),
            error=str(body.get("lastError", "")),
            interval_seconds=parse_duration(str(body.get("scrapeInterval", "0s"))),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedRule:
    """One rule that Prometheus has loaded; *expr* is in the spelling of `alert_rules.queries.promql.canonical`."""

    name: str
    expr: str = ""
    interval_seconds: float = 0.0
    error: str = ""
    """Why its last evaluation failed; empty when it did not."""
    details: tuple[float, Mapping[str, str], Mapping[str, str]] | None = None
    """Of an alert: its `for` in seconds, its labels and its annotations."""
    group: tuple[str, str] = ("", "")
    """The file and the name of its group."""

    @classmethod
    def from_body(cls, body: Mapping[str, Any], group: Mapping[str, Any]) -> "LoadedRule":
        """Return one entry of `rules` in a *group*."""
        return cls(
            name=str(body["name"]),
            expr=_canonical(str(body.get("query", ""))),
            interval_seconds=float(group.get("interval", 0)),
            error=str(body.get("lastError", "")) if body.get("health") == "err" else "",
            details=(float(body["duration"]), body.get("labels") or {}, body.get("annotations") or {})
            if "duration" in body
            else None,
            group=(str(group.get("file", "")), str(group.get("name", ""))),
        )


def _canonical(query: str) -> str:
    """Return *query* in one spelling; one of somebody else's may have what our parser does not know."""
    try:
        return canonical(query)
    except ValueError:
        return query


@dataclass(frozen=True, kw_only=True)
class PrometheusFacts:
    """What one Prometheus says: its targets, its rules, how many series it holds, and the time of its clock."""

    url: str
    error: str = ""
    kind: Kind | None = None
    """The program that answers; None if it does not say."""
    targets: tuple[ScrapeTarget, ...] = ()
    lists_targets: bool = True
    """Whether it answers /api/v1/targets."""
    rules: tuple[LoadedRule, ...] = ()
    rules_error: str = ""
    received: Mapping[str, int] | None = None
    """From how many targets the rules receive each series; None when it was not asked."""
    strays: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """By name the labels of one series that belongs to no target, so that rules cannot join it with `up`."""
    relabelling: Mapping[str, Sequence[Mapping[str, Any]]] = field(default_factory=dict)
    """By scrape job its metric_relabel_configs."""
    relabelling_error: str = ""
    head_series: int | None = None
    clock_seconds: float | None = None
    """How far its clock is ahead of ours."""
    alertmanagers: int | None = None
    """How many it sends alerts to, None when it did not say."""
    job_problems: tuple[tuple[str, str, str], ...] = ()
    """Settings for alerts that cannot be understood: namespace, job, and what is wrong."""
    exporter_views: tuple[Result, ...] = ()
    """What exporters say about their own view; empty if the query failed, with the reason in *exporter_views_error*."""
    exporter_views_error: str = ""
    undelivered: Mapping[str, float] = field(default_factory=dict)
    """The types of receivers whose last notification failed, with its age in seconds."""
    undelivered_error: str = ""

    @cached_property
    def agents(self) -> Mapping[str, Sequence[ScrapeTarget]]:
        """The targets that are agents of any cluster, by their address; two jobs may scrape one agent."""
        found: dict[str, list[ScrapeTarget]] = {}
        for target in self.targets:
            if target.is_agent:
                found.setdefault(target.address, []).append(target)
        return found


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertmanagerFacts:
    """What one Alertmanager has loaded; *routing* is None when it did not say, with the reason in *error*."""

    url: str
    error: str = ""
    routing: Routing | None = None
    validity_seconds: float | None = None
    """For how long it keeps Watchdog if the ruler does not send it again; None if it does not have that alert."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Configured:
    """An agent that outrider.yaml names or Prometheus found, where, and which name its certificate must have."""

    name: str
    address: str
    role: Role
    place: str
    region: str
    server_name: str = ""


@dataclass(frozen=True, slots=True)
class Expected:
    """How many servers the settings expect in a region, and where they say so."""

    servers: int
    place: str


@dataclass(frozen=True, slots=True, kw_only=True)
class JobFacts:
    """The job of `outrider deploy`. *missing* are its clients on which it does not run; None if Nomad lacks the client."""

    copies: int = 1
    missing: Mapping[str, Node | None] = field(default_factory=dict)
    error: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """Everything that was gathered."""

    agents: tuple[AgentFacts, ...]
    regions: tuple[RegionFacts, ...] = ()
    prometheus: tuple[PrometheusFacts, ...] = ()
    expected: Mapping[str, Expected] = field(default_factory=dict)
    """By region, as the settings call it."""
    needed: frozenset[str] = frozenset()
    """The series that rules and panels select, by their names in the catalogue."""
    rules: frozenset[str] = frozenset()
    """The names of our rules: those that the settings give, or all that are shipped."""
    settings: RuleSettings | None = None
    """What the rules are built from; None where no file says it."""
    regions_with_exporter: tuple[str, ...] = ()
    """The regions for which the settings list an exporter, as CLUSTER/REGION."""
    has_http_discovery: bool = False
    """Whether the settings let Prometheus ask `outrider discovery serve` for its targets."""
    alertmanagers: tuple[AlertmanagerFacts, ...] = ()
    pages: tuple[Mapping[str, str], ...] = ()
    """The labels of one critical alert of each region, as Alertmanager sees them."""
    fingerprint: str = ""
    """The mark of an Alertmanager configuration that was built from the settings."""
    has_unrouted_pages: bool = False
    """Whether the receivers in the settings leave critical alerts to nobody."""
    token_files: Mapping[str, str] = field(default_factory=dict)
    """The token files of Prometheus that can be read here, each with why Prometheus cannot use it; empty if it can."""
    job: JobFacts | None = None
    """None unless `outrider deploy` runs the monitoring."""
    certificates: Mapping[str, Validity] = field(default_factory=dict)
    """The monitoring's own certificates, by path."""
    version: str = ""
    """Of this command."""
    shortest_window_seconds: float = 60.0
    longest_scrape_interval_seconds: float = 15.0

    @property
    def clusters(self) -> frozenset[str]:
        """The clusters that the settings name; targets that say another one are somebody else's."""
        return frozenset(self.settings.clusters if self.settings is not None else ())

    @property
    def backend(self) -> Backend:
        """The back end that the rules were built for."""
        return self.settings.backend if self.settings is not None else Backend()

    @property
    def dialect(self) -> Dialect:
        """How targets are labelled and selected: as the settings say, else as our own scrape jobs do it."""
        if self.settings is not None:
            return self.settings.dialect
        return Dialect(selectors={**SHIPPED_SELECTORS, **SELECTORS_WITH_BOTH})

    @property
    def servers(self) -> tuple[AgentFacts, ...]:
        """The agents that are servers and answered."""
        return tuple(agent for agent in self.agents if Role.SERVER in agent.roles)

    @property
    def clients(self) -> tuple[AgentFacts, ...]:
        """The agents that are clients and answered."""
        return tuple(agent for agent in self.agents if Role.CLIENT in agent.roles)

    @property
    def renewal(self) -> Mapping[str, float]:
        """The thresholds of OutriderCredentialExpiring that the settings change."""
        choice = self.settings.choices.get("OutriderCredentialExpiring") if self.settings else None
        return choice.numbers if choice else {}

    def servers_of(self, region: str) -> tuple[AgentFacts, ...]:
        """Return the servers of one region."""
        return tuple(agent for agent in self.servers if agent.region == region)

    @property
    def leaders(self) -> tuple[AgentFacts, ...]:
        """The agents that say they lead, of the regions in which exactly one does."""
        leading = [agent for agent in self.servers if agent.is_leader]
        regions = [agent.region for agent in leading]
        return tuple(agent for agent in leading if regions.count(agent.region) == 1)
