"""Evaluations: requests to schedule a job, and their results. Times are Unix nanoseconds.

Source: Nomad, `GET /v1/evaluations`; concepts, scheduling.
"""

from enum import StrEnum
from typing import Any

import msgspec

from agent.model.alloc import AllocMetric
from agent.model.base import DEFAULT_NAMESPACE, EvalID, JobID, JobKey, Model, NodeID
from agent.model.job import Job, JobType


class EvalStatus(StrEnum):
    PENDING = "pending"
    BLOCKED = "blocked"
    COMPLETE = "complete"
    FAILED = "failed"
    CANCELED = "canceled"


class Trigger(StrEnum):
    """Why an evaluation was made, in Nomad's words."""

    JOB_REGISTER = "job-register"
    JOB_DEREGISTER = "job-deregister"
    NODE_UPDATE = "node-update"
    NODE_DRAIN = "node-drain"
    ALLOC_STOP = "alloc-stop"
    ALLOC_FAILURE = "alloc-failure"
    ALLOC_RESCHEDULE = "alloc-reschedule"
    QUEUED_ALLOCS = "queued-allocs"
    DEPLOYMENT_WATCHER = "deployment-watcher"
    PERIODIC_JOB = "periodic-job"
    PREEMPTION = "preemption"
    SCHEDULED = "scheduled"
    MAX_PLANS = "max-plan-attempts"
    FAILED_FOLLOW_UP = "failed-follow-up"


class Evaluation(Model, frozen=True):
    """A request to reconcile a job's allocations with its desired state."""

    id: EvalID
    job_id: JobID
    triggered_by: str
    type: str = JobType.SERVICE
    namespace: str = DEFAULT_NAMESPACE
    priority: int = 50
    status: str = EvalStatus.PENDING
    status_description: str = ""
    node_id: NodeID = NodeID("")
    job_modify_index: int = 0
    node_modify_index: int = 0
    deployment_id: str = ""
    wait_until: int = 0
    """Unix nanoseconds before which the evaluation is not ready; 0 for at once."""
    previous_eval: str = ""
    next_eval: str = ""
    blocked_eval: str = ""
    failed_tg_allocs: dict[str, AllocMetric] | None = msgspec.field(name="FailedTGAllocs", default=None)
    class_eligibility: dict[str, bool] | None = None
    escaped_computed_class: bool = False
    quota_limit_reached: str = ""
    """The limit of `bounds` that the job exceeds. Its allocations are then only replaced, and it gets no further ones."""
    queued_allocations: dict[str, int] | None = None
    plan_annotations: Any = None
    snapshot_index: int = 0
    create_index: int = 0
    modify_index: int = 0
    create_time: int = 0
    modify_time: int = 0

    @classmethod
    def of(cls, job: Job, trigger: Trigger, eval_id: str, now_ns: int, deployment_id: str = "") -> Evaluation:
        """Return a pending evaluation of *job*."""
        return cls(
            id=EvalID(eval_id), namespace=job.namespace, job_id=job.id, type=job.type, priority=job.priority,
            triggered_by=trigger, deployment_id=deployment_id, create_time=now_ns, modify_time=now_ns,
        )  # fmt: skip

    @property
    def job_key(self) -> JobKey:
        return (self.namespace, self.job_id)

    @property
    def terminal(self) -> bool:
        """Whether the evaluation has reached a final status."""
        return self.status in {EvalStatus.COMPLETE, EvalStatus.FAILED, EvalStatus.CANCELED}
