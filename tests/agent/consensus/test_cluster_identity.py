"""The id of a cluster: given once, taken on by all, and what is of another cluster is refused."""

import logging
import shutil
import zlib

import pytest

from agent.config.schema import Advertise, AgentConfig
from agent.consensus.codec import CommandKind, TimeoutNow
from agent.consensus.engine.writes import Proposal
from agent.consensus.engine_parts import Compaction
from agent.consensus.identity import decode_identity, difference, encode_identity, gives_identity, new_cluster_id
from agent.consensus.replicator import Peer, RaftState
from agent.consensus.snapshot_store import Snapshot, SnapshotError, SnapshotStore, decode_snapshot, encode_snapshot
from agent.consensus.wal import FileLog
from agent.consensus.wal_format import (
    CLUSTER_AT,
    RECORD_MARKER,
    SEGMENT_HEADER_BYTES,
    Vote,
    read_segment_header,
    segment_header,
)
from agent.errors import ConfigError
from agent.gossip.bootstrap import CLUSTER_TAG
from agent.wiring.gossip import gossip_of
from telemetry.metrics.recorder import NullRecorder
from telemetry.shared.clock import ManualClock
from tests.agent.consensus.conftest import poll_until
from tests.agent.consensus.test_pysyncobj_engine import Alone
from tests.facts_in_text import Says
from tests.harness.ports import free_port
from tests.sim.crash_points import start
from tests.sim.raft_world import RaftWorld

OURS, THEIRS = "11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"


# What a leader gives.


def test_two_leaders_never_give_the_same_id():
    """Another server, another term and another moment make another id; a server that knows none is of any cluster."""
    ids = {new_cluster_id(server, term, at) for server in ("a", "b") for term in (1, 2) for at in (1.0, 1.5)}

    assert 8 == len(ids)
    assert {OURS} == {decode_identity(encode_identity(OURS))}
    assert difference(OURS, THEIRS)
    assert not difference(OURS, OURS)
    assert not difference("", OURS)
    assert not difference(OURS, "")


def ask_for_a_barrier(server):
    server.engine.submit(Proposal(CommandKind.NO_OP, b"", lambda _: None))


def led(world):
    world.run_until(lambda: world.leader() is not None and world.leader().engine.storage.applied_index > 1, within=5)
    return world.leader()


def with_id(world):
    """Let the leader of *world* pass its barrier, and return the id that all servers have then."""
    leader = led(world)
    ask_for_a_barrier(leader)
    world.run(1)
    ids = {server.log.cluster_id for server in world.servers.values()}
    assert 1 == len(ids)
    return ids.pop()


def test_the_first_barrier_gives_the_cluster_its_id():
    """All servers take it on, and no later leader gives another."""
    world = RaftWorld(seed=3)

    given = with_id(world)
    first = world.leader().name
    world.kill(first)
    world.run(3)
    ask_for_a_barrier(led(world))
    world.start(first)
    world.run(3)

    assert given
    assert {given} == {server.log.cluster_id for server in world.servers.values()}
    assert {given} == {server.engine.status(0.0).cluster_id for server in world.servers.values()}
    assert {given} == {server.identified for server in world.servers.values()}
    assert 1 == sum(gives_identity([entry]) for entry in world.servers[first].log.entries)


def test_an_id_that_was_not_committed_is_nobodys():
    """A leader that is cut off gives one to itself; the next leader gives another, and that is what all have."""
    world = RaftWorld(seed=3)
    cut_off = led(world)
    world.isolate(cut_off.name)
    ask_for_a_barrier(cut_off)
    world.run(0.2)
    assert gives_identity(cut_off.log.entries)
    assert "" == cut_off.log.cluster_id
    world.run_until(lambda: world.leader() is not cut_off, within=5)
    ask_for_a_barrier(led(world))
    world.run(1)
    world.mend()
    world.run(3)

    (given,) = {server.log.cluster_id for server in world.servers.values()}
    assert [given] == [decode_identity(c) for c, _, _ in cut_off.log.entries if c[0] == CommandKind.IDENTITY]


