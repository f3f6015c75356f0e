"""The alerts that `outrider serve` decides: what each is about, its defaults, its titles and its advice.

This is the half of a definition that the alert store needs. The other half is a spec in `alert_rules/alerts/`, with the
texts, the panels and the promised time.
"""

from collections.abc import Mapping
from functools import partial

from telemetry.alerting.advice import CAUSE, JOB_STATUS, LOGS, RESCHEDULED, REVERT, RUNS, WHY
from telemetry.alerting.definition import AlertDefinition, Command, Titles
from telemetry.apis.certificate import WARNING_SECONDS, WARNING_SHARE
from telemetry.catalogue import conditions, exporter, outrider, workload

RETENTION_SECONDS = 86_400.0
"""How long an alert stays open while no process can evaluate it. OutriderBlind pages long before that."""
MONTH_SECONDS = 31 * 86_400.0
"""How long the ended record of a monthly alert is kept. It shows what has been reported in its month."""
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
    titles=Titles("Quorum lost", "Nomad has a leader again"),
    is_critical=True,
    skips_group_wait=True,
    advice=(CAUSE, "If the servers that are down cannot come back, run `outrider recovery-plan --lost {lost}`."),
)
NO_LEADER = _of_servers(
    "NomadNoLeader",
    titles=Titles("No leader", "Nomad has a leader again"),
    for_seconds=5.0,
    numbers={"contact": 4.0},
    is_critical=True,
)
OUTAGE = (QUORUM_LOST.name, NO_LEADER.name)
"""The outage alerts. They explain nearly every other alert about a region's servers."""
TWO_LEADERS = _of_servers(
    "NomadTwoLeaders", titles=Titles("Two leaders", "Nomad has one leader again"), for_seconds=20.0, is_critical=True
)
AT_RISK = _of_servers(
    "NomadQuorumAtRisk",
    titles=Titles("Quorum at risk", "The quorum is no longer at risk"),
    for_seconds=40.0,
    fewest_servers=3,
)
SHRUNK = _of_servers(
    "NomadClusterShrunk",
    titles=Titles("Cluster shrunk", "The cluster has its voters again"),
    for_seconds=45.0,
    fewest_servers=3,
)
SERVER_DOWN = _of_servers(
    "NomadServerDown",
    ("agent",),
    titles=Titles("Server {name} is down", "Server {name} is back"),
    for_seconds=130.0,
    role="server",
)
SERVER_UNHEALTHY = _of_servers(
    "NomadServerUnhealthy",
    titles=Titles("Cluster unhealthy", "The servers are healthy again"),
    for_seconds=215.0,
    fewest_servers=2,
)
CONNECTIONS_BLOCKED = AlertDefinition(
    "NomadConnectionsBlocked",
    titles=Titles("Nomad accepts no new connections", "Nomad accepts connections again"),
    for_seconds=5.0,
    is_critical=True,
    skips_group_wait=True,
    has_title=True,
)
SERVER_BLOCKED = AlertDefinition(
    "NomadServerBlocked",
    ("agent",),
    titles=Titles("Server {name} accepts no new connections", "Server {name} accepts connections again"),
    for_seconds=20.0,
    role="server",
    has_title=True,
)
CLUSTER_REPLACED = AlertDefinition(
    "NomadClusterReplaced",
    titles=Titles("Nomad has lost its data", "Nomad has its data again"),
    step="Check that the servers have their usual data directories. If the data is gone, restore a snapshot.",
    for_seconds=5.0,
    is_critical=True,
)

# Clients.

_CLIENT_ADVICE = (CAUSE, RESCHEDULED, Command("nomad node status {id}", "{} shows the client's events."))

