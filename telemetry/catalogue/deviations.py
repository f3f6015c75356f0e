"""Nomad metrics that behave differently in Outrider's agent. For metrics that it omits, see `Metric.absent`."""

import math
from dataclasses import dataclass

from telemetry.catalogue import broker, calls, client, heartbeat, leader, memberlist, raft, rpc, serf, state, worker
from telemetry.catalogue.metric import Metric


@dataclass(frozen=True, slots=True)
class Deviation:
    """A difference in *metrics*. *nomad* describes Nomad's behaviour, and *outrider* ours and the reason for it."""

    metrics: tuple[Metric, ...]
    nomad: str
    outrider: str
    alone_seconds: float = 0.0
    """The longest period in which our agent exports these metrics and Nomad does not."""


DEVIATIONS = (
    Deviation(
        (raft.APPLIED_INDEX, raft.LAST_INDEX, heartbeat.ACTIVE),
        "says them for the first time 5 to 10 s after it was started",
        "says them from the first collection on: nothing is gained by waiting",
        alone_seconds=12.0,
    ),
    Deviation(
        (raft.THREAD_FSM_SATURATION,),
        "says nothing while there is nothing to apply, so that it is gone 60 s after the last leader",
        "goes on saying 0, which tells a thread that is idle from one that hangs",
        alone_seconds=math.inf,
    ),
    Deviation(
        (broker.BLOCKED_CPU, broker.BLOCKED_MEMORY, broker.BLOCKED_JOB_CPU, broker.BLOCKED_JOB_MEMORY),
        "goes on for a while saying 0 for what is no longer blocked",
        "stops saying it, so that the series is gone after 60 s like any other",
    ),
    Deviation(
        (state.SNAPSHOT_INDEX,),
        "refreshes it every 10 s",
        "refreshes it at each collection, as all gauges of a server",
    ),
    Deviation(
        (raft.REPLICATION_HEARTBEAT, raft.REPLICATION_APPEND_ENTRIES_RPC, raft.REPLICATION_APPEND_ENTRIES_LOGS),
        "gives each twice, with the label `peer_id` and with the id in the name",
        "gives each once, with the label: a name for each peer can be neither recorded nor alerted on",
    ),
    Deviation(
        (broker.SCHEDULER_READY, broker.SCHEDULER_UNACKED, worker.INVOKE_SCHEDULER),
        "has them for the scheduler `_core`, too, by which it tidies up after itself",
        "has no such scheduler, so no series of its name",
    ),
    Deviation(
        (serf.MEMBER_FAILED,),
        "calls a dead server failed after 37 to 43 s",
        'calls it failed after 5 to 7 s, unless `gossip_timings = "wan"` gives it a Nomad\'s pace',
    ),
    Deviation(
        (memberlist.NODE_INSTANCES,),
        "counts its members at an exchange, about once a minute, and a dead one for the first minute after its death alone",
        "counts twice a minute, unless it has a Nomad's pace, and a dead one until it is back, for a day at most",
    ),
    Deviation(
        (memberlist.SIZE_LOCAL,),
        "says a wrong number, over two billion",
        "says the bytes of the state that it sends",
    ),
    Deviation(
        (
            client.ALLOC_HOOK_PRERUN_ELAPSED,
            client.ALLOC_HOOK_PRERUN_SUCCESS,
            client.TASK_HOOK_PRESTART_ELAPSED,
            client.TASK_HOOK_PRESTART_SUCCESS,
        ),
        "measures 14 hooks around an allocation and 13 around a task",
        "has one of each, `alloc_dir` and `task_dir`; that of a task again at each restart",
    ),
    Deviation(
        (leader.RECONCILE, leader.RECONCILE_MEMBER),
        "compares all members at the start of a leadership and each minute, and one when it changes",
        "compares all of them five times a second, so that a server that leaves need not wait",
    ),
    Deviation(
        (serf.SNAPSHOT_APPEND_LINE,),
        "appends a line to the file of known members, and in time with each clock of gossip",
        "rewrites the file when a member comes or goes, synced to disk",
    ),
    Deviation(
        (rpc.RPC_RAFT_HANDOFF,),
        "counts the connections of its one port that turn out to carry Raft",
        "counts those that its Raft port took from a server of the group",
    ),
    Deviation(
        (client.ALLOCATIONS_STATS,),
        "answers with what it measured last, at once",
        "measures the tasks when it is asked, over a quarter of a second",
    ),
    Deviation(
        (calls.APPLY,),
        "gives the timer for variables, `sv_operation`, the label `op`",
        "has one series for all operations on variables",
    ),
)
"""All known deviations, in the order that the docs list them."""
