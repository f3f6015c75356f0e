"""Evaluations: /v1/evaluations and /v1/evaluation/:id."""

from dataclasses import replace

from aiohttp import web

from agent.http.api import AgentApi
from agent.http.bodies import alloc_stub_body, evaluation_body, meta
from agent.http.failures import id_in_path
from agent.http.query import ask, boolean, read_query
from agent.http.reply import Reply, by_age, filtered, get, one_reply, read_reply
from agent.model.evaluation import Evaluation
from agent.rpc.methods import EVAL_ALLOCATIONS, EVAL_COUNT, EVAL_GET_EVAL, EVAL_LIST, JOB_EVALUATIONS


async def evaluations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with all evaluations, oldest first, or newest first with `?reverse=true`."""
    query = read_query(api, request, filters=True)
    response = await ask(api, EVAL_LIST, query)
    job, status = request.query.get("job", ""), request.query.get("status", "")
    found = [each for each in response.evals if job in {"", each.job_id} and status in {"", each.status}]
    return by_age(response, found, query, evaluation_body)


async def evaluation(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one evaluation; with `?related=true` also with those that lead to it or follow from it."""
    query = read_query(api, request)
    response = await ask(api, EVAL_GET_EVAL, query, eval_id=id_in_path(request, "eval"))
    more = {}
    if (found := response.eval) is not None and boolean(request.query, "related"):
        of_job = await ask(
            api, JOB_EVALUATIONS, replace(query, namespace=found.namespace, min_query_index=0), job_id=found.job_id
        )
        more = {"RelatedEvals": list(map(evaluation_body, _related(found, of_job.evals)))}
    return one_reply(response, found, "eval not found", lambda each: evaluation_body(each) | more)


def _related(first: Evaluation, of_job: list[Evaluation]) -> list[Evaluation]:
    unseen: dict[str, Evaluation] = {each.id: each for each in of_job if each.id != first.id}
    found = [first]
    for each in found:
        found += [unseen.pop(key) for key in (each.next_eval, each.previous_eval, each.blocked_eval) if key in unseen]
    return found[1:]


async def count(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the number of evaluations, or of those that `?filter` keeps."""
    query = read_query(api, request, filters=True)
    if query.filter:
        listed = await ask(api, EVAL_LIST, query)
        return read_reply(listed, {"Count": len(filtered(listed.evals, query)), **meta(listed)})
    response = await ask(api, EVAL_COUNT, query)
    return read_reply(response, {"Count": response.count, **meta(response)})


async def allocations(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the allocations that an evaluation placed or changed last; an unknown one has none."""
    response = await ask(api, EVAL_ALLOCATIONS, read_query(api, request), eval_id=id_in_path(request, "eval"))
    return read_reply(response, [alloc_stub_body(stub) for stub in response.allocs])


ROUTES = (
    get("/v1/evaluations", evaluations),
    get("/v1/evaluations/count", count),
    get("/v1/evaluation/{eval_id}", evaluation),
    get("/v1/evaluation/{eval_id}/allocations", allocations),
)
