"""The workload identities of a task while no server answers."""

import asyncio

import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.task_files import TaskFiles
from agent.client.task_identities import TaskIdentities
from agent.model.blocks import DEFAULT_IDENTITY, Identity


@pytest.mark.parametrize(
    ("saved", "more", "is_ready"),
    [("jwt", {}, True), ("", {}, False), (None, {}, False), ("jwt", {"env": True}, False), ("jwt", {"ttl": 1}, False)],
)
def test_a_saved_identity_that_never_expires_needs_no_server(tmp_path, saved, more, is_ready):
    """After a restart of the agent, such a task can restart without a leader."""
    directory = AllocDir(tmp_path)
    directory.build("task", "")
    if saved is not None:
        (directory.secrets("task") / "nomad_token").write_text(saved)
    files = TaskFiles(directory, "task", str, (-1, -1), False)

    async def readiness():
        asked = asyncio.Event()

        async def sign(name):
            asked.set()
            await asyncio.Event().wait()

        identities = TaskIdentities([Identity(name=DEFAULT_IDENTITY, file=True, **more)], sign, files, {})
        running = asyncio.create_task(identities.run(print, task_runs=False))
        await asked.wait()
        running.cancel()
        return identities.ready.is_set()

    assert is_ready == asyncio.run(readiness())
