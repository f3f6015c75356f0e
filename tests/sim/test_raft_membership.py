"""Changes of a group's servers under faults, with the real engine in simulated time."""

import random

import pytest

from agent.consensus.codec import PreVoteReply
from agent.consensus.configuration import Configuration, ConfiguredServer
from agent.consensus.engine_parts import Compaction
from agent.consensus.identity import hello_of
from agent.consensus.replicator import Peer, RaftState, Standing
from agent.errors import NotLeader, Overloaded, RequestRefused
from telemetry.catalogue import raft
from tests.sim.raft_world import RaftWorld
from tests.sim.test_raft_world import begun, settled

pytestmark = pytest.mark.timeout(30)


def peer(name):
    return Peer(f"id-{name}", name, name, name)


def adding(name, *, voter):
    return lambda configuration: configuration.with_server(peer(name), voter=voter)


def removing(name):
    return lambda configuration: configuration.without(peer(name))


def voters(server):
    return sorted(
        entry.server_id[3:] or entry.raft_address for entry in server.engine.storage.configurations.newest.voters
    )


def change(world, what):
    """Have the leader carry out *what*, asking again while another change is under way."""
    for _ in range(50):
        world.run_until(lambda: settled(world), within=10)
        outcome = world.reconfigure(world.leader().name, what)
        world.run(0.3)
        if outcome == [b""]:
            return
        assert not outcome or isinstance(outcome[0], Overloaded | NotLeader), outcome
    raise AssertionError("not within 50 attempts")


def take_in(world, name):
    """Have a server taken in without a vote, and then with one."""
    change(world, adding(name, voter=False))
    world.run(2)
    change(world, adding(name, voter=True))


def followers(world):
    return [s for s in world.servers.values() if s is not world.leader() and s.engine is not None]


def test_a_removed_server_is_told_and_counts_no_more():
    """From three servers one is removed: all three know, it stands for nothing, two of two are the quorum."""
    world = begun(seed=1)
    leader, gone = world.leader(), followers(world)[0]
    term = leader.engine.log.term

    change(world, removing(gone.name))
    before = gone.recorder.counts[raft.STATE_CANDIDATE.name]
    world.run(20)

    assert [2, 2, 2] == [len(voters(server)) for server in world.servers.values()]
    assert Standing.NONE is gone.engine.status(0.0).standing
    assert 2 == leader.recorder.gauges[raft.PEERS.name]
    assert before == gone.recorder.counts[raft.STATE_CANDIDATE.name]
    assert (leader, term) == (world.leader(), leader.engine.log.term)
    assert gone.name not in leader.engine.membership.followers


def test_the_quorum_is_reckoned_on_the_servers_that_are_left():
    """Of five, two are removed: then the loss of a third leaves a leader, the loss of a fourth none."""
    world = begun(seed=2, size=5)
    first, second, third, fourth = followers(world)
    change(world, removing(first.name))
    change(world, removing(second.name))
    world.kill(first.name)
    world.kill(second.name)

    world.kill(third.name)
    world.run(3)
    world.write(b"two of three")
    assert b"two of three" in world.acked
    world.kill(fourth.name)
    world.run(3)

    assert world.leader() is None


@pytest.mark.parametrize(
    ("size", "is_leader_asked", "error", "said"),
    [
        (3, True, RequestRefused, "hand the leadership over first"),
        (1, True, RequestRefused, "no server would be left that votes"),
        (3, False, NotLeader, ""),
    ],
)
def test_a_removal_of_the_leader_is_refused(size, is_leader_asked, error, said):
    """It does not take its own vote and says what to do; a follower changes nothing and names its leader."""
    world = begun(seed=3, size=size)
    leader = world.leader().name
    asked = leader if is_leader_asked else followers(world)[0].name

    outcome = world.reconfigure(asked, removing(leader))
    world.run(0.1)

    assert isinstance(outcome[0], error)
    assert said in str(outcome[0])
    assert error is not NotLeader or leader == outcome[0].leader


