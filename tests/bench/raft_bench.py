"""What a write costs on three servers on loopback, against pysyncobj as it comes.

`python -m tests.bench.raft_bench` prints one figure a line: name value unit baseline ratio. Ours has a log on disk
with fdatasync before each answer; the baseline is pysyncobj in memory with its defaults (no disk, no fsync), which sends each
100 ms, and for the lines with `group_commit` the same sending at once for all that waits. Lines with `tls` are ours under mutual
TLS, those with `servers` ours in larger groups, against three in plain text. Every server is a process of its own.
"""

import asyncio
import itertools
import json
import logging
import math
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from tests.bench.figures import progress, sized
from tests.certificates import Authority
from tests.harness.ports import free_ports

SYNC_WRITES = sized(200, 2)
BASELINE_SYNC_WRITES = sized(20, 1)
CALLERS = (1, 8, 64)
"""Callers that each write one after the other."""

MORE_SERVERS = sized((5, 7), (5,))

PIPELINED_WRITES = sized(20_000, 20)
WINDOW = sized(1_000, 10)
PAYLOAD = b"x" * 100
IDLE_SECONDS = sized(3.0, 0.1)
FILES = "RAFT_BENCH_FILES"


async def measure(write, sync_writes):
    """Return latencies in ms of one write after the other, and the rates of several callers and of a window."""
    latencies = []
    for _ in range(sync_writes):
        began = time.perf_counter()
        await write()
        latencies.append((time.perf_counter() - began) * 1000)
    rates = {f"callers_{callers}": await rate(write, callers, sync_writes) for callers in CALLERS}
    latencies.sort()
    return {
        **rates,
        "p50": statistics.median(latencies),
        "p99": latencies[math.ceil(len(latencies) * 0.99) - 1],
        "pipelined": await rate(write, WINDOW, PIPELINED_WRITES // WINDOW),
    }


async def rate(write, callers, writes):
    """Return the writes a second of *callers* that make *writes* each, one after the other."""

    async def call():
        for _ in range(writes):
            await write()

    began = time.perf_counter()
    await asyncio.gather(*(call() for _ in range(callers)))
    return callers * writes / (time.perf_counter() - began)


async def idle_cpu():
    """Return the share of a core this process uses while nothing is asked of it, in percent."""
    before = time.process_time()
    await asyncio.sleep(IDLE_SECONDS)
    return 100 * (time.process_time() - before) / IDLE_SECONDS


async def secured(address, others):
    """Run ours under mutual TLS, with the files in the folder that FILES names."""
    from agent.tls.contexts import TlsKeeper
    from tests.agent.tls.test_tls_contexts import tls_of
    from tests.certificates import Files

    folder = Path(os.environ[FILES])
    files = Files(folder / "ca.pem", folder / "ca-global-server.pem", folder / "ca-global-server-key.pem")
    await ours(address, others, TlsKeeper(tls_of(files)))


async def ours(address, others, tls=None):
    from agent.consensus.pysyncobj_replicator import PysyncobjReplicator, RaftSettings
    from agent.consensus.replicator import Peer, RaftState
    from telemetry.metrics.recorder import NullRecorder
    from telemetry.shared.clock import SystemClock
    from tests.agent.consensus.raft_process import Silent

    class Counter:
        def __init__(self):
            self.count = 0

        def apply(self, index, command):
            self.count += 1
            return b""

        def dump(self):
            return lambda: b""

        def load(self, data):
            """Nothing is kept."""

    with tempfile.TemporaryDirectory() as folder:
        replicator = PysyncobjReplicator(
            RaftSettings(
                me=Peer(address, address, address, ""),
                bind_address=address,
                peers=others,
                data_dir=Path(folder),
                tls=tls,
            ),
            Counter(),
            Silent(),
            NullRecorder(),
            SystemClock(),
            logging.getLogger("bench"),
        )
        replicator.start()
        await serve(
            lambda: replicator.status().state is RaftState.LEADER,
            lambda: replicator.propose(PAYLOAD, 10),
            SYNC_WRITES,
        )
        replicator.stop()


async def baseline(address, others, *, grouped=False):
    """Run pysyncobj in memory; *grouped* it sends once for all commands that wait, at once, not each 100 ms."""
    from pysyncobj import SyncObj, SyncObjConf, replicated

    class Counter(SyncObj):
        def __init__(self):
            conf = SyncObjConf(bindAddress=address, connectionRetryTime=0.3, appendEntriesUseBatch=not grouped)
            self.drains = self.has_news = False
            super().__init__(address, list(others), conf)
            self.count = 0

        @replicated
        def put(self, payload):
            self.count += 1

        def _checkCommandsToApply(self):  # noqa: N802 - pysyncobj's name
            self.drains, self.has_news = grouped, False
            super()._checkCommandsToApply()
            self.drains = False
            if self.has_news:
                self._SyncObj__sendAppendEntries()

        def _SyncObj__sendAppendEntries(self):  # noqa: N802
            if self.drains:
                self.has_news = True
            else:
                SyncObj._SyncObj__sendAppendEntries(self)

    group, loop = Counter(), asyncio.get_running_loop()

    async def write():
        future = loop.create_future()
        group.put(PAYLOAD, callback=lambda _result, error: loop.call_soon_threadsafe(future.set_result, error))
        assert await future == 0

    await serve(lambda: group._isLeader() and group.isReady(), write, SYNC_WRITES if grouped else BASELINE_SYNC_WRITES)
    group.destroy()


async def grouped(address, others):
    """Run pysyncobj with group commit."""
    await baseline(address, others, grouped=True)


async def serve(leads, write, sync_writes):
    """Answer the orders of the parent: whether this one leads, its idle cost, its figures."""
    loop, lines = asyncio.get_running_loop(), asyncio.Queue()

    def read():
        for line in itertools.chain(sys.stdin, ["quit"]):
            loop.call_soon_threadsafe(lines.put_nowait, line.strip())

    threading.Thread(target=read, daemon=True).start()
    while (order := await lines.get()) != "quit":
        match order:
            case "leads":
                answer = leads()
            case "idle":
                answer = await idle_cpu()
            case _:
                answer = await measure(write, sync_writes)
        print(json.dumps(answer), flush=True)


def run_group(kind, servers=3):
    """Start processes of *kind*, measure on the leader, and return its figures."""
    progress(f"writing to {servers} servers: {kind}")
    addresses = [f"127.0.0.1:{port}" for port in free_ports(servers)]
    members = [
        subprocess.Popen(
            [sys.executable, "-m", "tests.bench.raft_bench", kind, own, *(a for a in addresses if a != own)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        for own in addresses
    ]

    def ask(member, order):
        member.stdin.write(order + "\n")
        member.stdin.flush()
        return json.loads(member.stdout.readline())

    try:
        end = time.monotonic() + 120
        while not (leading := [member for member in members if ask(member, "leads")]):
            assert time.monotonic() < end, "no leader"
            time.sleep(0.1)
        return {"idle": ask(leading[0], "idle"), **ask(leading[0], "measure")}
    finally:
        for member in members:
            member.kill()
            member.wait()


def main():
    """Print the figures."""
    own, base, group_commit = run_group("ours"), run_group("baseline"), run_group("grouped")
    with tempfile.TemporaryDirectory() as folder:
        Authority(Path(folder)).certificate("server")
        os.environ[FILES] = folder
        tls = run_group("secured")
    show("raft", own, base)
    show("raft_against_group_commit", own, group_commit)
    show("raft_tls", tls, own)
    for servers in MORE_SERVERS:
        show(f"raft_{servers}_servers", run_group("ours", servers), own)


def show(prefix, figures, base):
    """Print a line for each of *figures*."""
    for name, key, unit in (
        ("write_p50", "p50", "ms"),
        ("write_p99", "p99", "ms"),
        *((f"writes_of_{callers}", f"callers_{callers}", "writes/s") for callers in CALLERS),
        ("write_pipelined", "pipelined", "writes/s"),
        ("leader_idle_cpu", "idle", "%"),
    ):
        ratio = figures[key] / base[key] if base[key] else 0.0
        print(f"{prefix}_{name} {figures[key]:.3g} {unit} {base[key]:.3g} {ratio:.2f}")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        asyncio.run(
            {"ours": ours, "secured": secured, "baseline": baseline, "grouped": grouped}[sys.argv[1]](
                sys.argv[2], tuple(sys.argv[3:])
            )
        )
    else:
        main()
