"""Jobs: /v1/jobs, /v1/jobs/parse, /v1/job/:id and what belongs to it. Ids may hold slashes, as children's do."""

import itertools
from typing import Any
from urllib.parse import quote

import msgspec
from aiohttp import web

from agent.endpoints.turns import Turns
from agent.errors import ConfigError, RequestRefused
from agent.http.access import in_namespace
from agent.http.api import AgentApi
from agent.http.bodies import (
    alloc_stub_body,
    deregister_body,
    evaluation_body,
    job_stub_body,
    meta,
    register_body,
    scale_body,
    validate_body,
)
from agent.http.decode import decode_body, read_as, read_body, read_json
from agent.http.query import CALL_TIMEOUT_SECONDS, Query, ask, boolean, number, read_query
from agent.http.reply import (
    Reply,
    Route,
    by_namespace,
    compute,
    get,
    json_reply,
    one_reply,
    paged,
    read_headers,
    read_reply,
    write_reply,
)
from agent.model import bounds
from agent.model.base import JobID, Model
from agent.model.canonical import canonicalize, with_shared_blocks
from agent.model.job import Job
from agent.model.records import JobSource
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.rpc.methods import Response
from agent.scheduler.job_diff import job_diff

NO_JOB = "job not found"

_PARSES, _DIFFS = Turns("parse"), Turns("diff")


class Submission(Model, frozen=True):
    """The job file that Nomad's commands post beside the job."""

    source: str = ""
    format: str = ""
    variables: str = ""
    variable_flags: dict[str, str] = msgspec.field(default_factory=dict)

    @property
    def size_bytes(self) -> int:
        """The size that is checked against `job_max_source_size`."""
        return len("".join((self.source, self.variables, *self.variable_flags, *self.variable_flags.values())).encode())


class RegisterBody(Model, frozen=True):
    """What is posted to register a job."""

    job: dict[str, Any] | None = None
    enforce_index: bool = False
    job_modify_index: int = 0
    submission: Submission = Submission()
    preserve_counts: bool = False
    preserve_resources: bool = False
    eval_priority: int = 0


class Destination(Model, frozen=True):
    """The region and namespace that a request body gives for its job."""

    region: str = ""
    namespace: str = ""


class PostedJob(Model, frozen=True):
    """A job inside a posted body, so that errors name it from the root of the body."""

    job: Job


class ParseBody(Model, frozen=True):
    """What is posted to turn a job file into JSON."""

    job_hcl: str = msgspec.field(name="JobHCL", default="")
    variables: str = ""
    canonicalize: bool = False


