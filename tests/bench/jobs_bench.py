"""Three servers on the way to 50,000 jobs, scraped every 5 s: rate, latency and cost of a registration at each size.

Each job has one group of count 0, and its evaluation is scheduled. The last registrations before each size are measured,
until their evaluations are done. Then jobs are registered again, 100 a second, until ten minutes are over.
Baselines are what is promised for 50,000 jobs; that of the cost is the cost at the first size.
"""

import argparse
import asyncio
import itertools
import statistics
import threading
import time

import requests

from tests.bench.figures import figure, progress, sized
from tests.bench.register_bench import LOOP_SECONDS, processor, register
from tests.bench.servers import cpu_seconds, show_health, term, three_servers
from tests.harness.waiting import wait_until

MEASURED_JOBS = sized(8_000, 8)
"""Enough for a snapshot of each server."""
SCRAPE_SECONDS = 5.0
STEADY_RATE = sized(100, 8)
PROMISED_RATE, PROMISED_P99_MS, PROMISED_SCRAPE_MS, PROMISED_RESTART_SECONDS = 250.0, 100.0, 300.0, 5.0


class Scraper(threading.Thread):
    """Scrapes as Prometheus does, and keeps the milliseconds of each scrape."""

    def __init__(self, agent):
        super().__init__(daemon=True)
        self.url = agent.url("/v1/metrics?format=prometheus")
        self.times = []
        self.stop = threading.Event()

    def run(self):
        with requests.Session() as session:
            session.trust_env = False
            while True:
                began = time.perf_counter()
                session.get(self.url, timeout=30, stream=True).raw.read()
                self.times.append(1000 * (time.perf_counter() - began))
                if self.stop.wait(SCRAPE_SECONDS):
                    return


def main():
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sizes", type=int, nargs="*", default=sized((1_000, 10_000, 50_000), (8, 24)))
    parser.add_argument("--seconds", type=float, default=sized(600.0, 5.0), help="how long jobs are written, at least")
    options = parser.parse_args()
    with three_servers() as agents:
        first_term, scraper, first_cost = term(agents), Scraper(agents[0]), None
        scraper.start()
        end = time.monotonic() + options.seconds
        for known, size in itertools.pairwise((0, *options.sizes)):
            progress(f"registering jobs {known + 1} to {size}")
            measured = min(MEASURED_JOBS, size - known)
            write(agents[0], "filling", size, size - known - measured)
            cost = measure(agents, scraper, size, measured, first_cost)
            first_cost = first_cost or cost
            show_health(f"jobs.{size}", agents, first_term)
        print(figure(f"jobs.{size}.follower_restart", restart(*agents[:2]), "s", PROMISED_RESTART_SECONDS), flush=True)
        progress(f"registering {STEADY_RATE} jobs a second for {max(0, end - time.monotonic()):.0f} s")
        while time.monotonic() < end:
            seconds, _ = asyncio.run(register(agents[0].ports.http, "measured", size, STEADY_RATE))
            time.sleep(max(0.0, 1.0 - seconds))
        scraper.stop.set()
        scraper.join()
        print(figure("jobs.end.slowest_scrape", max(scraper.times), "ms", PROMISED_SCRAPE_MS))
        show_health("jobs.end", agents, first_term)


def write(leader, name, size, jobs):
    """Register *jobs*, wait for the last one's evaluation, and return what `register` returned."""
    found = asyncio.run(register(leader.ports.http, name, size, jobs))
    if jobs:
        last = f"/v1/job/{name}-{size}-0"
        wait_until(lambda: leader.get(last).json()["Status"] == "running", 300, "the evaluations are done")
    return found


def measure(agents, scraper, size, jobs, first_cost):
    """Print the figures of the last *jobs* before *size*; return the processor time of all servers for one, in ms."""
    name = f"jobs.{size}"
    print(figure(f"{name}.processor", processor(), "s", LOOP_SECONDS))
    scraped, before, began = len(scraper.times), cpu_seconds(*agents), time.monotonic()
    seconds, latencies = write(agents[0], "measured", size, jobs)
    cost = 1000 * (cpu_seconds(*agents) - before) / jobs
    print(figure(f"{name}.registered", jobs / seconds, "jobs/s", PROMISED_RATE))
    print(figure(f"{name}.evaluated", jobs / (time.monotonic() - began), "jobs/s", PROMISED_RATE))
    print(figure(f"{name}.p99", 1000 * sorted(latencies)[99 * jobs // 100], "ms", PROMISED_P99_MS))
    print(figure(f"{name}.slowest", 1000 * max(latencies), "ms"))
    print(figure(f"{name}.cost", cost, "ms", first_cost))
    if scrapes := scraper.times[scraped:]:
        print(figure(f"{name}.scrape", statistics.median(scrapes), "ms", PROMISED_SCRAPE_MS))
    return cost


def restart(leader, follower):
    """Kill *follower*; return the seconds from its start until it has applied what the leader had."""
    progress("restarting a follower")
    index = leader.metric("outrider_raft_applied_index")
    follower.close()
    began = time.monotonic()
    follower.start().ready()
    wait_until(lambda: follower.metric("outrider_raft_applied_index") >= index, 60, "the follower catches up")
    return time.monotonic() - began


if __name__ == "__main__":
    main()
