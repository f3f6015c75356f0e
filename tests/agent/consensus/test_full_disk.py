"""A disk without room: what was promised stays, nothing else is, and all goes on once there is room."""

import errno
import os

import pytest

from agent.consensus.codec import AppendEntries, CommandKind, RequestVote
from agent.consensus.raft_log import lacks_room
from agent.consensus.replicator import RaftState
from agent.consensus.wal import FileLog
from agent.errors import NotLeader, UnknownOutcome
from agent.model.command import Noop, encode
from telemetry.shared.clock import ManualClock
from tests.sim.register_world import RegisterWorld, simulated
from tests.sim.sim_disk import Disk, DiskPath, on_disks


@pytest.fixture
def disk():
    """A disk in memory that the log writes to."""
    with on_disks():
        yield Disk("full")


@pytest.fixture
def group():
    """Return a function that makes a group with such disks, which has a leader."""
    worlds = []

    def make(size):
        worlds.append(simulated(lambda: RegisterWorld(7, size)))
        world = worlds[-1].__enter__()
        world.run_until(lambda: world.leader() is not None, 5)
        first = ask(world, "first")
        world.run_until(lambda: first, 1)
        return world

    yield make
    for world in worlds:
        world.__exit__(None, None, None)


def ask(world, name):
    """Write something at the leader; return the list that its outcome goes to."""
    outcome = []

    world.ask(world.leader().name, CommandKind.REGULAR, encode(Noop(request_id=name, at=0)), outcome.append)
    return outcome


def requests(server):
    """Return which requests a server has in its log, applied or not."""
    return [command for command, _, _ in server.log.entries if command[0] == CommandKind.REGULAR]


def opened(disk):
    return FileLog(DiskPath(disk), ManualClock(), segment_bytes=400)


def filled(disk, count=3):
    log = opened(disk)
    log.set_term_and_vote(1, "a")
    for index in range(2, 2 + count):
        log.append(b"\0%d" % index, index, 1)
    log.sync()
    return log


@pytest.mark.parametrize("room", range(0, 120, 7))
def test_a_log_goes_on_where_it_was_when_there_is_room(disk, room):
    """However much of a write fitted, nothing of it counts; with room all of it is there, once."""
    log = filled(disk)
    disk.fill(room)
    for index in (5, 6, 7):
        log.append(b"\0later %d" % index, index, 1)

    with pytest.raises(OSError, match="No space") as refused:
        log.sync()
    durable = log.durable_index
    with pytest.raises(OSError, match="No space"):
        log.resume()
    disk.limit_bytes = None
    log.resume()
    again = opened(Disk("left", disk.survivors(names=False, data=False)))

    assert lacks_room(refused.value)
    assert (4, 7) == (durable, log.durable_index)
    assert log.entries == again.entries
    assert [name for name in disk.files if name.endswith(".tmp")] == []


def test_what_is_withdrawn_is_on_no_disk(disk):
    """Entries that were refused are not there at the next start, though the whole of them had been written."""
    log = filled(disk)
    log.append(b"\0refused", 5, 1)
    log._flush()

    log.withdraw_from(5)

    assert 4 == log.entries[-1][1]
    assert log.entries == opened(Disk("left", disk.survivors(names=True, data=True))).entries
    log.append(b"\0another", 5, 1)
    log.sync()
    assert log.entries == opened(Disk("left", disk.survivors(names=False, data=False))).entries


def test_without_room_for_the_next_segment_the_last_one_grows(disk):
    """What was made durable is not refused because there is no room for a new file."""
    log = filled(disk)
    room = 400 - len(disk.files[min(name for name in disk.files if name.endswith(".wal"))].data)
    log.append(b"\0" + b"x" * room, 5, 1)
    disk.fill(room + 38)

    log.sync()
    grown = len([name for name in disk.files if name.endswith(".wal")])
    disk.limit_bytes = None
    log.append(b"\0more", 6, 1)
    log.sync()

    assert (1, 2) == (grown, len([name for name in disk.files if name.endswith(".wal")]))
    assert log.entries == opened(Disk("left", disk.survivors(names=False, data=False))).entries


@pytest.mark.parametrize("room", [0, 10, 30, 60])
def test_a_log_begins_anew_wholly_or_not_at_all(disk, room):
    """Where there is no room to write down that a snapshot takes the place of the log, the log stays."""
    log = filled(disk)
    before = list(log.entries)
    disk.fill(room)

    with pytest.raises(OSError, match="No space"):
        log.reset(9, 3)
    kept = list(log.entries)
    disk.limit_bytes = None
    log.append(b"\0after", 5, 1)
    log.sync()

    assert before == kept
    assert [*before, (b"\0after", 5, 1)] == opened(Disk("left", disk.survivors(names=False, data=False))).entries


