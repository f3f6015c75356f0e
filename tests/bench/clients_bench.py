"""Thousands of simulated clients on three servers: how fast they register, and what keeping them costs the leader.

The simulator shares the machine's processors with the servers. Baselines are what is promised for 10,000 clients.
"""

import argparse
import re
import time

from tests.bench.figures import figure, progress, sized
from tests.bench.register_bench import LOOP_SECONDS, processor
from tests.bench.servers import cpu_seconds, show_health, term, three_servers
from tests.drill.fleet import PROCESSES, Fleet
from tests.harness.ports import free_ports

REGISTER_SECONDS_MAX = 400.0
SCRAPE_SECONDS = sized(5.0, 0.2)
PROMISED_SECONDS, PROMISED_SHARE = 60.0, 0.25
_READY = re.compile(r'^outrider_nodes\{.*status="ready".*\} (\d+)$', re.MULTILINE)


def main():
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", type=int, nargs="*", default=sized((1_000, 5_000, 10_000), (1,)))
    parser.add_argument("--seconds", type=float, default=sized(180.0, 0.2), help="how long the clients are kept")
    options = parser.parse_args()
    for count in options.counts:
        print(figure(f"clients.{count}.processor", processor(), "s", LOOP_SECONDS))
        with three_servers() as agents:
            fleet = Fleet(count, [f"127.0.0.1:{agent.ports.rpc}" for agent in agents], free_ports(PROCESSES))
            try:
                measure(agents, fleet, count, options.seconds)
            finally:
                fleet.kill()


def ready(agent):
    """Scrape *agent*, and return how many clients it calls ready."""
    return sum(map(int, _READY.findall(agent.get("/v1/metrics?format=prometheus").text)))


def measure(agents, fleet, count, seconds):
    """Register the clients, keep them for *seconds* while the leader is scraped, and print what that took."""
    name, leader, first_term = f"clients.{count}", agents[0], term(agents)
    progress(f"registering {count} clients")
    began = time.monotonic()
    fleet.start()
    while (known := ready(leader)) < count:
        assert time.monotonic() - began < REGISTER_SECONDS_MAX, f"only {known} of {count} clients registered"
        time.sleep(1.0)
    before, registered = cpu_seconds(leader), time.monotonic()
    print(figure(f"{name}.registered", registered - began, "s", PROMISED_SECONDS))
    print(figure(f"{name}.rate", count / (registered - began), "clients/s"), flush=True)
    progress(f"keeping {count} clients for {seconds:g} s")
    while time.monotonic() < registered + seconds:
        time.sleep(SCRAPE_SECONDS)
        ready(leader)
    used = (cpu_seconds(leader) - before) / (time.monotonic() - registered)
    print(figure(f"{name}.leader", used, "cores", PROMISED_SHARE))
    # From the logs: a client that was marked down is ready again at its next heartbeat.
    print(figure(f"{name}.lost", sum(agent.text().count("node TTL expired") for agent in agents), "clients"))
    show_health(name, agents, first_term)


if __name__ == "__main__":
    main()
