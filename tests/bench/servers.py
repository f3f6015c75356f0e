"""Three servers as processes, and what benchmarks read from them."""

import contextlib
import re
import subprocess
import tempfile
from pathlib import Path

import psutil

from tests.bench.figures import figure
from tests.harness.agents import server_agents
from tests.harness.cluster import running

_OFFLINE = """disable_update_check = true
client { options { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" "driver.allowlist" = "raw_exec" } }
consul { auto_advertise = false server_auto_join = false client_auto_join = false }
"""


def real_nomad():
    """Return the program that benchmarks compare this agent with."""
    return subprocess.check_output(["compose/fetch-nomad", "1.11.3"], text=True).strip()


def for_nomad(config):
    """Return *config* for a real Nomad, which has no Raft port, and would wait for clouds and Consul."""
    return re.sub(r"\braft = \S+", "", config) + _OFFLINE


@contextlib.contextmanager
def three_servers(schedulers=2, nomad="", command=()):
    """Yield the servers of a new cluster, the leader first. They run the program *nomad*, or our *command*, if given."""
    with tempfile.TemporaryDirectory() as folder:
        agents = server_agents(Path(folder), 3)
        for agent in agents:
            config = agent.file.read_text().replace("server {", f"server {{ num_schedulers = {schedulers}")
            agent.file.write_text(for_nomad(config) if nomad else config)
            if nomad or command:
                agent.command = lambda: command or [nomad]
        with running(*agents):
            leader = agents[0].get("/v1/status/leader").json()
            yield sorted(agents, key=lambda agent: not leader.endswith(f":{agent.ports.rpc}"))


def cpu_seconds(*agents):
    """Return the processor time that *agents* have used."""
    return sum(sum(psutil.Process(agent.process.pid).cpu_times()[:2]) for agent in agents)


def term(agents):
    """Return the highest Raft term; each election raises it."""
    return max(agent.metric("outrider_raft_term") for agent in agents)


def show_health(name, agents, first_term):
    """Print the leader's memory, the longest garbage collection, and the elections after *first_term*."""
    print(figure(f"{name}.leader_memory", psutil.Process(agents[0].process.pid).memory_info().rss / 1e6, "MB"))
    longest = max(agent.metric("outrider_gc_longest_pause_seconds") for agent in agents)
    print(figure(f"{name}.longest_collection", 1000 * longest, "ms"))
    print(figure(f"{name}.elections", term(agents) - first_term, "count"), flush=True)