ZONE_DOWN = AlertDefinition(
    "NomadZoneDown",
    ("zone",),
    titles=Titles("Zone {name} is down", "Zone {name} answers again"),
    for_seconds=15.0,
    has_fallback=True,
    is_cause=True,
    is_critical=True,
    skips_group_wait=True,
    series=outrider.NODES,
)
MANY_CLIENTS_DOWN = AlertDefinition(
    "NomadManyClientsDown",
    titles=Titles("Many clients are down", "Most clients are back"),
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
    titles=Titles("Client {name} is down", "Client {name} is back"),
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
    titles=Titles("Client {name} keeps going down", "Client {name} stays up again"),
    numbers={"times": 3.0, "within": 3_600.0, "quiet": 480.0},
    role="client",
    series=outrider.NODES,
    advice=_CLIENT_ADVICE,
)
CLIENT_ID_SHARED = AlertDefinition(
    "NomadClientIdShared",
    ("client",),
    titles=Titles("Client {name} shares its ID", "Client {name} has its own ID again"),
    step="Compare the file client/client-id in the data directories of these machines.",
    series=outrider.NODES,
    advice=(CAUSE, Command("nomad node status -verbose {id}", "{} shows the machine that Nomad lists now.")),
)
DRAIN_STUCK = AlertDefinition(
    "NomadDrainStuck",
    ("client",),
    titles=Titles("The drain of {name} is stuck", "The drain of {name} is over"),
    for_seconds=3_600.0,
    has_fallback=True,
    names_any_job=True,
    series=conditions.DRAIN_ALLOCATIONS,
    advice=(CAUSE, Command("nomad node status {id}", "{} shows their status.")),
)
DRIVER_UNHEALTHY = AlertDefinition(
    "NomadDriverUnhealthy",
    ("client", "node_id", "driver"),
    titles=Titles("Driver {driver} fails on {name}", "Driver {driver} works again on {name}"),
    for_seconds=75.0,
    is_cause=True,
    series=conditions.DRIVER_UNHEALTHY,
    advice=(
        CAUSE,
        "If a task needs this driver, Nomad does not place the task on this client.",
        Command("nomad node status -verbose {node_id}", "{} shows the client's drivers and events."),
    ),
)

# What tasks need to start, and to be found.

