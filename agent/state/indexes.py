"""Builds the indexes and counters of a whole state. `draft` keeps them in step afterwards."""

from collections import Counter
from collections.abc import Collection, Iterable

from agent.model.alloc import Allocation
from agent.model.base import JobKey
from agent.model.evaluation import Evaluation
from agent.model.job import Job, JobType
from agent.model.records import Record
from agent.state.maps import Map
from agent.state.store import Ids
from agent.state.usage import NOTHING, Usage, alloc_usage

_ON_EVERY_NODE = frozenset({JobType.SYSTEM, JobType.SYSBATCH})


def index_records(records: Iterable[Record]) -> tuple[Map[str, Map[str, Record]], Map[tuple[str, str], Ids]]:
    """Return *records* by table and key, and their keys by table and owner."""
    tables: dict[str, dict[str, Record]] = {}
    owners: dict[tuple[str, str], dict[str, bool]] = {}
    for record in records:
        tables.setdefault(record.table, {})[record.key] = record
        owners.setdefault((record.table, record.owner), {})[record.key] = True
    return Map({name: Map(table) for name, table in tables.items()}), _frozen(owners)


def index_allocs(
    allocs: list[Allocation],
) -> tuple[Map[str, Ids], Map[JobKey, Ids], Map[str, Ids], Map[JobKey, int], Map[str, Usage]]:
    """Return the indexes and counters of *allocs*: by node, by job, by evaluation, live by job, usage by node."""
    by_node: dict[str, dict[str, bool]] = {}
    by_job: dict[JobKey, dict[str, bool]] = {}
    by_eval: dict[str, dict[str, bool]] = {}
    live: dict[JobKey, int] = {}
    usage: dict[str, Usage] = {}
    for alloc in allocs:
        key = (alloc.namespace, alloc.job_id)
        by_node.setdefault(alloc.node_id, {})[alloc.id] = True
        by_job.setdefault(key, {})[alloc.id] = True
        by_eval.setdefault(alloc.eval_id, {})[alloc.id] = True
        if not alloc.terminal:
            live[key] = live.get(key, 0) + 1
            usage[alloc.node_id] = usage.get(alloc.node_id, NOTHING).plus(alloc_usage(alloc))
    used = Map({node: use for node, use in usage.items() if use != NOTHING})
    return _frozen(by_node), _frozen(by_job), _frozen(by_eval), Map(live), used


def index_evals(evals: list[Evaluation]) -> tuple[Map[JobKey, Ids], Map[JobKey, int]]:
    """Return the index of *evals* by job, and how many of them are open by job."""
    by_job: dict[JobKey, dict[str, bool]] = {}
    waiting: dict[JobKey, int] = {}
    for evaluation in evals:
        by_job.setdefault(evaluation.job_key, {})[evaluation.id] = True
        if not evaluation.terminal:
            waiting[evaluation.job_key] = waiting.get(evaluation.job_key, 0) + 1
    return _frozen(by_job), Map(waiting)


def index_jobs(jobs: Collection[Job]) -> tuple[Map[str, int], Map[JobKey, int]]:
    """Return how many of *jobs* have each status, and the keys of those that want to run on every node."""
    return Map(Counter(job.status for job in jobs)), Map({job.key: 1 for job in jobs if wants_every_node(job)})


def wants_every_node(job: Job) -> bool:
    """Return whether each new node needs an evaluation of *job*."""
    return job.type in _ON_EVERY_NODE and not job.stop and not job.is_template


def _frozen[K](index: dict[K, dict[str, bool]]) -> Map[K, Ids]:
    return Map({key: Map(ids) for key, ids in index.items()})
