"""Federated regions with ACLs in virtual time: `python -m tests.sim.regions_world` runs ten for an hour.

Each region has three real servers. Its clients register, send heartbeats and wait for allocations with the agent's code,
but run no tasks. Region r1 is the authoritative one.
"""

import argparse
import asyncio
import functools
import itertools
import math
from dataclasses import replace

from agent.config.schema import AclSettings
from agent.model.acl import Policy
from agent.rpc import acl
from agent.rpc.records import Asked, Put
from agent.shared import pauses
from tests.drill.simulated_clients import STARTING_MAX, client
from tests.sim.gossip_agents import GossipServer
from tests.sim.gossip_world import GossipingWorld
from tests.sim.sim_agents import ClusterClient
from tests.sim.sim_wire import SimWire

ROOT = "00000000-0000-4000-8000-000000000001"
SERVERS = 3
WAN_SECONDS = 0.04
"""One way between two regions."""


class _Server(GossipServer):
    @functools.cached_property
    def region(self):
        return f"r{(int(self.name[1:]) - 1) // SERVERS + 1}"

    @property
    def step_at(self):
        return self._step_at

    @step_at.setter
    def step_at(self, moment):
        self._step_at = moment
        self.woken()

    def woken(self):
        self.world.woken[self] = None

    def _config(self):
        config = super()._config()
        server = replace(config.server, bootstrap_expect=SERVERS, authoritative_region="r1")
        return replace(config, region=self.region, server=server, acl=AclSettings(True, ROOT))


class _Clients(ClusterClient):
    """All clients of the region of the same name."""

    count = 0
    woken = _Server.woken

    async def _main(self):
        world, starting = self.world, asyncio.Semaphore(STARTING_MAX)
        shared = (self.name, tuple(world.regions[self.name]), SimWire(world, self), starting, world.clock)
        await asyncio.gather(*(client(number, *shared) for number in range(self.count)))


class RegionsWorld(GossipingWorld):
    """Regions r1, r2 ... with the servers s1 to s3, s4 to s6 ...; all know the token `ROOT`."""

    make_server = _Server

    def __init__(self, seed, regions=2, clients=0):
        self.woken, self._due = {}, [math.inf] * regions * (SERVERS + 1)
        self.regions = {f"r{r + 1}": [f"s{r * SERVERS + n + 1}" for n in range(SERVERS)] for r in range(regions)}
        self._placed = [*itertools.chain(*self.regions.values()), *self.regions]
        self._places = {name: place for place, name in enumerate(self._placed)}
        super().__init__(seed, regions * SERVERS)
        self.delays = {
            (a, b): WAN_SECONDS for a, b in itertools.permutations(self.names, 2) if b not in self.group_of(a)
        }
        self.run_until(lambda: all(map(self.leader_of, self.regions)), 60)
        self.run(5)
        assert self.call("s1", acl.BOOTSTRAP, Asked("r1", key=ROOT)).records
        for region in self.regions:
            self.clients[region] = _Clients(self, region)
            self.clients[region].count = clients
            self.clients[region].start()

    def group_of(self, name):
        return self.regions[self.servers[name].region]

    def leader_of(self, region):
        """Return the server that has taken up the duties of the region's leader, or None."""
        servers = (self.servers[name] for name in self.regions[region])
        return next((each for each in servers if not each.gone and each.agent.duties.established), None)

    def states(self, *regions):
        """Return the state of each running server of *regions*, or of all."""
        servers = (self.servers[name] for region in regions or self.regions for name in self.regions[region])
        return [each.agent.replicated.state for each in servers if not each.gone]

    def call(self, name, method, request):
        """Return the answer or error of the server *name*."""
        outcome = self.ask(self.servers[name], lambda call: call(method, request, 10.0))
        self.run_until(lambda: outcome, 30)
        return outcome[0]

    def write_policy(self, name, policy):
        """Write a policy through the server *name*."""
        record = Policy(name=policy, rules='node { policy = "read" }')
        return self.call(name, acl.POLICIES.put, Put(self.servers[name].region, auth_token=ROOT, record=record))

    def until_known(self, policy, seconds, *regions):
        """Return how long it takes until every running server of *regions* has the policy."""
        return self.run_until(lambda: all(each.get(Policy, policy) for each in self.states(*regions)), seconds)

    def leader_elected(self, name, term):
        super().leader_elected(name, (self.servers[name].region, term))

    def applied(self, name, index, command):
        super().applied(name, (self.servers[name].region, index), command)

    def run(self, seconds):
        self.woken = dict.fromkeys(self.agents.values())
        super().run(seconds)

    def _next_turn(self):
        """Ask only the agents that something has happened to: asking all forty would be most of the work."""
        for each in self.woken:
            self._due[self._places[each.name]] = math.inf if each.gone or each.name in self.paused else each.due()
        due = min(self._due)
        name = self._placed[self._due.index(due)]
        first = self.servers.get(name) or self.clients[name]
        self.woken = {first: None} if not self._queue or due < self._queue[0][0] else {}
        return first, due


def endure(world, clients, minutes):
    """Write a policy each minute. Yield the elections, the clients that were ever down, and the slowest replication."""

    def ready():
        states = (world.leader_of(region).agent.replicated.state for region in world.regions)
        return {
            (n, node.id, node.modify_index)
            for n, state in enumerate(states)
            for node in state.nodes()
            if node.status == "ready"
        }

    world.run(60)
    first, elections, slowest = ready(), len(world.leaders), 0.0
    assert len(first) == clients * len(world.regions), f"only {len(first)} clients are ready"
    for minute in range(minutes):
        began = world.now
        world.write_policy(world.rng.choice(world.names), f"p{minute}")
        world.until_known(f"p{minute}", 30)
        slowest = max(slowest, world.now - began)
        world.run(began + 60 - world.now)
        yield len(world.leaders) - elections, len(first - ready()), slowest


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in (("seed", 1), ("regions", 10), ("clients", 1000), ("minutes", 60)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    pauses.keep_short().items = lambda: options.clients * options.regions
    world = RegionsWorld(options.seed, options.regions, options.clients)
    for minute, (elections, lost, slowest) in enumerate(endure(world, options.clients, options.minutes), 1):
        print(
            f"minute {minute}: {elections} elections, {lost} clients lost, slowest policy {slowest:.2f} s", flush=True
        )
    world.check_no_bug()
    world.close()
    raise SystemExit(bool(elections or lost or slowest > 2))


if __name__ == "__main__":
    main()
