"""The alerts that `outrider serve` decides: what each is about, its defaults, and its advice.

This is the half of a definition that the alert store needs. The other half is a spec in `alert_rules/alerts/`, with the
texts, the panels and the promised time.
"""

from collections.abc import Mapping
from functools import partial

from telemetry.alerting.advice import CAUSE, JOB_STATUS, LOGS, RESCHEDULED, REVERT, RUNS, WHY
from telemetry.alerting.definition import AlertDefinition
from telemetry.catalogue import conditions, exporter, outrider, workload

RETENTION_SECONDS = 86_400.0
"""How long an alert stays open while no process can evaluate it. OutriderBlind pages long before that."""
GONE_SECONDS = 3_600.0
"""How long an alert stays open after its subject has disappeared from Nomad."""
STEADY = {"steady": 300.0}
"""A record that begins this soon after a recovery is flapping, and ends only after this much health."""

JOB = ("namespace", "job")
GROUP = (*JOB, "task_group")

# Servers.

_of_servers = partial(AlertDefinition, has_fallback=True, has_title=True)

QUORUM_LOST = _of_servers(
    "NomadQuorumLost",
    is_critical=True,
    skips_group_wait=True,
    advice=(CAUSE, "If the servers that are down cannot come back, run `outrider recovery-plan --lost {lost}`."),
)
NO_LEADER = _of_servers("NomadNoLeader", for_seconds=5.0, numbers={"contact": 4.0}, is_critical=True)
TWO_LEADERS = _of_servers("NomadTwoLeaders", for_seconds=20.0, is_critical=True)
AT_RISK = _of_servers("NomadQuorumAtRisk", for_seconds=40.0, numbers={"removal": 75.0}, fewest_servers=3)
SHRUNK = _of_servers("NomadClusterShrunk", for_seconds=45.0, fewest_servers=3)
SERVER_DOWN = _of_servers("NomadServerDown", ("agent",), for_seconds=130.0, role="server")
SERVER_UNHEALTHY = _of_servers("NomadServerUnhealthy", for_seconds=215.0, fewest_servers=2)

# Clients.

_CLIENT_ADVICE = (CAUSE, RESCHEDULED, "`nomad node status {id}` shows the client's events.")

ZONE_DOWN = AlertDefinition(
    "NomadZoneDown",
    ("zone",),
    for_seconds=15.0,
    has_fallback=True,
    is_cause=True,
    is_critical=True,
    skips_group_wait=True,
    series=outrider.NODES,
)
MANY_CLIENTS_DOWN = AlertDefinition(
    "NomadManyClientsDown",
    for_seconds=20.0,
    numbers={"clients": 2.0, "share": 0.2},
    has_fallback=True,
    is_cause=True,
    is_critical=True,
    skips_group_wait=True,
    series=outrider.NODES,
)
CLIENT_DOWN = AlertDefinition(
    "NomadClientDown",
    ("agent",),
    for_seconds=25.0,
    has_fallback=True,
    role="client",
    is_cause=True,
    series=outrider.NODES,
    advice=_CLIENT_ADVICE,
)
CLIENT_FLAPPING = AlertDefinition(
    "NomadClientFlapping",
    ("agent",),
    numbers={"times": 3.0, "within": 3_600.0, "quiet": 480.0},
    role="client",
    series=outrider.NODES,
    advice=_CLIENT_ADVICE,
)
DRAIN_STUCK = AlertDefinition(
    "NomadDrainStuck",
    ("client",),
    for_seconds=3_600.0,
    has_fallback=True,
    names_any_job=True,
    series=conditions.DRAIN_ALLOCATIONS,
    advice=(CAUSE, "`nomad node status {id}` shows their status."),
)
DRIVER_UNHEALTHY = AlertDefinition(
    "NomadDriverUnhealthy",
    ("client", "node_id", "driver"),
    for_seconds=75.0,
    is_cause=True,
    series=conditions.DRIVER_UNHEALTHY,
    advice=(
        CAUSE,
        "If a task needs this driver, Nomad does not place the task on this client.",
        "`nomad node status -verbose {node_id}` shows the client's drivers and events.",
    ),
)

# What tasks need to start, and to be found.

KEYRING_BROKEN = AlertDefinition("NomadKeyringBroken", ("server",), for_seconds=25.0, is_critical=True, has_title=True)
CSI_UNHEALTHY = AlertDefinition(
    "NomadCsiUnhealthy",
    ("plugin",),
    for_seconds=600.0,
    names_any_job=True,
    series=exporter.CSI_MISSING,
    advice=("Run `nomad plugin status {plugin}`, and read the logs of the allocations that it lists.", CAUSE),
)
STALE_INSTANCE = AlertDefinition(
    "NomadServiceInstanceStale",
    ("namespace", "registration"),
    for_seconds=90.0,
    series=workload.FAILURES,
    advice=(
        CAUSE,
        "`nomad service delete -namespace {namespace} {id} {registration}` removes only this instance.",
        "On that Consul node, `consul services deregister -id={consul_id}` removes only this instance.",
    ),
)
SECRETS_UNAVAILABLE = AlertDefinition(
    "NomadVaultSecretsUnavailable",
    for_seconds=60.0,
    numbers={"jobs": 3.0},
    is_cause=True,
    names_any_job=True,
    series=workload.WITHOUT_SECRETS,
)

# Service and system jobs.

_of_job = partial(AlertDefinition, subject=JOB, series=workload.FAILURES)
_of_group = partial(_of_job, subject=GROUP)

