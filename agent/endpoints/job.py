"""Jobs: registration, stopping, and queries. Source: nomad/job_endpoint.go."""

from collections.abc import Iterable

import msgspec

from agent.config.schema import JOB_COUNT_DEFAULT, VaultSettings
from agent.endpoints.context import Context, Handlers, jobs_asked
from agent.endpoints.job_updates import from_caller, require_same_child, require_same_kind
from agent.endpoints.job_vault import with_vault
from agent.endpoints.names import misplaced
from agent.endpoints.scheduler import require_registration
from agent.endpoints.turns import Turns
from agent.errors import NotFound, RequestRefused
from agent.model import block_problems, blocks, bounds, limits
from agent.model.alloc import Allocation, AllocStub, ClientStatus
from agent.model.base import DEFAULT_NAMESPACE
from agent.model.canonical import canonicalize
from agent.model.command import DeregisterJob, RegisterJob
from agent.model.evaluation import Evaluation, Trigger
from agent.model.groups import registered_services, services_of
from agent.model.ids import derived_id
from agent.model.job import Job, Task, TaskGroup
from agent.model.records import JobSource
from agent.model.stored import stored
from agent.model.validation import PRIORITY_MAX, PRIORITY_MIN, refusal, several
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.scheduler.versions import is_constraint
from agent.state.jobs import spec_changed
from agent.state.store import State, Table

CHECKED_IN_LOOP_BYTES_MAX = 32 * 1024
"""A larger job is checked in a thread: it takes milliseconds, in which no heartbeat is answered."""

WITH_SOURCE_BYTES_MAX = 500_000
"""A job and its file are one write, which has at most 512 KiB."""


