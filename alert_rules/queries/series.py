"""Catalogue entries for the series that our recording rules write, so that rules and panels can use them.

By default, a series has only the labels `cluster` and `region`. It exists for every configured region, even if nothing
is scraped. It is a step of a rule, unless `is_step=False` promises users that its name and meaning stay.
"""

from functools import partial

from telemetry.catalogue import CATALOGUE, TARGET_LABELS, verdicts
from telemetry.catalogue.metric import Absent, Kind, Metric, Presence, Role, Unit

_SOURCE = "alert_rules/recording"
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
    is_step: bool = True,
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
        is_step=is_step,
    )


_public = partial(_recorded, is_step=False)

# Sizes.

SERVERS_EXPECTED = _public(
    "outrider:servers_expected", "The number of servers that outrider.yaml expects in the region."
)
SERVERS_QUORUM = _public("outrider:servers_quorum", "The majority of the expected servers.")
SERVER_UP = _public(
    "outrider:server_up",
    "`up` of each server that is still a target.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
_of_server = partial(_recorded, labels=(*_INSTANCE, "datacenter"), present=Presence.WHEN_CONFIGURED)
SERVER_LISTED = _of_server(
    "outrider:server_listed_seconds",
    "The present time for each server, while all expected servers are targets.",
    unit=Unit.UNIX_SECONDS,
)
SERVER_VANISHED = _of_server(
    "outrider:server_vanished",
    "1 for each server that has left service discovery and has not been replaced.",
    unit=Unit.BOOLEAN,
    is_step=False,
)
SERVERS_UP = _public("outrider:servers_up", "Servers whose last scrape succeeded.")
SERVERS_BLIND = _public(
    "outrider:servers_blind",
    "Servers that answer scrapes but export no Raft series, plus leaders whose leader-only counters are missing.",
)

SERVERS_UNSCRAPED = _recorded(
    "outrider:servers_unscraped",
    "Servers that are known to work, minus those whose last scrape succeeded.",
    present=Presence.LEADER_ONLY,
)

# The mixin's steps, which replace the settings and the label `role`.

_of_target = partial(_recorded, unit=Unit.BOOLEAN, labels=(*_INSTANCE, "job"), present=Presence.WHEN_CONFIGURED)
SCRAPE_JOB_LABEL = "scrape_job"
_of_scrape_job = partial(_of_target, labels=(*_REGION, "job", SCRAPE_JOB_LABEL))
SCRAPE_JOB = _of_scrape_job("outrider:scrape_job", "1 for each scrape job that has a series of Nomad.")
CLIENT_JOB = _of_scrape_job("outrider:client_job", "1 for each scrape job, with the `scrape_job` of its clients.")
CLIENT_RETIRED = _of_target(
    "outrider:client_retired",
    "For a client that has just stopped answering or left service discovery: 1 if it was ineligible, and otherwise 0.",
    labels=(*_INSTANCE, "job", "datacenter"),
)
CLIENT_VANISHED = _of_server(
    "outrider:client_vanished",
    "1 for each client that has left service discovery without a drain, and stopped within `windows.servers`.",
    labels=(*_INSTANCE, "datacenter", SCRAPE_JOB_LABEL),
    unit=Unit.BOOLEAN,
)
CLIENTS_VANISHED = _recorded("outrider:clients_vanished", "Clients that have vanished and have not been replaced.")
_like_up = partial(_of_target, labels=(*sorted(TARGET_LABELS), SCRAPE_JOB_LABEL))
SERVER_TARGET_UP = _like_up("outrider:server_target_up", "`up` of the servers, with all its labels.")
CLIENT_TARGET_UP = _like_up("outrider:client_target_up", "`up` of the clients, with all its labels.")
SERVERS_TARGETED = _recorded(
    "outrider:servers_targeted", "Servers that are targets; absent at 0.", present=Presence.WHEN_CONFIGURED
)
SERVERS_STEADY = _recorded(
    "outrider:servers_steady", "The number of servers to remember.", present=Presence.WHEN_CONFIGURED
)

# Values from our agent and our exporter, deduplicated to one series per server.

OWN_HAS_LEADER = _recorded(
    "outrider:own_has_leader",
    "`outrider_server_has_leader` of each server, from Outrider's agent or `serve`.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_IS_LEADER = _recorded(
    "outrider:own_is_leader",
    "`outrider_server_is_leader` of each server, from Outrider's agent or `serve`.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_CONTACT = _public(
    "outrider:own_contact_seconds",
    "`outrider_raft_last_contact_seconds` of each server, from Outrider's agent or `serve`.",
    unit=Unit.SECONDS,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_VOTERS = _recorded(
    "outrider:own_voters",
    "`outrider_raft_voters` of each server, from Outrider's agent or `serve`.",
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
OWN_VOTERS_HEALTHY = _recorded(
    "outrider:own_voters_healthy",
    "`outrider_raft_voters_healthy` of each server, from Outrider's agent or `serve`.",
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)

# Leadership.

_server_flag = partial(_of_server, unit=Unit.BOOLEAN, labels=_INSTANCE)
SERVER_LEADS = _server_flag("outrider:server_leads", "1 if a server is the leader, and otherwise 0.", is_step=False)
SERVER_FOLLOWS = _server_flag(
    "outrider:server_follows", "1 if a server receives heartbeats from a leader, and otherwise 0.", is_step=False
)
LEADER_HEARD = _public(
    "outrider:leader_heard",
    "1 for each server that is the leader or receives heartbeats from the leader.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
LEADER = _public(
    "outrider:leader",
    "1 for the leader. After a failover, the former leader can also have a series for two scrapes.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.LEADER_ONLY,
)
LEADER_SIGNALS = _public(
    "outrider:leader_signals",
    "Servers that are the leader or receive its heartbeats; 0 without a leader.",
)
REGION_FORMS = _recorded(
    "outrider:region_forms",
    "1 for a region that has been monitored for less than two minutes and has not had a leader yet."
    " Also 1 for a region of one server, for about 80 s after an outage of Prometheus.",
    unit=Unit.BOOLEAN,
    present=Presence.WHEN_CONFIGURED,
)
LEADERLESS_SECONDS = _recorded(
    "outrider:leaderless_seconds",
    "How long the region has had no leader. This is the minimum over the servers that report no leader.",
    unit=Unit.SECONDS,
    present=Presence.WHEN_CONFIGURED,
)
ELECTIONS = _public(
    "outrider:elections",
    "Elections won within `windows.events`.",
    present=Presence.AFTER_FIRST_EVENT,
)
LEASE_LOSSES = _public(
    "outrider:lease_losses",
    "Times a leader lost its lease within `windows.events`. Counted in the same way as `outrider:elections`.",
    present=Presence.AFTER_FIRST_EVENT,
)

# Voters.

FAILURE_TOLERANCE = _public(
    "outrider:failure_tolerance",
    "Voters that can fail without a loss of the quorum; absent without a leader.",
    present=Presence.LEADER_ONLY,
)
VOTERS_STUCK = _recorded(
    "outrider:voters_stuck",
    "Servers that receive heartbeats but apply no entries, while the other servers do.",
)
VOTERS_HEALTHY = _public(
    "outrider:voters_healthy",
    "The leader, and the voters that answer it; absent without a leader.",
    present=Presence.LEADER_ONLY,
)
VOTERS_QUORUM = _public(
    "outrider:voters_quorum",
    "The majority of the current voters. It shrinks when autopilot removes voters.",
    present=Presence.LEADER_ONLY,
)
AUTOPILOT_HEALTHY = _public(
    "outrider:autopilot_healthy",
    "1 while autopilot on the current leader reports every server as healthy; absent without a leader.",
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

# Raft performance.

COMMIT_MILLISECONDS = _public(
    "outrider:commit_milliseconds",
    "Mean time from dispatch to commit on the live leader; absent while nothing is written.",
    unit=Unit.MILLISECONDS,
    present=Presence.LEADER_ONLY,
)
CONTACT_MILLISECONDS = _public(
    "outrider:contact_milliseconds",
    "Mean time since the current leader last had contact with its voters.",
    unit=Unit.MILLISECONDS,
    present=Presence.LEADER_ONLY,
)
RAFT_BUSY_RATIO = _public(
    "outrider:raft_busy_ratio",
    "Saturation of a server's main Raft thread or its FSM thread, whichever is higher.",
    unit=Unit.RATIO,
    labels=_INSTANCE,
    present=Presence.WHEN_CONFIGURED,
)
RAFT_LAG_ENTRIES = _public(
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
    "0 for each client whose last scrape failed. The series keeps all target labels of `up`.",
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
CLIENTS_TARGETED = _public("outrider:clients_targeted", "Clients that Prometheus scrapes.")
CLIENTS_DOWN = _public(
    "outrider:clients_down",
    "Clients whose last scrape failed. Clients that were ineligible before, or have been replaced, do not count.",
)
CLIENT_SILENT = _public(
    "outrider:client_silent",
    "1 for each client whose last scrape failed; absent for other clients.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.AFTER_FIRST_EVENT,
)
CLIENT_STOPPED_DRAINED = _recorded(
    "outrider:client_stopped_drained",
    "For a client whose scrapes have just begun to fail: 1 if it was ineligible, and otherwise 0."
    " Also 1 when `serve` has just found its replacement.",
    unit=Unit.BOOLEAN,
    labels=_INSTANCE,
    present=Presence.AFTER_FIRST_EVENT,
)
CLIENTS_GONE = _public(
    "outrider:clients_gone",
    "Times that a client's scrapes began to fail within `windows.events`, plus the clients that stayed down or were"
    " removed.",
)
CLIENTS_UNSCRAPED = _recorded(
    "outrider:clients_unscraped",
    "Clients that Nomad lists as ready, minus those that answer scrapes; absent while no scrape of such a client fails.",
    present=Presence.AFTER_FIRST_EVENT,
)
HEARTBEATS_ACTIVE = _public(
    "outrider:heartbeats_active",
    "Clients that have a heartbeat timer on the current leader; absent without a leader.",
    present=Presence.LEADER_ONLY,
)
CLIENTS_UNHEARD = _public(
    "outrider:clients_unheard",
    "Clients that answer scrapes but are not registered with the leader; 0 without a leader.",
)
HEARTBEATS_MISSED = _public(
    "outrider:heartbeats_missed",
    "Heartbeats that clients missed within `windows.recent`.",
    present=Presence.AFTER_FIRST_EVENT,
)
NODES_DRAINING = _public(
    "outrider:nodes_draining",
    "Clients that are draining, from Outrider's agent or `serve`.",
    present=Presence.WHEN_CONFIGURED,
)
CLIENTS_CONNECTED = _recorded(
    "outrider:clients_connected",
    "Clients that have a connection to a server. Only Outrider's agent exports this.",
)

_of_task = partial(_recorded, labels=_TASK, present=Presence.WHEN_CONFIGURED)
TASK_MEMORY = _of_task(
    "outrider:task_memory_bytes",
    "Highest memory usage of a task across its allocations. If Nomad reports no RSS, this includes the file cache."
    " Recorded once a minute.",
    unit=Unit.BYTES,
    is_step=False,
)
TASK_MEMORY_RESERVED = _of_task(
    "outrider:task_memory_reserved_bytes",
    "Memory that a task reserves. Recorded once a minute.",
    unit=Unit.BYTES,
    is_step=False,
)
TASK_MEMORY_RATIO = _of_task(
    "outrider:task_memory_ratio",
    "Highest memory usage of a task across its allocations, divided by its limit. Absent at 0.5 or less, and if the"
    " driver sets no limit or reports no RSS. Recorded once a minute.",
    unit=Unit.RATIO,
    is_step=False,
)
TASK_MEMORY_FILLING = _of_task(
    "outrider:task_memory_filling_ratio",
    "`outrider:task_memory_ratio` of tasks that are on course to reach their limit within four hours. Tasks that used"
    " as much a day ago are left out. Recorded once a minute.",
    unit=Unit.RATIO,
)
TASK_THROTTLED_PERIODS = _of_task(
    "outrider:task_throttled_periods",
    "CPU quota periods in which a task was throttled, out of the 1,200 periods in two minutes. Absent at 0. Recorded"
    " once a minute.",
    is_step=False,
)
POOL_SHORTAGE = _recorded(
    "outrider:pool_shortage_ratio",
    "Memory or CPU of a node pool's largest client, divided by the pool's free capacity. Absent while the pool has"
    " room to lose any one client. Recorded once a minute.",
    unit=Unit.RATIO,
    labels=(*_REGION, "node_pool"),
    present=Presence.WHEN_CONFIGURED,
)

# The scheduler, as the live leader reports it. Other servers report 0.

EVALUATIONS_READY = _public(
    "outrider:evaluations_ready", "Evaluations that wait for a worker.", present=Presence.WHEN_CONFIGURED
)
EVALUATIONS_UNACKED = _public(
    "outrider:evaluations_unacked",
    "Evaluations that workers are processing.",
    present=Presence.WHEN_CONFIGURED,
)
EVALUATIONS_BLOCKED = _public(
    "outrider:evaluations_blocked",
    "Evaluations that wait for capacity.",
    present=Presence.WHEN_CONFIGURED,
)
_of_waiting_job = partial(_recorded, present=Presence.AFTER_FIRST_EVENT, labels=(*_REGION, "namespace", "exported_job"))
JOB_WAITING = _of_waiting_job(
    "outrider:job_waiting",
    "1 for each job with queued allocations, while evaluations are blocked. If jobs lack their series, one series"
    " without a job stands for them.",
    unit=Unit.BOOLEAN,
)
PLAN_QUEUE = _public("outrider:plan_queue", "Plans that wait to be applied.", present=Presence.WHEN_CONFIGURED)
JOB_MISSING = _public(
    "outrider:job_missing",
    "Desired allocations of a job that are not running; absent at 0. Without `serve`, it counts queued and"
    " starting allocations. For periodic and dispatched runs, it counts only queued allocations.",
    labels=("cluster", "region", "namespace", "exported_job"),
    present=Presence.AFTER_FIRST_EVENT,
)
GROUP_OOM_KILLS = _public(
    "outrider:group_oom_kills",
    "Lower bound of a group's out-of-memory kills within the last hour; absent in a region with `serve`.",
    labels=("cluster", "region", "namespace", "exported_job", "task_group"),
    present=Presence.AFTER_FIRST_EVENT,
)
_of_certificate = partial(_recorded, present=Presence.AFTER_FIRST_EVENT, unit=Unit.SECONDS, labels=_INSTANCE)
CERTIFICATE_LEFT = _of_certificate(
    "outrider:certificate_left_seconds",
    "Time until an agent's certificate or its authority expires. Recorded once a minute.",
    labels=(*_INSTANCE, "of"),
    is_step=False,
)
CERTIFICATE_RENEWED = _of_certificate(
    "outrider:certificate_renewed_seconds", "Time until a certificate expires, in the five minutes after its renewal."
)
SERVER_CERTIFICATE_LIFETIME = _of_certificate(
    "outrider:server_certificate_lifetime_seconds",
    "The longest lifetime among the servers' certificates; absent without `serve`.",
    labels=_REGION,
)
CERTIFICATE_LIFETIME = _of_certificate(
    "outrider:certificate_lifetime_seconds",
    "The lifetime of an agent's certificate, as far as it is known. Recorded once a minute.",
)
SCHEDULING_MILLISECONDS = _public(
    "outrider:scheduling_milliseconds",
    "Mean duration of a scheduler run, by scheduler; absent while nothing is scheduled.",
    unit=Unit.MILLISECONDS,
    labels=("cluster", "region", "scheduler"),
    present=Presence.AFTER_FIRST_EVENT,
)

# Federation.

_sometimes = partial(_recorded, present=Presence.WHEN_CONFIGURED)
FEDERATED_MEMBERS = _sometimes(
    "outrider:federated_members",
    "Members of other regions that a region listed within `windows.events`; absent unless a member failed.",
)
REGION_CUT_OFF = _sometimes(
    "outrider:region_cut_off", "Live gossip members of each region that has lost contact with all other regions."
)


def firing_query(alert: str) -> str:
    """Return PromQL for the open records of an alert that `serve` decides."""
    return f'{verdicts.ALERT_FIRING.name}{{alertname="{alert}"}}'


RELAY_STEP = "outrider:open_"
"""Begins the names of series that only the rules for `delivery: relay` record. An upgrade has to replace these rules."""

RECORDED = tuple(value for value in list(globals().values()) if isinstance(value, Metric))
"""All recorded series, in definition order."""


KNOWN = CATALOGUE.with_(RECORDED)
"""The series that rules and panels may use: the catalogue's metrics and our recorded series."""