def test_a_leader_gives_none_while_its_log_may_hold_one():
    """What an earlier leader appended may be committed yet: a second id would be refused at the next start."""
    alone = Alone()
    alone.append(1, 1, 0, [1])
    alone.log.append(encode_identity(THEIRS), 3, 1)
    alone.lead()

    ask_for_a_barrier(alone.server)
    alone.engine.step()

    given = [decode_identity(command) for command, _, _ in alone.log.entries if command[0] == CommandKind.IDENTITY]
    assert RaftState.LEADER is alone.engine.elections.state
    assert [THEIRS] == given


def test_a_server_that_installs_a_snapshot_takes_its_id():
    """It may never see the entry that gave it; the snapshots that it writes itself say it too."""
    world = RaftWorld(seed=5, compaction=Compaction(threshold=10, trailing=1))
    leader = led(world)
    behind = next(name for name in world.names if name != leader.name)
    world.kill(behind)
    ask_for_a_barrier(leader)
    for number in range(30):
        world.propose(leader.name, b"%d" % number)
        world.run(0.1)
    world.start(behind)
    world.run(3)

    server = world.servers[behind]
    assert server.log.cluster_id == leader.log.cluster_id != ""
    assert not gives_identity(server.log.entries)
    assert leader.log.cluster_id == server.snapshots.load().cluster_id


def test_an_id_that_is_none_is_ignored(caplog):
    """A damaged command of this kind changes nothing, and is no crash loop."""
    alone = Alone()

    alone.engine.storage._apply(2, bytes([CommandKind.IDENTITY]) + b"short")

    assert "" == alone.log.cluster_id
    assert "ignored a cluster ID index=2" in caplog.text


# On disk.


def opened(folder, segment_bytes=10_000):
    return FileLog(folder, ManualClock(), segment_bytes)


def log_of(folder, cluster_id, *, known=True, count=4):
    """Write a log as the first leader of *cluster_id* would, and return its folder; the id is applied if *known*."""
    log = opened(folder)
    log.set_term_and_vote(3, "id-1")
    log.append(b"\x00first", 2, 1)
    log.append(encode_identity(cluster_id), 3, 1)
    log.sync()
    if known:
        log.identify(cluster_id)
    for index in range(4, 4 + count):
        log.append(b"\x00%d" % index, index, 1)
    log.close()
    return folder


def segments(folder):
    return sorted(folder.glob("log-*.wal"))


def test_the_id_survives_with_the_log(tmp_path):
    """The vote file has it, a later vote keeps it, and each segment from then on; what was before has none."""
    log_of(tmp_path, OURS)
    log = opened(tmp_path)
    log.set_term_and_vote(4, "id-2")
    log.close()

    again = opened(tmp_path)
    again.close()

    assert (OURS, 4, "id-2", 7) == (again.cluster_id, again.term, again.voted_for, again.entries[-1][1])
    heads = [read_segment_header(path.read_bytes()) for path in segments(tmp_path)]
    assert [(1, "", SEGMENT_HEADER_BYTES), (2, OURS, SEGMENT_HEADER_BYTES)] == [
        (head.sequence, head.cluster_id, head.size_bytes) for head in heads
    ]


def test_each_byte_of_a_header_counts():
    """The id's too. A vote file with only a term and a name is read."""
    header = segment_header(7, OURS)

    for at in range(SEGMENT_HEADER_BYTES):
        assert read_segment_header(header[:at] + bytes([header[at] ^ 1]) + header[at + 1 :] + bytes(40)) is None
        assert read_segment_header(header[:at]) is None
    assert Vote(1, None) == Vote.decode(b"ORAFTVOT" + zlib.crc32(b"\x92\x01\xc0").to_bytes(4) + b"\x92\x01\xc0")
    assert Vote(1, "a", OURS) == Vote.decode(Vote(1, "a", OURS).encode())


