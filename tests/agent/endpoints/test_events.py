"""The stream of events, asked of a server alone: what it tells, in which order, and what it says it forgot."""

import asyncio

import pytest

from agent.endpoints import events
from agent.model.job import Job
from agent.rpc import methods as m
from agent.rpc.events import EVENT_STREAM, EventsRequest
from tests.agent.endpoints.test_server_endpoints import call, job, node

pytestmark = pytest.mark.slow


async def changes(server, after, seconds=5.0):
    asked = m.Request(allow_stale=True, min_query_index=after, max_query_time_seconds=seconds)
    return await call(server, EVENT_STREAM, asked)


async def test_a_job_is_told_from_its_registration_to_its_purge(start_server):
    """Each change comes once, in the order of the log, with Nomad's word for it."""
    told = []
    async with start_server() as server:
        begun = await changes(server, 0)
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        after = begun.after
        async with asyncio.timeout(10):
            while not any(change.allocation for change in told):
                answer = await changes(server, after)
                told += answer.changes
                after = answer.after
            await call(server, m.JOB_DEREGISTER, m.JobDeregisterRequest(job_id="web", purge=True))
            while not any(change.removed for change in told):
                answer = await changes(server, after)
                told += answer.changes
                after = answer.after

    assert begun.changes == []
    assert sorted(change.index for change in told) == [change.index for change in told]
    assert "NodeRegistration" == told[0].kind
    assert ["JobRegistered"] == [change.kind for change in told if change.job and change.job.version == 0][:1]
    assert {"PlanResult"} == {change.kind for change in told if change.allocation and change.allocation.job is None}
    assert [("default", "web")] == [
        change.removed for change in told if change.kind == "JobDeregistered" and change.removed
    ]


async def test_a_reader_that_waits_is_woken_and_one_without_news_is_not(start_server):
    """A change answers a waiting request at once; without one the wait ends empty-handed."""
    async with start_server() as server:
        after = (await changes(server, 0)).after
        quiet = await changes(server, after, seconds=0.05)
        waiting = asyncio.create_task(changes(server, after, seconds=60.0))
        await asyncio.sleep(0)
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(count=0)))
        answer = await asyncio.wait_for(waiting, 5)

    assert ([], after) == (quiet.changes, quiet.after)
    assert "web" == answer.changes[0].job.id


async def test_a_reader_that_is_too_slow_learns_that_it_missed_something(start_server, monkeypatch):
    """What is forgotten is said to be, and what is left is told."""
    monkeypatch.setattr(events, "KEPT_MAX", 2)
    async with start_server() as server:
        after = (await changes(server, 0)).after
        for number in range(5):
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=Job(**_named(f"job-{number}"))))
        late = await changes(server, after)
        current = await changes(server, late.after, seconds=0.05)

    assert late.gap
    assert late.changes
    assert not current.gap


def _named(name):
    return {"id": name, "task_groups": job(count=0).task_groups}


@pytest.mark.parametrize("whole_max", [100, 1])
async def test_a_purged_job_keeps_its_body(start_server, monkeypatch, whole_max):
    """A new reader gets each version as it was written. A reader that is far behind still gets the purge."""
    monkeypatch.setattr(events, "WHOLE_MAX", whole_max)
    async with start_server() as server:
        for count in (1, 2):
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(count=count)))
        await call(server, m.JOB_DEREGISTER, m.JobDeregisterRequest(job_id="web", purge=True))
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        replayed, behind = await call(server, EVENT_STREAM, EventsRequest(replays=True)), await changes(server, 1)

    versions = [each.job.version for each in replayed.changes if each.job and each.kind.startswith("Job")]
    assert ([0, 1, 1] if whole_max > 1 else []) == versions
    assert [("web", "service", 1)] == [
        (each.job.name, each.job.type, each.job.version) for each in behind.changes if each.removed
    ]
