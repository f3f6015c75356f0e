"""Predicts how many series a metric has on a cluster of a given size.

The count is derived from the labels, so metrics need not declare it. It describes the agent that exports the most
series of the metric, at its peak. It is exact for permanent series and an upper bound for transient ones.
"""

from collections.abc import Iterable
from dataclasses import dataclass, fields
from enum import Enum

from telemetry.catalogue import conditions, exporter, outrider, verdicts, workload
from telemetry.catalogue.metric import Kind, Metric, Role

LINES_OF_A_SAMPLE = 5
"""Three quantiles, `_sum` and `_count`."""

LINES_BESIDE_BUCKETS = 3
"""The `+Inf` bucket, `_sum` and `_count`."""

_TRIGGERS = 2
"""Evaluation triggers per job within a minute. Every recorded scrape shows a registration and one other trigger."""
_HOOKS = 16
"""Bound on the allocation hooks or task hooks in Nomad 2.0.5. The recordings show 14 and 13."""
_RAFT_CALLS = 6
"""Raft RPC types: entries and heartbeats, plus (for a minute) votes, pre-votes, snapshots and leader transfers."""
_MEMBER_STATES = 4
_SCHEDULERS = 5
"""Service, batch, system, sysbatch and `_core`."""
_SINKS = 3
"""Statsd, statsite, dogstatsd."""


class Per(Enum):
    """The dimension that a metric's series count grows with. The value is the wording for the docs."""

    AGENT = "1"
    NODE = "1, or 2 for a minute after eligibility or status changes"
    PEER = "1 for each other server"
    TASK_GROUP = "1 for each task group"
    EVALUATED_JOB = "1 for each job and trigger of the last minute"
    BLOCKED_JOB = "1 for each job that waits"
    FAILED_ALLOCATION = "1 for each allocation that is to be rescheduled"
    ALLOCATION = "1 for each task on the client"
    CLIENT = "1 for each client"
    PLACE = "1 for each datacenter, class and pool"
    CORE = "1 for each core"
    DISK = "1 for each file system"
    DEVICE = "1 for each network device"
    HOOK = "1 for each hook"
    RAFT_CALL = "1 for each kind of call"
    MEMBER_STATE = "1 for each state"
    SCHEDULER = "1 for each type of scheduler"
    SINK = "1 for each kind of sink"
    SERVER = "1 for each server"
    JOB = "at most 1 for each job"
    WATCHED_GROUP = "at most 1 for each task group"
    WATCHED_CLIENT = "at most 1 for each client"
    ALERT = "1 for each open alert"
    OTHER = "1 for each set of labels"


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSize:
    """The size of a region: servers, clients, task groups of all jobs, and tasks of all running allocations.

    *waiting* counts jobs with a blocked evaluation and allocations to be rescheduled. *places* counts combinations of
    datacenter, class and pool with waiting work. *node_states* counts a client's combinations of eligibility and status
    in the last minute. *cores*, *disks* and *devices* are per client. Raises ValueError if there is no server or a
    number is negative.
    """

    servers: int
    clients: int = 0
    jobs: int = 0
    allocations: int = 0
    waiting: int = 0
    places: int = 1
    node_states: int = 1
    cores: int = 2
    disks: int = 1
    devices: int = 2

    def __post_init__(self) -> None:
        if self.servers < 1:
            raise ValueError(f"a cluster of {self.servers} servers: there must be at least 1")
        for each in fields(self):
            if getattr(self, each.name) < 0:
                raise ValueError(f"{each.name} is {getattr(self, each.name)}; it cannot be negative")


def per(metric: Metric, role: Role = Role.AGENT) -> Per:
    """Return the dimension that the series count of *metric* grows with.

    *role* matters only for a metric that both an agent and the exporter export.
    """
    labels = set(metric.labels)
    if Role.EXPORTER in (role, metric.exporter):
        return _EXPORTER_EXCEPTIONS.get(metric) or _OF_AN_EXPORTER.get(frozenset(labels - _DETAILS), Per.OTHER)
    if metric.exporter is Role.FOREIGN:
        return Per.OTHER if labels else Per.AGENT
    if Role.CLIENT in metric.exporter:
        # Node labels have a single value per client.
        for label, what in _OF_A_CLIENT:
            if label in labels:
                return what
        return Per.NODE if _STATUS in labels else Per.AGENT
    for label, what in _OF_A_SERVER:
        if label in labels:
            return what
    return Per.AGENT if labels <= {"server", "version"} else Per.OTHER


_STATUS = "node_status"
"""Like eligibility, this label changes while a client runs. Series with the old value remain for 60 s."""

