"""The metrics of `serve` about the cluster and about itself.

Server metrics that our agent exports too are in the section `outrider`.
"""

from functools import partial

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit, exporter_gauge

_exporter = partial(Metric, exporter=Role.EXPORTER, source="Outrider")
_read = partial(exporter_gauge, labels=("server",))
_by_status = partial(_read, unit=Unit.COUNT, labels=("server", "status"))
_gauge = partial(_exporter, kind=Kind.GAUGE, present=Presence.ALWAYS)
_seconds = partial(_gauge, unit=Unit.SECONDS)
_total = partial(_exporter, kind=Kind.COUNTER, unit=Unit.COUNT, present=Presence.ALWAYS, labels=("server", "source"))

# Cluster state as seen by the server in the `server` label. There are no series per node, job or allocation.

SERVER_INFO = _read(
    "outrider_server_info",
    "Always 1. `version` is the server's version, which Nomad's own metrics do not report.",
    Unit.BOOLEAN,
    labels=("server", "version"),
)
MEMBERS = _by_status(
    "outrider_members",
    "Gossip members known to this server, including the servers of federated regions. `status` is alive, failed or"
    " left.",
)
BOOTSTRAP_EXPECT = _read(
    "outrider_bootstrap_expect",
    "This server's `bootstrap_expect`, or 0 if it is not set.",
    Unit.COUNT,
)
AUTOPILOT_HEALTHY = _read(
    "outrider_autopilot_healthy", "1 while autopilot on the leader reports every server as healthy.", Unit.BOOLEAN
)
AUTOPILOT_FAILURE_TOLERANCE = _read(
    "outrider_autopilot_failure_tolerance",
    "Healthy voters in excess of a majority, according to autopilot on the leader.",
    Unit.COUNT,
)
AUTOPILOT_MEMBER = _read(
    "outrider_autopilot_member",
    "1 for each server that the leader's autopilot lists. `member` is its name in gossip, and `peer_id` its ID in Raft."
    " `state` is healthy, failed (in gossip), unhealthy or nonvoter.",
    Unit.BOOLEAN,
    labels=("server", "member", "peer_id", "state"),
)
JOBS = _by_status("outrider_jobs", "Jobs in all namespaces, by status. An unknown status counts as `other`.")
DEPLOYMENTS = _by_status(
    "outrider_deployments",
    "Deployments in all namespaces, by status. Finished deployments count until they are garbage-collected.",
)
EVALUATIONS = _by_status(
    "outrider_evaluations",
    "Evaluations in all namespaces, by status. Finished evaluations count until they are garbage-collected.",
)
CSI_MISSING = _read(
    "outrider_csi_plugin_missing",
    "Expected controllers or nodes of a CSI plugin that are not healthy. Absent at 0. `component` is controller or"
    " node.",
    Unit.COUNT,
    labels=("server", "plugin", "component"),
)
CSI_VOLUMES_UNSCHEDULABLE = _read(
    "outrider_csi_volumes_unschedulable",
    "CSI volumes that are unschedulable because their plugin has too few healthy instances. Absent at 0. `namespace`"
    " and `volume` identify the first such volume.",
    Unit.COUNT,
    labels=("server", "plugin", "namespace", "volume"),
)
CERT_EXPIRATION_SECONDS = _read(
    "outrider_tls_cert_expiration_seconds",
    "Time until the certificate on this server's HTTP port expires. Negative after expiry, and absent without TLS.",
    Unit.SECONDS,
)
CERT_LIFETIME_SECONDS = _read(
    "outrider_tls_cert_lifetime_seconds",
    "Total validity period of the certificate on this server's HTTP port.",
    Unit.SECONDS,
)
CA_EXPIRATION_SECONDS = _read(
    "outrider_tls_ca_expiration_seconds",
    "Time until the CA of this server's certificate expires, according to the CA file of `serve`.",
    Unit.SECONDS,
)
CREDENTIAL_EXPIRATION_SECONDS = _read(
    "outrider_credential_expiration_seconds",
    "Time until the credential of `serve` expires. `credential` is certificate or token. Absent for a token that"
    " never expires.",
    Unit.SECONDS,
    labels=("credential",),
)
CREDENTIAL_LIFETIME_SECONDS = _read(
    "outrider_credential_lifetime_seconds",
    "Total validity period of the certificate or token of `serve`.",
    Unit.SECONDS,
    labels=("credential",),
)

# The exporter's health.

INFO = _gauge(
    "outrider_exporter_info", "Always 1. `version` is the version of `serve`.", Unit.BOOLEAN, labels=("version",)
)
SERVERS_WATCHED = _gauge("outrider_exporter_servers", "Servers that `serve` watches.", Unit.COUNT)
SERVER_REACHABLE = _gauge(
    "outrider_exporter_server_reachable",
    "1 if the server answered the last poll, even with an error. 0 before the first poll.",
    Unit.BOOLEAN,
    labels=("server",),
)
PEER_UNREACHABLE = _gauge(
    "outrider_exporter_peer_unreachable",
    "1 while this process cannot compare its alerts with the process at the address `peer`; 0 otherwise.",
    Unit.BOOLEAN,
    labels=("peer",),
)
AGE_SECONDS = _seconds(
    "outrider_exporter_age_seconds",
    "Time since `source` was last read from this server. Until a read succeeds, it counts from when `serve`"
    " began to watch the server.",
    labels=("server", "source"),
)
SOURCE_AGE_SECONDS = _seconds(
    "outrider_exporter_source_age_seconds",
    "Time since `source` was last read from any server. Until a read succeeds, it counts from the start of `serve`.",
    labels=("source",),
)
SOURCE_DENIED = _gauge(
    "outrider_exporter_source_denied",
    "1 if the last read of `source` was denied because the token lacks permission.",
    Unit.BOOLEAN,
    labels=("source",),
)
READS_TOTAL = _total("outrider_exporter_reads_total", "Finished reads, including failed reads, by server and source.")
READ_FAILURES_TOTAL = _total(
    "outrider_exporter_read_failures_total",
    "Reads that got no response, an error, or a body that could not be parsed.",
)
DIFFERENCES_TOTAL = _total(
    "outrider_exporter_differences_total",
    "Changes to jobs, allocations and deployments that the event stream missed. `serve` finds them by comparing"
    " its state with Nomad's lists.",
    labels=(),
)
READ_SECONDS = _seconds(
    "outrider_exporter_read_seconds",
    "Duration of the last read of `source` from this server. 0 before the first read.",
    labels=("server", "source"),
)