KEYRING_BROKEN = AlertDefinition(
    "NomadKeyringBroken",
    ("server",),
    titles=Titles("Server {name} is missing a root key", "Server {name} has its root key again"),
    for_seconds=25.0,
    is_critical=True,
    has_title=True,
)
CSI_UNHEALTHY = AlertDefinition(
    "NomadCsiUnhealthy",
    ("plugin",),
    titles=Titles("CSI plugin {name} is unhealthy", "CSI plugin {name} is healthy again"),
    step="Read the logs of the plugin's allocations.",
    for_seconds=600.0,
    names_any_job=True,
    series=exporter.CSI_MISSING,
    advice=(
        Command("nomad plugin status {plugin}", "Run {}, and read the logs of the allocations that it lists."),
        CAUSE,
    ),
)
STALE_INSTANCE = AlertDefinition(
    "NomadServiceInstanceStale",
    ("namespace", "registration"),
    titles=Titles("Traffic goes to a dead instance", "The dead instance is unregistered"),
    for_seconds=90.0,
    series=workload.FAILURES,
    advice=(
        CAUSE,
        Command("nomad service delete -namespace {namespace} {id} {registration}", "{} removes only this instance."),
        Command(
            "consul services deregister -id={consul_id}",
            "On that Consul node, {} removes only this instance.",
            step="Remove the instance, with this command on that Consul node.",
        ),
    ),
)
SECRETS_UNAVAILABLE = AlertDefinition(
    "NomadVaultSecretsUnavailable",
    titles=Titles("Jobs get no secrets from Vault", "Jobs get their secrets again"),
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
    titles=Titles("{name} {is} {still}down", "{name} work{s} again"),
    step="Read the task's events and its stderr.",
    phrase="is down",
    numbers=STEADY,
    is_critical=True,
    series=workload.DOWN,
    advice=(CAUSE, WHY, REVERT, LOGS),
)
JOB_WAS_DOWN = _of_job(
    "NomadJobWasDown",
    titles=Titles("{name} {was} down", "{name} {was} down"),
    step="No repair is needed now. Find out why it failed, because that can happen again.",
    is_notice=True,
    series=workload.DOWN,
    advice=(CAUSE, WHY),
)
JOB_OUTAGES = (JOB_DOWN, JOB_WAS_DOWN)
"""The alerts that report an outage of a job, while it lasts or afterwards."""
SIDECAR_DOWN = _of_group(
    "NomadJobSidecarDown",
    titles=Titles("{name} {has} a dead sidecar", "{name} run{s} {its} sidecars again"),
    step="Read the sidecar's log.",
    phrase="has a dead sidecar",
    for_seconds=60.0,
    numbers={"failures": 3.0, **STEADY},
    advice=(CAUSE, "The main tasks are still running.", WHY, LOGS),
)
SERVICE_FAILING = _of_group(
    "NomadJobServiceFailing",
    titles=Titles("{name} fail{s} {its} checks", "{name} {has} passed {its} checks"),
    step="Make sure that the health check uses the right port and path for the task.",
    phrase="fails its checks",
    for_seconds=300.0,
    series=workload.SERVICE_FAILING,
    advice=(CAUSE, WHY, LOGS),
)
ALLOCATIONS_UNKNOWN = _of_group(
    "NomadJobAllocationsUnknown",
    titles=Titles("{name} {is} on disconnected clients", "{name} {is} reachable again"),
    step="Check the clients' hosts and their network.",
    phrase="is on disconnected clients",
    for_seconds=60.0,
    numbers=STEADY,
    advice=(
        CAUSE,
        "Nomad cannot tell whether these allocations are still running.",
        WHY,
        Command(JOB_STATUS, "{} shows their clients."),
    ),
)
CRASH_LOOPING = _of_group(
    "NomadJobCrashLooping",
    titles=Titles("{name} keep{s} failing", "{name} {has} stopped failing"),
    step="Read the task's events and its stderr.",
    phrase="keeps failing",
    numbers={"failures": 3.0, "restarts": 0.0},
    advice=(CAUSE, "Restarts and reschedules both count as failures.", WHY, REVERT, LOGS),
)
OUT_OF_MEMORY = _of_group(
    "NomadJobOutOfMemory",
    titles=Titles("{name} ran out of memory", "{name} {has} enough memory again"),
    step="Raise `memory` in the task's `resources`, or fix the leak.",
    phrase="ran out of memory",
    has_fallback=True,
    advice=(CAUSE, WHY, LOGS),
)
DEPLOYMENT_FAILED = _of_job(
    "NomadDeploymentFailed",
    titles=Titles("{name} failed to deploy", "{name} {is} deployed"),
    step="Read the events and the log of an allocation of the new version.",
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
    titles=Titles("The deployment of {name} is stuck", "The deployment of {name} goes on"),
    step="Promote, resume or fail the deployment.",
    phrase="has a stuck deployment",
    numbers={"patience": 900.0, "promotion": 3_600.0},
    advice=(CAUSE, WHY, LOGS),
)
EXPECTATION_INVALID = _of_job(
    "NomadJobExpectationInvalid",
    titles=Titles("{name} has an invalid expectation", "The expectations of {name} are valid"),
    step="Correct the job's meta.",
    phrase="has an invalid expectation",
    is_of_any_job=True,
    for_seconds=30.0,
    advice=(CAUSE,),
)
BUDGET_SPENT = _of_job(
    "NomadJobErrorBudgetSpent",
    titles=Titles("{name} has spent much of its error budget", "the warning about the error budget of {name}"),
    step="Look at the month's outages on the job's page, and fix their most common cause.",
    phrase="has spent much of its error budget",
    for_seconds=30.0,
    is_monthly=True,
    advice=(CAUSE,),
)
NOT_STARTING = _of_group(
    "NomadAllocationNotStarting",
    titles=Titles("{name} {does} not start", "{name} {has} started"),
    step="Read the last event of the waiting task. If it has none, read the log of its client.",
    phrase="does not start",
    numbers={"patience": 240.0},
    advice=(CAUSE, WHY, Command(JOB_STATUS, "{} lists the allocations.")),
)
ALLOCATIONS_MISSING = _of_group(
    "NomadJobAllocationsMissing",
    titles=Titles("{name} {is} missing allocations", "{name} {has} all allocations again"),
    step="Read the job's placement failures, and the events of its newest allocations.",
    phrase="is missing allocations",
    for_seconds=120.0,
    numbers=STEADY,
    advice=(CAUSE, WHY),
)
SYSTEM_MISSING = _of_group(
    "NomadSystemJobMissing",
    titles=Titles("{name} {is} missing on some clients", "{name} run{s} on every client again"),
    step="Read the events of the job's last allocation on a client where it is missing.",
    phrase="does not run everywhere it should",
    for_seconds=60.0,
    numbers=STEADY,
    advice=(CAUSE, WHY),
)
CANNOT_RESTART = _of_group(
    "NomadJobCannotRestart",
    titles=Titles("{name} would not survive a restart", "{name} can restart again"),
    phrase="could not start again",
    for_seconds=40.0,
    advice=(
        CAUSE,
        "Until the variable exists, do not restart, update or move the job.",
        Command("nomad var list -namespace {namespace}", "{} lists the variables."),
    ),
)
AT_MAXIMUM = _of_group(
    "NomadJobAtMaximum",
    titles=Titles("{name} cannot scale up", "{name} can scale up again"),
    step="Raise `max` in the group's `scaling` block if the cluster has capacity.",
    phrase="is at its maximum count",
    numbers={"patience": 3_600.0},
    advice=(
        CAUSE,
        "The autoscaler cannot add allocations.",
        Command("outrider why -namespace {namespace} {job}", "{} shows the state of the job."),
    ),
)

