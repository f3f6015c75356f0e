"""Scheduling workers: the steps from taking an evaluation to acknowledging it, on every server."""

from functools import partial

from telemetry.catalogue.broker import SCHEDULERS
from telemetry.catalogue.metric import server_timer

_timer = partial(server_timer, source="nomad/worker.go", dots=3)

DEQUEUE_EVAL = _timer(
    "nomad_nomad_worker_dequeue_eval", "Time spent waiting for an evaluation. This is mostly idle time."
)
WAIT_FOR_INDEX = _timer(
    "nomad_nomad_worker_wait_for_index",
    "Time spent waiting for this server's state to reach the evaluation's Raft index.",
)
INVOKE_SCHEDULER = _timer(
    "nomad_nomad_worker_invoke_scheduler_{}",
    "Duration of one scheduler run, including plan submission, by scheduler type.",
    key="nomad.nomad.worker.invoke_scheduler.{}",
    expansions=SCHEDULERS,
    unused=("_core",),
)
SUBMIT_PLAN = _timer("nomad_nomad_worker_submit_plan", "Time to submit a plan to the leader and get the result.")
CREATE_EVAL = _timer(
    "nomad_nomad_worker_create_eval", "Time to create a follow-up evaluation, such as a blocked evaluation."
)
UPDATE_EVAL = _timer("nomad_nomad_worker_update_eval", "Time to update the status of an evaluation.")
REBLOCK_EVAL = _timer("nomad_nomad_worker_reblock_eval", "Time to block an evaluation again.")
SEND_ACK = _timer(
    "nomad_nomad_worker_send_ack", "Time to report to the leader that an evaluation has finished or failed."
)
