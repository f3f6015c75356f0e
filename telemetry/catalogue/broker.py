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
    "nomad_nomad_broker_total_ready", "Evaluations that a worker may take now; 0 on every server but the leader."
)
TOTAL_UNACKED = _broker(
    "nomad_nomad_broker_total_unacked",
    "Evaluations that a worker has taken and not yet finished; at most one a worker.",
)
TOTAL_PENDING = _broker(
    "nomad_nomad_broker_total_pending",
    "Evaluations that wait behind another one of the same job.",
    oldest_nomad="1.5.6",
)
TOTAL_WAITING = _broker(
    "nomad_nomad_broker_total_waiting", "Evaluations that are to be worked on later, such as a delayed rescheduling."
)
TOTAL_CANCELABLE = _broker(
    "nomad_nomad_broker_total_cancelable",
    "Evaluations that a newer one of the same job made superfluous and that are about to be cancelled.",
    oldest_nomad="1.4.9",
)
SCHEDULER_READY = _of_scheduler(
    "nomad_nomad_broker_{}_ready",
    "Evaluations for one type of scheduler that a worker may take now, or `_failed` for the leader to give up; "
    "on the leader, once there was one.",
)
SCHEDULER_UNACKED = _of_scheduler(
    "nomad_nomad_broker_{}_unacked",
    "Evaluations for one type of scheduler that are being worked on, or `_failed` given up; on the leader, once "
    "there was one.",
)
EVAL_WAITING = _broker(
    "nomad_nomad_broker_eval_waiting",
    "Seconds until the delayed evaluation of a job is due; on the leader.",
    unit=Unit.SECONDS,
    present=Presence.AFTER_FIRST_EVENT,
    labels=_JOB_LABELS,
)
WAIT_TIME = _evaluation_time(
    "nomad_nomad_broker_wait_time",
    "From ready to taken by a worker; one summary for each job and trigger, on the leader.",
)
PROCESS_TIME = _evaluation_time(
    "nomad_nomad_broker_process_time",
    "From taken by a worker to finished; one summary for each job and trigger, on the leader.",
)
RESPONSE_TIME = _evaluation_time(
    "nomad_nomad_broker_response_time", "From queued to finished; one summary for each job and trigger, on the leader."
)

BLOCKED_TOTAL_BLOCKED = _blocked(
    "nomad_nomad_blocked_evals_total_blocked",
    "Evaluations that wait for capacity; 0 on every server but the leader, so also when there is none.",
    key="nomad.nomad.blocked_evals.total_blocked",
)
BLOCKED_TOTAL_ESCAPED = _blocked(
    "nomad_nomad_blocked_evals_total_escaped",
    "Blocked evaluations that any change of any node retries, because their constraints name single nodes.",
    key="nomad.nomad.blocked_evals.total_escaped",
)
BLOCKED_TOTAL_QUOTA_LIMIT = _blocked(
    "nomad_nomad_blocked_evals_total_quota_limit",
    "Evaluations that a quota blocks; 0 where there are no quotas.",
    key="nomad.nomad.blocked_evals.total_quota_limit",
)
BLOCKED_CPU = _blocked_cpu(
    "nomad_nomad_blocked_evals_cpu",
    "CPU that blocked evaluations ask for and lack, those that lack something else left out; each counts whole in every place that had no room; on the leader.",
    labels=_PLACE_LABELS,
    key="nomad.nomad.blocked_evals.cpu",
)
BLOCKED_MEMORY = _blocked_memory(
    "nomad_nomad_blocked_evals_memory",
    "Memory that blocked evaluations ask for and lack, those that lack something else left out; each counts whole in every place that had no room; on the leader.",
    labels=_PLACE_LABELS,
    key="nomad.nomad.blocked_evals.memory",
)
BLOCKED_JOB_CPU = _blocked_cpu(
    "nomad_nomad_blocked_evals_job_cpu",
    "CPU that the blocked evaluations of a job ask for and lack; 0 where they lack something else; on the leader.",
    labels=_JOB_LABELS,
    key="nomad.nomad.blocked_evals.job.cpu",
)
BLOCKED_JOB_MEMORY = _blocked_memory(
    "nomad_nomad_blocked_evals_job_memory",
    "Memory that the blocked evaluations of a job ask for and lack; 0 where they lack something else; on the leader.",
    labels=_JOB_LABELS,
    key="nomad.nomad.blocked_evals.job.memory",
)