@pytest.mark.parametrize("which", ["newest segment", "first segment", "vote", "vote without an id", "last entry"])
def test_files_of_another_cluster_stop_the_start(tmp_path, which):
    """A header, a vote and the entry that gave the id say whose they are; one sentence names both places and the remedy."""
    ours, theirs = log_of(tmp_path / "ours", OURS, known=which != "last entry"), log_of(tmp_path / "theirs", THEIRS)
    said = f"by {ours / 'vote'}: offset 0"
    match which:
        case "newest segment":
            shutil.copy(segments(theirs)[1], segments(ours)[1])
            place = f"{segments(ours)[1]}: offset {CLUSTER_AT}: the Raft log is of cluster {THEIRS} here"
        case "first segment":
            at = segments(theirs)[0].read_bytes().rindex(RECORD_MARKER)
            shutil.copy(segments(theirs)[0], segments(ours)[0])
            place = f"{segments(ours)[0]}: offset {at}: the Raft log is of cluster {THEIRS} here, and of {OURS}"
        case "last entry":
            log = opened(ours)
            log.append(encode_identity(THEIRS), log.entries[-1][1] + 1, 1)
            log.close()
            place, said = f"{segments(ours)[0]}: offset ", ""
        case _:
            cluster_id = THEIRS if which == "vote" else ""
            (ours / "vote").write_bytes(Vote(9, "id-1", cluster_id).encode())
            place, said = "", f"and of {cluster_id or 'a cluster without an id'} {said}"
    before = [path.read_bytes() for path in segments(ours)]

    with pytest.raises(ConfigError) as caught:
        opened(ours)

    text = str(caught.value)
    assert text.startswith(place)
    assert said in text
    assert "was copied from another cluster; restore this server: move its folder" in text
    assert before == [path.read_bytes() for path in segments(ours)]


@pytest.mark.parametrize("how", ["truncated", "reset"])
def test_an_id_that_was_dropped_from_the_log_counts_for_nothing(tmp_path, how):
    """An uncommitted one is replaced by another leader's, or covered by its snapshot."""
    folder = log_of(tmp_path, THEIRS, known=False)
    log = opened(folder)
    older = {path: path.read_bytes() for path in segments(folder)}
    if how == "truncated":
        log.truncate_from(3)
        log.append(b"\x00other", 3, 2)
        log.append(encode_identity(OURS), 4, 2)
    else:
        log.reset(9, 2)
    log.identify(OURS)
    log.close()
    for path, content in older.items():
        if not path.exists():  # as after a crash before they were deleted
            path.write_bytes(content)

    again = opened(folder)
    again.close()

    assert OURS == again.cluster_id


# Snapshots.


@pytest.mark.parametrize("configuration", [b"", b"servers"])
def test_a_snapshot_has_the_id(configuration):
    """With and without a changed configuration; version 3 has it, and older ones are read."""
    snapshot = Snapshot(42, 7, b"state", configuration, OURS)

    assert snapshot == decode_snapshot(encode_snapshot(snapshot))
    assert b"\x00\x00\x00\x03" == encode_snapshot(snapshot)[8:12]
    plain = Snapshot(42, 7, b"state", configuration)
    assert plain == decode_snapshot(encode_snapshot(plain))


def test_a_start_takes_the_id_of_the_log_or_of_the_snapshot(tmp_path):
    """It says it to others before the first of them is dialled; from then on another is not taken any more."""
    _, log, _, links = start(log_of(tmp_path / "log alone", OURS))
    log.close()
    assert OURS == links.identified
    (tmp_path / "snapshot").write_bytes(encode_snapshot(Snapshot(42, 7, b"state", b"", OURS)))
    engine, log, _, links = start(tmp_path)
    assert OURS == log.cluster_id == links.identified
    engine.storage._apply(43, encode_identity(THEIRS))
    log.set_term_and_vote(7, None)
    log.close()

    _, log, _, links = start(tmp_path)
    log.close()
    assert OURS == log.cluster_id == links.identified

    (tmp_path / "snapshot").write_bytes(encode_snapshot(Snapshot(42, 7, b"state", b"", THEIRS)))
    with pytest.raises(ConfigError, match=f"snapshot: offset 0: .* of cluster {THEIRS}"):
        start(tmp_path)