def test_a_change_waits_for_the_one_before():
    """While one change is not committed a second is told to come back, and the first is carried out."""
    world = begun(seed=4, size=5)
    first, second = followers(world)[:2]

    outcome = world.reconfigure(world.leader().name, removing(first.name))
    other = world.reconfigure(world.leader().name, removing(second.name))
    world.run(1)

    assert [b""] == outcome
    assert isinstance(other[0], Overloaded)
    assert 4 == len(voters(world.leader()))


def test_a_removal_that_could_not_be_committed_is_refused():
    """With one of three dead, the other follower is not removed: the leader alone would be one of two."""
    world = begun(seed=5)
    dead, alive = followers(world)
    world.kill(dead.name)
    world.run(1)

    refused = world.reconfigure(world.leader().name, removing(alive.name))
    taken = world.reconfigure(world.leader().name, removing(dead.name))
    world.run(1)

    assert "1 of the 2 servers that would vote answer, 2 are needed" in str(refused[0])
    assert [b""] == taken
    assert 2 == len(voters(alive))


def test_a_server_is_taken_in_without_a_vote_and_then_with_one():
    """A joining server gets the log, counts for nothing until it is promoted, and then makes a quorum."""
    world = begun(seed=6, joiners=1)
    world.write(b"before")
    joiner, leader = world.servers["s4"], world.leader()
    term = leader.engine.log.term
    assert 0 == joiner.engine.log.term

    change(world, adding("s4", voter=False))
    world.run(2)
    assert Standing.NONVOTER is joiner.engine.status(0.0).standing
    assert ["s1", "s2", "s3"] == voters(world.leader())
    assert b"before" in [command for _, command in joiner.commands]
    assert [False] == [p.voter for p in world.leader().engine.status(0.0).peers if p.peer.server_id == "id-s4"]

    change(world, adding("s4", voter=True))
    world.run(20)
    assert (leader, term) == (world.leader(), leader.engine.log.term)
    for lost in [server for server in followers(world) if server is not joiner][:1]:
        world.kill(lost.name)
    world.write(b"after")

    assert ["s1", "s2", "s3", "s4"] == voters(joiner)
    assert b"after" in world.acked


def test_a_server_without_a_vote_is_no_part_of_a_quorum():
    """Two voters of three dead leave no leader, whatever servers without a vote are there."""
    world = begun(seed=7, joiners=2)
    change(world, adding("s4", voter=False))
    change(world, adding("s5", voter=False))
    world.run(1)

    for name in [server.name for server in followers(world) if server.name in world.founders]:
        world.kill(name)
    world.run(5)

    assert world.leader() is None
    assert [0, 0] == [world.servers[name].recorder.counts[raft.STATE_CANDIDATE.name] for name in ("s4", "s5")]


@pytest.mark.parametrize("seed", range(4))
def test_a_removal_that_dies_with_its_leader_leaves_the_others_able_to_elect(seed):
    """The removed server hears of an uncommitted removal from nobody: it still votes, and may stand."""
    world = begun(seed)
    old = world.leader()
    removed, other = followers(world)
    world.cut_one_way(old.name, other.name)
    world.reconfigure(old.name, removing(removed.name))
    world.run(0.1)
    assert 3 == len(voters(removed))

    world.kill(old.name)
    world.run_until(lambda: world.leader() is not None and settled(world), within=5)
    world.write(b"after")

    assert b"after" in world.acked


@pytest.mark.parametrize("seed", range(3))
def test_a_server_that_missed_several_changes_still_elects(seed):
    """One that slept while two were taken in helps to elect one of them when the others die: it is no stranger."""
    world = begun(seed, joiners=2)
    asleep = followers(world)[0]
    world.kill(asleep.name)
    for name in ("s4", "s5"):
        take_in(world, name)
    for name in [name for name in world.founders if name != asleep.name]:
        world.kill(name)

    world.start(asleep.name)
    world.run_until(lambda: settled(world) and world.leader() is not asleep, within=10)

    assert world.leader().name in {"s4", "s5"}