class JobEndpoint:
    """`Job.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._checks = Turns("check")

    def handlers(self) -> Handlers:
        return {
            m.JOB_REGISTER: self.register,
            m.JOB_DEREGISTER: self.deregister,
            m.JOB_GET_JOB: self.get_job,
            m.JOB_LIST: self.list_jobs,
            m.JOB_SUMMARY: self.summary,
            m.JOB_ALLOCATIONS: self.allocations,
            m.JOB_EVALUATIONS: self.evaluations,
            m.JOB_GET_JOB_VERSIONS: self.versions,
            m.JOB_VALIDATE: self.validate,
            m.JOB_SCALE_STATUS: self.scale_status,
            r.JOB_SOURCE: self.source,
        }

    async def register(self, request: m.JobRegisterRequest) -> m.JobRegisterResponse:
        """Create or change a job, with the evaluation that places it; raises RequestRefused if the job is invalid."""
        require_registration(self._context, request)
        return await self._write(request, await self.submitted(request.job))

    async def register_stored(self, request: m.JobRegisterRequest) -> m.JobRegisterResponse:
        """As `register`, for a job that the server has taken from its own state."""
        require_registration(self._context, request)
        job = await self.checked(request.job)
        require_same_kind(job, self._context.state.job(*job.key))
        return await self._write(request, job)

    async def submitted(self, job: Job) -> Job:
        """Return a caller's *job* as it would be stored; raises as `checked`, and for an invalid update."""
        old = self._context.state.job(job.namespace or DEFAULT_NAMESPACE, job.id)
        job = _submittable(await self.checked(from_caller(job, old)))
        require_same_child(job, old)
        require_same_kind(job, old)
        return job

    async def _write(self, request: m.JobRegisterRequest, job: Job) -> m.JobRegisterResponse:
        context = self._context
        index = request.job_modify_index if request.enforce_index else None
        if (request.preserve_counts or request.preserve_resources) and (old := context.state.job(*job.key)) is not None:
            job = _preserved(job, old, counts=request.preserve_counts, resources=request.preserve_resources)
            if problem := bounds.excess(job, context.config.server.job_max_count, context.state.nodes):
                raise RequestRefused(several([problem]))
            # A scaling that is committed meanwhile must not be undone.
            index = old.job_modify_index if index is None else index
        now_ns = context.now_ns()
        job = msgspec.structs.replace(job, submit_time=now_ns)
        request_id = request.request_id or context.new_id()
        evaluation = (
            None
            if job.is_template
            else self._evaluation_of(request_id, job, Trigger.JOB_REGISTER, now_ns, request.eval_priority)
        )
        not_kept = self._why_not_kept(request, job)
        result = await context.propose(
            RegisterJob(
                request_id=request_id,
                at=now_ns,
                job=job,
                eval=evaluation,
                enforce_index=index is not None,
                job_modify_index=index or 0,
                source=request.source if request.source and not not_kept else None,
            )
        )
        current = context.state.job(job.namespace, job.id)
        job_index = current.job_modify_index if current else result.index
        return self.answer(evaluation, result.index, job_index, limits.warnings(job, *not_kept))

    def _why_not_kept(self, request: m.JobRegisterRequest, job: Job) -> list[str]:
        """Return the warning for a job file that is too large to store."""
        size, most = request.source_bytes, self._context.config.server.job_max_source_size
        if size > most:
            return [f"the job's source has {size} bytes, more than job_max_source_size ({most}), and is not kept"]
        if request.source and len(msgspec.msgpack.encode((job, request.source))) > WITH_SOURCE_BYTES_MAX:
            return [f"the job and its source have more than {WITH_SOURCE_BYTES_MAX} bytes, so the source is not kept"]
        return []

    async def source(self, request: r.SourceRequest) -> r.Found[JobSource]:
        """Return the job file of one version."""

        def find(state: State) -> r.Found[JobSource]:
            found = state.source_of(request.namespace, request.key, request.version)
            return r.Found(records=[found] if found else [])

        return await self._context.read(request, (Table.JOB_SOURCES,), find)

    async def checked(self, job: Job) -> Job:
        """Return *job* with its defaults; raises as the function `checked`, and Overloaded."""
        state, count_max = self._context.state, self._context.config.server.job_max_count
        vault, size = self._context.config.vault, len(msgspec.msgpack.encode(job))

        def check(_is_wanted: object = None) -> Job:
            return _as_stored(checked(job, state, count_max, vault), state)

        return check() if size <= CHECKED_IN_LOOP_BYTES_MAX else await self._checks.run(size, check)

    async def deregister(self, request: m.JobDeregisterRequest) -> m.JobRegisterResponse:
        """Stop a job, or remove it. An unknown job gets an evaluation too, as in Nomad."""
        context = self._context
        now_ns = context.now_ns()
        job = context.state.job(request.namespace, request.job_id)
        subject = job or Job(id=request.job_id, namespace=request.namespace)
        request_id = request.request_id or context.new_id()
        evaluation = self._evaluation_of(request_id, subject, Trigger.JOB_DEREGISTER, now_ns, request.eval_priority)
        result = await context.propose(
            DeregisterJob(
                request_id=request_id,
                at=now_ns,
                namespace=request.namespace,
                job_id=request.job_id,
                purge=request.purge,
                eval=evaluation,
            )
        )
        return self.answer(evaluation, result.index, result.index)

    async def get_job(self, request: m.JobSpecificRequest) -> m.JobResponse:
        """Return one job."""
        return await self._context.read(
            request, (Table.JOBS,), lambda state: m.JobResponse(job=state.job(request.namespace, request.job_id))
        )

    async def list_jobs(self, request: m.Request) -> m.JobListResponse:
        """Return the jobs of a namespace, or of all with "*", without their groups."""
        return await self._context.read(
            request,
            (Table.JOBS, Table.JOB_SUMMARIES),
            lambda state: m.JobListResponse(
                jobs=[
                    m.JobWithSummary(
                        job=msgspec.structs.replace(job, task_groups=[]),
                        summary=state.job_summary(job.namespace, job.id),
                    )
                    for job in jobs_asked(state, request)
                ]
            ),
        )

    async def summary(self, request: m.JobSpecificRequest) -> m.JobSummaryResponse:
        """Return the counts of a job's allocations; raises NotFound for an unknown one."""
        response = await self._context.read(
            request,
            (Table.JOB_SUMMARIES,),
            lambda state: m.JobSummaryResponse(summary=state.job_summary(request.namespace, request.job_id)),
        )
        if response.summary is None:
            raise NotFound("job not found")
        return response

    async def allocations(self, request: m.JobSpecificRequest) -> m.AllocListResponse:
        """Return a job's allocations."""
        return await self._context.read(
            request,
            (Table.ALLOCS,),
            lambda state: m.AllocListResponse(allocs=[AllocStub.of(alloc) for alloc in _allocs_of(state, request)]),
        )

    async def evaluations(self, request: m.JobSpecificRequest) -> m.EvalListResponse:
        """Return a job's evaluations."""
        return await self._context.read(
            request,
            (Table.EVALS,),
            lambda state: m.EvalListResponse(evals=list(state.evals_by_job(request.namespace, request.job_id))),
        )

    async def versions(self, request: m.JobSpecificRequest) -> m.JobVersionsResponse:
        """Return the kept versions of a job."""
        return await self._context.read(
            request,
            (Table.JOBS,),
            lambda state: m.JobVersionsResponse(versions=list(state.job_versions(request.namespace, request.job_id))),
        )

    async def validate(self, request: m.JobValidateRequest) -> m.JobValidateResponse:
        """Validate a job; nothing is written."""
        try:
            response = m.JobValidateResponse(warnings=limits.warnings(_submittable(await self.checked(request.job))))
        except RequestRefused as error:
            response = m.JobValidateResponse(problem=str(error))
        return self._context.fresh(response, self._context.state.index)

    async def scale_status(self, request: m.JobSpecificRequest) -> m.JobScaleStatusResponse:
        """Return the wanted and the running counts of a job's groups."""
        return await self._context.read(
            request,
            (Table.JOBS, Table.ALLOCS),
            lambda state: _scale(
                state.job(request.namespace, request.job_id), state.allocs_by_job(request.namespace, request.job_id)
            ),
        )

    def answer(
        self, evaluation: Evaluation | None, index: int, job_modify_index: int = 0, warnings: str = ""
    ) -> m.JobRegisterResponse:
        """Return the answer to a write that created *evaluation* at *index*."""
        response = m.JobRegisterResponse(
            eval_id=evaluation.id if evaluation else "",
            eval_create_index=index if evaluation else 0,
            job_modify_index=job_modify_index,
            warnings=warnings,
        )
        return self._context.fresh(response, index)

    def _evaluation_of(self, request_id: str, job: Job, trigger: Trigger, now_ns: int, priority: int) -> Evaluation:
        """Return the evaluation for a request. It has the same id if the request is repeated."""
        if priority and not PRIORITY_MIN <= priority <= PRIORITY_MAX:
            raise RequestRefused(f"Eval priority must be between {PRIORITY_MIN} and {PRIORITY_MAX} inclusively", 400)
        evaluation = self.new_evaluation(job, trigger, now_ns, derived_id(request_id))
        return msgspec.structs.replace(evaluation, priority=priority) if priority else evaluation

    def new_evaluation(self, job: Job, trigger: Trigger, now_ns: int, eval_id: str = "") -> Evaluation:
        """Return a pending evaluation of *job*, with a new id unless one is given."""
        return Evaluation.of(job, trigger, eval_id or self._context.new_id(), now_ns)