_OF_A_CLIENT = (
    ("alloc_id", Per.ALLOCATION),
    ("cpu", Per.CORE),
    ("disk", Per.DISK),
    ("device", Per.DEVICE),
    ("hook_name", Per.HOOK),
    ("sink", Per.SINK),
    ("task", Per.OTHER),
)
_OF_A_SERVER = (
    ("peer_id", Per.PEER),
    ("alloc_id", Per.FAILED_ALLOCATION),
    ("triggered_by", Per.EVALUATED_JOB),
    ("task_group", Per.TASK_GROUP),
    ("job", Per.BLOCKED_JOB),
    ("node_id", Per.CLIENT),
    ("node_pool", Per.PLACE),
    ("rpcType", Per.RAFT_CALL),
    ("node_state", Per.MEMBER_STATE),
    ("type", Per.SCHEDULER),
)

_DETAILS = {"version", "team", "severity", "runbook", "together", "cause"}
"""Labels of the exporter that describe a series and do not add series."""
_OF_AN_EXPORTER: dict[frozenset[str], Per] = {
    frozenset(): Per.AGENT,
    frozenset({"server"}): Per.SERVER,
    frozenset({"client", "node_id"}): Per.WATCHED_CLIENT,
    frozenset({"namespace", "job"}): Per.JOB,
    frozenset({"namespace", "job", "task_group"}): Per.WATCHED_GROUP,
}
"""The labels must match exactly, because any further label can multiply the series."""
_EXPORTER_EXCEPTIONS = {
    # These metrics are read once per region, so their `server` label has only one value.
    exporter.AUTOPILOT_HEALTHY: Per.AGENT,
    exporter.AUTOPILOT_FAILURE_TOLERANCE: Per.AGENT,
    exporter.AUTOPILOT_MEMBER: Per.SERVER,
    outrider.NODES_DRAINING: Per.AGENT,
    # The extra labels of these metrics add no series: each has one value at a time, such as the last failed run.
    verdicts.ALERT_FIRING: Per.ALERT,
    verdicts.PAGE: Per.ALERT,
    verdicts.SERVERS_SILENT: Per.AGENT,
    conditions.TEST_JOB_DENIED: Per.AGENT,
    conditions.DRAIN_ALLOCATIONS: Per.WATCHED_CLIENT,
    workload.NAME: Per.JOB,
    workload.RUNS_FAILED: Per.JOB,
    workload.RUN_WAITING_SECONDS: Per.JOB,
    workload.CHANGE_DEADLINE: Per.WATCHED_GROUP,
    workload.STATE_SECONDS: Per.WATCHED_GROUP,
    workload.MISSING: Per.WATCHED_GROUP,
    workload.UNPLACED: Per.WATCHED_GROUP,
    workload.UNUSABLE: Per.WATCHED_GROUP,
    workload.TEMPLATE_LOOP_SECONDS: Per.WATCHED_GROUP,
    workload.FAILURES: Per.WATCHED_GROUP,
}


def series(metric: Metric, size: ClusterSize, role: Role = Role.AGENT) -> int | None:
    """Return how many series of *metric* one process exports at this cluster size, or None if that is unbounded.

    *role* is the kind of process. An exporter reports on every server, and an agent only on itself. A summary counts as
    one series here; `lines` counts its samples.
    """
    many = {
        Per.AGENT: 1,
        Per.NODE: 1,
        Per.PEER: size.servers - 1,
        Per.TASK_GROUP: size.jobs,
        Per.EVALUATED_JOB: size.jobs * _TRIGGERS,
        Per.BLOCKED_JOB: size.waiting,
        Per.FAILED_ALLOCATION: size.waiting,
        Per.ALLOCATION: -(-size.allocations // max(1, size.clients)),
        Per.CLIENT: size.clients,
        Per.PLACE: size.places,
        Per.CORE: size.cores,
        Per.DISK: size.disks,
        Per.DEVICE: size.devices,
        Per.HOOK: _HOOKS,
        Per.RAFT_CALL: _RAFT_CALLS,
        Per.MEMBER_STATE: _MEMBER_STATES,
        Per.SCHEDULER: _SCHEDULERS,
        Per.SINK: _SINKS,
        Per.SERVER: size.servers,
        Per.JOB: size.jobs,
        Per.WATCHED_GROUP: size.jobs,
        Per.WATCHED_CLIENT: size.clients,
    }.get(per(metric, role))
    if many is None:
        return None
    states = size.node_states if _STATUS in metric.labels else 1
    return many * max(1, len(metric.expansions)) * states


def lines(metric: Metric, size: ClusterSize) -> int:
    """Return the number of exposition lines (samples) of *metric*, or 0 if that is unbounded."""
    each = {Kind.SAMPLE: LINES_OF_A_SAMPLE, Kind.HISTOGRAM: len(metric.buckets) + LINES_BESIDE_BUCKETS}
    return (series(metric, size) or 0) * each.get(metric.kind, 1)


def total_lines(metrics: Iterable[Metric], role: Role, size: ClusterSize) -> int:
    """Return the maximum number of samples of *metrics* in one scrape of an agent with *role*."""
    return sum(lines(metric, size) for metric in metrics if role in metric.exporter)
