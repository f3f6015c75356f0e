"""Durable writes through the HTTP API: small jobs registered over eight kept connections, to the leader and to a follower.

Three servers as processes on this machine, which shares its processors with them. Each job is a write that a majority has
on disk. `register.*` is the write alone, with no scheduler running. `register.evaluated_*` has the schedulers at work,
and counts the time until no evaluation is pending.

Baseline: three servers of a real Nomad 1.11.3, which get each run in turns with ours. A shared machine may be half as fast
from one minute to the next, and all figures with it: `_processor` says how fast it is meanwhile.
"""

import argparse
import asyncio
import json
import statistics
import time

from tests.bench.figures import figure, progress, sized
from tests.bench.servers import real_nomad, three_servers
from tests.harness.agents import Agent, batch_job

CONNECTIONS = 8
CASES = (("leader", 0), ("follower", 0), ("leader", 2), ("follower", 2))
"""The server that gets the jobs, and the number of schedulers."""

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


def measure(role: str, schedulers: int, runs: int, jobs: int) -> tuple[list[Run], list[Run]]:
    """Return the runs of a new cluster of ours, and those of a new cluster of Nomad."""

    def run(agents: list[Agent], number: int) -> Run:
        began = time.perf_counter()
        _, latencies = asyncio.run(register(agents[0 if role == "leader" else 1].ports.http, role, number, jobs))
        while schedulers and agents[0].get("/v1/evaluations?status=pending&per_page=1").json():
            time.sleep(0.1)
        return time.perf_counter() - began, latencies

    with three_servers(schedulers) as ours, three_servers(schedulers, real_nomad()) as nomad:
        turns = [(run(ours, number), run(nomad, number)) for number in range(runs)]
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


async def register(port: int, role: str, run: int, jobs: int) -> Run:
    """Return the seconds that *jobs* took, and those of each answer."""
    bodies = [json.dumps(batch_job(f"{role}-{run}-{number}")).encode() for number in range(jobs)]
    latencies: list[float] = []
    began = time.perf_counter()
    await asyncio.gather(*(_connection(port, bodies, latencies) for _ in range(CONNECTIONS)))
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