JOB_DOWN = _of_group(
    "NomadJobDown",
    phrase="is down",
    numbers=STEADY,
    is_critical=True,
    series=workload.DOWN,
    advice=(CAUSE, WHY, REVERT, LOGS),
)
SIDECAR_DOWN = _of_group(
    "NomadJobSidecarDown",
    phrase="has a dead sidecar",
    for_seconds=60.0,
    numbers={"failures": 3.0, **STEADY},
    advice=(CAUSE, "The main tasks are still running.", WHY, LOGS),
)
SERVICE_FAILING = _of_group(
    "NomadJobServiceFailing",
    phrase="fails its checks",
    for_seconds=300.0,
    series=workload.SERVICE_FAILING,
    advice=(CAUSE, WHY, LOGS),
)
ALLOCATIONS_UNKNOWN = _of_group(
    "NomadJobAllocationsUnknown",
    phrase="is on disconnected clients",
    for_seconds=60.0,
    numbers=STEADY,
    advice=(
        CAUSE,
        "Nomad cannot tell whether these allocations are still running, so they do not trigger NomadJobDown.",
        WHY,
        f"{JOB_STATUS} shows their clients.",
    ),
)
CRASH_LOOPING = _of_group(
    "NomadJobCrashLooping",
    phrase="keeps failing",
    numbers={"failures": 3.0},
    advice=(CAUSE, "Restarts and reschedules both count as failures.", WHY, REVERT, LOGS),
)
OUT_OF_MEMORY = _of_group(
    "NomadJobOutOfMemory", phrase="ran out of memory", has_fallback=True, advice=(CAUSE, WHY, LOGS)
)
DEPLOYMENT_FAILED = _of_job(
    "NomadDeploymentFailed",
    phrase="has a failed deployment",
    advice=(
        CAUSE,
        "Without `auto_revert`, old and new allocations run side by side until the next deployment.",
        WHY,
        REVERT,
        LOGS,
    ),
)
DEPLOYMENT_STUCK = _of_job(
    "NomadDeploymentStuck",
    phrase="has a stuck deployment",
    numbers={"patience": 900.0, "promotion": 3_600.0},
    advice=(CAUSE, WHY, LOGS),
)
NOT_STARTING = _of_group(
    "NomadAllocationNotStarting",
    phrase="does not start",
    numbers={"patience": 240.0},
    advice=(CAUSE, WHY, f"{JOB_STATUS} lists the allocations."),
)
ALLOCATIONS_MISSING = _of_group(
    "NomadJobAllocationsMissing",
    phrase="is missing allocations",
    for_seconds=120.0,
    numbers=STEADY,
    advice=(CAUSE, WHY),
)
SYSTEM_MISSING = _of_group(
    "NomadSystemJobMissing",
    phrase="does not run everywhere it should",
    for_seconds=60.0,
    numbers=STEADY,
    advice=(CAUSE, WHY),
)
CANNOT_RESTART = _of_group(
    "NomadJobCannotRestart",
    phrase="could not start again",
    for_seconds=40.0,
    advice=(
        CAUSE,
        "Until the variable exists, do not restart, update or move the job.",
        "`nomad var list -namespace {namespace}` lists the variables.",
    ),
)
AT_MAXIMUM = _of_group(
    "NomadJobAtMaximum",
    phrase="is at its maximum count",
    numbers={"patience": 3_600.0},
    advice=(
        CAUSE,
        "The autoscaler cannot add allocations.",
        "`outrider why -namespace {namespace} {job}` shows the state of the job.",
    ),
)

# Batch jobs.

_of_runs = partial(_of_job, is_of_runs=True)

RUN_FAILED = _of_runs(
    "NomadBatchJobFailed",
    phrase="has a failed run",
    numbers={"failures": 10.0},
    advice=(CAUSE, WHY, "`nomad alloc logs -stderr -namespace {namespace} -job {id}` shows the logs of that run."),
)
RUN_MISSED = _of_runs(
    "NomadPeriodicJobMissed", phrase="missed a run", numbers={"patience": 120.0}, advice=(CAUSE, WHY, RUNS)
)
RUN_SLOW = _of_runs(
    "NomadBatchJobSlow", phrase="has a slow run", numbers={"times": 3.0, "least": 600.0}, advice=(CAUSE, WHY, RUNS)
)
RUN_NOT_STARTING = _of_runs(
    "NomadBatchJobNotStarting",
    phrase="cannot start its run",
    numbers={"patience": 600.0},
    advice=(CAUSE, WHY, "`nomad job status -namespace {namespace} {id}` shows the details."),
)
RUN_BLOCKING = _of_runs(
    "NomadPeriodicJobBlocked",
    phrase="skips its runs",
    numbers={"patience": 3_600.0},
    advice=(CAUSE, "An earlier run has not finished, and the job sets `prohibit_overlap`.", WHY, RUNS),
)

# Outrider itself.

_own = partial(AlertDefinition, for_seconds=60.0, is_own=True, names_any_job=True)

JOBS_UNWATCHED = _own("OutriderJobsUnwatched", has_fallback=True)
NAMESPACES_UNWATCHED = _own("OutriderNamespacesUnwatched")
EXPORTER_DENIED = _own("OutriderExporterDenied")
JOBS_SKIPPED = _own("OutriderJobsSkipped", ("namespace", "reason"))
PROMETHEUS_UNAVAILABLE = AlertDefinition("OutriderPrometheusUnavailable", for_seconds=120.0)

# Figures from a single response of Nomad's API.

BROKER_PAUSED = AlertDefinition("NomadEvalBrokerPaused", for_seconds=60.0, series=conditions.BROKER_PAUSED)

BY_NAME: Mapping[str, AlertDefinition] = {
    alert.name: alert for alert in list(globals().values()) if isinstance(alert, AlertDefinition)
}
"""Every alert that is defined above."""
