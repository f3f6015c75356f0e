"""Metrics that our agent adds to Nomad's. They are always present, use base units, and are sampled at each scrape.

`serve` provides some of them for each server that it can read, with the values of its last poll.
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
    "Always 1. The labels describe this agent.",
    Unit.BOOLEAN,
    exporter=Role.AGENT,
    labels=("version", "role", "node", "datacenter"),
)

# Per server. `server` is the node name, because one exporter reports on several Nomad servers.

SERVER_HAS_LEADER = _of_both(
    "outrider_server_has_leader",
    "1 if this server has had contact with a leader within its election timeout, or is the leader and has a valid"
    " lease.",
    Unit.BOOLEAN,
)
SERVER_IS_LEADER = _of_both(
    "outrider_server_is_leader", "1 while this server is the leader and has a valid lease.", Unit.BOOLEAN
)
ACL_REPLICATION_AGE_SECONDS = _of_server(
    "outrider_acl_replication_age_seconds",
    "Time since the leader last compared its ACLs with the authoritative region. It compares them every 5 s. Other"
    " servers report 0.",
    Unit.SECONDS,
)
RAFT_TERM = _of_both("outrider_raft_term", "The Raft term this server is in.", Unit.TERM)
RAFT_VOTERS = _count("outrider_raft_voters", "Voters in this server's Raft configuration.")
RAFT_VOTERS_HEALTHY = _count(
    "outrider_raft_voters_healthy",
    "Healthy voters, as this server sees them. The leader counts itself and the voters that responded within the"
    " longest election timeout. A follower counts itself, plus the leader if they are in contact. `serve` takes"
    " the leader's value from autopilot.",
)
RAFT_LAST_CONTACT_SECONDS = _of_both(
    "outrider_raft_last_contact_seconds",
    "Time since this server last had contact with the leader. The leader reports its last contact with a quorum, or 0"
    " if it is the only voter.",
    Unit.SECONDS,
)
RAFT_TICK_LATENESS_SECONDS = _of_server(
    "outrider_raft_tick_lateness_seconds",
    "Longest wake-up delay of the Raft thread in the last 15 to 30 s. A delay near the election timeout can cost the"
    " leadership.",
    Unit.SECONDS,
)
RAFT_LAST_INDEX = _index(
    "outrider_raft_last_index",
    "Index of the last entry in this server's log. Unlike Nomad's float32 gauge, it is exact.",
)
RAFT_COMMIT_INDEX = _index(
    "outrider_raft_commit_index", "Exact index of the last entry that this server knows is committed."
)
RAFT_APPLIED_INDEX = _index(
    "outrider_raft_applied_index", "Exact index of the last entry that this server has applied."
)
RAFT_LOG_ENTRIES = _count(
    "outrider_raft_log_entries",
    "Entries in this server's log that are newer than its last snapshot. The value drops with each snapshot.",
)
RAFT_LOG_BYTES = _of_server(
    "outrider_raft_log_bytes",
    "Size of this server's log on disk. Entries that a snapshot covers count until their file is deleted. 0 if the"
    " log is in memory.",
    Unit.BYTES,
)
RAFT_SNAPSHOT_AGE_SECONDS = _of_server(
    "outrider_raft_snapshot_age_seconds",
    "Time since the newest snapshot was written or received. Without a snapshot, it counts from the server's start.",
    Unit.SECONDS,
)
RAFT_ELECTIONS_TOTAL = _server_total(
    "outrider_raft_elections_total", "Elections that this server won since it started."
)
RAFT_LEASE_LOSSES_TOTAL = _server_total(
    "outrider_raft_lease_losses_total",
    "Times this server stepped down because no quorum answered within its lease. Counted from the server's start.",
)
EVALUATIONS_FAILED_TOTAL = _server_total(
    "outrider_evaluations_failed_total",
    "Evaluations that reached the delivery limit and failed while this server was the leader.",
)
NODES = _count(
    "outrider_nodes",
    "Registered clients in this server's state, by status and eligibility. Every combination is exported, even at 0.",
    labels=("server", "status", "eligibility"),
)
NODES_DRAINING = _count("outrider_nodes_draining", "Draining clients, according to this server's state.")
WORKER_COUNT = _of_server("outrider_workers", "Scheduling workers of this server.", Unit.COUNT)
WORKER_BUSY_COUNT = _of_server(
    "outrider_workers_busy", "Scheduling workers that are processing an evaluation.", Unit.COUNT
)
QUEUE_DEPTH = _of_server(
    "outrider_queue_depth", "Items in one of the server's bounded queues.", Unit.COUNT, labels=("server", "queue")
)
QUEUE_CAPACITY = _of_server(
    "outrider_queue_capacity", "Capacity of one of the server's bounded queues.", Unit.COUNT, labels=("server", "queue")
)

# Latency histograms for SLOs. They are initialised to zero when the server starts.

EVALUATION_DURATION_SECONDS = _durations(
    "outrider_evaluation_duration_seconds",
    "Time from when an evaluation became ready until a worker finished it. Measured on the leader.",
    labels=("server", "type"),
    buckets=(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0),
)
PLAN_DURATION_SECONDS = _durations(
    "outrider_plan_duration_seconds",
    "Time from a plan's arrival at the leader until its accepted placements were committed.",
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
)
RAFT_COMMIT_DURATION_SECONDS = _durations(
    "outrider_raft_commit_duration_seconds",
    "Time from when the leader appended an entry to its log until a quorum had stored it.",
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
)

# One client; `node` is its node name.

CLIENT_LAST_HEARTBEAT_SECONDS = _of_client(
    "outrider_client_last_heartbeat_seconds",
    "Time since a server last acknowledged a heartbeat or registration. Before the first acknowledgement, it counts"
    " from the client's start.",
    Unit.SECONDS,
)
CLIENT_HEARTBEAT_TTL_SECONDS = _of_client(
    "outrider_client_heartbeat_ttl_seconds",
    "The last heartbeat TTL that the client received, excluding the grace period. 0 until it receives a TTL.",
    Unit.SECONDS,
)

CLIENT_SERVERS_CONNECTED = _of_client(
    "outrider_client_servers_connected",
    "Servers that the client was connected to at the last collection. A paused server still counts for 5 s.",
    Unit.COUNT,
)

JOBS_WITHOUT_SERIES = _of_server(
    "outrider_jobs_without_series",
    "Jobs without summary series. The leader exports a limited number of task groups, to leave room for other metrics.",
    Unit.COUNT,
)

# Every agent.

TASK_FAILURES_TOTAL = _total(
    "outrider_task_failures_total",
    "Times an internal task or thread of this process failed with an unexpected error.",
    exporter=Role.AGENT | Role.EXPORTER,
    labels=("task",),
)
GC_LONGEST_PAUSE_SECONDS = _gauge(
    "outrider_gc_longest_pause_seconds",
    "The longest garbage collection pause since the agent started. A pause stops all threads, and half a second is"
    " enough to cause an election.",
    Unit.SECONDS,
    exporter=Role.AGENT,
)
METRICS_SERIES = _gauge(
    "outrider_metrics_series", "Series that the agent's registry holds.", Unit.COUNT, exporter=Role.AGENT
)
METRICS_SERIES_REFUSED_TOTAL = _total(
    "outrider_metrics_series_refused_total",
    "Observations that were dropped because the registry had reached its series limit.",
    exporter=Role.AGENT,
)
SINK_DROPPED_TOTAL = _total(
    "outrider_sink_dropped_total",
    "Values that were not sent to statsd, statsite or dogstatsd, because the queue was full or the receiver was"
    " unreachable.",
    exporter=Role.AGENT,
    labels=("sink",),
)
