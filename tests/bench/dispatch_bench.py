"""How much a client's memory grows for each dispatched allocation that the servers have collected.

The baseline is the last release in the same run.
"""

import contextlib
import tempfile
from pathlib import Path

import psutil

from agent.shared.mounts import unmount_below
from tests.bench.figures import figure, progress, sized
from tests.harness.agents import batch_job, client_of, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of
from tests.unpacking import LAST_RELEASE

ROUNDS, WARM_ROUNDS, DISPATCHES = sized((70, 40, 100), (2, 1, 2))
"""The first rounds take over two minutes, because the client keeps the series of an ended allocation for one."""


def measure(command=None):
    """Return the client's resident kB after each round."""
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        stack.callback(unmount_below, Path(name))
        [server] = server_agents(Path(name), 1)
        client, sizes = client_of(Path(name), [server]), []
        if command:
            client.command = lambda: command
        body = batch_job("each", 1, "/bin/echo")
        body["Job"] |= {"Type": "batch", "ParameterizedJob": {}}
        body["Job"]["TaskGroups"][0]["Tasks"][0]["Resources"] = {"CPU": 5, "MemoryMB": 32}

        def is_collected():
            server.put("/v1/system/gc", None, 60)
            return len(server.get("/v1/jobs", 60).json()) == 1  # The client learns of it with its next allocation.

        with running(server, client):
            wait_until(lambda: server.put("/v1/jobs", body).ok, 60, "the job")
            for number in range(ROUNDS):
                progress(f"dispatching on {'the release' if command else 'this agent'}: round {number + 1} of {ROUNDS}")
                for _ in range(DISPATCHES):
                    server.put("/v1/job/each/dispatch", {}, 60).raise_for_status()
                wait_until(
                    lambda: sum(each["Status"] != "dead" for each in server.get("/v1/jobs", 60).json()) == 1,
                    300,
                    "all end",
                )
                wait_until(is_collected, 300, "all are collected")
                sizes.append(psutil.Process(client.process.pid).memory_info().rss // 1000)
    print("kB after each round:", sizes, flush=True)
    return sizes


def growth(sizes):
    """Return the kB for each allocation after the first rounds."""
    return (sizes[-1] - sizes[WARM_ROUNDS - 1]) / (ROUNDS - WARM_ROUNDS) / DISPATCHES


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        print(
            figure(
                "dispatch.client_growth", growth(measure()), "kB", growth(measure(code_of(LAST_RELEASE, Path(folder))))
            )
        )
