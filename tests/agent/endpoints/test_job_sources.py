"""The servers keep the job file of each version."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.model.command import DeregisterJob, RegisterJob, Upgrade
from agent.model.records import JobSource
from agent.rpc import methods as m
from agent.server.members import STATE_TAG, server_tags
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
async def test_no_source_is_stored_while_a_server_cannot_read_it(start_server, monkeypatch):
    """That server could not load a snapshot. The job is accepted all the same, as is one with too large a file."""
    async with start_server() as server:
        tags = server_tags(server.peer, "global", "dc1", "1", 2) | {"id": "other"}
        monkeypatch.setattr(
            "agent.server.server.others", lambda *_: [SimpleNamespace(peer=SimpleNamespace(server_id="other"))]
        )
        found = []
        try:
            for told, text in ((tags | {STATE_TAG: "3"}, "x"), (tags, "x" * 600_000), (tags, "x")):
                server.gossip = SimpleNamespace(members=lambda told=told: [SimpleNamespace(tags=told)])
                answer = await call(
                    server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(), source=JobSource(source=text))
                )
                found.append((len(server.replicated.state.all(JobSource)), "not kept" in answer.warnings))
        finally:
            server.gossip = None

        assert [(0, False), (0, True), (1, False)] == found
