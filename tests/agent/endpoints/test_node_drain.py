"""Draining a client through the door that everybody uses."""

import msgspec
import pytest

from agent.model.node import DrainSpec
from agent.rpc import methods as m
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow


def drain(server, name, spec, *, mark_eligible=False):
    request = m.NodeUpdateDrainRequest(node_id=node(name).id, spec=spec, mark_eligible=mark_eligible)
    return call(server, m.NODE_UPDATE_DRAIN, request)


async def test_a_drain_that_is_ended_gives_the_node_back(start_server):
    """With it come evaluations, as a system job may have been registered meanwhile."""
    system = msgspec.structs.replace(job("everywhere"), type="system")

    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("endless")))
        await until(lambda: server.replicated.state.allocs_by_job("default", "endless"))
        await drain(server, "1", DrainSpec())
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=system))
        answer = await drain(server, "1", None, mark_eligible=True)
        await until(lambda: server.replicated.state.allocs_by_job("default", "everywhere"))
        after = server.replicated.state.node(node("1").id)

    assert (None, "eligible", True) == (after.drain_strategy, after.scheduling_eligibility, after.ready)
    assert len(answer.eval_ids) >= 1
    assert answer.index == answer.eval_create_index == answer.node_modify_index
