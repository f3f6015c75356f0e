"""Three servers as processes, and what benchmarks read from them."""

import contextlib
import tempfile
from pathlib import Path

import psutil

from tests.bench.figures import figure
from tests.integration.agents import leader_of, server_agents
from tests.integration.watch import wait_until


@contextlib.contextmanager
def three_servers(schedulers=2):
    """Yield the servers of a new cluster, the leader first."""
    with tempfile.TemporaryDirectory() as folder:
        agents = server_agents(Path(folder), 3)
        try:
            for agent in agents:
                config = agent.file.read_text()
                agent.file.write_text(config.replace("server {", f"server {{ num_schedulers = {schedulers}"))
                agent.start()
            for agent in agents:
                agent.ready().leads()
            _, leader = wait_until(lambda: leader_of(agents), 20, "a leader")
            yield sorted(agents, key=lambda agent: agent is not leader)
        finally:
            for agent in agents:
                agent.close()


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
