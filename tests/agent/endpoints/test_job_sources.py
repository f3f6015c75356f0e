"""The servers keep the job file of each version."""

import pytest
from msgspec.structs import replace

from agent.model.command import DeregisterJob, RegisterJob, Upgrade
from agent.model.records import JobSource
from agent.rpc import methods as m
from agent.state import snapshot
from tests.agent.endpoints.test_server_endpoints import call, job
from tests.agent.scheduler.test_process import World


def test_a_source_lives_as_long_as_its_version():
    """A stop passes it on, a snapshot has it, and a purge removes it."""
    world = World()
    world.commit(Upgrade)
    for number in range(8):
        world.commit(RegisterJob, job=replace(job(), meta={"n": str(number)}), source=JobSource(source=str(number)))
    world.commit(DeregisterJob, namespace="default", job_id=job().id)

    kept = {each.version: each.source for each in snapshot.load(snapshot.dump(world.state)).all(JobSource)}
    world.commit(DeregisterJob, namespace="default", job_id=job().id, purge=True)

    assert {3: "3", 4: "4", 5: "5", 6: "6", 7: "7", 8: "7"} == kept
    assert [] == list(world.state.all(JobSource))


@pytest.mark.slow
async def test_a_job_with_too_large_a_file_is_accepted_without_it(start_server):
    async with start_server() as server:
        found = []
        for text in ("x" * 600_000, "x"):
            answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(), source=JobSource(source=text)))
            found.append((len(server.replicated.state.all(JobSource)), "not kept" in answer.warnings))

        assert [(0, True), (1, False)] == found
