"""Starts children of parameterized and periodic jobs. Source: nomad/job_endpoint.go, nomad/periodic_endpoint.go."""

import asyncio
import base64
import contextlib

import msgspec

from agent.endpoints.context import Context, Handlers
from agent.endpoints.scheduler import require_registration
from agent.errors import NotFound, RequestRefused
from agent.model import bounds
from agent.model.base import JobID
from agent.model.command import RegisterJob
from agent.model.evaluation import Evaluation, Trigger
from agent.model.job import Job
from agent.rpc import job_changes as changes
from agent.rpc import methods as m

PAYLOAD_BYTES_MAX = 16 * 1024


class ChildrenEndpoint:
    """`Job.Dispatch` and `Job.ForcePeriodic`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._with_token = asyncio.Lock()

    def handlers(self) -> Handlers:
        return {changes.JOB_DISPATCH: self.dispatch, changes.JOB_FORCE_PERIODIC: self.force}

    async def force(self, request: m.JobSpecificRequest) -> m.JobRegisterResponse:
        """Start a periodic job now."""
        context, job = self._context, self._parent(request)
        if job.periodic is None:
            raise RequestRefused("can't force launch non-periodic job", 400)
        eval_id, index = await context.duties.launcher.launch(job, context.clock.wall())
        return context.fresh(m.JobRegisterResponse(eval_id=eval_id, eval_create_index=index), index)

    async def dispatch(self, request: changes.JobDispatchRequest) -> changes.JobDispatchResponse:
        """Start a parameterized job, unless a child with the same idempotency token exists."""
        require_registration(self._context, request)
        context, parent, token = self._context, self._parent(request), request.idempotency_token
        if problem := _problem(parent, request) or context.duties.oversized.excess(parent):
            raise RequestRefused(problem, 400)
        async with self._with_token if token else contextlib.nullcontext():
            for child in context.state.children_of(parent) if token else ():
                if child.dispatch_idempotency_token == token:
                    return context.fresh(changes.JobDispatchResponse(job_id=child.id), child.create_index)
            now_ns = context.now_ns()
            parts = filter(None, (request.id_prefix, str(now_ns // 10**9), context.new_id()[:8]))
            name = f"{parent.id}/dispatch-{'-'.join(parts)}"
            child = msgspec.structs.replace(
                parent, id=JobID(name), name=name, parent_id=parent.id, dispatched=True, submit_time=now_ns,
                meta=(parent.meta or {}) | request.meta or None, priority=request.priority or parent.priority,
                payload=base64.b64encode(request.payload).decode() or None, dispatch_idempotency_token=token,
            )  # fmt: skip
            with bounds.refusing(child):
                bounds.require_storable(child)
            evaluation = (
                None if child.is_template else Evaluation.of(child, Trigger.JOB_REGISTER, context.new_id(), now_ns)
            )
            result = await context.propose(RegisterJob(context.new_id(), now_ns, child, evaluation))
        return context.fresh(
            changes.JobDispatchResponse(job_id=name, eval_id=evaluation.id if evaluation else ""), result.index
        )

    def _parent(self, request: m.JobSpecificRequest) -> Job:
        job = self._context.state.job(request.namespace, request.job_id)
        if job is None:
            raise NotFound("job not found")
        if job.stop:
            raise RequestRefused(f'Specified job "{job.id}" is stopped', 400)
        return job


def _problem(parent: Job, request: changes.JobDispatchRequest) -> str:
    if (rules := parent.parameterized_job) is None or parent.dispatched:
        return f'Specified job "{parent.id}" is not a parameterized job'
    if rules.payload == ("forbidden" if request.payload else "required"):
        return f"A payload is {rules.payload} by the parameterized job"
    if len(request.payload) > PAYLOAD_BYTES_MAX:
        return f"Payload exceeds maximum size; {len(request.payload)} > {PAYLOAD_BYTES_MAX}"
    if not 0 <= request.priority <= 100 or not set(request.id_prefix).isdisjoint(" \0"):
        return "The priority goes from 1 to 100, and the id's prefix has no spaces"
    if max(len(request.id_prefix), len(request.idempotency_token)) > bounds.NAME_MAX:
        return f"The id's prefix and the idempotency token have at most {bounds.NAME_MAX} characters each"
    required = set(rules.meta_required or ())
    if unknown := request.meta.keys() - required - set(rules.meta_optional or ()):
        return f"Dispatch request included unpermitted metadata keys: [{' '.join(sorted(unknown))}]"
    if missing := required - request.meta.keys():
        return f"Dispatch did not provide required meta keys: [{' '.join(sorted(missing))}]"
    return ""
