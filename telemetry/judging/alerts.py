"""The alerts that `outrider serve` decides, with the defaults of their settings.

`alert_rules` takes names and defaults from here, and adds the texts and the reason for each default.
An alert that follows from a single API response is defined in `figures.py` instead.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from telemetry.catalogue import conditions, exporter, outrider, workload
from telemetry.judging.definition import Alert
from telemetry.judging.figures import FIGURES

MEMORY_SECONDS = 86_400.0
"""How long an alert stays open while no process can judge it. OutriderBlind pages long before that."""
GONE_SECONDS = 3_600.0
"""How long an alert stays open after its subject has disappeared from Nomad."""
STEADY = {"steady": 300.0}
"""A record that begins this soon after a recovery is flapping, and ends only after this much health."""

JOB = ("namespace", "job")
GROUP = (*JOB, "task_group")


QUORUM_LOST = Alert("NomadQuorumLost", has_fallback=True, is_critical=True, skips_group_wait=True, has_title=True)
NO_LEADER = Alert("NomadNoLeader", (), 5.0, {"contact": 4.0}, has_fallback=True, is_critical=True, has_title=True)
TWO_LEADERS = Alert("NomadTwoLeaders", (), 20.0, has_fallback=True, is_critical=True, has_title=True)
AT_RISK = Alert("NomadQuorumAtRisk", (), 40.0, {"removal": 75.0}, has_fallback=True, fewest_servers=3, has_title=True)
SHRUNK = Alert("NomadClusterShrunk", (), 45.0, has_fallback=True, fewest_servers=3, has_title=True)
SERVER_DOWN = Alert("NomadServerDown", ("agent",), 130.0, has_fallback=True, role="server", has_title=True)
SERVER_UNHEALTHY = Alert("NomadServerUnhealthy", (), 215.0, has_fallback=True, fewest_servers=2, has_title=True)

ZONE_DOWN = Alert(
    "NomadZoneDown",
    ("zone",),
    15.0,
    has_fallback=True,
    is_cause=True,
    is_critical=True,
    skips_group_wait=True,
    series=outrider.NODES,
)
MANY_CLIENTS_DOWN = Alert(
    "NomadManyClientsDown",
    (),
    20.0,
    {"clients": 2.0, "share": 0.2},
    has_fallback=True,
    is_cause=True,
    is_critical=True,
    skips_group_wait=True,
    series=outrider.NODES,
)
CLIENT_DOWN = Alert(
    "NomadClientDown", ("agent",), 25.0, has_fallback=True, role="client", is_cause=True, series=outrider.NODES
)
CLIENT_FLAPPING = Alert(
    "NomadClientFlapping",
    ("agent",),
    0.0,
    {"times": 3.0, "within": 3_600.0, "quiet": 480.0},
    role="client",
    series=outrider.NODES,
)
DRAIN_STUCK = Alert(
    "NomadDrainStuck", ("client",), 3_600.0, has_fallback=True, names_any_job=True, series=conditions.DRAIN_ALLOCATIONS
)
DRIVER_UNHEALTHY = Alert(
    "NomadDriverUnhealthy", ("client", "node_id", "driver"), 75.0, is_cause=True, series=conditions.DRIVER_UNHEALTHY
)

KEYRING_BROKEN = Alert("NomadKeyringBroken", ("server",), 25.0, is_critical=True, has_title=True)
CSI_UNHEALTHY = Alert("NomadCsiUnhealthy", ("plugin",), 600.0, names_any_job=True, series=exporter.CSI_MISSING)
STALE_INSTANCE = Alert("NomadServiceInstanceStale", ("namespace", "registration"), 90.0, series=workload.FAILURES)
SECRETS_UNAVAILABLE = Alert(
    "NomadVaultSecretsUnavailable",
    (),
    60.0,
    {"jobs": 3.0},
    is_cause=True,
    names_any_job=True,
    series=workload.WITHOUT_SECRETS,
)

_of_job = partial(Alert, series=workload.FAILURES)
JOB_DOWN = _of_job("NomadJobDown", GROUP, 0.0, STEADY, phrase="is down", is_critical=True, series=workload.DOWN)
SIDECAR_DOWN = _of_job("NomadJobSidecarDown", GROUP, 60.0, {"failures": 3.0, **STEADY}, phrase="has a dead sidecar")
SERVICE_FAILING = _of_job(
    "NomadJobServiceFailing", GROUP, 300.0, phrase="fails its checks", series=workload.SERVICE_FAILING
)
ALLOCATIONS_UNKNOWN = _of_job("NomadJobAllocationsUnknown", GROUP, 60.0, STEADY, phrase="is on disconnected clients")
CRASH_LOOPING = _of_job("NomadJobCrashLooping", GROUP, 0.0, {"failures": 3.0}, phrase="keeps failing")
OUT_OF_MEMORY = _of_job("NomadJobOutOfMemory", GROUP, has_fallback=True, phrase="ran out of memory")
DEPLOYMENT_FAILED = _of_job("NomadDeploymentFailed", JOB, phrase="has a failed deployment")
DEPLOYMENT_STUCK = _of_job(
    "NomadDeploymentStuck", JOB, 0.0, {"patience": 900.0, "promotion": 3_600.0}, phrase="has a stuck deployment"
)
NOT_STARTING = _of_job("NomadAllocationNotStarting", GROUP, 0.0, {"patience": 240.0}, phrase="does not start")
ALLOCATIONS_MISSING = _of_job("NomadJobAllocationsMissing", GROUP, 120.0, STEADY, phrase="is missing allocations")
SYSTEM_MISSING = _of_job("NomadSystemJobMissing", GROUP, 60.0, STEADY, phrase="does not run everywhere it should")
CANNOT_RESTART = _of_job("NomadJobCannotRestart", GROUP, 40.0, phrase="could not start again")
AT_MAXIMUM = _of_job("NomadJobAtMaximum", GROUP, 0.0, {"patience": 3_600.0}, phrase="is at its maximum count")

RUN_FAILED = _of_job("NomadBatchJobFailed", JOB, 0.0, {"failures": 10.0}, phrase="has a failed run")
RUN_MISSED = _of_job("NomadPeriodicJobMissed", JOB, 0.0, {"patience": 120.0}, phrase="missed a run")
RUN_SLOW = _of_job("NomadBatchJobSlow", JOB, 0.0, {"times": 3.0, "least": 600.0}, phrase="has a slow run")
RUN_NOT_STARTING = _of_job("NomadBatchJobNotStarting", JOB, 0.0, {"patience": 600.0}, phrase="cannot start its run")
RUN_BLOCKING = _of_job("NomadPeriodicJobBlocked", JOB, 0.0, {"patience": 3_600.0}, phrase="skips its runs")

_own = partial(Alert, hold_seconds=60.0, is_own=True, names_any_job=True)
JOBS_UNWATCHED = _own("OutriderJobsUnwatched", has_fallback=True)
NAMESPACES_UNWATCHED = _own("OutriderNamespacesUnwatched")
EXPORTER_DENIED = _own("OutriderExporterDenied")
JOBS_SKIPPED = _own("OutriderJobsSkipped", ("namespace", "reason"))

PROMETHEUS_UNAVAILABLE = Alert("OutriderPrometheusUnavailable", hold_seconds=120.0)

BY_NAME: Mapping[str, Alert] = {
    each.name: each for each in (*globals().values(), *(figure.alert for figure in FIGURES)) if isinstance(each, Alert)
}


@dataclass(frozen=True, slots=True)
class Thresholds:
    """What outrider.yaml sets under `rules`, by alert and setting. `enabled` and `critical` are 0 or 1."""

    chosen: Mapping[tuple[str, str], float] = field(default_factory=dict)
    private: frozenset[tuple[str, bool]] = frozenset()
    """The teams whose receivers show an incident's list of jobs: with True for pages, and with False for warnings."""
    end_wait_seconds: float = 300.0
    """How long after an incident's first message its "resolved" can still be waiting in Alertmanager."""
    has_second_opinion: bool = True
    """Whether a Prometheus pages if nothing answers. It can tell an outage from a firewall in front of `serve`."""

    def hold(self, alert: Alert) -> float:
        """Return the `for` of *alert*."""
        return self.chosen.get((alert.name, "for"), alert.hold_seconds)

    def number(self, alert: Alert, name: str) -> float:
        """Return a threshold of *alert*."""
        return self.chosen.get((alert.name, name), alert.numbers[name])

    def steady(self, alert: Alert) -> float:
        """Return how long a flapping subject must be good, or 0 if *alert* knows no flapping."""
        return self.number(alert, "steady") if "steady" in alert.numbers else 0.0

    def is_enabled(self, alert: Alert) -> bool:
        """Return whether *alert* is enabled in the rules."""
        return bool(self.chosen.get((alert.name, "enabled"), True))

    def is_private(self, alert: Alert, owner: tuple[str, str, str]) -> bool:
        """Return whether a record must not list the other jobs of its incident, because its team would see them."""
        return (owner[0], self.is_page(alert, owner[1])) in self.private

    def is_page(self, alert: Alert, severity: str = "") -> bool:
        """Return whether *alert* is critical. *severity* is the choice of a job's owner."""
        return (
            severity == "critical" if severity else bool(self.chosen.get((alert.name, "critical"), alert.is_critical))
        )
