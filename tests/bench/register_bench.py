"""Durable writes through the HTTP API: small jobs registered over eight kept connections, to the leader and to a follower.

Three servers as processes on this machine, which shares its processors with them. Each job is a write that a majority has
on disk. `register.*` is the write alone, with no scheduler running; `register.evaluated_*` has the schedulers at work on
each job's evaluation meanwhile, as a real Nomad had in the baseline.

Baseline: a real Nomad 2.0.5 on a machine of the same size, medians of three runs of 2,000 jobs each. A shared machine may
be half as fast from one minute to the next, and all figures with it: `_processor` says how fast it is meanwhile.
"""

import argparse
import asyncio
import json
import statistics
import time

from tests.bench.figures import figure
from tests.bench.servers import three_servers
from tests.integration.agents import batch_job

CONNECTIONS = 8
NOMAD: dict[str, tuple[float, float | None]] = {"leader": (315, 73.0), "follower": (231, None)}
"""Of each: jobs a second, and the 99th percentile of an answer in ms where it was measured."""


LOOP_SECONDS = 0.25
"""What `processor` takes on such a machine while its neighbours are quiet; up to 0.45 was seen when they were not."""


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=2_000)
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    for name, schedulers in (("register.", 0), ("register.evaluated_", 2)):
        for role, baselines in NOMAD.items():
            before = processor()
            runs = measure(role, schedulers, options.runs, options.jobs)
            print(figure(f"{name}{role}_processor", (before + processor()) / 2, "s", LOOP_SECONDS))
            show(name + role, runs, options.jobs, *baselines)


def processor() -> float:
    """Return the seconds that a loop of three million multiplications takes."""
    began, total = time.perf_counter(), 0
    for number in range(3_000_000):
        total += number * number
    return time.perf_counter() - began


def measure(role: str, schedulers: int, runs: int, jobs: int) -> list[tuple[float, list[float]]]:
    """Return what `register` gave in each run, on a new cluster."""
    with three_servers(schedulers) as agents:
        asked = agents[0 if role == "leader" else 1]
        return [asyncio.run(register(asked.ports.http, role, run, jobs)) for run in range(runs)]


def show(name: str, runs: list[tuple[float, list[float]]], jobs: int, rate: float, p99: float | None) -> None:
    """Print the medians of the rates and of the percentiles."""
    for percent, baseline in ((50, None), (99, p99)):
        found = statistics.median(sorted(latencies)[percent * jobs // 100] for _, latencies in runs)
        print(figure(f"{name}_p{percent}", 1000 * found, "ms", baseline))
    print(figure(f"{name}_slowest", 1000 * max(max(latencies) for _, latencies in runs), "ms"))
    print(figure(name, statistics.median(jobs / seconds for seconds, _ in runs), "jobs/s", rate))


async def register(port: int, role: str, run: int, jobs: int) -> tuple[float, list[float]]:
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