async def jobs(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the jobs and the counts of their allocations, by id. A node pool in the path filters them."""
    query, pool = read_query(api, request, filters=True), request.match_info.get("key")
    response, with_meta = await ask(api, m.JOB_LIST, query), boolean(request.query, "meta")
    found = response.jobs if pool is None else [entry for entry in response.jobs if entry.job.node_pool == pool]

    def stub_with_meta(entry: m.JobWithSummary) -> dict[str, Any]:
        return job_stub_body(entry) | {"Meta": entry.job.meta}

    page = paged(
        found[::-1] if query.reverse else found,
        lambda entry: f"{entry.job.namespace}.{quote(entry.job.id)}",
        query,
        stub_with_meta,
        place=by_namespace,
        descending=query.reverse,
    )
    headers = {**read_headers(response), **page.headers()}
    return json_reply(list(map(stub_with_meta if with_meta else job_stub_body, page.items)), headers=headers)


async def register(api: AgentApi, request: web.Request) -> Reply:
    """Create or change a job. Answer with the evaluation that will place it."""
    query = read_query(api, request)
    body = read_json(await read_body(request))
    posted = read_as(body, RegisterBody)
    if not posted.job:
        raise RequestRefused("Job must be specified" if posted.job is None else "Job ID hasn't been provided", 400)
    job = posted_job(body)
    if not job.id:
        raise RequestRefused("Job ID hasn't been provided", 400)
    named = request.match_info.get("job_id")
    if named is not None and named != job.id:
        raise RequestRefused("Job ID does not match", 400)
    job = placed(job, posted.job, query, request, body)
    asked = m.JobRegisterRequest(
        region=job.region,
        namespace=job.namespace,
        job=job,
        enforce_index=posted.enforce_index,
        job_modify_index=posted.job_modify_index,
        source_bytes=posted.submission.size_bytes,
        preserve_counts=posted.preserve_counts,
        preserve_resources=posted.preserve_resources,
        eval_priority=posted.eval_priority,
        source=JobSource(**msgspec.structs.asdict(posted.submission)) if posted.submission.source else None,
    )
    response = await api.caller.call(m.JOB_REGISTER, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, register_body(response))


async def parse(_api: AgentApi, request: web.Request) -> Reply:
    """Answer with the JSON of a job file; nothing is registered."""
    body = await read_body(request)
    posted = decode_body(body, ParseBody)
    if not posted.job_hcl:
        raise RequestRefused("Job spec is empty", 400)
    return await _PARSES.run(len(body), lambda _: _parsed(posted))


def _parsed(posted: ParseBody) -> Reply:
    # Imported here, because the parser of job files is large and few agents need it.
    from agent.jobspec.parser import parse_job  # noqa: PLC0415
    from agent.jobspec.variables import values_in  # noqa: PLC0415

    try:
        job = parse_job(posted.job_hcl, "input.hcl", values_in(posted.variables, "variables"))
        return json_reply(
            canonicalize(posted_job(read_json(msgspec.json.encode({"Job": job})))) if posted.canonicalize else job
        )
    except (ConfigError, ValueError) as error:
        raise RequestRefused(str(error), 400) from error


async def job(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one job."""
    response = await _ask(api, request, m.JOB_GET_JOB)
    return one_reply(response, response.job, NO_JOB)


async def deregister(api: AgentApi, request: web.Request) -> Reply:
    """Stop a job, or remove it with `?purge=true`. An unknown job is no error."""
    query = read_query(api, request)
    # A slash that is not escaped belongs to a child's id, or to an endpoint that this agent lacks.
    if request.rel_url.raw_path.count("/") > 3 and (await _ask(api, request, m.JOB_GET_JOB)).job is None:
        raise RequestRefused("there is no such job or endpoint; nothing was stopped", 404)
    if boolean(request.query, "no_shutdown_delay"):
        raise RequestRefused("no_shutdown_delay is not supported by this version of Outrider", 501)
    asked = m.JobDeregisterRequest(
        region=query.region,
        namespace=one_namespace(query.namespace),
        job_id=JobID(request.match_info["job_id"]),
        purge=boolean(request.query, "purge"),
        eval_priority=number(request.query, "eval_priority") or 0,
    )
    response = await api.caller.call(m.JOB_DEREGISTER, asked, CALL_TIMEOUT_SECONDS)
    return write_reply(response, deregister_body(response))


async def summary(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the counts of a job's allocations."""
    response = await _ask(api, request, m.JOB_SUMMARY)
    return one_reply(response, response.summary, NO_JOB)


async def allocations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with a job's allocations, newest first; an unknown job has none."""
    response = await _ask(api, request, m.JOB_ALLOCATIONS)
    return read_reply(response, [alloc_stub_body(stub) for stub in response.allocs])


async def evaluations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with a job's evaluations; an unknown job has none."""
    response = await _ask(api, request, m.JOB_EVALUATIONS)
    return read_reply(response, [evaluation_body(found) for found in response.evals])


async def versions(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the kept versions of a job, newest first, and with `?diffs=true` the changes of each.

    With `?diff_version=N`, the changes are those since version N.
    """
    response = await _ask(api, request, m.JOB_GET_JOB_VERSIONS)
    if not response.versions:
        return one_reply(response, None, "job versions not found")
    diffs = None
    if boolean(request.query, "diffs"):
        pairs = list(itertools.pairwise(response.versions))
        if (since := number(request.query, "diff_version")) is not None:
            pairs = [(new, old) for old in response.versions if old.version == since for new in response.versions]
            if not pairs:
                raise RequestRefused(f"version {since} not found", 404)
        diffs = await _DIFFS.run(0, lambda is_wanted: [job_diff(old, new, {}) for new, old in pairs if is_wanted()])
    return read_reply(response, {"Versions": response.versions, "Diffs": diffs, **meta(response)})


async def submission(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the job file of the version `?version`."""
    if (version := number(request.query, "version")) is None:
        raise RequestRefused("the query parameter version is missing; add ?version=N", 400)
    response = await ask(api, r.JOB_SOURCE, read_query(api, request), key=request.match_info["job_id"], version=version)
    return one_reply(response, next(iter(response.records), None), "job source not found")


async def scale_status(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the wanted and the running allocations of a job's task groups."""
    response = await _ask(api, request, m.JOB_SCALE_STATUS)
    return one_reply(response, response.job, NO_JOB, lambda job: scale_body(job, response.groups))


async def validate(api: AgentApi, request: web.Request) -> Reply:
    """Check a job, and write nothing. Answer with what is invalid."""
    query = read_query(api, request)
    body = read_json(await read_body(request))
    if not read_as(body, RegisterBody).job:
        raise RequestRefused("Job must be specified", 400)
    job = placed(posted_job(body), body["Job"], query, request, body)
    response = await api.caller.call(
        m.JOB_VALIDATE, m.JobValidateRequest(region=job.region, namespace=job.namespace, job=job), CALL_TIMEOUT_SECONDS
    )
    return json_reply(validate_body(response.problem, response.warnings))


async def _ask[R: Response](api: AgentApi, request: web.Request, method: m.Method[m.JobSpecificRequest, R]) -> R:
    """Ask the servers about the job in the path."""
    return await ask(
        api, method, read_query(api, request), job_id=request.match_info["job_id"], all=boolean(request.query, "all")
    )


def posted_job(body: Any) -> Job:
    """Return the job in *body*, as `read_json` returned it, with the blocks that its groups inherit."""
    job = read_as(body, PostedJob).job
    with bounds.refusing(job):
        bounds.require_few_tasks(job)
        try:
            job = with_shared_blocks(job, body["Job"])
        except msgspec.ValidationError as error:
            raise RequestRefused(f"json: {error}", 400) from error
        bounds.require_small(job)
    return job


def placed(job: Job, posted: dict[str, Any], query: Query, request: web.Request, body: Any = None) -> Job:
    """Return *job* with its region and namespace.

    As in Nomad, the query takes precedence for the region, and the job for the namespace. The enclosing *body* can also
    name both.
    """
    around = read_as(body or {}, Destination)
    named = next((each for each in (around.region, job.region) if each not in {"", "global"}), query.region)
    asked = request.query.get("namespace") or around.namespace or query.namespace
    namespace = one_namespace(job.namespace if posted.get("Namespace") else asked)
    return msgspec.structs.replace(job, region=request.query.get("region") or named, namespace=namespace)


def one_namespace(namespace: str) -> str:
    """Return *namespace*; refuses "*", which means all."""
    if namespace == "*":
        raise RequestRefused("a job is written in one namespace, not in *", 400)
    return namespace


_ID = "{job_id:.+}"

# The longer paths come first: an id may itself hold slashes.
ROUTES = (
    Route("/v1/jobs", {"GET": jobs, "POST": register, "PUT": register}),
    compute("/v1/jobs/parse", parse, in_namespace("parse-job")),
    get(f"/v1/job/{_ID}/allocations", allocations),
    get(f"/v1/job/{_ID}/evaluations", evaluations),
    get(f"/v1/job/{_ID}/submission", submission),
    get(f"/v1/job/{_ID}/summary", summary),
    get(f"/v1/job/{_ID}/versions", versions),
    compute("/v1/validate/job", validate),
    Route(f"/v1/job/{_ID}", {"GET": job, "POST": register, "PUT": register, "DELETE": deregister}),
)