@pytest.mark.parametrize("seed", range(4))
def test_what_is_left_of_a_group_is_recovered_by_an_operators_word(seed):
    """Of five, three are lost for good: the two that are left are told that they are the group, and keep every write.

    Then they take in another.
    """
    world = begun(seed, size=5, joiners=1, compaction=Compaction(threshold=30, trailing=3))
    world.write(b"write", times=50)
    group_of_before = [name for name in world.names if name != "s6"]
    for name in group_of_before:
        world.kill(name)
    left = random.Random(seed).sample(group_of_before, 2)
    group = Configuration(tuple(ConfiguredServer(f"id-{name}", "", name, "", voter=True) for name in sorted(left)))

    for name in left:
        world.start(name)
        world.servers[name].engine.recover(group)
    world.run_until(lambda: settled(world), within=5)
    world.write(b"after")

    assert [sorted(left)] * 2 == [voters(world.servers[name]) for name in left]
    assert {b"write-0", b"write-49", b"after"} <= set(world.acked)
    change(world, adding("s6", voter=True))
    world.run(2)
    assert [[*sorted(left), "s6"]] * 3 == [voters(world.servers[name]) for name in (*left, "s6")]
    world.check_converged([*left, "s6"])


@pytest.mark.parametrize("seed", range(3))
def test_a_new_leader_changes_nothing_before_it_committed_an_entry_of_its_term(seed):
    """It may not know of a change of its predecessor, and the two would share no server."""
    world = begun(seed)
    old = world.leader()
    world.kill(old.name)
    while world.leader() is None:
        world.run(0.001)
    outcome = []

    world.leader().engine.reconfigure(removing(old.name), outcome.append)
    change(world, removing(old.name))

    assert [Overloaded] == [type(answer) for answer in outcome]
    assert 2 == len(voters(world.leader()))


def test_another_server_at_the_address_of_one_does_not_speak_for_it():
    """What a server with another id has stored counts for nothing: the configured one is not heard any more."""
    world = begun(seed=8, size=5)
    change(world, removing(followers(world)[0].name))
    leader = world.leader()
    name = next(name for name in world.names if name != leader.name and name in voters(leader))
    known = leader.identity

    leader.identity = lambda node: hello_of("id-other", node, (node, node), "global") if node == name else known(node)
    world.run(3)

    assert leader is world.leader()
    (entry,) = (entry for entry in leader.engine.status(0.0).peers if entry.peer.raft_address == name)
    assert (f"id-{name}", True) == (entry.peer.server_id, entry.last_contact_seconds > 2)


def test_a_new_disk_at_the_address_of_a_voter_has_no_vote():
    """Also in a group that never changed: it forgot what it stored, and would elect a leader that lacks it."""
    world = RaftWorld(seed=3, ids={name: f"id-{name}" for name in ("s1", "s2", "s3")})
    candidate = world.servers["s1"]
    candidate.identity = lambda node: hello_of("id-new", node, (node, node), "global")
    world.clock.advance(5)
    candidate.engine.step()

    for node in ("s2", "s3"):
        candidate.engine.on_message(node, PreVoteReply(1, 0, granted=True))

    assert (RaftState.CANDIDATE, 0) == (candidate.engine.elections.state, candidate.engine.log.term)


def test_a_server_that_moved_is_dialled_where_it_is_now():
    """While it is told of its removal there is a link to its former address, which is not taken for it."""
    world = begun(seed=4)
    leader, gone = world.leader(), followers(world)[0].name
    world.kill(gone)
    change(world, removing(gone))
    assert gone in leader.engine.membership._parting

    outcome = []
    leader.engine.reconfigure(
        lambda known: known.with_server(Peer(f"id-{gone}", gone, "elsewhere", "elsewhere"), voter=False), outcome.append
    )

    assert [] == outcome
    assert "elsewhere" in leader.engine.membership.others
    assert gone not in leader.engine.membership.others
