"""A job of 1,000 groups is larger than an entry of the log, which then holds it compressed."""

import pytest
from msgspec.structs import replace

from agent.rpc import methods as m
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
