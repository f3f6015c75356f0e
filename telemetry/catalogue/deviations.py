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
        "first exports them 5 to 10 s after it starts",
        "exports them from its first collection",
        alone_seconds=12.0,
    ),
    Deviation(
        (raft.THREAD_FSM_SATURATION,),
        "does not update it while there is nothing to apply, so it expires 60 s after the leader is lost",
        "keeps reporting 0, so you can tell an idle thread from a stuck one",
        alone_seconds=math.inf,
    ),
    Deviation(
        (broker.BLOCKED_CPU, broker.BLOCKED_MEMORY, broker.BLOCKED_JOB_CPU, broker.BLOCKED_JOB_MEMORY),
        "reports 0 for a while after an evaluation is unblocked",
        "stops updating the series, so it expires after 60 s",
    ),
    Deviation(
        (state.SNAPSHOT_INDEX,),
        "refreshes it every 10 s",
        "refreshes it at each collection, like all server gauges",
    ),
    Deviation(
        (raft.REPLICATION_HEARTBEAT, raft.REPLICATION_APPEND_ENTRIES_RPC, raft.REPLICATION_APPEND_ENTRIES_LOGS),
        "exports each series twice: with the label `peer_id`, and with the peer's ID in the name",
        "exports only the labelled series, because rules cannot use a name that differs for each peer",
    ),
    Deviation(
        (broker.SCHEDULER_READY, broker.SCHEDULER_UNACKED, worker.INVOKE_SCHEDULER),
        "also exports them for `_core`, its garbage collection scheduler",
        "has no such scheduler",
    ),
    Deviation(
        (serf.MEMBER_FAILED,),
        "marks a dead server as failed after 37 to 43 s",
        'takes 5 to 7 s, or as long as Nomad with `gossip_timings = "wan"`',
    ),
    Deviation(
        (memberlist.NODE_INSTANCES,),
        "counts members at each state sync, about once a minute. It counts a dead member only for the first minute",
        "counts twice a minute, or once with WAN timings. It counts a dead member until it returns, for up to a day",
    ),
    Deviation(
        (memberlist.SIZE_LOCAL,),
        "reports a wrong value of over two billion",
        "reports the size of the state that it sends",
    ),
    Deviation(
        (
            client.ALLOC_HOOK_PRERUN_ELAPSED,
            client.ALLOC_HOOK_PRERUN_SUCCESS,
            client.TASK_HOOK_PRESTART_ELAPSED,
            client.TASK_HOOK_PRESTART_SUCCESS,
        ),
        "measures 14 allocation hooks and 13 task hooks",
        "has only `alloc_dir` and `task_dir`, and runs `task_dir` again at each restart",
    ),
    Deviation(
        (leader.RECONCILE, leader.RECONCILE_MEMBER),
        "reconciles all members after an election and every minute, and a single member when it changes",
        "reconciles all members five times a second, so that a server that leaves need not wait",
    ),
    Deviation(
        (serf.SNAPSHOT_APPEND_LINE,),
        "appends a line to the file of known members when a member or a gossip clock changes",
        "rewrites and syncs the file when a member joins or leaves",
    ),
    Deviation(
        (rpc.RPC_RAFT_HANDOFF,),
        "counts the connections to its RPC port that carry Raft traffic",
        "counts the connections that its Raft port accepts from peers",
    ),
    Deviation(
        (client.ALLOCATIONS_STATS,),
        "responds at once with its last measurement",
        "measures the tasks on request, which takes a quarter of a second",
    ),
    Deviation(
        (calls.APPLY,),
        "adds the label `op` to `sv_operation`, the timer for variables",
        "has one series for all operations on variables",
    ),
)
"""All known deviations, in the order that the docs list them."""
