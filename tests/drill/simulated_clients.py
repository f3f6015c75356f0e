"""Many clients without tasks in one process: `python -m tests.drill.simulated_clients FIRST COUNT PORT SERVER...`.

Each registers, sends heartbeats and waits for allocations over the agent's RPC. They share one connection to each
server, and answer scrapes on PORT with an empty page. The process ends with its stdin.
"""

import asyncio
import logging
import random
import sys
import uuid

from aiohttp import web

from agent.client.allocs import CALL_SECONDS, WAIT_SECONDS
from agent.client.servers import ServerPool, Wire
from agent.client.sync import NodeSync
from agent.errors import OutriderError
from agent.model.base import NodeID
from agent.model.node import DriverInfo, Node, NodeCpu, NodeDisk, NodeMemory, NodeResources
from agent.rpc import methods as m
from agent.rpc.caller import Caller, WithToken, node_token
from agent.rpc.client import RpcClient
from agent.shared import pauses
from compose.lab.local.settings import LOOPBACK
from telemetry.metrics.recorder import NullRecorder
from telemetry.shared.clock import Clock, SystemClock
from tests.drill.fleet import name_of

STARTING_MAX = 32
"""Clients that register at the same time. With thousands, calls would time out in this process's own queue."""

_LOGGER = logging.getLogger("clients")


def _node(number: int) -> Node:
    return Node(
        id=NodeID(str(uuid.uuid5(uuid.NAMESPACE_OID, str(number)))),
        name=name_of(number),
        secret_id=name_of(number),
        datacenter="simulated",
        drivers={"raw_exec": DriverInfo(detected=True, healthy=True)},
        attributes={"kernel.name": "linux", "driver.raw_exec": "1"},
        node_resources=NodeResources(
            cpu=NodeCpu(cpu_shares=4_000, total_cpu_cores=2),
            memory=NodeMemory(memory_mb=8_000),
            disk=NodeDisk(disk_mb=50_000),
        ),
    )


async def client(
    number: int, region: str, servers: tuple[str, ...], wire: Wire, starting: asyncio.Semaphore, clock: Clock
) -> None:
    """Simulate one client until cancelled."""
    node = _node(number)
    rng = random.Random(node.id)
    pool = ServerPool(servers, wire, clock, rng, _LOGGER)
    caller = WithToken(pool, lambda: node_token(node.id, node.secret_id))
    sync = NodeSync(lambda: node, region, caller, clock, rng, _LOGGER, pool.refresh)
    async with asyncio.TaskGroup() as tasks:
        async with starting:
            tasks.create_task(sync.run(), name="heartbeats")
            await sync.registered.wait()
            index = await _next_index(caller, region, node.id, 0)
        while True:
            index = await _next_index(caller, region, node.id, index)


async def _next_index(caller: Caller, region: str, node_id: NodeID, index: int) -> int:
    """Wait for a change of the node's allocations, as a client does."""
    asked = m.NodeSpecificRequest(
        region=region,
        node_id=node_id,
        min_query_index=index,
        max_query_time_seconds=WAIT_SECONDS,
        allow_stale=index > 0,
    )
    try:
        return (await caller.call(m.NODE_GET_CLIENT_ALLOCS, asked, CALL_SECONDS)).index
    except OutriderError:
        await asyncio.sleep(1.0)
        return index


async def _scraped(_request: web.BaseRequest) -> web.Response:
    return web.Response(text="")


async def main(first: str, count: str, port: str, *servers: str) -> None:
    """Run the clients until stdin ends."""
    pauses.keep_short().items = lambda: int(count)
    await asyncio.get_running_loop().create_server(web.Server(_scraped, access_log=None), LOOPBACK, int(port))
    wire, starting = RpcClient(NullRecorder(), _LOGGER), asyncio.Semaphore(STARTING_MAX)
    async with asyncio.TaskGroup() as tasks:
        clients = [
            tasks.create_task(client(number, "global", servers, wire, starting, SystemClock()), name=name_of(number))
            for number in range(int(first), int(first) + int(count))
        ]
        await asyncio.to_thread(sys.stdin.read)
        for each in clients:
            each.cancel()


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)
    asyncio.run(main(*sys.argv[1:]))
