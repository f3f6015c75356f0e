"""Changes of existing jobs: /v1/job/:id/plan, /revert, /stable, /scale, /evaluate, /dispatch and /periodic/force.

Source: Nomad, command/agent/job_endpoint.go; bodies recorded from Nomad 2.0.5.
"""

from typing import Any

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.http.bodies import evaluation_body, register_body
from agent.http.decode import decode_body, optional_body, read_as, read_body, read_json
from agent.http.jobs import one_namespace, placed, posted_job, scale_status
from agent.http.query import CALL_TIMEOUT_SECONDS, read_query
from agent.http.reply import Reply, Route, compute, write, write_reply
from agent.model.base import JobID, Model
from agent.rpc import job_changes as changes
from agent.rpc.methods import JobSpecificRequest


class PlanBody(Model, frozen=True):
    """The body of a dry run. The job is decoded separately."""

    job: dict[str, Any] | None = None
    diff: bool = False


class RevertBody(Model, frozen=True):
    job_id: str = ""
    job_version: int = 0
    enforce_prior_version: int | None = None


class ScaleBody(Model, frozen=True):
    """The body of a scaling; the group is `target["Group"]`."""

    count: int | None = None
    target: dict[str, str] | None = None
    job_modify_index: int = 0


class EvaluateBody(Model, frozen=True):
    job_id: str = ""
    eval_options: dict[str, bool] | None = None


class StableBody(Model, frozen=True):
    job_id: str = ""
    job_version: int = 0
    stable: bool = False


class DispatchBody(Model, frozen=True):
    job_id: str = ""
    payload: bytes = b""
    meta: dict[str, str] | None = None
    id_prefix: str = msgspec.field(name="IdPrefixTemplate", default="")
    priority: int = 0


async def stable(api: AgentApi, request: web.Request) -> Reply:
    """Mark a version of the job as stable or unstable."""
    posted = decode_body(await read_body(request), StableBody)
    asked = changes.JobStableRequest(
        job_version=posted.job_version, stable=posted.stable, **_named(api, request, posted.job_id)
    )
    response = await api.caller.call(changes.JOB_STABLE, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, {"JobModifyIndex": response.index, "Index": response.index})


async def dispatch(api: AgentApi, request: web.Request) -> Reply:
    """Start a parameterized job. Below /payload, the whole body is the payload."""
    is_raw = request.path.endswith("/payload")
    posted = DispatchBody(payload=await read_body(request)) if is_raw else await optional_body(request, DispatchBody)
    asked = changes.JobDispatchRequest(
        payload=posted.payload, meta=posted.meta or {}, id_prefix=posted.id_prefix, priority=posted.priority,
        idempotency_token=request.query.get("idempotency_token", ""), **_named(api, request, posted.job_id),
    )  # fmt: skip
    response = await api.caller.call(changes.JOB_DISPATCH, asked, CALL_TIMEOUT_SECONDS)
    indexes = dict.fromkeys(("EvalCreateIndex", "JobCreateIndex", "Index"), response.index)
    return write_reply(response, {"DispatchedJobID": response.job_id, "EvalID": response.eval_id, **indexes})


async def force(api: AgentApi, request: web.Request) -> Reply:
    """Start a periodic job now."""
    response = await api.caller.call(
        changes.JOB_FORCE_PERIODIC, JobSpecificRequest(**_named(api, request, "")), CALL_TIMEOUT_SECONDS
    )
    return write_reply(
        response, {"EvalID": response.eval_id, "EvalCreateIndex": response.index, "Index": response.index}
    )


async def plan(api: AgentApi, request: web.Request) -> Reply:
    """Answer with what registering the posted job would change, and with what the scheduler would do."""
    query = read_query(api, request)
    body = read_json(await read_body(request))
    posted = read_as(body, PlanBody)
    if not posted.job:
        raise RequestRefused("Job must be specified", 400)
    job = posted_job(body)
    if job.id != request.match_info["job_id"]:
        raise RequestRefused("Job ID does not match", 400)
    job = placed(job, posted.job, query, request, body)
    asked = changes.JobPlanRequest(region=job.region, namespace=job.namespace, job=job, diff=posted.diff)
    response = await api.caller.call(changes.JOB_PLAN, asked, CALL_TIMEOUT_SECONDS)
    answer = {
        "Annotations": response.annotations, "FailedTGAllocs": response.failed_tg_allocs, "Diff": response.diff,
        "CreatedEvals": [evaluation_body(found) for found in response.created_evals] or None,
        "JobModifyIndex": response.job_modify_index, "NextPeriodicLaunch": None,
        "Warnings": response.warnings, "Index": response.index,
    }  # fmt: skip
    return write_reply(response, answer)


async def revert(api: AgentApi, request: web.Request) -> Reply:
    """Register an earlier version of the job again."""
    posted = decode_body(await read_body(request), RevertBody)
    asked = changes.JobRevertRequest(
        job_version=posted.job_version,
        enforce_prior_version=posted.enforce_prior_version,
        **_named(api, request, posted.job_id),
    )
    response = await api.caller.call(changes.JOB_REVERT, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, register_body(response))


async def scale(api: AgentApi, request: web.Request) -> Reply:
    """Change the count of a group."""
    posted = decode_body(await read_body(request), ScaleBody)
    group = (posted.target or {}).get("Group", "")
    if not group:
        raise RequestRefused("missing task group name for scaling action", 400)
    asked = changes.JobScaleRequest(
        group=group, count=posted.count, job_modify_index=posted.job_modify_index, **_named(api, request, "")
    )
    response = await api.caller.call(changes.JOB_SCALE, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, register_body(response))


async def evaluate(api: AgentApi, request: web.Request) -> Reply:
    """Create an evaluation of the job. The body is optional."""
    posted = await optional_body(request, EvaluateBody)
    if (posted.eval_options or {}).get("ForceReschedule"):
        raise RequestRefused("ForceReschedule is not supported by this version of Outrider", 501)
    asked = JobSpecificRequest(**_named(api, request, posted.job_id))
    response = await api.caller.call(changes.JOB_EVALUATE, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, register_body(response))


def _named(api: AgentApi, request: web.Request, posted_id: str) -> dict[str, Any]:
    """Return the job in the path as fields of an RPC request; refuses a body with another id."""
    job_id = request.match_info["job_id"]
    if posted_id and posted_id != job_id:
        raise RequestRefused("Job ID does not match", 400)
    query = read_query(api, request)
    return {"region": query.region, "namespace": one_namespace(query.namespace), "job_id": JobID(job_id)}


_JOB = "/v1/job/{job_id:.+}"

ROUTES = (
    write(f"{_JOB}/stable", stable),
    write(f"{_JOB}/dispatch", dispatch),
    write(f"{_JOB}/dispatch/payload", dispatch),
    write(f"{_JOB}/periodic/force", force),
    compute(f"{_JOB}/plan", plan),
    write(f"{_JOB}/revert", revert),
    write(f"{_JOB}/evaluate", evaluate),
    Route(f"{_JOB}/scale", {"GET": scale_status, "POST": scale, "PUT": scale}),
)
