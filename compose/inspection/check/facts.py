"""The facts gathered about a cluster, as plain values for the checks.

This module does no I/O. `compose.inspection.check.gather` fills the values from the agent and Prometheus APIs.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any
from urllib.parse import urlsplit

from alert_rules.choices.backend import Backend, Kind
from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import SELECTORS_WITH_BOTH, SHIPPED_SELECTORS, Dialect
from alert_rules.queries.promql import canonical
from compose.alertmanager_api.api import Silence
from compose.alertmanager_api.notified import Routing
from compose.alertmanager_api.relabelling import RelabelRule
from compose.alertmanager_api.sending import Sending
from compose.inspection.check.counters import FailingSender
from compose.settings.deploy import DeploySettings
from telemetry.apis.certificate import Validity
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue.comparison import AgentState
from telemetry.catalogue.metric import Role
from telemetry.cluster.quorum import Quorum
from telemetry.nomad.bodies import ListedMember, Node, typed
from telemetry.scrape.duration import parse_duration
from telemetry.shared.address import is_host_port
from telemetry.shared.commands import Place
from telemetry.shared.scraped import Scrape

_OUR_SERIES = "outrider_agent_info"
_ELECTED = "nomad_nomad_leader_establish_leadership_count"
"""A new leader exports this series for one minute after its election."""
_STARTED = "process_start_time_seconds"
_ELECTION_SHOWS_SECONDS = 60.0


@dataclass(frozen=True, kw_only=True)
class AgentFacts:
    """One agent's configuration and metrics, or the errors from reading them.

    *place* is its name in findings, and *group* is its region in the settings. *body* is the response from
    /v1/agent/self. If that request failed, *body* is empty and *self_error* has the reason; likewise for *scrape* and
    *scrape_error*. *asked_at* is the request time on our clock and *served_at* on the agent's, both in Unix seconds.
    *took_seconds* is the request's duration.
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
    """The disks of a real Nomad agent, by mount point. Read only for `--architecture`."""

    @property
    def answered(self) -> bool:
        """Whether the agent returned any data."""
        return bool(self.body) or self.scrape is not None

    @property
    def config(self) -> Mapping[str, Any]:
        """The agent's running configuration."""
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
        """Return one of the agent's statistics; "" if it is missing."""
        return str(((self.body.get("stats") or {}).get(group) or {}).get(name, ""))

    @cached_property
    def roles(self) -> Role:
        """Whether the agent is a server, a client or both, according to its statistics or series."""
        names = self.scrape.names if self.scrape is not None else frozenset()
        found = Role(0)
        if self.stat("nomad", "server") == "true" or "nomad_raft_appliedIndex" in names:
            found |= Role.SERVER
        if (self.body.get("stats") or {}).get("client") or "nomad_client_allocations_running" in names:
            found |= Role.CLIENT
        return found

    @property
    def name(self) -> str:
        """The node's name, or its address if the name is unknown."""
        return str(self.config.get("NodeName") or (self.body.get("member") or {}).get("Name") or self.address)

    @property
    def region(self) -> str:
        """The agent's region from the settings, or else from its own configuration."""
        return self.group or str(self.config.get("Region", ""))

    @property
    def version(self) -> str:
        """The agent's version; "" if unknown."""
        version = self.config.get("Version") or {}
        return str(version.get("Version", "")) if isinstance(version, Mapping) else str(version)

    @property
    def is_leader(self) -> bool:
        """Whether the agent reports that it is the leader."""
        return self.stat("nomad", "leader") == "true"

    @cached_property
    def is_outrider(self) -> bool:
        """Whether it is our agent rather than a Nomad."""
        if self.scrape is not None:
            return _OUR_SERIES in self.scrape.names
        return self.stat("runtime", "version").startswith("python")

    @property
    def servers(self) -> int:
        """The number of servers in the agent's Raft configuration; 3 if unknown."""
        peers = self.stat("raft", "num_peers")
        return int(peers) + 1 if peers.isdecimal() else 3

    @property
    def clock_seconds(self) -> float | None:
        """How far the agent's clock is ahead of ours, with a resolution of one second; None if unknown."""
        if self.served_at is None:
            return None
        # The Date header is truncated to whole seconds, so assume the middle of that second.
        return self.served_at + 0.5 - (self.asked_at + self.took_seconds / 2)

    def state(self) -> AgentState:
        """Return the agent's state, for comparison with the catalogue."""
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
    """A region's gossip members, autopilot health and nodes.

    Each field holds the API's response. It is empty if the request failed, and *errors* has the reasons.
    """

    name: str
    members: tuple[Mapping[str, Any], ...] = ()
    autopilot: Mapping[str, Any] = field(default_factory=dict)
    voters: tuple[Mapping[str, Any], ...] = ()
    """Not requested, because only a management token may read the Raft configuration."""
    nodes: tuple[Mapping[str, Any], ...] = ()
    leader: str = ""
    errors: tuple[str, ...] = ()
    quorum: Quorum = field(default_factory=Quorum)

    @cached_property
    def servers(self) -> list[ListedMember]:
        """The members that have not left."""
        return [each for each in typed(self.members, list[ListedMember]) if each.Status != "left"]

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
    """Whether the scrape job returns Nomad agent series. Looked up only for a target without a URL."""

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
        """The target's name in findings."""
        return self.url or f"{self.labels.get('instance', '')} of job {self.pool}"

    @classmethod
    def from_body(cls, body: Mapping[str, Any]) -> ScrapeTarget:
        """Parse one entry of `activeTargets`; raises ValueError for an invalid interval."""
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
    """One rule that Prometheus has loaded. *expr* is normalised by `alert_rules.queries.promql.canonical`."""

    name: str
    expr: str = ""
    interval_seconds: float = 0.0
    error: str = ""
    """Why its last evaluation failed; empty when it did not."""
    details: tuple[float, Mapping[str, str], Mapping[str, str]] | None = None
    """An alerting rule's `for` in seconds, its labels and its annotations."""
    group: tuple[str, str] = ("", "")
    """The file and the name of its group."""

    @classmethod
    def from_body(cls, body: Mapping[str, Any], group: Mapping[str, Any]) -> LoadedRule:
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
    """Normalise *query*. Return it unchanged if parsing fails: third-party rules may use unsupported syntax."""
    try:
        return canonical(query)
    except ValueError:
        return query


