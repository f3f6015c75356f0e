"""Metrics that our agent adds to Nomad's. They are always present, use base units, and are sampled at each scrape.

The exporter provides some of them for each server that it can read, with the values of its last poll.
"""

from functools import partial

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit

_ours = partial(Metric, present=Presence.ALWAYS, source="Outrider")
_gauge = partial(_ours, kind=Kind.GAUGE)
_total = partial(_ours, kind=Kind.COUNTER, unit=Unit.COUNT)
_of_server = partial(_gauge, labels=("server",), exporter=Role.SERVER)
_of_both = partial(_gauge, labels=("server",), exporter=Role.SERVER | Role.EXPORTER)
_count = partial(_of_both, unit=Unit.COUNT)
_index = partial(_of_both, unit=Unit.INDEX)
_server_total = partial(_total, labels=("server",), exporter=Role.SERVER)
_of_client = partial(_gauge, labels=("node",), exporter=Role.CLIENT)
_durations = partial(_ours, kind=Kind.HISTOGRAM, unit=Unit.SECONDS, labels=("server",), exporter=Role.SERVER)

AGENT_INFO = _gauge(
    "outrider_agent_info",
    "Always 1; its labels say what this agent is.",
    Unit.BOOLEAN,
    exporter=Role.AGENT,
    labels=("version", "role", "node", "datacenter"),
)

# Per server. `server` is the node name, because one exporter reports on several Nomad servers.

SERVER_HAS_LEADER = _of_both(
    "outrider_server_has_leader",
    "1 while this server has heard a leader within its election timeout, or is one with a live lease.",
    Unit.BOOLEAN,
)
SERVER_IS_LEADER = _of_both(
    "outrider_server_is_leader", "1 while this server is the leader and its lease is alive.", Unit.BOOLEAN
)
ACL_REPLICATION_AGE_SECONDS = _of_server(
    "outrider_acl_replication_age_seconds",
    "Time since the leader compared its ACLs with the authoritative region, which it does every 5 s; 0 on all other servers.",
    Unit.SECONDS,
)
RAFT_TERM = _of_both("outrider_raft_term", "The Raft term this server is in.", Unit.TERM)
RAFT_VOTERS = _count("outrider_raft_voters", "Voters in the configuration as this server knows it.")
RAFT_VOTERS_HEALTHY = _count(
    "outrider_raft_voters_healthy",
    "On the leader, voters heard within the longest election timeout, itself included; elsewhere 1, and 1 for a leader heard. The exporter says of a leader whom its autopilot calls healthy.",
)
RAFT_LAST_CONTACT_SECONDS = _of_both(
    "outrider_raft_last_contact_seconds",
    "Time since this server had contact with a leader, or as leader with a quorum; 0 for a leader of one.",
    Unit.SECONDS,
)
RAFT_TICK_LATENESS_SECONDS = _of_server(
    "outrider_raft_tick_lateness_seconds",
    "How late the Raft thread woke at worst in the last 15 to 30 s; elections are lost when it nears their timeout.",
    Unit.SECONDS,
)
RAFT_LAST_INDEX = _index(
    "outrider_raft_last_index", "Index of the last entry in this server's log; exact, unlike Nomad's."
)
RAFT_COMMIT_INDEX = _index(
    "outrider_raft_commit_index", "Index of the last entry that this server knows a quorum to have; exact."
)
RAFT_APPLIED_INDEX = _index("outrider_raft_applied_index", "Index of the last entry in this server's state; exact.")
RAFT_LOG_ENTRIES = _count(
    "outrider_raft_log_entries",
    "Entries in this server's log that no snapshot covers yet; falls whenever one is written.",
)
RAFT_LOG_BYTES = _of_server(
    "outrider_raft_log_bytes",
    "Size of this server's log on disk, entries that snapshots cover included until their file goes; 0 in memory.",
    Unit.BYTES,
)
RAFT_SNAPSHOT_AGE_SECONDS = _of_server(
    "outrider_raft_snapshot_age_seconds",
    "Time since the newest snapshot was written or received; without one, since the server started.",
    Unit.SECONDS,
)
RAFT_ELECTIONS_TOTAL = _server_total(
    "outrider_raft_elections_total", "Elections that this server won since it started."
)
RAFT_LEASE_LOSSES_TOTAL = _server_total(
    "outrider_raft_lease_losses_total",
    "Times this server stepped down since it started because no quorum answered within its lease.",
)
EVALUATIONS_FAILED_TOTAL = _server_total(
    "outrider_evaluations_failed_total",
    "Evaluations this server gave up as leader, because they were delivered to workers too often.",
)
NODES = _count(
    "outrider_nodes",
    "Registered clients by what this server's own state says of them; every combination is always there.",
    labels=("server", "status", "eligibility"),
)
NODES_DRAINING = _count(
    "outrider_nodes_draining", "Registered clients that are being drained, by this server's own state."
)
WORKER_COUNT = _of_server("outrider_workers", "Scheduling workers of this server.", Unit.COUNT)
WORKER_BUSY_COUNT = _of_server("outrider_workers_busy", "Scheduling workers that have an evaluation.", Unit.COUNT)
QUEUE_DEPTH = _of_server(
    "outrider_queue_depth", "Items in one of the server's bounded queues.", Unit.COUNT, labels=("server", "queue")
)
QUEUE_CAPACITY = _of_server(
    "outrider_queue_capacity", "Items that queue holds at most.", Unit.COUNT, labels=("server", "queue")
)

