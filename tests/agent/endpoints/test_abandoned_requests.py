"""A caller can give up while its write is on the way. The servers must not depend on a step after that write."""

import asyncio

import msgspec
import pytest

from agent.model.records import HostVolume
from agent.rpc import methods as m
from agent.rpc import records as r
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow

NODE = node("1")


async def abandon(server, method, request):
    """Call *method*, and give up when its first write has been applied but not yet answered."""
    propose = server.replicator.propose
    applied, given_up = asyncio.Event(), asyncio.Event()

    async def answered_late(*arguments):
        server.replicator.propose = propose
        result = await propose(*arguments)
        applied.set()
        await given_up.wait()
        return result

    await until(lambda: not list(server.replicated.state.unfinished_evals()))
    server.replicator.propose = answered_late
    calling = asyncio.create_task(call(server, method, request))
    await applied.wait()
    calling.cancel()
    await asyncio.wait([calling])
    given_up.set()


def status(server):
    return server.replicated.state.node(NODE.id).status


async def test_a_client_that_dies_while_it_registers_goes_down(start_server):
    async with start_server() as server:
        await abandon(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=NODE))

        assert "ready" == status(server)
        await until(lambda: status(server) == "down")


async def test_a_client_that_dies_while_it_returns_goes_down_again(start_server):
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1", status="down")))
        await abandon(server, m.NODE_UPDATE_STATUS, m.NodeUpdateStatusRequest(node_id=NODE.id, status="ready"))

        assert "ready" == status(server)
        await until(lambda: status(server) == "down")


async def test_a_dead_client_goes_down_after_an_operator_has_evaluated_it(start_server):
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=NODE))
        await call(server, r.NODE_EVALUATE, r.Asked(key=NODE.id))

        await until(lambda: status(server) == "down")


@pytest.mark.parametrize(
    ("method", "request_"),
    [
        (r.NODE_PURGE, r.Asked(key=NODE.id)),
        (m.NODE_UPDATE_STATUS, m.NodeUpdateStatusRequest(node_id=NODE.id, status="down")),
    ],
    ids=["purged", "left"],
)
async def test_a_client_that_is_gone_has_no_timer(start_server, method, request_):
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=NODE))
        await abandon(server, method, request_)

        assert 0 == len(server.duties.heartbeats)


async def test_a_volume_that_becomes_ready_evaluates_the_system_jobs(start_server):
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=NODE))
        server.duties.heartbeats.forget(NODE.id)  # No client sends heartbeats, and the node must stay ready.
        system = msgspec.structs.replace(job("everywhere"), type="system")
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=system))
        created = await call(server, r.VOLUME_APPLY, r.Put(record=HostVolume(name="data"), operation="create"))

        await abandon(server, r.VOLUME_APPLY, r.Put(record=created.records[0], operation="done"))

        await until(lambda: any(each.node_id for each in server.replicated.state.evals_by_job("default", "everywhere")))
        assert "ready" == status(server)