@dataclass(frozen=True, kw_only=True)
class PrometheusFacts:
    """One Prometheus server's targets, rules, series count and clock offset."""

    url: str
    error: str = ""
    kind: Kind | None = None
    """The kind of back end; None if unknown."""
    targets: tuple[ScrapeTarget, ...] = ()
    lists_targets: bool = True
    """Whether it answers /api/v1/targets."""
    rules: tuple[LoadedRule, ...] = ()
    rules_error: str = ""
    received: Mapping[str, int] | None = None
    """For each series, the number of targets that supply it to the rules; None if not queried."""
    strays: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Per metric name, the labels of one series that matches no target. Rules cannot join such series with `up`."""
    relabelling: Mapping[str, Sequence[RelabelRule]] = field(default_factory=dict)
    """The metric_relabel_configs of each scrape job."""
    relabelling_error: str = ""
    head_series: int | None = None
    clock_seconds: float | None = None
    """How far its clock is ahead of ours."""
    alertmanagers: int | None = None
    """The number of Alertmanagers that it sends alerts to; None if unknown."""
    sending: Sending | None = None
    job_problems: tuple[tuple[str, str, str], ...] = ()
    """Invalid alert settings in jobs, as namespace, job and problem."""
    exporter_views: tuple[Result, ...] = ()
    """Metrics that show what exporters can see. Empty if the query failed; see *exporter_views_error*."""
    exporter_views_error: str = ""
    undelivered: Mapping[str, float] = field(default_factory=dict)
    """Maps each receiver type whose last notification failed to the seconds since that failure."""
    given_up: Mapping[str, float] = field(default_factory=dict)
    """The same for each type with a failed notification in the last hour, even if a later one succeeded."""
    failing_senders: tuple[FailingSender, ...] = ()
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
    """One Alertmanager's loaded configuration. If reading it failed, *routing* is None and *error* has the reason."""

    url: str
    error: str = ""
    routing: Routing | None = None
    config: str = ""
    """The text of the loaded configuration, without secrets."""
    validity_seconds: float | None = None
    """How long Watchdog stays active unless the ruler resends it; None if Alertmanager does not have that alert."""
    silences: tuple[Silence, ...] | None = ()
    """The active and pending silences; None if they or the alerts cannot be read."""
    alerts: tuple[tuple[Mapping[str, str], bool], ...] = ()
    """The labels of each firing alert, and whether a rule of Outrider sent it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Configured:
    """An agent listed in outrider.yaml or discovered by Prometheus, with its source and TLS server name."""

    name: str
    address: str
    role: Role
    place: str
    region: str
    server_name: str = ""
    cluster: str = ""
    is_https: bool = False


@dataclass(frozen=True, slots=True)
class Expected:
    """The expected number of servers in a region, and the location of that setting."""

    servers: int
    place: str


@dataclass(frozen=True, slots=True, kw_only=True)
class JobFacts:
    """The job of `outrider deploy`.

    *missing* lists the configured clients that do not run it. An entry is None if Nomad does not know the client.
    """

    copies: int = 1
    missing: Mapping[str, Node | None] = field(default_factory=dict)
    error: str = ""
    deploy: DeploySettings = field(default_factory=DeploySettings)


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """Everything that was gathered."""

    agents: tuple[AgentFacts, ...]
    regions: tuple[RegionFacts, ...] = ()
    prometheus: tuple[PrometheusFacts, ...] = ()
    expected: Mapping[str, Expected] = field(default_factory=dict)
    """Keyed by the region's name in the settings."""
    needed: frozenset[str] = frozenset()
    """The series that rules and panels select, by their names in the catalogue."""
    rules: frozenset[str] = frozenset()
    """The names of the rules built from the settings, or else of all shipped rules."""
    settings: RuleSettings | None = None
    """The settings that the rules are built from; None without a settings file."""
    regions_with_exporter: tuple[str, ...] = ()
    """The regions for which the settings list an exporter, as CLUSTER/REGION."""
    is_serve_open: bool = False
    """Whether the settings have a `serve` without a password."""
    is_test_job_off: bool = False
    """Whether there are settings, and they have no `serve.test_job`."""
    has_http_discovery: bool = False
    """Whether the settings let Prometheus ask `outrider discovery serve` for its targets."""
    alertmanagers: tuple[AlertmanagerFacts, ...] = ()
    pages: tuple[Mapping[str, str], ...] = ()
    """The labels of one critical alert of each region, as Alertmanager sees them."""
    fingerprint: str = ""
    """The fingerprint of an Alertmanager configuration built from these settings."""
    delivery_steps: tuple[str, ...] = ()
    """What the settings lack, so that `serve` sends its alerts as Prometheus does."""
    relabelled_differences: tuple[str, ...] = ()
    """What Prometheus's `alert_relabel_configs` would do to the alerts of `serve`."""
    discovers_alertmanagers: bool = False
    """The setting `alertmanager_discovery`."""
    has_outrider_texts: bool = False
    """The setting `outrider_texts`."""
    has_unrouted_pages: bool = False
    """Whether the settings have receivers, but none for critical alerts."""
    token_files: Mapping[str, str] = field(default_factory=dict)
    """Maps each Prometheus token file readable from here to the reason why it is unusable, or to "" if usable."""
    job: JobFacts | None = None
    """None unless `outrider deploy` runs the monitoring."""
    certificates: Mapping[str, Validity] = field(default_factory=dict)
    """The monitoring's own certificates, by path."""
    version: str = ""
    """The version of this command."""
    shortest_window_seconds: float = 60.0
    longest_scrape_interval_seconds: float = 15.0
    of_copies: Mapping[str, RuleSettings] = field(default_factory=dict)
    """The *settings* of each of two deployed copies, by its IP address. They differ in their links."""

    @property
    def clusters(self) -> frozenset[str]:
        """The clusters in the settings. Targets with another cluster label are not ours."""
        return frozenset(self.settings.clusters if self.settings is not None else ())

    @property
    def backend(self) -> Backend:
        """The back end that the rules were built for."""
        return self.settings.backend if self.settings is not None else Backend()

    @property
    def dialect(self) -> Dialect:
        """How targets are labelled and selected. Without settings, assumes our own scrape jobs."""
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

    def place_of(self, subject: object) -> Place:
        """Return where the commands in a remedy for *subject* go. The place is unknown if several regions could be meant."""
        answering = [agent for agent in (*self.servers, *self.agents) if agent.answered]
        if isinstance(subject, AgentFacts):
            answering = [agent for agent in answering if agent.region == subject.region]
        if len({agent.region for agent in answering}) != 1:
            return Place()
        agent = answering[0]
        places = self.settings.links.places if self.settings else ()
        listed = next((each for each in places if agent.group == f"{each.cluster}/{each.region}"), Place())
        return replace(listed, address=agent.address, region=str(agent.config.get("Region", listed.region)))

    def servers_of(self, region: str) -> tuple[AgentFacts, ...]:
        """Return the servers of one region."""
        return tuple(agent for agent in self.servers if agent.region == region)

    @property
    def leaders(self) -> tuple[AgentFacts, ...]:
        """The leader of each region in which exactly one server claims leadership."""
        leading = [agent for agent in self.servers if agent.is_leader]
        regions = [agent.region for agent in leading]
        return tuple(agent for agent in leading if regions.count(agent.region) == 1)
