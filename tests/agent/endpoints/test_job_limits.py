"""A real server and jobs beyond its limits: on every way in, and stored by an older release."""

import asyncio
import threading

import pytest
from msgspec.structs import replace

from agent.endpoints import alloc as alloc_endpoint
from agent.endpoints import turns
from agent.errors import Overloaded, RequestRefused
from agent.model import bounds
from agent.model.canonical import canonicalize
from agent.model.command import RegisterJob
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from tests.agent.endpoints.test_job_changes import ended, live, placed
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow

HUGE = 10**9
TOO_MANY = "job_max_count: 1000000000 > 50000"


async def store(server, wanted):
    """Write a job as a release without limits did."""
    await server.propose(RegisterJob(server.context.new_id(), server.context.now_ns(), canonicalize(wanted)))


async def test_a_huge_count_is_refused_on_every_way_in(start_server):
    """Also where the job is a stored one."""
    async with start_server() as server:
        for stored in (
            job(count=HUGE),
            job(count=0),
            replace(job("param", count=HUGE), type="batch", parameterized_job={}),
            replace(job("cron", count=HUGE), type="batch", periodic={"Spec": "* * * * * * *"}),
        ):
            await store(server, stored)
        for method, request in (
            (m.JOB_REGISTER, m.JobRegisterRequest(job=job(count=HUGE))),
            (changes.JOB_PLAN, changes.JobPlanRequest(job=job(count=HUGE))),
            (changes.JOB_SCALE, changes.JobScaleRequest(job_id="web", group="g", count=HUGE)),
            (changes.JOB_REVERT, changes.JobRevertRequest(job_id="web", job_version=0)),
            (changes.JOB_DISPATCH, changes.JobDispatchRequest(job_id="param")),
            (changes.JOB_FORCE_PERIODIC, m.JobSpecificRequest(job_id="cron")),
        ):
            with pytest.raises(RequestRefused, match=TOO_MANY):
                await call(server, method, request)
        validated = await call(server, m.JOB_VALIDATE, m.JobValidateRequest(job=job(count=HUGE)))

    assert TOO_MANY in validated.problem
    assert 3 == len(server.replicated.state.jobs())


async def test_a_stored_job_beyond_a_limit_keeps_its_allocations_and_is_reported(start_server, caplog):
    """Its evaluation says why it gets no more. A new leader logs it, and also a job without an evaluation."""
    async with start_server() as server:
        await placed(server, job(count=2))
        await store(server, job(count=HUGE))
        await store(server, job("idle", count=HUGE))
        answer = await call(server, changes.JOB_EVALUATE, m.JobSpecificRequest(job_id="web"))
        await until(lambda: ended(server, answer.eval_id))
        kept, evaluation = live(server), server.replicated.state.eval(answer.eval_id)
        await server.duties.revoke()
        await server.duties.establish()
        await until(lambda: "job=idle" in caplog.text)

    assert 2 == kept
    assert TOO_MANY in evaluation.failed_tg_allocs["g"].quota_exhausted[0]
    assert f"job=web namespace=default reason=total count was greater than configured {TOO_MANY}" in caplog.text


async def test_a_periodic_job_has_a_bounded_number_of_children(start_server, monkeypatch):
    """A start beyond it is refused with the remedy."""
    monkeypatch.setattr(bounds, "KEPT_BYTES_MAX", 7_000)
    async with start_server() as server:
        await store(server, replace(job(), type="batch", periodic={"Spec": "@yearly"}))
        parent = server.replicated.state.job("default", "web")
        for due in (1, 2):
            await server.duties.launcher.launch(parent, due)

        with pytest.raises(RequestRefused, match="at most 2 children"):
            await server.duties.launcher.launch(parent, 3)


async def test_a_large_source_gets_a_warning_and_its_job_runs(start_server):
    """As in Nomad."""
    async with start_server() as server:
        at, above = [
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(), source_bytes=size))
            for size in (1_000_000, 1_000_001)
        ]

    assert "" == at.warnings
    assert "1000001 bytes, more than job_max_source_size (1000000)" in above.warnings


async def test_answers_do_not_repeat_a_whole_job_for_each_allocation(start_server, monkeypatch):
    """A client gets the allocation's own group. A node's list has whole jobs while they are small."""

    def groups(answer):
        return [len(alloc.job.task_groups) for alloc in answer.allocs]

    first = job(count=2)
    async with start_server() as server:
        await placed(
            server, replace(first, task_groups=[*first.task_groups, replace(first.task_groups[0], name="h", count=0)])
        )
        ids = [alloc.id for alloc in server.replicated.state.allocs()]
        of_node = m.NodeSpecificRequest(node_id=node("1").id)

        assert [1, 1] == groups(await call(server, m.ALLOC_GET_ALLOCS, m.AllocsGetRequest(alloc_ids=ids)))
        assert [2, 2] == groups(await call(server, m.NODE_GET_ALLOCS, of_node))
        monkeypatch.setattr(alloc_endpoint, "MESSAGE_SIZE_MAX", 1_000)
        assert [1, 1] == groups(await call(server, m.NODE_GET_ALLOCS, of_node))
        monkeypatch.setattr(alloc_endpoint, "ANSWER_SIZE_MAX", 1_000)
        with pytest.raises(RequestRefused, match="/v1/allocations"):
            await call(server, m.NODE_GET_ALLOCS, of_node)


async def test_work_ends_when_its_caller_leaves():
    """Running work learns of it, waiting work never starts, and the queue has room again."""
    queue, started, answers = turns.Turns("plan"), threading.Event(), []
    go_on = threading.Event()

    def work(is_wanted):
        started.set()
        go_on.wait(20)
        answers.append(is_wanted())

    callers = [asyncio.create_task(queue.run(turns.WAITING_BYTES_MAX // 2, work)) for _ in range(2)]
    await asyncio.to_thread(started.wait, 20)
    with pytest.raises(Overloaded):
        await queue.run(1, work)
    for caller in callers:
        caller.cancel()
    await asyncio.wait(callers)
    go_on.set()
    await queue.run(turns.WAITING_BYTES_MAX, work)

    assert [False, True] == answers
