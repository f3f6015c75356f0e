"""A caller against a server process that is stopped, continued and killed."""

import asyncio
import logging
import signal
import sys
from pathlib import Path

import grpc
import pytest

from agent.rpc.client import RpcClient
from agent.rpc.methods import STATUS_PING, Request
from telemetry.metrics.recorder import NullRecorder

pytestmark = pytest.mark.slow

LOGGER = logging.getLogger("test.rpc")


async def started():
    """Return a server process and its address."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "tests.agent.rpc.server_process",
        stdout=asyncio.subprocess.PIPE,
        cwd=Path(__file__).parents[3],
    )
    async with asyncio.timeout(20):
        line = await process.stdout.readline()
    return process, f"127.0.0.1:{int(line)}"


async def ended(process):
    if process.returncode is None:
        process.kill()
    await process.wait()


@pytest.mark.parametrize(("number", "seconds"), [(signal.SIGKILL, 5.0), (signal.SIGSTOP, 30.0)], ids=["kill", "stop"])
async def test_a_connection_to_a_server_that_is_gone_is_no_connection(number, seconds):
    """A killed server is disconnected at once, a stopped one when it has not answered the keepalive."""
    process, address = await started()
    client = RpcClient(NullRecorder(), LOGGER)
    try:
        await client.call(address, STATUS_PING, Request(), 5)
        before = client.is_connected(address)
        process.send_signal(number)
        channel = client._channels[address]
        async with asyncio.timeout(seconds):
            await channel.wait_for_state_change(grpc.ChannelConnectivity.READY)
        found = before, client.is_connected(address)
    finally:
        await client.close()
        await ended(process)

    assert (True, False) == found