# Batch jobs.

_of_runs = partial(_of_job, is_of_runs=True)

RUN_FAILED = _of_runs(
    "NomadBatchJobFailed",
    titles=Titles("{name} {has} a failed run", "{name} succeeded again"),
    step="Read the log of the failed run.",
    phrase="has a failed run",
    numbers={"failures": 10.0, "frequent": 6.0, "streak": 5.0, "stray": 1.0},
    advice=(
        CAUSE,
        WHY,
        Command("nomad alloc logs -stderr -namespace {namespace} -job {id}", "{} shows the logs of that run."),
    ),
)
RUN_MISSED = _of_runs(
    "NomadPeriodicJobMissed",
    titles=Titles("{name} missed a run", "{name} ran again"),
    step="Check that Nomad has a leader, and that no earlier run holds this one back.",
    phrase="missed a run",
    numbers={"patience": 120.0},
    advice=(CAUSE, WHY, RUNS),
)
RUN_OVERDUE = _of_runs(
    "NomadBatchJobOverdue",
    titles=Titles("{name} {is} overdue", "{name} succeeded again"),
    step="Check the schedule or the program that starts the job.",
    phrase="is overdue",
    advice=(CAUSE, WHY, RUNS),
)
RUN_SLOW = _of_runs(
    "NomadBatchJobSlow",
    titles=Titles("{name} run{s} for too long", "The slow run of {name} has ended"),
    step="Read the end of the run's log, to see whether it hangs.",
    phrase="has a slow run",
    numbers={"times": 3.0, "least": 600.0},
    advice=(CAUSE, WHY, RUNS),
)
RUN_NOT_STARTING = _of_runs(
    "NomadBatchJobNotStarting",
    titles=Titles("{name} cannot start {its} run", "The run of {name} has started"),
    step="Read the run's placement failures, and the last event of its task.",
    phrase="cannot start its run",
    numbers={"patience": 600.0},
    advice=(CAUSE, WHY, Command("nomad job status -namespace {namespace} {id}", "{} shows the details.")),
)
RUN_BLOCKING = _of_runs(
    "NomadPeriodicJobBlocked",
    titles=Titles("{name} skip{s} {its} runs", "{name} can run again"),
    step="Read the end of the earlier run's log, to see whether it hangs.",
    phrase="skips its runs",
    numbers={"patience": 3_600.0},
    advice=(CAUSE, "An earlier run has not finished, and the job sets `prohibit_overlap`.", WHY, RUNS),
)

# Outrider itself.

_own = partial(AlertDefinition, for_seconds=60.0, is_own=True, names_any_job=True)

JOBS_UNWATCHED = _own(
    "OutriderJobsUnwatched",
    titles=Titles("Outrider cannot see the jobs", "Outrider sees the jobs again"),
    has_fallback=True,
)
NAMESPACES_UNWATCHED = _own(
    "OutriderNamespacesUnwatched",
    titles=Titles("Some namespaces are not watched", "All namespaces are watched again"),
)
EXPORTER_DENIED = _own(
    "OutriderExporterDenied",
    titles=Titles("Outrider's token lacks permissions", "Outrider's token has its permissions"),
)
JOBS_SKIPPED = _own(
    "OutriderJobsSkipped",
    ("namespace", "reason"),
    titles=Titles("Some jobs in {name} are not watched", "All jobs in {name} are watched again"),
)
CONSUL_UNWATCHED = _own(
    "OutriderConsulUnwatched",
    titles=Titles("Checks in Consul are not watched", "Checks in Consul are watched"),
)
REGION_UNWATCHED = _own(
    "OutriderRegionUnwatched",
    titles=Titles("A federated region is not watched", "All regions are watched"),
    is_of_every_region=True,
)
STATE_TOO_NEW = _own(
    "OutriderStateTooNew",
    titles=Titles("Outrider's state is too new", "Outrider can read its state again"),
    is_of_every_region=True,
)
STATE_UNSAVED = _own(
    "OutriderStateUnsaved",
    titles=Titles("Outrider cannot save its state", "Outrider saves its state again"),
    is_of_every_region=True,
)
SETTINGS_REFUSED = _own(
    "OutriderSettingsRefused",
    titles=Titles("Outrider refused its new settings", "Outrider accepted its settings"),
    is_of_every_region=True,
)
NOT_LISTENING = _own(
    "OutriderNotListening",
    titles=Titles("Outrider listens only on loopback", "Outrider listens at its address"),
    is_of_every_region=True,
)
PROMETHEUS_UNAVAILABLE = AlertDefinition(
    "OutriderPrometheusUnavailable",
    titles=Titles("Prometheus is down or stores nothing", "Prometheus works again"),
    for_seconds=120.0,
)

