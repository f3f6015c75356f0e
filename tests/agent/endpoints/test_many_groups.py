"""A job of 1,000 groups is larger than an entry of the log, which then holds it compressed."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.errors import RequestRefused
from agent.rpc import methods as m
from agent.server.members import STATE_TAG, server_tags
from tests.agent.endpoints.test_job_changes import ended, live, placed
from tests.agent.endpoints.test_server_endpoints import call, job, until

pytestmark = pytest.mark.slow


def many_groups():
    return replace(job(), task_groups=[replace(job().task_groups[0], name=f"g{number}") for number in range(1_000)])


async def test_a_job_of_a_thousand_groups_is_scheduled(start_server):
    """The node is filled, and the evaluation names each group that waits."""
    async with start_server() as server:
        await placed(server, job(count=0))
        answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=many_groups()))
        await until(lambda: ended(server, answer.eval_id))
        waiting = server.replicated.state.eval(answer.eval_id).failed_tg_allocs

        assert 0 < live(server) == 1_000 - len(waiting)


async def test_nothing_is_compressed_while_a_server_cannot_read_it(start_server, monkeypatch):
    """That server would skip the entry, and its state would differ."""
    async with start_server() as server:
        other = SimpleNamespace(peer=SimpleNamespace(server_id="other"))
        tags = server_tags(server.peer, "global", "dc1", "1", 2) | {"id": "other"}
        monkeypatch.setattr("agent.server.server.others", lambda *_: [other])
        request = m.JobRegisterRequest(job=many_groups())
        try:
            server.gossip = SimpleNamespace(members=lambda: [SimpleNamespace(tags=tags | {STATE_TAG: "2"})])
            with pytest.raises(RequestRefused, match="upgrade all servers"):
                await call(server, m.JOB_REGISTER, request)
            server.gossip = SimpleNamespace(members=lambda: [SimpleNamespace(tags=tags)])
            assert (await call(server, m.JOB_REGISTER, request)).eval_id
        finally:
            server.gossip = None
