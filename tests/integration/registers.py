"""Registers on real servers under faults, and what clients saw of them: `make histories SEED=7 SECONDS=600`.

A register is a job that places nothing; its value stands in the job's Meta. Clients write and read a few of them through the
HTTP API of any server, while the leader is killed, paused, cut off or heard one way only, and all lose their power.
The servers reach each other through the drill's relays alone. `sim.linearizable` judges what the clients saw.

    python -m tests.integration.registers [--seed N] [--seconds N] [--history FILE]
"""

import argparse
import json
import random
import resource
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

import requests

from compose.lab.local.settings import server_config
from tests.drill.links import Cut
from tests.drill.network import Network
from tests.harness.agents import Agent, Ports, batch_job, leader_of
from tests.harness.cluster import behind_relays, local_settings, running
from tests.harness.waiting import wait_until
from tests.sim.linearizable import Operation, violation

SERVERS = 3
CLIENTS = 6
PATIENT = 2
"""Clients that wait for a paused server to go on: its first answers are those that could be old."""

PATIENCE_SECONDS = 20.0
ANSWER_SECONDS = 1.5
CALLS_A_SECOND = 20.0
"""The limit for each client."""

SETTLED = 0.8
"""How often a client asks the server that answered last, and not any: or all would mostly wait for one that is paused."""

REGISTERS = 2
"""For each fault new ones: a history that is judged stays short, however long the run."""

CUT_SECONDS = 4.0
"""Several elections, and less than a request waits for a leader: some that began before are answered after."""

FULL_SECONDS = 8.0

SETTLED_SECONDS = 60.0
"""How long the servers may take after a fault until each answers; on a quiet machine it is one or two."""


@dataclass(frozen=True)
class Hit:
    """The effect of a fault: the terms before and after it, and how many calls got no answer meanwhile."""

    fault: str
    server: str
    keys: list[str]
    term_before: int
    term_after: int
    failed: int


@dataclass
class World:
    """Three servers, their network, and what the clients see; `failed` are the moments of calls that brought no answer."""

    agents: list[Agent]
    network: Network
    rng: random.Random
    keys: list[str] = field(default_factory=list)
    history: list[Operation] = field(default_factory=list)
    failed: list[float] = field(default_factory=list)
    counts: Counter = field(default_factory=Counter)
    clients: list[Client] = field(default_factory=list)
    over: threading.Event = field(default_factory=threading.Event)

    def leader(self):
        """Return the server that leads, waiting for one."""
        return wait_until(lambda: leader_of(self.agents), SETTLED_SECONDS, "a leader")[1]

    def term(self):
        """Return the term of the leader."""
        return int(self.leader().get("/v1/agent/self").json()["stats"]["raft"]["term"])

    def others(self, one):
        """Return the names of the servers that are not *one*."""
        return [agent.name for agent in self.agents if agent is not one]

    def make(self, fault):
        """Make *fault* on new registers, wait until it is over, and return what it did."""
        number = self.counts["faults"] = self.counts["faults"] + 1
        self.keys = [f"{number}-{fault.__name__}-{letter}" for letter in "abcdefgh"[:REGISTERS]]
        term, leader, began = self.term(), self.leader(), time.monotonic()
        fault(self, leader)
        for agent in self.agents:
            wait_until(lambda agent=agent: _answered(agent, self.keys[0]), SETTLED_SECONDS, f"{agent.name} answers")
        failed = sum(began <= moment for moment in self.failed)
        return Hit(fault.__name__, leader.name, self.keys, term, self.term(), failed)


# --- faults -------------------------------------------------------------------------------------------------------


def killed(world, leader):
    """The leader dies by SIGKILL and is started again."""
    leader.kill()
    leader.wait()
    world.over.wait(2)
    leader.start()


def paused(world, leader):
    """The leader's process stands still for 15 s, and goes on as if nothing had been."""
    leader.pause()
    world.over.wait(15)
    leader.resume()
    world.over.wait(1)


def isolated(world, leader):
    """No other server reaches the leader, nor it them; clients do."""
    world.network.isolate([leader.name], Cut.BLACKHOLE)
    world.over.wait(CUT_SECONDS)
    world.network.mend()
    world.over.wait(1)


def mute(world, leader):
    """The leader's messages are lost, while it receives those of the others."""
    world.network.cut_one_way([leader.name], world.others(leader), Cut.BLACKHOLE)
    world.over.wait(CUT_SECONDS)
    world.network.mend()
    world.over.wait(1)


def unreachable(world, leader):
    """The others receive the leader's messages, while it receives none."""
    world.network.cut_one_way(world.others(leader), [leader.name], Cut.BLACKHOLE)
    world.over.wait(CUT_SECONDS)
    world.network.mend()
    world.over.wait(1)


def all_killed(world, _leader):
    """All servers die at once. Every acknowledged write must be on their disks."""
    for agent in world.agents:
        agent.kill()
    for agent in world.agents:
        agent.wait()
    for agent in world.agents:
        agent.start()


def disk_full(_world, leader):
    """No file of the leader may grow for a while; where it ends for that, it is started again."""
    pid = leader.process.pid
    _, most = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (1, most))
    try:
        leader.wait(FULL_SECONDS)
    except subprocess.TimeoutExpired:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (most, most))
    else:
        leader.start()


