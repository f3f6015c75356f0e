"""Durable writes through the HTTP API: small jobs registered over eight kept connections, to the leader and to a follower.

Three servers as processes on this machine, which shares its processors with them. Each job is a write that a majority has
on disk. `register.*` is the write alone, with no scheduler running. `register.evaluated_*` has the schedulers at work,
and counts the time until no evaluation is pending.

Baseline: three servers of a real Nomad 1.11.3, which get each run in turns with ours. A shared machine may be half as fast
from one minute to the next, and all figures with it: `_processor` says how fast it is meanwhile.

With AGAINST=COMMIT, the baseline is that commit's agent, in many short turns with one connection and with eight.
"""

import argparse
import asyncio
import itertools
import json
import statistics
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from tests.bench.figures import AGAINST, figure, progress, sized
from tests.bench.servers import cpu_seconds, real_nomad, three_servers
from tests.harness.agents import Agent, batch_job
from tests.integration.upgrade import code_of

CONNECTIONS = 8
CASES = (("leader", 0), ("follower", 0), ("leader", 2), ("follower", 2))
"""The server that gets the jobs, and the number of schedulers."""

CLUSTERS, TURNS, TURN_JOBS = sized((3, 6, 80), (1, 1, 8))
"""For a comparison: pairs of new clusters, turns of each case in a pair, and jobs in a turn."""

LOOP_SECONDS = 0.25
"""What `processor` takes on such a machine while its neighbours are quiet; up to 0.45 was seen when they were not."""

Run = tuple[float, list[float]]
"""The seconds that all jobs took, and those of each answer."""


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=sized(2_000, 8))
    parser.add_argument("--runs", type=int, default=sized(3, 1))
    options = parser.parse_args()
    if AGAINST:
        with tempfile.TemporaryDirectory() as folder:
            compare(code_of(AGAINST, Path(folder)))
        return
    for role, schedulers in sized(CASES, CASES[-1:]):
        progress(f"registering {options.jobs} jobs through the {role}, with {schedulers} schedulers")
        name, before = f"register.{'evaluated_' if schedulers else ''}{role}", processor()
        ours, nomad = measure(role, schedulers, options.runs, options.jobs)
        print(figure(f"{name}_processor", (before + processor()) / 2, "s", LOOP_SECONDS))
        show(name, ours, nomad)


def processor() -> float:
    """Return the seconds that a loop of three million multiplications takes."""
    began, total = time.perf_counter(), 0
    for number in range(sized(3_000_000, 3_000)):
        total += number * number
    return time.perf_counter() - began


def run(agents: list[Agent], role: str, schedulers: int, number: int, jobs: int, connections: int = CONNECTIONS) -> Run:
    """Register *jobs* through a server with *role*. With *schedulers*, wait for the evaluations too."""
    began, port = time.perf_counter(), agents[0 if role == "leader" else 1].ports.http
    _, latencies = asyncio.run(register(port, role, number, jobs, connections))
    while schedulers and agents[0].get("/v1/evaluations?status=pending&per_page=1").json():
        time.sleep(min(0.1, (time.perf_counter() - began) / 50))
    return time.perf_counter() - began, latencies


def compare(command: tuple[str, ...]) -> None:
    """Print the rate and the servers' CPU time for a registration with its evaluation. *command* runs the baseline."""
    cases = list(itertools.product(("leader", "follower"), (1, CONNECTIONS)))
    rates, cpu, numbers = defaultdict(list), defaultdict(list), itertools.count()
    for pair in range(CLUSTERS):
        progress(f"alternating with {AGAINST} on pair {pair + 1} of {CLUSTERS} of clusters")
        with three_servers() as ours, three_servers(command=command) as theirs:
            for turn, (role, connections) in itertools.product(range(TURNS), cases):
                for agents in (ours, theirs) if turn % 2 else (theirs, ours):
                    key, before = (role, connections, agents is ours), cpu_seconds(*agents)
                    seconds, _ = run(agents, role, 2, next(numbers), TURN_JOBS, connections)
                    rates[key].append(TURN_JOBS / seconds)
                    cpu[key].append(1000 * (cpu_seconds(*agents) - before) / TURN_JOBS)
    for role, connections in cases:
        for suffix, values, unit, mean in (
            ("", rates, "jobs/s", statistics.median),
            ("_cpu", cpu, "ms", statistics.mean),
        ):
            new, old = (mean(values[role, connections, is_ours]) for is_ours in (True, False))
            print(figure(f"register.{role}_{connections}{suffix}", new, unit, old))


def measure(role: str, schedulers: int, runs: int, jobs: int) -> tuple[list[Run], list[Run]]:
    """Return the runs of a new cluster of ours, and those of a new cluster of Nomad."""
    with three_servers(schedulers) as ours, three_servers(schedulers, real_nomad()) as nomad:
        turns = [[run(agents, role, schedulers, number, jobs) for agents in (ours, nomad)] for number in range(runs)]
    return [turn[0] for turn in turns], [turn[1] for turn in turns]


def show(name: str, ours: list[Run], nomad: list[Run]) -> None:
    """Print the medians of the percentiles and of the rates."""

    def latency(runs: list[Run], percent: int) -> float:
        return 1000 * statistics.median(sorted(each)[percent * len(each) // 100] for _, each in runs)

    def rate(runs: list[Run]) -> float:
        return statistics.median(len(latencies) / seconds for seconds, latencies in runs)

    for percent in (50, 99):
        print(figure(f"{name}_p{percent}", latency(ours, percent), "ms", latency(nomad, percent)))
    print(figure(f"{name}_slowest", 1000 * max(max(latencies) for _, latencies in ours), "ms"))
    print(figure(name, rate(ours), "jobs/s", rate(nomad)), flush=True)


async def register(port: int, role: str, run: int, jobs: int, connections: int = CONNECTIONS) -> Run:
    """Return the seconds that *jobs* took, and those of each answer."""
    bodies = [json.dumps(batch_job(f"{role}-{run}-{number}")).encode() for number in range(jobs)]
    latencies: list[float] = []
    began = time.perf_counter()
    await asyncio.gather(*(_connection(port, bodies, latencies) for _ in range(connections)))
    return time.perf_counter() - began, latencies


async def _connection(port: int, bodies: list[bytes], latencies: list[float]) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    while bodies:
        body = bodies.pop()
        began = time.perf_counter()
        writer.write(b"PUT /v1/jobs HTTP/1.1\r\nHost: agent\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        answer = await reader.readexactly(int(head.partition(b"content-length: ")[2].partition(b"\r\n")[0]))
        if not head.startswith(b"http/1.1 200 "):
            raise RuntimeError(f"a job was not taken: {answer.decode()}")
        latencies.append(time.perf_counter() - began)
    writer.close()


if __name__ == "__main__":
    main()
