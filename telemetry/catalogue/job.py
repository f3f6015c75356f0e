"""The leader's job summaries, and the rescheduling of failed allocations.

These gauges exist for each task group. On a large cluster they make up most of a scrape.
"""

import re
from functools import partial
from typing import Any

from telemetry.catalogue.metric import Metric, Presence, Unit, server_gauge

_SUMMARY_LABELS = ("job", "namespace", "task_group", "parent_id", "periodic_id", "dispatch_id")


def _sum(name: str, meaning: str, **further: Any) -> Metric:
    key = re.sub("_(status|summary)_", r"_\1.", name).replace("nomad_nomad_", "nomad.nomad.")
    return server_gauge(name, meaning, key=key, source="nomad/leader.go", **further)


_status = partial(_sum, present=Presence.LEADER_ONLY)
_summary = partial(_sum, present=Presence.AFTER_FIRST_EVENT, labels=_SUMMARY_LABELS)
_reschedule = partial(
    server_gauge,
    labels=("alloc_id", "followup_eval_id", "job", "namespace", "task_group"),
    present=Presence.AFTER_FIRST_EVENT,
    source="scheduler/reconciler",
)

STATUS_PENDING = _status("nomad_nomad_job_status_pending", "Jobs that have not started yet. Leader only.")
STATUS_RUNNING = _status("nomad_nomad_job_status_running", "Running jobs. Leader only.")
STATUS_DEAD = _status("nomad_nomad_job_status_dead", "Jobs that ended or were stopped. Leader only.")

SUMMARY_QUEUED = _summary(
    "nomad_nomad_job_summary_queued", "Allocations of a task group that wait to be placed. Leader only."
)
SUMMARY_STARTING = _summary(
    "nomad_nomad_job_summary_starting",
    "Allocations of a task group that are placed and not running yet. Leader only.",
)
SUMMARY_RUNNING = _summary("nomad_nomad_job_summary_running", "Running allocations of a task group. Leader only.")
SUMMARY_COMPLETE = _summary("nomad_nomad_job_summary_complete", "Completed allocations of a task group. Leader only.")
SUMMARY_FAILED = _summary("nomad_nomad_job_summary_failed", "Failed allocations of a task group. Leader only.")
SUMMARY_LOST = _summary(
    "nomad_nomad_job_summary_lost", "Allocations of a task group that went down with their client. Leader only."
)
SUMMARY_UNKNOWN = _summary(
    "nomad_nomad_job_summary_unknown", "Allocations of a task group whose client is disconnected. Leader only."
)

RESCHEDULE_ATTEMPTED = _reschedule(
    "nomad_scheduler_allocs_reschedule_attempted",
    "Attempts to reschedule a failed allocation within `reschedule.interval`; 0 if they are unlimited.",
)
RESCHEDULE_LIMIT = _reschedule(
    "nomad_scheduler_allocs_reschedule_limit",
    "How often a failed allocation may be rescheduled; 0 if there is no limit.",
)
RESCHEDULE_WAIT_UNTIL = _reschedule(
    "nomad_scheduler_allocs_reschedule_wait_until",
    "When the failed allocation is to be rescheduled.",
    unit=Unit.UNIX_SECONDS,
    dots=4,
)