def test_a_snapshot_of_another_cluster_is_not_installed(tmp_path):
    """What is there stays, whoever sends it; one without an id is of the time before."""
    store = SnapshotStore(tmp_path / "snapshot")
    store.cluster_id = OURS
    store.receive(encode_snapshot(Snapshot(5, 1, b"ours", b"", OURS)), first=True, last=True)

    with pytest.raises(SnapshotError, match=f"of cluster {THEIRS}"):
        store.receive(encode_snapshot(Snapshot(42, 7, b"theirs", b"", THEIRS)), first=True, last=True)

    assert b"ours" == store.load().state
    assert 6 == store.receive(encode_snapshot(Snapshot(6, 1, b"old")), first=True, last=True).index


# Between servers.


@pytest.mark.parametrize("known", [True, False])
def test_a_server_says_its_cluster_from_the_first_word_on(tmp_path, known):
    """Its log says it before Raft has begun; said a moment later, a leader of another cluster had taken it in."""
    log_of(tmp_path / "raft", OURS, known=known)
    config = AgentConfig(name="s1", advertise=Advertise(serf="127.0.0.1:4648", rpc="127.0.0.1:4647"))
    peer = Peer("id-1", "s1", "127.0.0.1:4649", "127.0.0.1:4647")

    gossip = gossip_of(config, peer, "1", tmp_path, ManualClock(), NullRecorder(), print)

    assert (OURS if known else None) == gossip._settings.tags.get(CLUSTER_TAG)


def test_servers_of_two_clusters_do_not_speak(linked, caplog):
    """Both refuse, both logs say why and what to do, each once however often they dial, and nothing gets through."""
    caplog.set_level(logging.INFO)
    a_port, b_port = free_port(), free_port()
    a, a_ear = linked("a", a_port, [b_port])
    b, b_ear = linked("b", b_port, [a_port])
    a.identify(OURS)
    b.identify(THEIRS)

    assert poll_until(lambda: a.counters["connections_refused"] > 3 or "refused" in caplog.text, a, b)
    poll_until(lambda: False, a, b, rounds=100)

    assert ([], []) == (a_ear.connected, b_ear.connected)
    for name, its, other in (("b", THEIRS, OURS), ("a", OURS, THEIRS)):
        assert Says(f"{name} belongs to cluster {its}", other, "retry_join") == caplog.text
    assert len(caplog.records) <= 4


def test_a_server_parts_from_another_cluster_when_it_learns_its_own(linked):
    """A new one is spoken to by both; once it is of one, the other is heard no more."""
    a_port, b_port = free_port(), free_port()
    new, heard = linked("new", a_port, [b_port])
    other, other_ear = linked("other", b_port, [a_port])
    node_new, node_other = f"127.0.0.1:{a_port}", f"127.0.0.1:{b_port}"
    other.identify(THEIRS)
    assert poll_until(lambda: new.connected(node_other) and other.connected(node_new), new, other)
    other.send(node_new, TimeoutNow(1))
    assert poll_until(lambda: heard.messages, new, other)

    new.identify(OURS)
    assert not new.connected(node_other)
    poll_until(lambda: not other.connected(node_new), new, other)
    other.send(node_new, TimeoutNow(2))
    poll_until(lambda: False, new, other, rounds=50)

    assert [(node_other, TimeoutNow(1))] == heard.messages
    assert [node_new] == other_ear.connected
