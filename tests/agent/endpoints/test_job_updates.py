"""A caller cannot give a job the identity of another, or change its kind."""

import pytest
from msgspec.structs import replace

from agent.acl.identity import workload_of
from agent.errors import RequestRefused
from agent.model.alloc import Allocation
from agent.model.command import RegisterJob
from agent.model.job import ChildSummary
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from agent.state import fsm
from agent.state.store import State
from tests.agent.endpoints.test_server_endpoints import call, job


async def register(server, wanted):
    await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=wanted))
    return server.replicated.state.job(*wanted.key)


@pytest.mark.parametrize(
    ("job_id", "identity"), [("other", "other"), ("db/x", "db/x"), ("db/periodic-1", "db"), ("db/dispatch-1-a", "db")]
)
def test_a_stored_parent_counts_only_for_a_child(job_id, identity):
    """Older releases stored the ParentID that a caller sent."""
    alloc = Allocation("a", "n", "e", "node", "node", job_id, "g", job=replace(job(job_id), parent_id="db"))

    assert identity == workload_of(alloc, "t").job_id


@pytest.mark.slow
async def test_only_the_servers_make_a_child(start_server):
    """A child keeps its parent when it is scaled or started again, and cannot be given other tasks."""
    async with start_server() as server:
        await register(server, replace(job("db"), type="batch", parameterized_job={}))
        forged = await register(server, replace(job("db/dispatch-1-a"), parent_id="db", dispatched=True))
        name = (await call(server, changes.JOB_DISPATCH, changes.JobDispatchRequest(job_id="db", payload=b"p"))).job_id
        await call(server, changes.JOB_SCALE, changes.JobScaleRequest(job_id=name, group="g", count=7))
        child = server.replicated.state.job("default", name)
        await call(server, m.JOB_DEREGISTER, m.JobDeregisterRequest(job_id=name))
        again = await register(server, child)
        with pytest.raises(RequestRefused, match='is a run of "db"'):
            await register(server, replace(child, meta={"a": "b"}))

    assert ("", False) == (forged.parent_id, forged.dispatched)
    assert ("db", "cA==", False) == (again.parent_id, again.payload, again.stop)


@pytest.mark.slow
async def test_a_job_keeps_its_kind(start_server):
    """A plan is refused too."""
    kinds = [{"type": each} for each in ("service", "system", "batch", "sysbatch")]
    kinds += [{"type": "batch", "periodic": {"Spec": "@yearly"}}, {"type": "batch", "parameterized_job": {}}]
    async with start_server() as server:
        for number, old in enumerate(kinds):
            plain = job(f"j{number}", count=1)
            await register(server, replace(plain, **old))
            for new in (replace(plain, **each) for each in kinds if each != old):
                with pytest.raises(RequestRefused, match="cannot become"):
                    await register(server, new)
                with pytest.raises(RequestRefused, match="cannot become"):
                    await call(server, changes.JOB_PLAN, changes.JobPlanRequest(job=new))


def test_a_job_that_loses_a_forged_parent_leaves_its_counts():
    """Otherwise `prohibit_overlap` would keep the parent from starting."""
    state = replace(State(), upgraded=True)
    for index, each in enumerate((job("db"), replace(job("other"), parent_id="db"), job("other")), 1):
        state = fsm.apply(state, index, RegisterJob(str(index), index, each)).state

    assert ChildSummary(dead=1) == state.job_summary("default", "db").children