def _as_stored(job: Job, state: State) -> Job:
    """Return the current version of *job* if they differ only in empty blocks such as `env {}`; otherwise *job*.

    Servers of all releases must agree on what is a new version, so the state machine cannot decide this.
    """
    old = state.job(*job.key)
    if old is None or not spec_changed(old, job) or spec_changed(_without_empty(old), _without_empty(job)):
        return job
    return old


def _without_empty[Part: (Job, TaskGroup, Task)](part: Part) -> Part:
    """Return a job, group or task with None for its empty maps and lists, and for those of its parts."""
    data = stored(part)
    inner = {name: list(map(_without_empty, data[name])) for name in ("task_groups", "tasks") if name in data}
    return msgspec.structs.replace(part, **inner | {name: None for name, value in data.items() if value in ({}, [])})


def _preserved(job: Job, old: Job, *, counts: bool, resources: bool) -> Job:
    """Return *job* with the *counts* and *resources* that its groups and tasks have in the version *old*."""
    before, groups = {group.name: group for group in old.task_groups}, []
    for group in job.task_groups:
        former = before.get(group.name, group)
        kept = {task.name: task.resources for task in former.tasks if resources}
        tasks = [msgspec.structs.replace(task, resources=kept.get(task.name, task.resources)) for task in group.tasks]
        groups.append(msgspec.structs.replace(group, count=former.count if counts else group.count, tasks=tasks))
    return msgspec.structs.replace(job, task_groups=groups)


