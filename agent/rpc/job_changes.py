"""The RPCs that change existing jobs and allocations, or preview a change; see `rpc.methods`."""

from typing import Any

from agent.model.alloc import AllocMetric
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.rpc.methods import (
    Access,
    AllocSpecificRequest,
    JobRegisterResponse,
    JobSpecificRequest,
    Method,
    Request,
    Response,
)


class JobPlanRequest(Request, frozen=True, kw_only=True):
    """A job for a dry run. With `diff`, the response lists the changes."""

    job: Job
    diff: bool = False


class JobPlanResponse(Response, frozen=True, kw_only=True):
    """What registering a job would do. `job_modify_index` is the existing job's, or 0."""

    annotations: dict[str, Any] = {}
    failed_tg_allocs: dict[str, AllocMetric] | None = None
    created_evals: list[Evaluation] = []
    job_modify_index: int = 0
    diff: dict[str, Any] | None = None
    warnings: str = ""


class JobRevertRequest(JobSpecificRequest, frozen=True, kw_only=True):
    """The version of a job to go back to; with `enforce_prior_version` only if that is the current version."""

    job_version: int
    enforce_prior_version: int | None = None


class JobScaleRequest(JobSpecificRequest, frozen=True, kw_only=True):
    """The new count for one group of a job."""

    group: str
    count: int | None
    """Autoscalers leave it out to report why they change nothing."""
    job_modify_index: int = 0
    """Unless it is 0, the job must have this index."""


class JobStableRequest(JobSpecificRequest, frozen=True, kw_only=True):
    """Whether a version of a job is stable."""

    job_version: int
    stable: bool


class JobDispatchRequest(JobSpecificRequest, frozen=True, kw_only=True):
    """The input for one run of a parameterized job."""

    payload: bytes = b""
    meta: dict[str, str] = {}
    idempotency_token: str = ""
    id_prefix: str = ""
    priority: int = 0


class JobDispatchResponse(Response, frozen=True, kw_only=True):
    """The child, and its evaluation if it is new."""

    job_id: str = ""
    eval_id: str = ""


JOB_STABLE = Method("Job.Stable", JobStableRequest, Response, Access.WRITE)
JOB_DISPATCH = Method("Job.Dispatch", JobDispatchRequest, JobDispatchResponse, Access.WRITE)
JOB_FORCE_PERIODIC = Method("Job.ForcePeriodic", JobSpecificRequest, JobRegisterResponse, Access.WRITE)
JOB_PLAN = Method("Job.Plan", JobPlanRequest, JobPlanResponse, Access.READ)
JOB_REVERT = Method("Job.Revert", JobRevertRequest, JobRegisterResponse, Access.WRITE)
JOB_SCALE = Method("Job.Scale", JobScaleRequest, JobRegisterResponse, Access.WRITE)
JOB_EVALUATE = Method("Job.Evaluate", JobSpecificRequest, JobRegisterResponse, Access.WRITE)

ALLOC_STOP = Method("Alloc.Stop", AllocSpecificRequest, JobRegisterResponse, Access.WRITE)
SYSTEM_GC = Method("System.GarbageCollect", Request, Response, Access.WRITE)

METHODS: dict[str, Method[Any, Any]] = {
    method.name: method for method in list(globals().values()) if isinstance(method, Method)
}
"""These methods by name."""
