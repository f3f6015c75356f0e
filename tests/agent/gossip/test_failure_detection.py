"""How soon a dead member is called failed, and that no other is. Virtual time, real state machines."""

import pytest

from agent.gossip.members import Event, Status
from agent.gossip.timings import WAN
from tests.agent.gossip.gossip_world import GossipWorld

pytestmark = pytest.mark.slow

DETECTED_SECONDS_MAX = 8.0
"""What is promised on LAN timings."""


def _world(seed, size, **options):
    world = GossipWorld(seed, size, **options)
    world.join_all()
    world.run(world.rng.uniform(0, 3))
    print(f"replay: GossipWorld({seed}, {size}, **{options})")
    return world


@pytest.mark.parametrize(("size", "seeds"), [(3, 20), (5, 10), (7, 4), (20, 1)])
def test_a_killed_member_is_failed_for_everyone_within_eight_seconds(size, seeds):
    """Whatever the order of probes, all others see a killed member as failed in time, and nobody else."""
    took = []
    for seed in range(seeds):
        world = _world(seed, size)
        world.kill("m2")
        took.append(world.run_until(lambda world=world: world.agreed("m2", Status.FAILED), 60.0))
        assert not world.false_failures()
    print(f"{size} members: {min(took):.1f} to {max(took):.1f} s")
    assert max(took) <= DETECTED_SECONDS_MAX


@pytest.mark.parametrize(("size", "dead"), [(3, 2), (4, 2), (5, 3), (7, 4)])
def test_a_majority_that_dies_at_once_is_failed_in_time_too(size, dead):
    """Those that are left do not wait for the word of more members than there are."""
    for seed in range(3):
        world = _world(seed, size)
        for number in range(dead):
            world.kill(f"m{number + 1}")
        took = world.run_until(
            lambda world=world: all(world.agreed(f"m{number + 1}", Status.FAILED) for number in range(dead)), 60.0
        )
        assert took is not None
        assert took <= DETECTED_SECONDS_MAX


@pytest.mark.parametrize("seed", range(2))
def test_a_tenth_of_all_packets_lost_makes_nobody_fail(seed):
    """
    Five members on such a network stay alive for each other for two minutes; one that dies is found in time there, too.
    """
    world = _world(seed, 5, loss=0.1)
    world.run(120.0)
    assert all(world.agreed(name, Status.ALIVE) for name in world.members)
    world.kill("m3")
    assert world.run_until(lambda: world.agreed("m3", Status.FAILED), 60.0) <= DETECTED_SECONDS_MAX
    assert not world.false_failures()


@pytest.mark.parametrize("seed", range(6))
def test_a_pause_shorter_than_the_doubt_is_refuted(seed):
    """
    A member that was stopped for 3.5 s is doubted, objects, and nobody called it failed; nor did it call others so.
    """
    world = _world(seed, 5)
    before = world.members["m2"].members.own.incarnation
    world.pause("m2")
    world.run(3.5)
    world.resume("m2")
    world.run(20.0)
    assert not world.false_failures()
    assert world.told(Event.SUSPECTED, "m2")
    assert world.members["m2"].members.own.incarnation > before
    assert all(world.agreed(name, Status.ALIVE) for name in world.members)


@pytest.mark.parametrize("seed", range(4))
def test_who_was_paused_for_long_blames_nobody(seed):
    """
    A member that was stopped for 30 s is failed meanwhile, comes back by itself, and calls none of the others failed.
    """
    world = _world(seed, 3)
    world.pause("m2")
    assert world.run_until(lambda: world.agreed("m2", Status.FAILED, ["m1", "m3"]), 60.0) <= DETECTED_SECONDS_MAX
    world.run(22.0)
    world.resume("m2")
    took = world.run_until(lambda: all(world.agreed(name, Status.ALIVE) for name in world.members), 60.0)
    assert took <= 3.0
    assert not [who for when, who, change in world.events if change.event is Event.FAILED and who == "m2"]
    assert world.told(Event.FLAP, "m2")


def test_wan_timings_take_as_long_as_a_real_nomad():
    """
    With WAN timings a dead one of three is failed after 30 to 50 s, where a real Nomad was seen to take 37 to 43 s.
    """
    took = []
    for seed in range(8):
        world = _world(seed, 3, near=WAN)
        world.kill("m2")
        took.append(world.run_until(lambda world=world: world.agreed("m2", Status.FAILED), 120.0))
    assert min(took) > 30.0
    assert max(took) < 50.0


def test_a_member_without_udp_is_alive_by_its_streams():
    """
    Packets that do not pass between two are made up for by others and by a stream: no failure, but a word of warning.
    """
    world = _world(3, 2)
    world.loss = 1.0
    world.run(30.0)
    assert not world.told(Event.FAILED, "m1")
    assert not world.told(Event.FAILED, "m2")
    assert world.told(Event.NO_PACKETS, "m2")


def test_a_probe_that_needs_help_goes_through_others():
    """Two members that cannot reach each other stay alive for each other through a third."""
    world = _world(1, 3)
    world.separate(["m1"], ["m2"])
    world.run(60.0)
    assert not world.false_failures()
    assert not world.told(Event.FAILED, "m1")
