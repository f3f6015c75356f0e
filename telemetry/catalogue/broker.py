"""The evaluation broker and the blocked evaluations: work that waits for a scheduler or for capacity."""

from functools import partial

from telemetry.catalogue.metric import Presence, Unit, server_gauge, server_timer

CORE = "_core"
"""Nomad's garbage collection scheduler. Our agent does not have it."""

SCHEDULERS = ("service", "batch", "system", "sysbatch", CORE)
"""The scheduler types that appear in metric names."""

FAILED = "_failed"
"""The queue of evaluations that reached the delivery limit. It replaces the scheduler type in metric names."""

_BROKER_GO = "nomad/eval_broker.go"
_BLOCKED_GO = "nomad/blocked_evals.go"
_EVAL_LABELS = ("eval_type", "job", "namespace", "triggered_by")
_PLACE_LABELS = ("datacenter", "node_class", "node_pool")
_JOB_LABELS = ("job", "namespace")

_broker = partial(server_gauge, source=_BROKER_GO, dots=3)
_blocked = partial(server_gauge, source=_BLOCKED_GO)
_of_scheduler = partial(
    _broker, present=Presence.AFTER_FIRST_EVENT, expansions=(*SCHEDULERS, FAILED), unused=(CORE,), dots=-1
)
_evaluation_time = partial(server_timer, labels=_EVAL_LABELS, oldest_nomad="1.8", source=_BROKER_GO, dots=3)
_blocked_cpu = partial(_blocked, unit=Unit.MEGAHERTZ, present=Presence.AFTER_FIRST_EVENT)
_blocked_memory = partial(_blocked, unit=Unit.MEGABYTES, present=Presence.AFTER_FIRST_EVENT)

TOTAL_READY = _broker(
    "nomad_nomad_broker_total_ready", "Evaluations that are waiting for a worker. 0 on every server but the leader."
)
TOTAL_UNACKED = _broker(
    "nomad_nomad_broker_total_unacked",
    "Evaluations that a worker has dequeued but not yet acknowledged. A Nomad worker takes one at a time."
    " With a backlog, an Outrider worker takes up to 8.",
)
TOTAL_PENDING = _broker(
    "nomad_nomad_broker_total_pending",
    "Evaluations that are queued behind another evaluation of the same job.",
    oldest_nomad="1.5.6",
)
TOTAL_WAITING = _broker(
    "nomad_nomad_broker_total_waiting",
    "Evaluations that are delayed until a later time, for example by a reschedule delay.",
)
TOTAL_CANCELABLE = _broker(
    "nomad_nomad_broker_total_cancelable",
    "Evaluations that are about to be cancelled, because their job has a newer evaluation.",
    oldest_nomad="1.4.9",
)
SCHEDULER_READY = _of_scheduler(
    "nomad_nomad_broker_{}_ready",
    "Evaluations that are waiting for a worker, by scheduler type. The `_failed` queue holds evaluations that reached"
    " the delivery limit. The leader exports a series once its queue has had an evaluation.",
)
SCHEDULER_UNACKED = _of_scheduler(
    "nomad_nomad_broker_{}_unacked",
    "Evaluations that are being processed, by scheduler type. `_failed` counts evaluations that the leader is marking"
    " as failed. The leader exports a series once its queue has had an evaluation.",
)
EVAL_WAITING = _broker(
    "nomad_nomad_broker_eval_waiting",
    "Seconds until the delayed evaluation of a job is due. Leader only.",
    unit=Unit.SECONDS,
    present=Presence.AFTER_FIRST_EVENT,
    labels=_JOB_LABELS,
)
WAIT_TIME = _evaluation_time(
    "nomad_nomad_broker_wait_time",
    "Time that a ready evaluation waited for a worker, by job and trigger. Leader only.",
)
PROCESS_TIME = _evaluation_time(
    "nomad_nomad_broker_process_time",
    "Time that a worker took to process an evaluation, by job and trigger. Leader only.",
)
RESPONSE_TIME = _evaluation_time(
    "nomad_nomad_broker_response_time",
    "Time from enqueuing an evaluation until it was finished, by job and trigger. Leader only.",
)

BLOCKED_TOTAL_BLOCKED = _blocked(
    "nomad_nomad_blocked_evals_total_blocked",
    "Evaluations that are waiting for capacity. Only the leader counts them, so every server reports 0 while there is"
    " no leader.",
    key="nomad.nomad.blocked_evals.total_blocked",
)
BLOCKED_TOTAL_ESCAPED = _blocked(
    "nomad_nomad_blocked_evals_total_escaped",
    "Blocked evaluations whose constraints refer to individual nodes. They are retried whenever any node changes.",
    key="nomad.nomad.blocked_evals.total_escaped",
)
BLOCKED_TOTAL_QUOTA_LIMIT = _blocked(
    "nomad_nomad_blocked_evals_total_quota_limit",
    "Evaluations that a quota blocks; 0 where there are no quotas.",
    key="nomad.nomad.blocked_evals.total_quota_limit",
)
BLOCKED_CPU = _blocked_cpu(
    "nomad_nomad_blocked_evals_cpu",
    "CPU requested by evaluations that are blocked for lack of CPU. A request counts in full in each datacenter,"
    " class and pool where it did not fit. Leader only.",
    labels=_PLACE_LABELS,
    key="nomad.nomad.blocked_evals.cpu",
)
BLOCKED_MEMORY = _blocked_memory(
    "nomad_nomad_blocked_evals_memory",
    "Memory requested by evaluations that are blocked for lack of memory. A request counts in full in each"
    " datacenter, class and pool where it did not fit. Leader only.",
    labels=_PLACE_LABELS,
    key="nomad.nomad.blocked_evals.memory",
)
BLOCKED_JOB_CPU = _blocked_cpu(
    "nomad_nomad_blocked_evals_job_cpu",
    "CPU requested by a job's blocked evaluations. 0 if they are blocked for a reason other than CPU. Leader only.",
    labels=_JOB_LABELS,
    key="nomad.nomad.blocked_evals.job.cpu",
)
BLOCKED_JOB_MEMORY = _blocked_memory(
    "nomad_nomad_blocked_evals_job_memory",
    "Memory requested by a job's blocked evaluations. 0 if they are blocked for a reason other than memory. Leader"
    " only.",
    labels=_JOB_LABELS,
    key="nomad.nomad.blocked_evals.job.memory",
)