# Figures from a single response of Nomad's API.

BROKER_PAUSED = AlertDefinition(
    "NomadEvalBrokerPaused",
    titles=Titles("Nomad schedules nothing", "Nomad schedules again"),
    for_seconds=60.0,
    series=conditions.BROKER_PAUSED,
)

# Without Prometheus.

DISK_FILLING = AlertDefinition(
    "NomadClientDiskFilling",
    ("agent",),
    titles=Titles("A disk of {name} is nearly full", "The disks of {name} have room again"),
    for_seconds=120.0,
    numbers={"full": 95.0},
    role="client",
    is_standalone=True,
    advice=(CAUSE, Command("nomad node status -stats {id}", "{} shows the client's disks.")),
)
CERTIFICATE_EXPIRING = AlertDefinition(
    "NomadCertificateExpiring",
    ("agent",),
    titles=Titles("Certificate of {name} expires soon", "Certificate of {name} is renewed"),
    for_seconds=180.0,
    numbers={"left": WARNING_SECONDS, "share": WARNING_SHARE},
    role="server",
    is_standalone=True,
)
CERTIFICATE_ALMOST_EXPIRED = AlertDefinition(
    "NomadCertificateAlmostExpired",
    ("agent",),
    titles=Titles("Certificate of {name} runs out", "Certificate of {name} is renewed"),
    for_seconds=20.0,
    numbers={"left": 86_400.0, "share": WARNING_SHARE / 2},
    role="server",
    is_critical=True,
    is_standalone=True,
)
CREDENTIAL_EXPIRING = _own(
    "OutriderCredentialExpiring",
    titles=Titles("A credential of Outrider expires soon", "Outrider's credential is renewed"),
    for_seconds=90.0,
    numbers={"left": WARNING_SECONDS, "share": WARNING_SHARE},
    is_standalone=True,
)
LEADER_FLAPPING = AlertDefinition(
    "NomadLeaderFlapping",
    titles=Titles("The leader keeps changing", "The leader is stable again"),
    for_seconds=90.0,
    numbers={"elections": 4.0},
    is_standalone=True,
)
FOLLOWER_LAGGING = AlertDefinition(
    "NomadFollowerLagging",
    ("agent",),
    titles=Titles("Server {name} lags behind", "Server {name} has caught up"),
    for_seconds=150.0,
    numbers={"entries": 1_000.0},
    role="server",
    is_standalone=True,
)
LOG_GROWING = AlertDefinition(
    "NomadRaftLogGrowing",
    ("agent",),
    titles=Titles("Server {name} takes no snapshots", "Server {name} has taken a snapshot"),
    for_seconds=60.0,
    numbers={"entries": 40_000.0},
    role="server",
    is_standalone=True,
)
VERSION_SKEW = AlertDefinition(
    "NomadVersionSkew",
    titles=Titles("The servers run different versions", "The servers run one version"),
    for_seconds=3_600.0,
    is_standalone=True,
    advice=(CAUSE, Command("nomad server members", "{} shows each version.")),
)
MEMBERS_DISAGREE = AlertDefinition(
    "NomadMembersDisagree",
    titles=Titles("The servers disagree about gossip", "The servers agree about gossip"),
    for_seconds=600.0,
    is_standalone=True,
)

BY_NAME: Mapping[str, AlertDefinition] = {
    alert.name: alert for alert in list(globals().values()) if isinstance(alert, AlertDefinition)
}
"""Every alert that is defined above."""
STANDALONE = tuple(alert for alert in BY_NAME.values() if alert.is_standalone)
WITH_PROMETHEUS: Mapping[str, AlertDefinition] = {
    name: alert for name, alert in BY_NAME.items() if not alert.is_standalone
}
"""The alerts that `serve` decides in the full installation too."""
