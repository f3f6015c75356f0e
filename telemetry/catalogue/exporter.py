"""The exporter's metrics about the cluster and about itself.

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
    "Always 1; its label says which version the server runs, which a Nomad's own metrics do not.",
    Unit.BOOLEAN,
    labels=("server", "version"),
)
MEMBERS = _by_status(
    "outrider_members",
    "Members that this server's gossip knows, all federated regions' servers included; alive, failed or left.",
)
BOOTSTRAP_EXPECT = _read(
    "outrider_bootstrap_expect",
    "How many servers this one's configuration waits for at the first start; 0 where it says none.",
    Unit.COUNT,
)
AUTOPILOT_HEALTHY = _read(
    "outrider_autopilot_healthy", "1 while the leader's autopilot calls every server healthy.", Unit.BOOLEAN
)
AUTOPILOT_FAILURE_TOLERANCE = _read(
    "outrider_autopilot_failure_tolerance",
    "Healthy voters that the leader's autopilot counts beyond a majority.",
    Unit.COUNT,
)
AUTOPILOT_MEMBER = _read(
    "outrider_autopilot_member",
    "1 for each server that the leader's autopilot lists. `member` is its name in gossip, and `peer_id` its ID in Raft."
    " `state` is healthy, failed (in gossip), unhealthy or nonvoter.",
    Unit.BOOLEAN,
    labels=("server", "member", "peer_id", "state"),
)
JOBS = _by_status("outrider_jobs", "Jobs of all namespaces by status; an unknown status counts as other.")
DEPLOYMENTS = _by_status(
    "outrider_deployments",
    "Deployments of all namespaces by status, finished ones until they are collected as garbage.",
)
EVALUATIONS = _by_status(
    "outrider_evaluations",
    "Evaluations of all namespaces by status, finished ones until they are collected as garbage.",
)
CSI_MISSING = _read(
    "outrider_csi_plugin_missing",
    "Controllers or nodes of a CSI plugin that are expected and not healthy; absent while none is missing. `component` is"
    " controller or node.",
    Unit.COUNT,
    labels=("server", "plugin", "component"),
)
CSI_VOLUMES_UNSCHEDULABLE = _read(
    "outrider_csi_volumes_unschedulable",
    "Volumes of a CSI plugin that no allocation can use, because too little of the plugin is healthy; absent while there are"
    " none. `namespace` and `volume` name the first.",
    Unit.COUNT,
    labels=("server", "plugin", "namespace", "volume"),
)
CERT_EXPIRATION_SECONDS = _read(
    "outrider_tls_cert_expiration_seconds",
    "Time until the certificate expires that this server shows on its HTTP port, negative once it has; with TLS alone.",
    Unit.SECONDS,
)
CERT_LIFETIME_SECONDS = _read(
    "outrider_tls_cert_lifetime_seconds", "The whole lifetime of that certificate.", Unit.SECONDS
)
CA_EXPIRATION_SECONDS = _read(
    "outrider_tls_ca_expiration_seconds",
    "Time until the authority expires that signed this certificate, as the exporter's CA file has it.",
    Unit.SECONDS,
)
CREDENTIAL_EXPIRATION_SECONDS = _read(
    "outrider_credential_expiration_seconds",
    "Time until the exporter's own `credential` expires: certificate or token. Absent for a token without an end.",
    Unit.SECONDS,
    labels=("credential",),
)
CREDENTIAL_LIFETIME_SECONDS = _read(
    "outrider_credential_lifetime_seconds",
    "The whole lifetime of that credential.",
    Unit.SECONDS,
    labels=("credential",),
)

# The exporter's health.

INFO = _gauge("outrider_exporter_info", "Always 1; its label says what this is.", Unit.BOOLEAN, labels=("version",))
SERVERS_WATCHED = _gauge("outrider_exporter_servers", "Servers that the exporter watches.", Unit.COUNT)
SERVER_REACHABLE = _gauge(
    "outrider_exporter_server_reachable",
    "1 while the server answered the last poll, be it with an error; 0 before the first.",
    Unit.BOOLEAN,
    labels=("server",),
)
PEER_UNREACHABLE = _gauge(
    "outrider_exporter_peer_unreachable",
    "1 while this process cannot compare its alerts with the process at this address; 0 otherwise.",
    Unit.BOOLEAN,
    labels=("peer",),
)
AGE_SECONDS = _seconds(
    "outrider_exporter_age_seconds",
    "Time since that source was last read from this server; without a success, since the exporter began to watch it.",
    labels=("server", "source"),
)
SOURCE_AGE_SECONDS = _seconds(
    "outrider_exporter_source_age_seconds",
    "Time since that source was last read from whichever server; without a success, since the exporter started.",
    labels=("source",),
)
SOURCE_DENIED = _gauge(
    "outrider_exporter_source_denied",
    "1 while the last answer about that source was that the token does not allow it.",
    Unit.BOOLEAN,
    labels=("source",),
)
READS_TOTAL = _total("outrider_exporter_reads_total", "Reads that ended, well or not, by server and source.")
READ_FAILURES_TOTAL = _total(
    "outrider_exporter_read_failures_total",
    "Reads that brought nothing: no answer, an error, or a body that cannot be understood.",
)
DIFFERENCES_TOTAL = _total(
    "outrider_exporter_differences_total",
    "Jobs, allocations and deployments whose change a comparison with the lists found, and the event stream did not bring.",
    labels=(),
)
READ_SECONDS = _seconds(
    "outrider_exporter_read_seconds",
    "How long the last read of that source from this server took; 0 before the first.",
    labels=("server", "source"),
)
