"""What an operator may choose about rules and notifications; everything else is fixed by the rules themselves."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from alert_rules.choices.backend import FAST_SECONDS, Backend, Form
from alert_rules.choices.receivers import Channel, ChannelError, Existing, MuteTime
from alert_rules.choices.versions import OLDEST, AlertmanagerVersion
from alert_rules.queries.dialect import CLUSTER, ONLY_CLIENT_ROLE, REGION, SHIPPED_SELECTORS, Dialect
from telemetry.shared.commands import Place

NOBODY = "nobody"
"""The null receiver, for alerts that must not notify."""
WATCHDOG = "Watchdog"
"""The alert that always fires: the dead-man's switch."""
PREFIX = "outrider/"
"""The prefix of every name that is merged into an existing Alertmanager configuration."""


class Severity(Enum):
    """How urgent an alert is; the value is that of the label `severity`."""

    CRITICAL = "critical"
    """Act now or work is lost."""
    WARNING = "warning"
    """Redundancy is gone, or trouble is ahead."""
    INFO = "info"
    """Never notifies."""
    NONE = "none"
    """The dead-man's switch, which says all is well by firing."""


NOTIFYING = (Severity.CRITICAL, Severity.WARNING)
SEVERITY_ALIASES = {"page": Severity.CRITICAL, "ticket": Severity.WARNING}
"""Alternative severity names that outrider.yaml accepts. Alert labels always use our names."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ExpectedRegion:
    """A region's expected server count. It is configured, because a measured count shrinks when servers are lost."""

    name: str
    expected_servers: int
    cluster: str = ""
    """Empty means the default cluster of the settings."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The operator's overrides for one alert. None keeps the alert's default.

    *numbers* holds thresholds and windows by name, in the units that the alert defines.
    """

    enabled: bool = True
    severity: Severity | None = None
    hold_seconds: float | None = None
    numbers: Mapping[str, float] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Times:
    """The intervals of Prometheus and Alertmanager, in seconds; the defaults are the shipped ones."""

    scrape_interval_seconds: float = 5.0
    evaluation_interval_seconds: float = 5.0
    group_wait_seconds: float = 5.0
    group_interval_seconds: float = 60.0
    repeat_interval_seconds: float = 4 * 3_600.0
    has_repeat_interval: bool = field(default=False, compare=False)
    """Whether the settings name it. If not, `--notify` repeats a new page sooner."""
    delay_seconds: float = 0.0
    """How far in the past the back end evaluates the rules."""
    gap_seconds: float = 0.0
    """How long samples may be held up on their way to the back end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Windows:
    """The look-back windows of the recording rules, in seconds. Each must cover a little more than four scrapes.

    *mean_seconds* is for averaging latencies and ratios. A minute smooths single slow writes, and a warning still fires
    within minutes.

    *recent_seconds* is for counting failed heartbeats, deliveries and rule evaluations. A briefly disconnected client
    reconnects within it.

    *events_seconds* is for counting elections, lost leases, flaps, rejections and failed Nomad evaluations. A rolling
    restart takes about this long.

    *servers_seconds* is for remembering a server that has left service discovery.
    """

    mean_seconds: float = 60.0
    recent_seconds: float = 300.0
    events_seconds: float = 600.0
    servers_seconds: float = 86_400.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Links:
    """Where the annotations of an alert point to."""

    runbook_base_url: str = "runbooks"
    """The default is the folder that `outrider build` writes. Notifications then suggest `outrider runbook`."""
    dashboard_url: str = "http://127.0.0.1:3000/d/outrider-cluster"
    """The URL of any Outrider dashboard; each alert swaps in its dashboard. Any other URL is used unchanged.

    If empty, notifications link to the alerts page of the Prometheus that sent them.
    """
    runbook_takes_labels: bool = False
    """Whether the runbooks are those of `outrider serve`, which fills in the labels that a link carries."""
    serve_url: str = ""
    """Where people reach `outrider serve`, which has a page for each incident."""
    alertmanager_url: str = ""
    """The Alertmanager URL for links on the incident page. Empty means the address that Prometheus uses."""
    has_alertmanager_page: bool = True
    """False for an Alertmanager without a web page, such as that of Debian's package."""
    places: tuple[Place, ...] = ()
    """Where the commands in the rules' descriptions go, for each region."""
    runbooks_of_copies: tuple[tuple[str, str], ...] = ()
    """For each of two deployed copies, the `instance` of its `serve` and the URL of its runbooks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Receiver:
    """A notification receiver: its channel and the alerts that it gets.

    Empty *teams* and *clusters* match all. *watchdog* adds the heartbeat of the dead-man's switch. *mute* names mute
    times, which suppress warnings, and with *mute_critical* pages too. Raises ChannelError if the receiver could never
    be notified, or a setting has no effect.
    """

    name: str
    channel: Channel
    severities: tuple[Severity, ...] = NOTIFYING
    teams: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()
    watchdog: bool = False
    send_resolved: bool = True
    mute: tuple[str, ...] = ()
    mute_critical: bool = False

    def __post_init__(self) -> None:
        if self.name == NOBODY or self.name.startswith(PREFIX):
            raise ChannelError("name", f"is {self.name!r}, which is reserved; choose another")
        if not self.severities and not self.watchdog:
            raise ChannelError(
                "severities",
                "is empty and watchdog is not set, so this receiver would get no notifications; name at least one "
                "severity",
            )
        if self.watchdog and not self.channel.takes_heartbeat:
            raise ChannelError(
                "watchdog",
                f"would send a heartbeat every minute by {self.channel.kind}; set watchdog on a separate receiver, such "
                "as the webhook or mailbox of a dead-man's switch",
            )
        if isinstance(self.channel, Existing) and not self.send_resolved:
            raise ChannelError(
                "send_resolved",
                "cannot be set for an existing receiver, because your own Alertmanager configuration sets it; remove it "
                "here",
            )
        if self.mute_critical and not self.mute:
            raise ChannelError("mute_critical", "is set without mute; name the mute times, or remove mute_critical")
        if self.mute and not self.mute_critical and set(self.severities) <= {Severity.CRITICAL}:
            raise ChannelError(
                "mute", "mutes nothing: this receiver gets pages only; set mute_critical to true, or remove mute"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSettings:
    """Everything the rule files and the Alertmanager configuration depend on.

    *choices* is keyed by alert name. *alert_labels*, such as a team, are added to every alert. *prometheus_servers* and
    *alertmanagers* are replica counts.
    """

    cluster: str
    regions: tuple[ExpectedRegion, ...]
    times: Times = field(default_factory=Times)
    windows: Windows = field(default_factory=Windows)
    links: Links = field(default_factory=Links)
    receivers: tuple[Receiver, ...] = ()
    choices: Mapping[str, Choice] = field(default_factory=dict, hash=False)
    alert_labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    label_names: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The operator's names for the labels `cluster`, `region` and `instance`. Empty means the label is missing."""
    selectors: Mapping[str, str] = field(default_factory=lambda: dict(SHIPPED_SELECTORS), hash=False)
    """Matchers that pick servers, clients, Prometheus and Alertmanager, by role."""
    mixin_selectors: Mapping[str, str] | None = field(default=None, hash=False, compare=False)
    """*selectors* as the operator wrote them, without the names of the listed servers. None if they are the same."""
    prometheus_servers: int = 1
    alertmanagers: int = 1
    mute_times: tuple[MuteTime, ...] = ()
    alertmanager_version: AlertmanagerVersion = OLDEST
    has_serve: bool = False
    """Whether every region has `outrider serve`. This changes the promised detection times."""
    backend: Backend = field(default_factory=Backend)

    @property
    def needs_verdicts(self) -> bool:
        """Whether the rules are right only with `outrider serve`."""
        slowest = max(self.times.scrape_interval_seconds, self.times.evaluation_interval_seconds)
        is_slow = slowest > FAST_SECONDS and self.backend.form is not Form.STANDARD
        return is_slow or not self.backend.is_plain_prometheus

    @property
    def has_existing_receivers(self) -> bool:
        """Whether any receiver is of the kind `existing`. Then only a fragment can be generated."""
        return any(isinstance(receiver.channel, Existing) for receiver in self.receivers)

    @property
    def has_servers_and_clients(self) -> bool:
        """Whether any agent is both a server and a client."""
        return ONLY_CLIENT_ROLE in self.selectors

    @property
    def smallest_region(self) -> int:
        """The fewest servers that a region is expected to have."""
        return min(region.expected_servers for region in self.regions)

    @property
    def clusters(self) -> tuple[str, ...]:
        """The names of the clusters, in the order of their first region."""
        return tuple(dict.fromkeys(region.cluster or self.cluster for region in self.regions))

    @property
    def dialect(self) -> Dialect:
        """How the rules have to be written for the Prometheus they will run in."""
        regions = tuple(dict.fromkeys(region.name for region in self.regions))
        literals = {CLUSTER: self.clusters, REGION: regions}
        return Dialect(
            labels=dict(self.label_names),
            selectors=dict(self.selectors),
            clusters=self.clusters,
            literals={name: names[0] for name, names in literals.items() if len(names) == 1},
        )


SHIPPED = RuleSettings(cluster="demo", regions=(ExpectedRegion(name="global", expected_servers=3),), has_serve=True)
"""The defaults, for one region of three servers with `outrider serve`."""
