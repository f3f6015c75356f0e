"""Snapshots at a server: handed out in parts, put in place of the state, and what goes on afterwards."""

import asyncio

import msgspec
import pytest

from agent.endpoints import snapshots as module
from agent.errors import Overloaded, RequestRefused
from agent.model.alloc import ClientStatus
from agent.rpc import methods as m
from agent.state.archive import read_archive
from agent.state.restore import PIECE_BYTES_MAX, pack
from tests.agent.endpoints.test_server_endpoints import call, job, node, until

pytestmark = pytest.mark.slow


async def save(server, **fields):
    """Return the whole file, and how many parts it came in."""
    part = await call(server, m.OPERATOR_SNAPSHOT_SAVE, m.SnapshotSaveRequest(**fields))
    file, parts = part.data, 1
    while len(file) < part.size_bytes:
        asked = m.SnapshotSaveRequest(snapshot_id=part.snapshot_id, offset=len(file), **fields)
        part = await call(server, m.OPERATOR_SNAPSHOT_SAVE, asked)
        file, parts = file + part.data, parts + 1
    return file, parts


async def restore(server, file):
    dumped = read_archive(file).dumped
    packed = pack(dumped)
    for offset in range(0, len(packed), PIECE_BYTES_MAX):
        data = packed[offset : offset + PIECE_BYTES_MAX]
        sizes = {"packed_bytes": len(packed), "state_bytes": len(dumped)}
        piece = m.SnapshotStageRequest(restore_id="r", offset=offset, data=data, **sizes)
        await call(server, m.OPERATOR_SNAPSHOT_STAGE, piece)
    return await call(server, m.OPERATOR_SNAPSHOT_RESTORE, m.SnapshotRestoreRequest(restore_id="r"))


async def test_a_restore_brings_back_what_was_and_wakes_who_waits(start_server):
    """The job that came after the save is gone, and a query that waited for news of jobs has its answer."""
    async with start_server() as server:
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("kept", count=0)))
        file, _ = await save(server)
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("later", count=0)))
        await until(lambda: all(found.terminal for found in server.replicated.state.evals()))
        seen = await call(server, m.JOB_LIST, m.Request())
        waits = m.Request(min_query_index=seen.index, max_query_time_seconds=10)
        waiting = asyncio.create_task(call(server, m.JOB_LIST, waits))
        await asyncio.sleep(0.05)
        restored = await restore(server, file)
        answer = await asyncio.wait_for(waiting, 5)
        after = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("next", count=0)))
        before, at, after = seen.index, restored.index, after.index

    assert before < at == answer.index < after
    assert ["kept"] == [entry.job.id for entry in answer.jobs]


async def test_what_was_stopped_meanwhile_is_placed_again(start_server):
    """The restored state says that it runs; its client says that it does not; the job gets another."""
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        (alloc,) = await until(lambda: list(server.replicated.state.allocs_by_id.values()))
        file, _ = await save(server)
        await restore(server, file)
        ended = msgspec.structs.replace(alloc, client_status=ClientStatus.COMPLETE)
        await call(server, m.NODE_UPDATE_ALLOC, m.AllocUpdateRequest(allocs=[ended]))
        before, after = alloc, await until(lambda: [a for a in server.replicated.state.allocs() if not a.terminal])

    assert before.name == after[0].name
    assert before.id != after[0].id


async def test_a_client_that_stops_its_work_by_itself_is_given_no_more(start_server):
    """Without a restore a service that completes is no reason to place it again: its client is going."""
    async with start_server() as server:
        await call(server, m.NODE_REGISTER, m.NodeRegisterRequest(node=node("1")))
        answer = await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job()))
        (alloc,) = await until(lambda: list(server.replicated.state.allocs_by_id.values()))
        ended = msgspec.structs.replace(alloc, client_status=ClientStatus.COMPLETE)
        await call(server, m.NODE_UPDATE_ALLOC, m.AllocUpdateRequest(allocs=[ended]))
        first, evals = answer.eval_id, server.replicated.state.evals()

    assert [first] == [evaluation.id for evaluation in evals]


async def test_a_file_comes_in_parts_and_is_forgotten_with_the_last(start_server, monkeypatch):
    """All parts are of the state at the first question, whatever is written between; the last one frees it."""
    monkeypatch.setattr(module, "PART_BYTES", 100)

    async with start_server() as server:
        file, parts = await save(server)
        first = await call(server, m.OPERATOR_SNAPSHOT_SAVE, m.SnapshotSaveRequest())
        rest = first.data
        while len(rest) < first.size_bytes:
            await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job(f"job-{len(rest)}", count=0)))
            asked = m.SnapshotSaveRequest(snapshot_id=first.snapshot_id, offset=len(rest))
            rest += (await call(server, m.OPERATOR_SNAPSHOT_SAVE, asked)).data
        with pytest.raises(RequestRefused, match="does not hold that snapshot any more") as caught:
            await call(server, m.OPERATOR_SNAPSHOT_SAVE, m.SnapshotSaveRequest(snapshot_id=first.snapshot_id))
        status = caught.value.status

    assert -(-len(file) // 100) == parts
    assert read_archive(file).state.jobs() == read_archive(rest).state.jobs() == []
    assert 409 == status


async def test_files_that_nobody_fetches_are_bounded_and_forgotten(start_server, monkeypatch):
    """Two at a time; a third is refused until one was not asked for in a while."""
    monkeypatch.setattr(module, "PART_BYTES", 100)

    async with start_server() as server:
        for _ in range(module.KEPT_MAX):
            await call(server, m.OPERATOR_SNAPSHOT_SAVE, m.SnapshotSaveRequest())
        with pytest.raises(Overloaded, match="2 snapshots are being fetched"):
            await call(server, m.OPERATOR_SNAPSHOT_SAVE, m.SnapshotSaveRequest())
        endpoint = server.caller._handlers[m.OPERATOR_SNAPSHOT_SAVE.name].__self__
        for kept in endpoint._kept.values():
            kept.until = 0.0
        file, parts = await save(server)

    assert -(-len(file) // 100) == parts


async def test_a_snapshot_of_this_server_needs_no_leader(start_server):
    """With stale, its own state is handed out."""
    async with start_server() as server:
        await call(server, m.JOB_REGISTER, m.JobRegisterRequest(job=job("kept", count=0)))
        await server.duties.revoke()
        file, _ = await save(server, allow_stale=True)

    assert ["kept"] == [found.id for found in read_archive(file).state.jobs()]
