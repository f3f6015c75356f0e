"""The series that our recording rules write, as entries of the catalogue, so that rules and panels resolve them.

All but the ones that say otherwise carry `cluster` and `region` alone, and are there for every region whose servers
are expected, whatever is scraped.
"""

from functools import partial

from telemetry.catalogue import CATALOGUE, TARGET_LABELS
from telemetry.catalogue.metric import Absent, Kind, Metric, Presence, Role, Unit

_SOURCE = "alert_rules/recording/rules.py"
_REGION = ("cluster", "region")
_INSTANCE = ("cluster", "region", "instance")
_TASK = ("cluster", "region", "namespace", "exported_job", "task_group", "task")


def _recorded(
    name: str,
    meaning: str,
    *,
    unit: Unit = Unit.COUNT,
    labels: tuple[str, ...] = _REGION,
    present: Presence = Presence.ALWAYS,
) -> Metric:
    return Metric(
        name=name,
        kind=Kind.GAUGE,
        unit=unit,
        labels=labels,
        exporter=Role.RULE,
        present=present,
        meaning=meaning,
        source=_SOURCE,
        absent=Absent.RULE,
    )


# Sizes.

SERVERS_EXPECTED = _recorded(
    "outrider:servers_expected", "The number of servers that outrider.yaml expects in the region."
)
SERVERS_QUORUM = _recorded("outrider:servers_quorum", "The majority of the expected servers.")
SERVER_UP = _recorded(
    "outrider:server_up",
    "`up` of each server that is still a target.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
SERVERS_UP = _recorded("outrider:servers_up", "Servers whose last scrape succeeded.")
SERVERS_BLIND = _recorded(
    "outrider:servers_blind",
    "Servers that answer scrapes but have no Raft series, and leaders that lack a leader's counters.",
)

# What our agent and our exporter say, once for each server although both may say it.

OWN_HAS_LEADER = _recorded(
    "outrider:own_has_leader",
    "`outrider_server_has_leader` of each server, from Outrider's agent or exporter.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_IS_LEADER = _recorded(
    "outrider:own_is_leader",
    "`outrider_server_is_leader` of each server, from Outrider's agent or exporter.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_CONTACT = _recorded(
    "outrider:own_contact_seconds",
    "`outrider_raft_last_contact_seconds` of each server, from Outrider's agent or exporter.",
    unit=Unit.SECONDS,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_VOTERS = _recorded(
    "outrider:own_voters",
    "`outrider_raft_voters` of each server, from Outrider's agent or exporter.",
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_VOTERS_HEALTHY = _recorded(
    "outrider:own_voters_healthy",
    "`outrider_raft_voters_healthy` of each server, from Outrider's agent or exporter.",
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)

# Leadership.

LEADER_HEARD = _recorded(
    "outrider:leader_heard",
    "1 for each server that is the leader or receives heartbeats from the leader.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
LEADER = _recorded(
    "outrider:leader",
    "1 for the leader. After a failover, the former leader can also have a series for two scrapes.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.LEADER_ONLY,
)
LEADER_SIGNALS = _recorded(
    "outrider:leader_signals", "Servers that are the leader or receive its heartbeats; 0 without a leader."
)
QUORUM_LOST_BY_METRICS = _recorded(
    "outrider:quorum_lost_by_metrics",
    "1 while too few servers answer scrapes and none of them has a leader; otherwise 0.",
    unit=Unit.BOOLEAN,
)
REGION_FORMS = _recorded(
    "outrider:region_forms",
    "1 for a region that has been monitored for less than two minutes and has not had a leader yet.",
    unit=Unit.BOOLEAN,
    present=Presence.WHEN_CONFIGURED,
)
LEADERLESS_SECONDS = _recorded(
    "outrider:leaderless_seconds",
    "The shortest time without a leader, among the servers that report that they have none.",
    unit=Unit.SECONDS,
    present=Presence.WHEN_CONFIGURED,
)
ELECTIONS = _recorded(
    "outrider:elections",
    "Elections won within `windows.events`.",
    present=Presence.AFTER_FIRST_EVENT,
)
LEASE_LOSSES = _recorded(
    "outrider:lease_losses",
    "Times a leader lost its lease within `windows.events`, counted like the elections.",
    present=Presence.AFTER_FIRST_EVENT,
)

# Voters.

FAILURE_TOLERANCE = _recorded(
    "outrider:failure_tolerance",
    "Voters that can fail without a loss of the quorum; absent without a leader.",
    present=Presence.LEADER_ONLY,
)
VOTERS_STUCK = _recorded(
    "outrider:voters_stuck",
    "Servers that receive heartbeats but apply no entries, while the other servers do.",
)
VOTERS_HEALTHY = _recorded(
    "outrider:voters_healthy",
    "The leader, and the voters that answer it and are not stuck; absent without a leader.",
    present=Presence.LEADER_ONLY,
)
VOTERS_QUORUM = _recorded(
    "outrider:voters_quorum",
    "The majority of the current voters. It shrinks when autopilot removes voters.",
    present=Presence.LEADER_ONLY,
)
AUTOPILOT_HEALTHY = _recorded(
    "outrider:autopilot_healthy",
    "1 while autopilot on the live leader calls every server healthy; absent without a live leader.",
    unit=Unit.BOOLEAN,
    present=Presence.LEADER_ONLY,
)
SERVER_LEFT = _recorded(
    "outrider:server_left",
    "1 for each server that left gracefully, until it answers again.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)

# How Raft works.

COMMIT_MILLISECONDS = _recorded(
    "outrider:commit_milliseconds",
    "Mean time from dispatch to commit on the live leader; absent while nothing is written.",
    unit=Unit.MILLISECONDS,
    present=Presence.LEADER_ONLY,
)
CONTACT_MILLISECONDS = _recorded(
    "outrider:contact_milliseconds",
    "Mean age of the live leader's last contact with its voters.",
    unit=Unit.MILLISECONDS,
    present=Presence.LEADER_ONLY,
)
RAFT_BUSY_RATIO = _recorded(
    "outrider:raft_busy_ratio",
    "Busy share of the busier of a server's two Raft threads.",
    unit=Unit.RATIO,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
RAFT_LAG_ENTRIES = _recorded(
    "outrider:raft_lag_entries",
    "Log entries that a server has not applied, although they are older than two scrapes plus ten seconds.",
    unit=Unit.INDEX,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)

# Gossip.

SERVERS_GONE = _recorded("outrider:servers_gone", "Times a server's scrapes began to fail within `windows.events`.")

# Clients.

CLIENT_TARGET_DOWN = _recorded(
    "outrider:client_target_down",
    "`up` of each client whose last scrape failed: 0, with all labels of its target.",
    unit=Unit.BOOLEAN,
    labels=tuple(sorted(TARGET_LABELS)),
    present=Presence.AFTER_FIRST_EVENT,
)
ZONE_CLIENTS = _recorded(
    "outrider:zone_clients",
    "Clients that Prometheus scrapes in each datacenter.",
    labels=(*_REGION, "datacenter"),
    present=Presence.WHEN_CONFIGURED,
)
CLIENTS_TARGETED = _recorded("outrider:clients_targeted", "Clients that Prometheus scrapes.")
CLIENTS_DOWN = _recorded(
    "outrider:clients_down", "Clients whose last scrape failed. Clients that were ineligible before do not count."
)
CLIENT_SILENT = _recorded(
    "outrider:client_silent",
    "1 for each client whose last scrape failed; nothing for those that answer.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.AFTER_FIRST_EVENT,
)
CLIENTS_GONE = _recorded(
    "outrider:clients_gone",
    "Times that a client's scrapes began to fail within `windows.events`, plus the clients that stayed down or were"
    " removed.",
)
HEARTBEATS_ACTIVE = _recorded(
    "outrider:heartbeats_active",
    "Clients whose heartbeat the live leader waits for; absent without a live leader.",
    present=Presence.LEADER_ONLY,
)
CLIENTS_UNHEARD = _recorded(
    "outrider:clients_unheard",
    "Clients that answer scrapes, minus the clients whose heartbeat the leader waits for; 0 without a leader.",
)
HEARTBEATS_MISSED = _recorded(
    "outrider:heartbeats_missed",
    "Heartbeats that clients missed within `windows.recent`.",
    present=Presence.AFTER_FIRST_EVENT,
)
NODES_DRAINING = _recorded(
    "outrider:nodes_draining",
    "Clients that are draining, from Outrider's agent or exporter.",
    present=Presence.WHEN_CONFIGURED,
)
CLIENTS_CONNECTED = _recorded(
    "outrider:clients_connected",
    "Clients that have a connection to a server. Only Outrider's agent exports this.",
)

_of_task = partial(_recorded, labels=_TASK, present=Presence.WHEN_CONFIGURED)
TASK_MEMORY = _of_task(
    "outrider:task_memory_bytes",
    "Memory that a task holds in its fullest allocation; once a minute. Where Nomad reports no RSS, this includes the"
    " file cache.",
    unit=Unit.BYTES,
)
TASK_MEMORY_RESERVED = _of_task(
    "outrider:task_memory_reserved_bytes", "Memory that a task reserves; once a minute.", unit=Unit.BYTES
)
TASK_MEMORY_RATIO = _of_task(
    "outrider:task_memory_ratio",
    "A task's memory divided by its limit, in its fullest allocation; once a minute. Absent below 0.5, and where the"
    " driver sets no limit or reports no RSS.",
    unit=Unit.RATIO,
)
TASK_MEMORY_FILLING = _of_task(
    "outrider:task_memory_filling_ratio",
    "`outrider:task_memory_ratio` of tasks that reach their limit within four hours, and held less a day ago; once a minute.",
    unit=Unit.RATIO,
)
TASK_THROTTLED_PERIODS = _of_task(
    "outrider:task_throttled_periods",
    "Periods in which the kernel held a task back for its CPU quota, of the 1,200 in two minutes; once a minute, and absent"
    " at 0.",
)
POOL_SHORTAGE = _recorded(
    "outrider:pool_shortage_ratio",
    "Memory or CPU of a node pool's largest client, divided by what is free in the pool; once a minute, and absent while"
    " the work of any client would fit elsewhere.",
    unit=Unit.RATIO,
    labels=(*_REGION, "node_pool"),
    present=Presence.WHEN_CONFIGURED,
)
DISK_FILLING = _recorded(
    "outrider:disk_filling_percent",
    "Usage of each client's disk that fills within four hours at the rate of the last half hour; once a minute.",
    unit=Unit.PERCENT,
    labels=(*_INSTANCE, "disk"),
    present=Presence.WHEN_CONFIGURED,
)
CLIENT_PRESSURE = _recorded(
    "outrider:client_pressure_percent",
    "The highest usage of a client's memory and of its disks' inodes; once a minute.",
    unit=Unit.PERCENT,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)

# The scheduler, as the live leader counts: what is 0 elsewhere.

EVALUATIONS_READY = _recorded(
    "outrider:evaluations_ready", "Evaluations that wait for a worker.", present=Presence.WHEN_CONFIGURED
)
EVALUATIONS_UNACKED = _recorded(
    "outrider:evaluations_unacked", "Evaluations that workers hold.", present=Presence.WHEN_CONFIGURED
)
EVALUATIONS_BLOCKED = _recorded(
    "outrider:evaluations_blocked", "Evaluations that wait for capacity.", present=Presence.WHEN_CONFIGURED
)
PLAN_QUEUE = _recorded("outrider:plan_queue", "Plans that wait to be applied.", present=Presence.WHEN_CONFIGURED)
JOB_MISSING = _recorded(
    "outrider:job_missing",
    "Allocations that a job asks for and that do not run; absent at 0. Without the exporter, those that are queued or"
    " starting; of runs, those that are queued.",
    labels=("cluster", "region", "namespace", "exported_job"),
    present=Presence.AFTER_FIRST_EVENT,
)
GROUP_OOM_KILLS = _recorded(
    "outrider:group_oom_kills",
    "Lower bound of a group's out-of-memory kills within the last hour; absent in a region with an exporter.",
    labels=("cluster", "region", "namespace", "exported_job", "task_group"),
    present=Presence.AFTER_FIRST_EVENT,
)
SCHEDULING_MILLISECONDS = _recorded(
    "outrider:scheduling_milliseconds",
    "Mean time of one scheduling, by scheduler; absent while nothing is scheduled.",
    unit=Unit.MILLISECONDS,
    labels=("cluster", "region", "scheduler"),
    present=Presence.AFTER_FIRST_EVENT,
)

# Alerts.

INCIDENT_NUMBER = _recorded(
    "outrider:incident",
    "The number of an alert's current or next incident. 0.5 is added once the incident has fired.",
    labels=(
        "alertname",
        "cluster",
        "region",
        "instance",
        "node_id",
        "scheduler",
        "namespace",
        "exported_job",  # Not its group: a job's groups share one number, and so one notification.
        "disk",
    ),
    present=Presence.AFTER_FIRST_EVENT,
)

RECORDED = tuple(value for value in list(globals().values()) if isinstance(value, Metric))
"""In the order of this file."""


KNOWN = CATALOGUE.with_(RECORDED)
"""What a rule or panel may use: every metric of the catalogue, and what our recording rules write."""