def test_compaction_leaves_what_the_log_begins_with(disk):
    """
    A snapshot may cover what a full disk did not take: the segments before that stay until something newer is durable.
    """
    log = filled(disk)
    log.append(b"\0" + b"x" * 300, 5, 1)
    log.sync()
    segments = len([name for name in disk.files if name.endswith(".wal")])
    disk.fill(0)
    for index in (6, 7, 8):
        log.append(b"\0later", index, 1)
    with pytest.raises(OSError, match="No space"):
        log.sync()

    log.compact_to(7)
    left = opened(Disk("left", disk.survivors(names=True, data=True)))
    disk.limit_bytes = None
    log.resume()
    log.compact_to(7)
    after = opened(Disk("left", disk.survivors(names=True, data=True)))

    assert (2, 5) == (segments, left.entries[-1][1])
    assert log.entries == after.entries[-2:]


def test_a_damaged_end_is_not_written_behind(disk):
    """
    When there is room again, what was synced is read back first: another size or a damaged record is no mere lack of room.
    """
    log = filled(disk)
    disk.fill(0)
    log.append(b"\0later", 5, 1)
    with pytest.raises(OSError, match="No space"):
        log.sync()
    disk.limit_bytes = None
    segment = max(name for name in disk.files if name.endswith(".wal"))
    disk.files[segment].data[log._segments[-1].size_bytes - 1] ^= 0xFF

    with pytest.raises(OSError, match="bytes were synced") as refused:
        log.resume()

    assert errno.EIO == refused.value.errno


def test_a_server_alone_refuses_what_it_cannot_write(group):
    """The write was surely not carried out, and is not later either; the server says why, and leads again with room."""
    world = group(1)
    server = world.servers["s1"]
    before = requests(server)
    server.disk.fill(20)

    refused = ask(world, "refused")
    world.run(3)
    without = (server.engine.elections.state, server.engine.status(0.0).disk_trouble, requests(server))
    server.disk.limit_bytes = None
    world.run_until(lambda: world.leader() is not None, 3)
    taken = ask(world, "taken")
    world.run(1)

    assert [NotLeader] == [type(outcome) for outcome in refused]
    assert (RaftState.FOLLOWER, f"the disk of s1/ is full ({os.strerror(errno.ENOSPC)})", before) == without
    assert [bytes] == [type(outcome) for outcome in taken]
    assert "" == server.engine.status(0.0).disk_trouble
    assert b"refused" not in b"".join(requests(server))


def test_a_leader_without_room_is_followed_by_another(group):
    """
    It says that the outcome of the write is not known, knows its successor, and has everything once there is room.
    """
    world = group(3)
    former = world.leader()
    former.disk.fill(0)

    unknown = ask(world, "unknown")
    world.run_until(lambda: world.leader() not in {None, former}, 5)
    successor = world.leader()
    taken = [ask(world, f"later {number}") for number in range(5)]
    world.run(2)
    without = (
        former.engine.elections.state,
        former.engine.status(0.0).leader.name,
        former.engine.log.term,
        former.log.durable_index,
    )
    former.disk.limit_bytes = None
    world.run(3)

    assert [UnknownOutcome] == [type(outcome) for outcome in unknown]
    assert f"leadership lost while committing log, as the disk of {former.name}/ is full (" in str(unknown[0])
    assert [bytes] * 5 == [type(outcome[0]) for outcome in taken]
    assert (RaftState.FOLLOWER, successor.name) == without[:2]
    assert without[2] < successor.engine.log.term, "a term that is not on the disk was entered"
    assert without[3] < successor.engine.storage.commit_index
    assert requests(successor) == requests(former)
    world.check_same_state()


def test_a_follower_without_room_promises_nothing(group):
    """It neither acknowledges nor votes, and costs the others nothing; with room it catches up."""
    world = group(3)
    leader = world.leader()
    full, other = (server for server in world.servers.values() if server is not leader)
    full.disk.fill(0)
    taken = ask(world, "taken")
    world.run(2)
    assert full.engine.status(0.0).disk_trouble
    sent = []
    full.send = lambda node, message: sent.append(message)

    full.engine.on_message(leader.name, AppendEntries(leader.engine.log.term, 1, 1, 0, [], world.clock.monotonic(), 0))
    full.engine.on_message(other.name, RequestVote(leader.engine.log.term + 1, 99, 99, f"id-{other.name}"))
    full.engine.step()
    del full.send
    full.disk.limit_bytes = None
    world.run(3)

    assert [] == sent
    assert [bytes] == [type(outcome) for outcome in taken]
    assert leader is world.leader(), "a follower that has room again deposed the leader"
    assert requests(leader) == requests(full)
