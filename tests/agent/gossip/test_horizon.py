"""Forged news with counters as high as they go: whoever they are about is a member again, and all still works."""

import pytest

from agent.gossip import wire
from agent.gossip.horizon import AHEAD, ANSWER_ROOM, Horizon
from agent.gossip.members import Event, Status
from agent.gossip.wire import Address, Alive, Dead, JoinIntent, LeaveIntent, Left, MemberState, PushPull, Suspect
from tests.agent.gossip.gossip_world import BOOT_INCARNATION, GossipWorld, live

pytestmark = pytest.mark.slow

WIRE_MAX = 2**62
STRANGER = Address("10.9.9.9", 4648)

FORGED = {
    "dead": lambda count: [Dead("m1", count, "m2")],
    "left": lambda count: [Left("m1", count)],
    "suspect": lambda count: [Suspect("m1", count, "m2")],
    "alive": lambda count: [Alive("m1", "10.0.0.1", 4648, count, {"region": "global", "id": "another"})],
    "lives elsewhere": lambda count: [Alive("m1", "10.9.9.9", 9, count, {"region": "global", "id": "id-m1"})],
    "leaves": lambda count: [LeaveIntent("m1", count, False)],
    "left and pruned": lambda count: [Left("m1", count), LeaveIntent("m1", count, True)],
    "joins": lambda count: [JoinIntent("m1", count)],
    "a nobody joins": lambda count: [JoinIntent("nobody", count)],
}
COUNTS = {
    "the most that the wire carries": lambda _now: WIRE_MAX,
    "one less": lambda _now: WIRE_MAX - 1,
    "the horizon": lambda now: BOOT_INCARNATION + int(now) + AHEAD,
    "the horizon of answers": lambda now: BOOT_INCARNATION + int(now) + AHEAD + ANSWER_ROOM,
}


def joined(seed, size=3):
    world = GossipWorld(seed, size)
    world.join_all()
    return world


def all_alive(world):
    return all(world.statuses(name) == live(*world.members) for name in world.members)


@pytest.mark.parametrize("count", COUNTS)
@pytest.mark.parametrize("forged", FORGED)
def test_no_forged_packet_changes_anything_for_good(forged, count):
    """Each live member is alive to all soon; then a leave, a return, a doubt and a death are what they always were."""
    world = joined(3)
    payload = wire.join([wire.encode(each) for each in FORGED[forged](COUNTS[count](world.now))])
    for target in ("m1", "m2", "m3"):
        world.send(STRANGER, target, payload)

    assert world.run_until(lambda: all_alive(world), 60.0) is not None
    world.run(2.0 * ANSWER_ROOM)
    assert all_alive(world)
    assert {f"id-{name}" for name in world.members} == {v.tags["id"] for v in world.members["m2"].listed()}

    world.pause("m1")
    assert world.run_until(lambda: world.told(Event.SUSPECTED, "m1"), 10.0) is not None
    world.resume("m1")
    world.run(10.0)
    assert all_alive(world)
    assert not [who for who in world.false_failures() if who[0] > 2.0 * ANSWER_ROOM]

    began = world.now
    world.leave("m1")
    world.run_until(lambda: "m1" in world.departed, 5.0)
    world.kill("m1")
    world.run_until(lambda: world.agreed("m1", Status.LEFT), 5.0)
    assert world.now - began <= 1.0
    world.start("m1")
    world.join("m1", "m2")
    assert world.run_until(lambda: all_alive(world), 5.0) is not None
    world.kill("m1")
    assert world.run_until(lambda: world.agreed("m1", Status.FAILED), 10.0) is not None


@pytest.mark.parametrize("count", COUNTS)
def test_no_forged_exchange_changes_anything_for_good(count):
    """The same of a stream, which carries a clock, and intents and incarnations of every member."""
    world = joined(4)
    greatest = COUNTS[count](world.now)
    states = [
        MemberState("m1", "10.0.0.1", 4648, greatest, {}, 3, False, greatest, 0.0),
        MemberState("m2", "10.0.0.2", 4648, greatest, {}, 0, True, greatest, 0.0),
        MemberState("m3", "10.0.0.3", 4648, 1, {}, 0, False, greatest, 0.0),
    ]
    for target in world.members:
        exchange = PushPull(1, "m9", False, greatest, states)
        _, effects = world.members[target].on_stream(wire.encode(exchange), world.now)
        world._carry_out(target, effects)

    assert world.run_until(lambda: all_alive(world), 60.0) is not None
    world.run(2.0 * ANSWER_ROOM)
    world.start("m4")
    world.join("m4", "m1")
    assert world.run_until(lambda: all_alive(world), 5.0) is not None


def test_a_live_member_is_back_at_once_where_clocks_differ():
    """
    A forged leave at the horizon of the one whose clock is ahead is beyond the member's own, which answers all the same.
    """
    world = GossipWorld(5)
    for name, ahead in (("m1", 0), ("m2", 0), ("m3", ANSWER_ROOM - 2)):
        world.start(name, incarnation=BOOT_INCARNATION + ahead)
    world.join_all()
    left = Left("m1", BOOT_INCARNATION + int(world.now) + ANSWER_ROOM - 2 + AHEAD)
    for target in ("m2", "m3"):
        world.send(STRANGER, target, wire.join([wire.encode(left)]))

    assert world.statuses("m3")["m1"] is Status.LEFT
    assert world.run_until(lambda: all_alive(world), 4.0) is not None


def test_the_horizon_moves_on_with_the_clock():
    """What is refused now is believed a second later: nobody stays unheard."""
    horizon = Horizon("m2", 1000, 50.0)
    news = Dead("m1", 1000 + AHEAD + 1, "m2")

    assert not horizon.admits(news, 50.9)
    assert horizon.admits(news, 51.0)
    assert horizon.admits(Dead("m2", 1000 + AHEAD + ANSWER_ROOM, "m1"), 50.0)