def _scale(job: Job | None, allocs: Iterable[Allocation]) -> m.JobScaleStatusResponse:
    """Count the allocations that may still run. Source: nomad/job_endpoint.go, ScaleStatus."""
    if job is None:
        return m.JobScaleStatusResponse()
    live: dict[str, list[Allocation]] = {}
    for alloc in allocs:
        if not alloc.terminal:
            live.setdefault(alloc.task_group, []).append(alloc)
    groups = {}
    for group in job.task_groups:
        own = live.get(group.name, [])
        health = [alloc.deployment_status.healthy for alloc in own if alloc.deployment_status is not None]
        groups[group.name] = m.TaskGroupScale(
            desired=group.count,
            placed=len(own),
            running=sum(alloc.client_status == ClientStatus.RUNNING for alloc in own),
            healthy=sum(found is True for found in health),
            unhealthy=sum(found is False for found in health),
        )
    return m.JobScaleStatusResponse(job=job, groups=groups)


def _allocs_of(state: State, request: m.JobSpecificRequest) -> list[Allocation]:
    job = state.job(request.namespace, request.job_id)
    since = job.create_index if job is not None and not request.all else 0
    allocs = state.allocs_by_job(request.namespace, request.job_id)
    return [alloc for alloc in allocs if alloc.job is None or alloc.job.create_index >= since]


def _submittable(job: Job) -> Job:
    if problem := limits.refusal_of_submission(job):
        raise RequestRefused(problem)
    return job


def checked(job: Job, state: State, count_max: int = JOB_COUNT_DEFAULT, vault: VaultSettings | None = None) -> Job:
    """Return *job* with its defaults; raises RequestRefused if it is invalid, or this cluster cannot run it."""
    with bounds.refusing(job):
        job = with_vault(_with_consul(canonicalize(job), state), vault or VaultSettings())
        bounds.require_storable(job)
    if problem := bounds.excess(job, count_max, state.nodes):
        raise RequestRefused(several([problem]))
    if problem := refusal(job) or limits.refusal(job) or (misplaced(state, job) if state.upgraded else ""):
        raise RequestRefused(problem)
    for each in block_problems.conditions_of(job):
        if each.operand in {"version", "semver"} and "${" not in each.r_target and not is_constraint(each.r_target):
            raise RequestRefused(
                several([f'The {each.operand} "{each.r_target}" is invalid; write one such as ">= 1.2"'])
            )
    return job


def _with_consul(job: Job, state: State) -> Job:
    """Keep groups with Consul services on clients that have Consul. In a cluster without any, they run unregistered."""
    lacking = {group.name for group in job.task_groups if len(registered_services(group)) < len(services_of(group))}
    if not lacking or not any(blocks.CONSUL_ATTRIBUTE in node.attributes for node in state.nodes()):
        return job
    groups = [
        msgspec.structs.replace(group, constraints=[*(group.constraints or ()), blocks.NEEDS_CONSUL])
        if group.name in lacking
        else group
        for group in job.task_groups
    ]
    return msgspec.structs.replace(job, task_groups=groups)
