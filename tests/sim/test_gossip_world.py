"""Whole servers that find each other by gossip become one group, and stay one through whatever happens to them."""

import pytest

from agent.gossip.members import Status
from agent.leader.autopilot import DEAD_SECONDS
from tests.sim.gossip_run import simulate
from tests.sim.gossip_world import GossipingWorld

pytestmark = [pytest.mark.slow, pytest.mark.timeout(120)]

STABLE_SECONDS = 10.0
"""How long a server is healthy before it gets a vote."""


@pytest.fixture
def make_group(make_world):
    """Return what makes a world whose servers have formed their group."""

    def make(size=3):
        world = make_world(settled=0.0, kind=GossipingWorld, size=size)
        world.run_until(lambda: not world.disorder(), within=10)
        return world

    return make


def follower(world):
    return next(name for name in world.names if name != world.leads().name)


def group(world):
    """Return who is in the group by its leader's log; nobody while nobody leads."""
    leader = world.leads()
    return {} if leader is None else world.standings(leader.name)


@pytest.mark.parametrize("size", [1, 3, 5])
def test_servers_that_know_addresses_form_one_group(make_group, size):
    """They wait for as many as are expected, and all vote; nobody was told who the others are."""
    world = make_group(size)

    assert dict.fromkeys(world.names, True) == group(world)


def test_servers_wait_for_those_that_are_expected():
    """Two of three form no group, and the third completes it when it comes."""
    world = GossipingWorld(1)
    world.kill("s3")
    world.run(30)
    engines = [world.servers[name].engine for name in ("s1", "s2")]
    world.start("s3")
    seconds = world.run_until(lambda: not world.disorder(), within=40)
    world.close()

    assert [None, None] == engines
    assert seconds <= 35, "a join is tried each 30 s"


def test_a_server_that_is_dead_for_long_is_removed_and_taken_in_again(make_group):
    """
    Gossip notices and autopilot removes it; it comes back without a vote, and has one after it was healthy for a while.
    """
    world = make_group()
    name = follower(world)

    world.kill(name)
    removed = world.run_until(lambda: name not in group(world), within=60)
    world.start(name)
    world.run_until(lambda: group(world).get(name) is False, within=5)
    back = world.run_until(lambda: not world.disorder(), within=30)

    assert DEAD_SECONDS < removed < DEAD_SECONDS + 10
    assert STABLE_SECONDS <= back <= STABLE_SECONDS + 5


def test_a_server_that_restarts_soon_keeps_its_vote(make_group):
    """Gossip calls it failed, and nobody removes it."""
    world = make_group()
    name = follower(world)

    world.kill(name)
    world.run(20)
    failed = world.statuses(world.leads().name)[name]
    kept = group(world)
    world.start(name)
    world.run_until(lambda: not world.disorder(), within=5)

    assert Status.FAILED is failed
    assert dict.fromkeys(world.names, True) == kept


@pytest.mark.parametrize("leads", [False, True])
def test_a_server_that_leaves_is_of_the_group_no_more(make_group, leads):
    """
    The rest goes on without it at once, under another leader if need be, and takes it in when it is started again.
    """
    world = make_group()
    name = world.leads().name if leads else follower(world)
    rest = [other for other in world.names if other != name]

    world.leave(name)
    world.run_until(lambda: world.live() == rest and not world.disorder(), within=5)
    seen = [world.statuses(other)[name] for other in rest]
    world.start(name)
    world.run_until(lambda: not world.disorder(), within=20)

    assert [Status.LEFT] * 2 == seen


def test_a_partition_ends_with_one_group(make_group):
    """The larger part goes on, removes whom it may, and has all five again once the network is whole."""
    world = make_group(5)

    world.split([world.leads().name, follower(world)])
    world.run(60)
    cut_off = group(world)
    world.mend()
    world.run_until(lambda: not world.disorder(), within=60)

    assert set(cut_off) < set(world.names)
    assert 2 == len(world.leaders)


@pytest.mark.parametrize("seed", range(3))
def test_faults_of_all_kinds_end_with_one_group(seed):
    """What a seed breaks is told with the command that replays it."""
    run = simulate(seed)

    assert not run.finding, f"{run.finding}: python -m tests.sim.gossip_run --seed {seed}"
    assert run.counts["acknowledged"] > 0


def test_faults_at_the_start_end_with_one_group():
    """Were servers to begin without asking whether the others chose the same, seed 5 would leave one without a vote."""
    found = {seed: simulate(seed, steps=0).finding for seed in range(8)}

    assert dict.fromkeys(range(8), "") == found, "python -m tests.sim.gossip_run --steps 0 --seed N"