# Latency histograms for SLOs. They are initialised to zero when the server starts.

EVALUATION_DURATION_SECONDS = _durations(
    "outrider_evaluation_duration_seconds",
    "From the moment an evaluation was ready to be worked on until a worker had finished it; on the leader.",
    labels=("server", "type"),
    buckets=(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0),
)
PLAN_DURATION_SECONDS = _durations(
    "outrider_plan_duration_seconds",
    "From the arrival of a plan at the leader until what fits of it was committed.",
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
)
RAFT_COMMIT_DURATION_SECONDS = _durations(
    "outrider_raft_commit_duration_seconds",
    "From the moment the leader put an entry into its log until a quorum had it.",
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
)

# One client; `node` is its node name.

CLIENT_LAST_HEARTBEAT_SECONDS = _of_client(
    "outrider_client_last_heartbeat_seconds",
    "Time since a server last acknowledged a heartbeat or registration; without one, since the client started.",
    Unit.SECONDS,
)
CLIENT_HEARTBEAT_TTL_SECONDS = _of_client(
    "outrider_client_heartbeat_ttl_seconds",
    "For how long the last acknowledgement lets the client be silent, grace not counted; 0 before the first.",
    Unit.SECONDS,
)

CLIENT_SERVERS_CONNECTED = _of_client(
    "outrider_client_servers_connected",
    "Servers the client has a connection to, as of the last collection; one that was paused counts for 5 s more.",
    Unit.COUNT,
)

JOBS_WITHOUT_SERIES = _of_server(
    "outrider_jobs_without_series",
    "Jobs without series of their own, because the leader has many task groups and keeps room for everything else.",
    Unit.COUNT,
)

# Every agent.

TASK_FAILURES_TOTAL = _total(
    "outrider_task_failures_total",
    "Times one of the process's own tasks or threads ended with an error nobody expected.",
    exporter=Role.AGENT | Role.EXPORTER,
    labels=("task",),
)
GC_LONGEST_PAUSE_SECONDS = _gauge(
    "outrider_gc_longest_pause_seconds",
    "The longest garbage collection since the agent started. No thread runs during one; half a second costs an election.",
    Unit.SECONDS,
    exporter=Role.AGENT,
)
METRICS_SERIES = _gauge(
    "outrider_metrics_series", "Series that the agent's registry holds.", Unit.COUNT, exporter=Role.AGENT
)
METRICS_SERIES_REFUSED_TOTAL = _total(
    "outrider_metrics_series_refused_total",
    "Observations that were dropped because the registry already held as many series as it may.",
    exporter=Role.AGENT,
)
SINK_DROPPED_TOTAL = _total(
    "outrider_sink_dropped_total",
    "Values that were not sent to statsd, statsite or dogstatsd, as too many waited or the receiver could not be reached.",
    exporter=Role.AGENT,
    labels=("sink",),
)
