"""The alerts that `outrider serve` decides, with the defaults of their settings.

`alert_rules` takes names and defaults from here, and adds the texts and the reason for each default.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

MEMORY_SECONDS = 86_400.0
"""How long an alert stays open while no process can judge it. OutriderBlind pages long before that."""

JOB = ("namespace", "job")
GROUP = (*JOB, "task_group")


@dataclass(frozen=True, slots=True, eq=False)
class Alert:
    """An alert as `serve` knows it."""

    name: str
    subject: tuple[str, ...] = ()
    """The labels of `outrider_alert` that say what a record is about. Without any, it is about the region."""
    hold_seconds: float = 0.0
    """The setting `for`: how long a finding must last before its record opens."""
    numbers: Mapping[str, float] = field(default_factory=dict)
    """The thresholds, by their names in outrider.yaml."""
    has_fallback: bool = False
    """Whether a rule on Nomad's metrics reports it while no process can judge it."""
    role: str = ""
    """The label `role` of an alert about one agent."""
    phrase: str = ""
    """What follows the job's name in the title of an alert about one job."""
    is_cause: bool = False
    """Whether it shares an incident with the alerts about the jobs that it affects."""

    @property
    def can_share(self) -> bool:
        """Whether it can be a part of a larger incident."""
        return self.is_cause or "job" in self.subject


QUORUM_LOST = Alert("NomadQuorumLost", has_fallback=True)
NO_LEADER = Alert("NomadNoLeader", (), 5.0, {"contact": 4.0}, has_fallback=True)
TWO_LEADERS = Alert("NomadTwoLeaders", (), 20.0, has_fallback=True)
AT_RISK = Alert("NomadQuorumAtRisk", (), 40.0, {"removal": 75.0}, has_fallback=True)
SHRUNK = Alert("NomadClusterShrunk", (), 45.0, has_fallback=True)
SERVER_DOWN = Alert("NomadServerDown", ("agent",), 130.0, has_fallback=True, role="server")
SERVER_UNHEALTHY = Alert("NomadServerUnhealthy", (), 215.0, has_fallback=True)

ZONE_DOWN = Alert("NomadZoneDown", ("zone",), 15.0, has_fallback=True, is_cause=True)
MANY_CLIENTS_DOWN = Alert(
    "NomadManyClientsDown", (), 20.0, {"clients": 2.0, "share": 0.2}, has_fallback=True, is_cause=True
)
CLIENT_DOWN = Alert("NomadClientDown", ("agent",), 25.0, has_fallback=True, role="client", is_cause=True)
DRAIN_STUCK = Alert("NomadDrainStuck", ("client",), 3_600.0, has_fallback=True)
DRIVER_UNHEALTHY = Alert("NomadDriverUnhealthy", ("client", "node_id", "driver"), 75.0, is_cause=True)

KEYRING_BROKEN = Alert("NomadKeyringBroken", ("server",), 25.0)
BROKER_PAUSED = Alert("NomadEvalBrokerPaused", (), 60.0)
CSI_UNHEALTHY = Alert("NomadCsiUnhealthy", ("plugin",), 600.0)
SECRETS_UNAVAILABLE = Alert("NomadVaultSecretsUnavailable", (), 60.0, {"jobs": 3.0}, is_cause=True)

JOB_DOWN = Alert("NomadJobDown", GROUP, phrase="is down")
SIDECAR_DOWN = Alert("NomadJobSidecarDown", GROUP, 60.0, {"failures": 3.0}, phrase="has a dead sidecar")
SERVICE_FAILING = Alert("NomadJobServiceFailing", GROUP, 300.0, phrase="fails its checks")
ALLOCATIONS_UNKNOWN = Alert("NomadJobAllocationsUnknown", GROUP, 60.0, phrase="is on disconnected clients")
CRASH_LOOPING = Alert("NomadJobCrashLooping", GROUP, 0.0, {"failures": 3.0}, phrase="keeps failing")
OUT_OF_MEMORY = Alert("NomadJobOutOfMemory", GROUP, has_fallback=True, phrase="ran out of memory")
DEPLOYMENT_FAILED = Alert("NomadDeploymentFailed", JOB, phrase="has a failed deployment")
DEPLOYMENT_STUCK = Alert(
    "NomadDeploymentStuck", JOB, 0.0, {"patience": 900.0, "promotion": 3_600.0}, phrase="has a stuck deployment"
)
NOT_STARTING = Alert("NomadAllocationNotStarting", GROUP, 0.0, {"patience": 240.0}, phrase="does not start")
ALLOCATIONS_MISSING = Alert("NomadJobAllocationsMissing", GROUP, 120.0, phrase="is missing allocations")
SYSTEM_MISSING = Alert("NomadSystemJobMissing", GROUP, 60.0, phrase="does not run everywhere it should")
AT_MAXIMUM = Alert("NomadJobAtMaximum", GROUP, 0.0, {"patience": 3_600.0}, phrase="is at its maximum count")

RUN_FAILED = Alert("NomadBatchJobFailed", JOB, phrase="has a failed run")
RUN_MISSED = Alert("NomadPeriodicJobMissed", JOB, 0.0, {"patience": 120.0}, phrase="missed a run")
RUN_SLOW = Alert("NomadBatchJobSlow", JOB, 0.0, {"times": 3.0, "least": 600.0}, phrase="has a slow run")
RUN_NOT_STARTING = Alert("NomadBatchJobNotStarting", JOB, 0.0, {"patience": 600.0}, phrase="cannot start its run")
RUN_BLOCKING = Alert("NomadPeriodicJobBlocked", JOB, 0.0, {"patience": 3_600.0}, phrase="skips its runs")

PAGES = frozenset({QUORUM_LOST, NO_LEADER, TWO_LEADERS, ZONE_DOWN, MANY_CLIENTS_DOWN, KEYRING_BROKEN, JOB_DOWN})
"""The alerts that are critical by default."""

BY_NAME: Mapping[str, Alert] = {each.name: each for each in list(globals().values()) if isinstance(each, Alert)}


@dataclass(frozen=True, slots=True)
class Thresholds:
    """What outrider.yaml sets under `rules`, by alert and setting. `enabled` and `critical` are 0 or 1."""

    chosen: Mapping[tuple[str, str], float] = field(default_factory=dict)

    def hold(self, alert: Alert) -> float:
        """Return the `for` of *alert*."""
        return self.chosen.get((alert.name, "for"), alert.hold_seconds)

    def number(self, alert: Alert, name: str) -> float:
        """Return a threshold of *alert*."""
        return self.chosen.get((alert.name, name), alert.numbers[name])

    def is_enabled(self, alert: Alert) -> bool:
        """Say whether the rules have *alert*."""
        return bool(self.chosen.get((alert.name, "enabled"), True))

    def is_page(self, alert: Alert, severity: str = "") -> bool:
        """Say whether *alert* is critical. *severity* is the choice of a job's owner."""
        return severity == "critical" if severity else bool(self.chosen.get((alert.name, "critical"), alert in PAGES))
