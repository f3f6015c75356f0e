"""Changes of existing jobs: dry run, revert, scale, and a new evaluation.

Source: nomad/job_endpoint.go, Plan, Revert, Scale and Evaluate.
"""

import random
from collections.abc import Callable
from functools import partial

import msgspec

from agent.endpoints.context import Context, Handlers
from agent.endpoints.job import JobEndpoint
from agent.endpoints.turns import Turns
from agent.errors import RequestRefused
from agent.model import limits
from agent.model.command import MarkJobStable, RegisterJob, UpdateAllocDesiredTransition, UpdateEvals
from agent.model.evaluation import Trigger
from agent.model.job import Job, TaskGroup
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from agent.scheduler.job_diff import job_diff
from agent.scheduler.process import process
from agent.state import fsm
from agent.state.store import State


class JobChangesEndpoint:
    """`Job.Plan`, `Job.Revert`, `Job.Scale`, `Job.Evaluate` and `Alloc.Stop`."""

    def __init__(self, context: Context, jobs: JobEndpoint) -> None:
        self._context = context
        self._jobs = jobs
        self._plans = Turns("plan")

    def handlers(self) -> Handlers:
        return {
            changes.JOB_PLAN: self.plan,
            changes.JOB_REVERT: self.revert,
            changes.JOB_STABLE: self.stable,
            changes.JOB_SCALE: self.scale,
            changes.JOB_EVALUATE: self.evaluate,
            changes.ALLOC_STOP: self.stop_alloc,
        }

    async def plan(self, request: changes.JobPlanRequest) -> changes.JobPlanResponse:
        """Return what registering a job would change; nothing is written. Raises RequestRefused if it is invalid."""
        job, context = await self._jobs.submitted(request.job), self._context
        work = partial(self._dry_run, job, context.state, with_diff=request.diff)
        response = await self._plans.run(len(msgspec.msgpack.encode(job)), work)
        return context.fresh(response, response.job_modify_index)

    def _dry_run(
        self, job: Job, state: State, is_wanted: Callable[[], bool], *, with_diff: bool
    ) -> changes.JobPlanResponse:
        context = self._context
        now_ns = context.now_ns()
        evaluation = self._jobs.new_evaluation(job, Trigger.JOB_REGISTER, now_ns)
        # The real registration, on a copy of the state that nobody else sees.
        registered = fsm.apply(state, state.index + 1, RegisterJob(request_id="", at=now_ns, job=job, eval=evaluation))
        rng = random.Random(evaluation.id)
        outcome = process(evaluation, registered.state, now_ns, rng, context.new_id, dry_run=True, is_wanted=is_wanted)
        *created, done = outcome.evals
        if done.status_description and done.plan_annotations is None:
            raise RequestRefused(done.status_description)
        old = state.job(job.namespace, job.id)
        updates = done.plan_annotations["DesiredTGUpdates"]
        return changes.JobPlanResponse(
            annotations=done.plan_annotations,
            failed_tg_allocs=done.failed_tg_allocs,
            created_evals=created,
            job_modify_index=old.job_modify_index if old is not None else 0,
            diff=job_diff(old, job, updates) if with_diff and is_wanted() else None,
            warnings=limits.warnings(job),
        )

    async def revert(self, request: changes.JobRevertRequest) -> m.JobRegisterResponse:
        """Register an earlier version of a job again; raises RequestRefused if it is gone, or is the current one."""
        current = self._current(request)
        if request.enforce_prior_version not in {None, current.version}:
            raise RequestRefused(
                f"Current job has version {current.version}; enforcing version {request.enforce_prior_version}"
            )
        if request.job_version == current.version:
            raise RequestRefused("can't revert to current version")
        wanted = self._context.state.job_version(request.namespace, request.job_id, request.job_version)
        if wanted is None:
            text = (
                f'job "{request.job_id}" in namespace "{request.namespace}" at version {request.job_version} not found'
            )
            raise RequestRefused(text, 404)
        return await self._replace(request, current, wanted)

    async def stable(self, request: changes.JobStableRequest) -> m.Response:
        """Mark a version of a job as stable or unstable."""
        context = self._context
        command = MarkJobStable(
            context.new_id(), context.now_ns(), request.namespace, request.job_id, request.job_version, request.stable
        )
        return context.fresh(m.Response(), (await context.propose(command)).index)

    async def scale(self, request: changes.JobScaleRequest) -> m.JobRegisterResponse:
        """Change the count of a job's group; raises RequestRefused if that is not possible."""
        current = self._current(request)
        group = current.group(request.group)
        if group is None:
            raise RequestRefused(f'task group "{request.group}" specified for scaling does not exist in job', 400)
        if request.count is None:
            return self._jobs.answer(None, self._context.state.index, current.job_modify_index)
        if request.job_modify_index not in {0, current.job_modify_index}:
            raise RequestRefused(
                f"Enforcing job modify index {request.job_modify_index}: job exists with conflicting job modify index: "
                f"{current.job_modify_index}"
            )
        if current.is_on_each_node and request.count > 1:
            raise RequestRefused(f'jobs of type "{current.type}" can only be scaled between 0 and 1', 400)
        if current.stop:
            raise RequestRefused(f'job "{request.job_id}" is stopped; run it before it is scaled', 400)
        problem = _out_of_bounds(group, request.count)
        if problem:
            raise RequestRefused(problem, 400)
        groups = [
            msgspec.structs.replace(each, count=request.count) if each is group else each
            for each in current.task_groups
        ]
        return await self._replace(request, current, msgspec.structs.replace(current, task_groups=groups))

    async def evaluate(self, request: m.JobSpecificRequest) -> m.JobRegisterResponse:
        """Create a new evaluation of a job."""
        context, job = self._context, self._current(request)
        if job.is_template:
            raise RequestRefused(f"can't evaluate {'periodic' if job.periodic else 'parameterized'} job")
        now_ns = context.now_ns()
        evaluation = msgspec.structs.replace(
            self._jobs.new_evaluation(job, Trigger.JOB_REGISTER, now_ns), job_modify_index=job.job_modify_index
        )
        result = await context.propose(UpdateEvals(request_id=context.new_id(), at=now_ns, evals=[evaluation]))
        return self._jobs.answer(evaluation, result.index, job.job_modify_index)

    async def stop_alloc(self, request: m.AllocSpecificRequest) -> m.JobRegisterResponse:
        """Stop one allocation and place a new one, as a drain does."""
        context = self._context
        alloc = context.state.alloc(request.alloc_id)
        if alloc is None or alloc.job is None:
            raise RequestRefused("alloc not found", 404)
        now_ns = context.now_ns()
        evaluation = self._jobs.new_evaluation(alloc.job, Trigger.ALLOC_STOP, now_ns)
        result = await context.propose(
            UpdateAllocDesiredTransition(request_id=context.new_id(), at=now_ns, migrate=[alloc.id], evals=[evaluation])
        )
        return self._jobs.answer(evaluation, result.index)

    def _current(self, request: m.JobSpecificRequest) -> Job:
        job = self._context.state.job(request.namespace, request.job_id)
        if job is None:
            raise RequestRefused(f'job "{request.job_id}" not found', 404)
        return job

    async def _replace(self, request: m.Request, current: Job, job: Job) -> m.JobRegisterResponse:
        """Register *job* in place of *current*; refused if the job has changed meanwhile."""
        return await self._jobs.register_stored(
            m.JobRegisterRequest(
                region=request.region,
                auth_token=request.auth_token,
                namespace=job.namespace,
                job=msgspec.structs.replace(job, version_tag=None),
                enforce_index=True,
                job_modify_index=current.job_modify_index,
                source=self._context.state.source_of(*job.key, job.version),
            )
        )


def _out_of_bounds(group: TaskGroup, count: int) -> str:
    """Return why the `scaling` block of a group forbids *count*, or ""."""
    if count < 0:
        return "scaling action count can't be negative"
    lowest, highest = (group.scaling.min, group.scaling.max) if group.scaling else (None, None)
    if lowest is not None and count < lowest:
        return f"group count was less than scaling policy minimum: {count} < {lowest}"
    if highest is not None and count > highest:
        return f"group count was greater than scaling policy maximum: {count} > {highest}"
    return ""