FAULTS = (killed, paused, isolated, mute, unreachable, all_killed, disk_full)


# --- clients ------------------------------------------------------------------------------------------------------


class Client(threading.Thread):
    """Has one call under way at a time, to any server, until the world is over."""

    def __init__(self, world, seed, number):
        super().__init__(name=f"client-{number}", daemon=True)
        self._world = world
        self._rng = random.Random(f"{seed}:client:{number}")
        self._seconds = PATIENCE_SECONDS if number < PATIENT else ANSWER_SECONDS
        self._session = requests.Session()
        self._session.trust_env = False
        self._agent = world.agents[number % len(world.agents)]
        self._written = 0

    def run(self):
        """Call until it is over."""
        while not self._world.over.wait(self._rng.expovariate(CALLS_A_SECOND)):
            if self._rng.random() >= SETTLED:
                self._agent = self._rng.choice(self._world.agents)
            key = self._rng.choice(self._world.keys)
            if self._rng.random() < 0.4:
                self._written += 1
                self._write(self._agent, key, f"{self.name}.{self._written}")
            else:
                self._read(self._agent, key)

    def _write(self, agent, key, value):
        body = batch_job(key)
        body["Job"]["Meta"] = {"value": value}
        operation = Operation(self.name, key, True, value, time.monotonic())
        try:
            answer = self._session.put(agent.url("/v1/jobs"), json=body, timeout=self._seconds)
            if answer.status_code == 200:
                operation.returned = time.monotonic()
        except requests.RequestException as error:
            if "Connection refused" in str(error):
                self._count("refused")
                return
        # After any other answer, or none, the write may have happened, or may still happen.
        self._count("written" if operation.returned < float("inf") else "unknown")
        self._world.history.append(operation)

    def _read(self, agent, key):
        called = time.monotonic()
        try:
            value = read_register(self._session, agent, key, self._seconds)
        except requests.RequestException:
            value = None
        if value is not None:
            self._world.history.append(Operation(self.name, key, False, value, called, time.monotonic()))
        self._count("unread" if value is None else "read")

    def _count(self, outcome):
        self._world.counts[outcome] += 1
        if outcome not in {"read", "written"}:
            self._world.failed.append(time.monotonic())
            self._agent = self._rng.choice(self._world.agents)


def read_register(session, agent, key, seconds):
    """Return the value of *key* as *agent* gives it for fresh: empty before the first write, None for an error."""
    answer = session.get(agent.url(f"/v1/job/{key}"), timeout=seconds)
    if answer.status_code == 404:
        return ""
    return answer.json()["Meta"]["value"] if answer.status_code == 200 else None


def _answered(agent, key):
    try:
        return read_register(requests, agent, key, ANSWER_SECONDS) is not None
    except requests.RequestException:
        return False


# --- runs ---------------------------------------------------------------------------------------------------------


@contextmanager
def world_of(folder, seed):
    """Yield three servers behind relays, with clients at work; all are ended afterwards."""
    agents = []

    def pids():
        return {agent.name: agent.process.pid for agent in agents if agent.process and agent.process.poll() is None}

    routed, network = behind_relays(local_settings(folder, servers=SERVERS, clients=0), pids)
    for each in routed.server_agents:
        ports = Ports(each.http, each.rpc, each.serf, each.raft)
        agents.append(Agent(folder, each.name, server_config(routed, each), ports))
    world = World(agents, network, random.Random(f"{seed}:faults"))
    world.clients = [Client(world, seed, number) for number in range(CLIENTS)]
    with network, running(*agents):
        try:
            world.keys = ["before"]
            for client in world.clients:
                client.start()
            yield world
        finally:
            world.over.set()


def finish(world):
    """End the clients, read every register at every server once more, and return the history: nothing may be lost."""
    world.over.set()
    for client in world.clients:
        client.join(PATIENCE_SECONDS + 1)
    with requests.Session() as session:
        session.trust_env = False
        for key in sorted({operation.key for operation in world.history}):
            for agent in world.agents:
                called = time.monotonic()
                value = read_register(session, agent, key, PATIENCE_SECONDS)
                assert value is not None, f"{agent.name} does not answer"
                world.history.append(Operation("last", key, False, value, called, time.monotonic()))
    return world.history


def main():
    """Make faults until the time is over; the exit code says whether there is an order that explains each history."""
    parser = argparse.ArgumentParser(prog="python -m tests.integration.registers")
    parser.add_argument("--seed", type=int, default=1, help="what decides the faults and the calls (1)")
    parser.add_argument("--seconds", type=float, default=300, help="how long faults are made (300)")
    parser.add_argument("--history", type=Path, default=Path("history.json"), help="written where no order explains it")
    options = parser.parse_args()
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as folder, world_of(Path(folder), options.seed) as world:
        while time.monotonic() - began < options.seconds:
            print(world.make(world.rng.choice(FAULTS)), flush=True)
        history = finish(world)
    found = violation(history)
    print(f"seed {options.seed}: {len(history)} operations, {dict(world.counts)}")
    if found is None:
        return 0
    options.history.write_text(json.dumps([asdict(operation) for operation in history]))
    print(f"{found}\nhistory: {options.history}; again: make histories SEED={options.seed} SECONDS={options.seconds:g}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
