"""What the HTTP API does for the limits of jobs."""

import asyncio
import json

import pytest

from agent.rpc import methods as m
from tests.hostile.jobs import job


@pytest.mark.parametrize("path", ["/v1/job/j/plan", "/v1/validate/job"])
async def test_a_dry_run_ends_when_its_caller_disconnects(agent, serve, path):
    """Unlike a write, it has no outcome that must arrive."""
    asked, cancelled = asyncio.Event(), asyncio.Event()

    async def call(*_):
        asked.set()
        try:
            await asyncio.Future()
        finally:
            cancelled.set()

    agent.caller.call = call
    body = json.dumps({"Job": job()})
    async with serve() as server:
        _, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(f"PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        await asked.wait()
        writer.close()

        assert await cancelled.wait()


def test_the_size_of_the_posted_source_reaches_the_server(agent, ask):
    """It counts the file, the variables and the flags, in bytes."""
    agent.answer(m.JOB_REGISTER, m.JobRegisterResponse())
    submission = {"Source": "é" * 10, "Variables": "abc", "VariableFlags": {"k": "v"}, "Format": "hcl2"}

    ask("POST", "/v1/jobs", data=json.dumps({"Job": job(), "Submission": submission}))

    assert [25] == [request.source_bytes for request in agent.requests()]
