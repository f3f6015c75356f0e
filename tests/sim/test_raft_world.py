"""What a replicated group keeps under faults, with the real engine in simulated time."""

import pytest

from agent.consensus.engine_parts import Compaction, Timing
from agent.consensus.replicator import RaftState
from telemetry.catalogue import raft
from tests.sim.raft_world import RaftWorld

pytestmark = pytest.mark.timeout(20)

TIMING = Timing()


def members(leader):
    """Return the names of those in the configuration of *leader*."""
    return {entry.server_id[3:] or entry.raft_address for entry in leader.engine.storage.configurations.newest.servers}


def settled(world):
    """True once there is a leader that every running server of its group follows."""
    leader = world.leader()
    return leader is not None and all(
        server is leader or server.engine.elections.leader == leader.name
        for server in world.servers.values()
        if server.engine is not None and server.name in members(leader)
    )


def begun(seed, **options):
    """Return a world that has a leader which has written, and so may change its group."""
    world = RaftWorld(seed, **options)
    world.run_until(lambda: settled(world), within=5)
    world.run(0.5)
    return world


@pytest.mark.parametrize("size", [1, 3, 5])
def test_a_group_elects_a_leader_and_carries_out_a_write(size):
    """A fresh group has a leader within two election timeouts of its links, one alone at once, and it takes writes."""
    world = RaftWorld(seed=1, size=size)

    seconds = world.run_until(lambda: settled(world), within=3)
    world.propose(world.leader().name, b"a")
    world.run(0.5)

    assert seconds <= (0.01 if size == 1 else 0.5 + 2 * TIMING.election_max_seconds)
    assert [b"a"] * size == [server.commands[-1][1] for server in world.servers.values()]


@pytest.mark.parametrize("seed", range(4))
def test_a_silent_leader_is_replaced(seed):
    """A leader that is cut off without a closed connection is replaced within two election timeouts and a round."""
    world = begun(seed)
    old = world.leader()

    world.isolate(old.name)
    seconds = world.run_until(lambda: world.leader() is not old and world.leader() is not None, within=3)

    assert seconds <= 2 * TIMING.election_max_seconds


@pytest.mark.parametrize("seed", range(4))
def test_a_leader_that_is_cut_off_steps_down(seed):
    """A leader without a quorum says so within two election timeouts, counts it, and answers for nothing."""
    world = begun(seed, size=5)
    old = world.leader()
    world.isolate(old.name)
    world.propose(old.name, b"never")

    seconds = world.run_until(lambda: old.engine.elections.state is not RaftState.LEADER, within=5)

    assert seconds <= 2 * TIMING.election_min_seconds
    assert "leader lease timeout" == next(t for t in old.transitions if t[2] is RaftState.FOLLOWER and t[3])[4]
    assert 1 == old.recorder.counts[raft.TRANSITION_LEADER_LEASE_TIMEOUT.name]
    world.mend()
    world.run(5)
    assert b"never" not in world.acked
    assert [b"never"] == [command for command, _ in world.refused]


def test_a_server_that_is_cut_off_campaigns_and_counts():
    """A server connected to nobody stands again and again, about 0.6 to 0.8 times a second, and its term stays."""
    world = begun(3)
    lonely = next(server for server in world.servers.values() if server is not world.leader())
    term = lonely.engine.log.term
    world.isolate(lonely.name)
    world.run(5)
    before = lonely.recorder.counts[raft.STATE_CANDIDATE.name]

    world.run(60)

    rounds = lonely.recorder.counts[raft.STATE_CANDIDATE.name] - before
    assert 0.5 * 60 <= rounds <= 1.0 * 60
    assert RaftState.CANDIDATE is lonely.engine.elections.state
    assert term == lonely.engine.log.term


@pytest.mark.parametrize("seed", range(6))
def test_a_server_that_comes_back_deposes_nobody(seed):
    """A server that was cut off, or killed and restarted, joins the leader there is: no term passes."""
    world = begun(seed)
    leader = world.leader()
    others = [server.name for server in world.servers.values() if server is not leader]
    world.isolate(others[0])
    world.run(20)
    term = leader.engine.log.term

    world.mend()
    world.run(5)
    world.kill(others[1])
    world.run(5)
    world.start(others[1])
    world.run(10)

    assert leader is world.leader()
    assert term == leader.engine.log.term
    assert settled(world)


def test_a_paused_leader_steps_down_when_it_wakes():
    """A leader stopped for 15 s says at once that its lease is gone, and joins the new one."""
    world = begun(4)
    old = world.leader()
    world.pause(old.name)
    world.run(15)

    world.resume(old.name)
    world.run(0.2)

    assert RaftState.FOLLOWER is old.engine.elections.state
    assert settled(world)


def test_leadership_is_handed_over_without_a_gap():
    """A transfer makes a follower with the whole log the leader, in one round."""
    world = begun(6)
    world.run(1)
    old = world.leader()

    assert old.engine.transfer_leadership()
    seconds = world.run_until(lambda: world.leader() is not old and settled(world), within=1)

    assert seconds <= 0.3
    assert "leadership transfer" == world.leader().transitions[-2][4]


@pytest.mark.parametrize("seed", range(4))
def test_a_server_far_behind_gets_the_snapshot(seed):
    """A server that missed more than the log still holds is brought up by a snapshot, and restarts from it."""
    world = begun(seed, compaction=Compaction(threshold=50, trailing=5))
    behind = next(server for server in world.servers.values() if server is not world.leader())
    world.kill(behind.name)
    world.write(b"write", times=300)
    assert world.leader().log.entries[0][1] > 200

    world.start(behind.name)
    world.run(5)

    assert 1 == behind.engine.context.totals["snapshots_installed"]
    assert 300 == len(world.acked)
    world.check_converged()
    for server in world.servers.values():
        world.kill(server.name)
    for server in world.servers.values():
        world.start(server.name)
    world.run(5)
    world.check_converged()
