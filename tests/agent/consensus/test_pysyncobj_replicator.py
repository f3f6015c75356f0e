"""The replicator as the rest of a server sees it: promises, errors and series."""

import asyncio
import errno

import pytest

from agent.consensus import pysyncobj_replicator, raft_thread
from agent.consensus.engine_parts import Compaction, Context, Timing
from agent.consensus.pysyncobj_replicator import RaftSettings
from agent.consensus.replicator import Peer, RaftState
from agent.consensus.snapshot_store import Snapshot, encode_snapshot
from agent.consensus.wal import FileLog
from agent.errors import ConfigError, NotLeader, Overloaded, RequestRefused, UnknownOutcome
from telemetry.catalogue import raft
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock, SystemClock
from telemetry.shared.scraped import read_exposition
from tests.agent.consensus.conftest import STEADY, leads, three, until

pytestmark = pytest.mark.timeout(60)


async def test_a_single_server_leads_writes_and_starts_again(made, tmp_path):
    """One server leads within 0.1 s, answers with the state machine's result, and keeps it over a restart."""
    replicator, _, _ = made(data_dir=tmp_path)
    await until(leads(replicator), within=1)
    results = [await replicator.propose(command, 2) for command in (b"a", b"b")]
    await replicator.barrier(2)
    replicator.stop()
    again, machine, _ = made(data_dir=tmp_path)
    await until(leads(again), within=1)
    await again.barrier(2)
    commands = machine.commands

    assert [b"1", b"2"] == results
    assert [b"a", b"b"] == commands


async def test_three_servers_say_what_they_are(made):
    """Followers refuse writes naming the leader's RPC address; everyone agrees on the leader and its series flow."""
    (leader, _, led), (follower, _, followed), _ = await three(made)
    for number in range(20):
        await leader.propose(b"write-%d" % number, 2)
    with pytest.raises(NotLeader) as refused:
        await follower.propose(b"never", 2)
    await asyncio.sleep(1.5)
    leader.collect()
    follower.collect()
    leader, follower, refused = leader.status(), follower.status(), refused.value

    assert leader.leader.rpc_address == refused.leader
    assert leader.leader == follower.leader
    assert leader.term == follower.term
    assert (0.0, True) == (leader.last_contact_seconds, leader.has_quorum)
    assert 0 <= follower.last_contact_seconds < STEADY.lease_seconds
    assert all(peer.connected and peer.match_index == leader.last_index for peer in leader.peers)
    assert 20 == led.counts[raft.APPLY.name]
    for metric in (
        raft.STATE_LEADER,
        raft.STATE_CANDIDATE,
        raft.COMMIT_TIME,
        raft.LEADER_DISPATCH_LOG,
        raft.LEADER_LAST_CONTACT,
        raft.REPLICATION_HEARTBEAT,
        raft.REPLICATION_APPEND_ENTRIES_RPC,
        raft.REPLICATION_APPEND_ENTRIES_LOGS,
        raft.FSM_APPLY,
        raft.FSM_ENQUEUE,
        raft.CANDIDATE_ELECT_SELF,
        raft.THREAD_MAIN_SATURATION,
    ):
        assert led.counts[metric.name] > 0, metric.name
    for metric in (raft.RPC_PROCESS_HEARTBEAT, raft.RPC_APPEND_ENTRIES, raft.RPC_APPEND_ENTRIES_STORE_LOGS):
        assert followed.counts[metric.name] > 0, metric.name
    assert raft.LEADER_LAST_CONTACT.name not in followed.counts
    assert led.gauges[raft.APPLIED_INDEX.name] == led.gauges[raft.LAST_INDEX.name] > 20
    assert 3 == led.gauges[raft.PEERS.name]
    assert raft.LEADER_OLDEST_LOG_AGE.name in led.gauges


async def test_reads_are_confirmed_by_rounds_that_they_share(made):
    """200 at once take a few rounds and write nothing; a follower refuses them, and names the leader; then it may lead."""
    (leader, _, _), *others = await three(made)
    follower = others[0][0]
    await leader.barrier(2)
    before = leader.status().last_index
    await asyncio.gather(*(leader.confirm_read(2) for _ in range(200)))
    with pytest.raises(NotLeader) as refused:
        await follower.confirm_read(2)

    assert before == leader.status().last_index
    assert 200 == leader.counters()["reads"]
    assert 1 <= leader.counters()["read_rounds"] < 100
    assert leader.status().leader.rpc_address == refused.value.leader
    assert await leader.transfer_leadership()
    await until(lambda: any(leads(replicator)() for replicator, _, _ in others))


async def test_without_a_quorum_reads_are_refused_and_writes_have_an_unknown_outcome(made):
    """A leader that lost both followers says so by the caller's time, at the latest when its lease is gone."""
    (leader, machine, _), (second, _, _), (third, _, _) = await three(made)
    await leader.barrier(2)
    second.stop()
    third.stop()
    with pytest.raises(NotLeader):
        await leader.confirm_read(0.1)
    ended = await asyncio.gather(
        leader.propose(b"lost", 5), leader.confirm_read(2 * STEADY.lease_seconds), return_exceptions=True
    )
    await until(lambda: leader.status().state is not RaftState.LEADER, within=2 * STEADY.lease_seconds)
    ended = [type(error) for error in ended]

    assert [UnknownOutcome, NotLeader] == ended
    assert b"lost" not in machine.commands
    assert "leader lease timeout" in [heard[3] for heard in machine.heard if isinstance(heard, tuple)]


async def test_a_command_that_is_refused_or_fails_harms_nobody(made, monkeypatch):
    """One above the limit and one too many are refused; an apply that raises is answered and counted."""
    replicator, _, _ = made()
    await until(leads(replicator))
    assert [b"", b"1"] == [await replicator.propose(command, 2) for command in (b"poison", b"next")]
    assert 1 == replicator.counters()["apply_failures"]
    with pytest.raises(RequestRefused):
        await replicator.propose(b"x" * (512 * 1024), 2)
    await replicator.propose(b"x" * (512 * 1024 - 1), 5)
    monkeypatch.setattr(pysyncobj_replicator, "QUEUE_MAX", 0)
    with pytest.raises(Overloaded):
        await replicator.propose(b"one too many", 2)


async def test_only_those_who_write_together_are_gathered(made, tmp_path, monkeypatch):
    """
    Who writes alone never waits for others; of 40 rounds of eight writers some wait, and share entries' way to the disk.
    """
    waits = []

    replicator, machine, _ = made(data_dir=tmp_path)
    monkeypatch.setattr(raft_thread, "GATHER_SECONDS", 60)
    monkeypatch.setattr(replicator._raft.stopping, "wait", waits.append)
    await until(leads(replicator))
    for _ in range(40):
        await replicator.propose(b"alone", 5)
    alone = len(waits)
    for _ in range(40):
        await asyncio.gather(*(replicator.propose(b"together", 5) for _ in range(8)))
    together, written = len(waits) - alone, len(machine.commands)

    assert 0 == alone
    assert together > 0
    assert max(waits) <= raft_thread.GATHER_SECONDS_MAX
    assert 360 == written


class Busy:
    """In an engine's place: each step takes *seconds*, of which *applying* go to the state machine."""

    def __init__(self, clock, recorder, seconds, applying):
        self.context, self.storage = Context(None, Timing(), Compaction(), clock, None, recorder, None), self
        self.clock, self.seconds, self.applying, self.fsm_seconds = clock, seconds, applying, 0.0

    def step(self):
        self.clock.advance(self.seconds)
        self.fsm_seconds += self.applying

    def status(self, lateness):
        return None

    def next_deadline(self):
        return self.clock.monotonic()


@pytest.mark.parametrize(
    ("seconds", "applying", "main", "fsm"), [(0.125, 0.03125, 0.5, 0.125), (0.375, 0.0, 0.75, 0.0)]
)
def test_saturation_is_the_share_of_a_second(seconds, applying, main, fsm):
    """Of the time between two reports, that in which the Raft thread worked, and that in which it applied."""
    clock, registry = ManualClock(100.0), Registry(ManualClock())
    thread = raft_thread.RaftThread(Busy(clock, registry, seconds, applying))

    while clock.monotonic() < 101.0:
        clock.advance(0.125)
        thread.turn()

    scrape = read_exposition(registry.exposition().decode())
    said = [scrape.value(f"{metric.name}_sum") for metric in (raft.THREAD_MAIN_SATURATION, raft.THREAD_FSM_SATURATION)]
    assert [main, fsm] == pytest.approx(said)


async def test_a_snapshot_is_written_and_loaded(made, tmp_path):
    """A snapshot asked for covers what was applied, cuts the log, and is where the next start begins."""
    replicator, _, recorder = made(data_dir=tmp_path, compaction=Compaction(threshold=1_000_000, trailing=1))
    await until(leads(replicator))
    for number in range(50):
        await replicator.propose(b"write-%d" % number, 2)
    index = await replicator.snapshot()
    await until(lambda: recorder.counts[raft.SNAPSHOT_TAKE_SNAPSHOT.name])
    replicator.stop()
    again, machine, restored = made(data_dir=tmp_path)
    status, commands, counts = again.status(), list(machine.commands), recorder.counts

    assert 51 <= index
    measured = (raft.FSM_SNAPSHOT, raft.SNAPSHOT_PERSIST, raft.SNAPSHOT_TAKE_SNAPSHOT, raft.FSM_RESTORE)
    assert [1, 1, 1, 0] == [counts[metric.name] for metric in measured]
    assert [0, 0, 0, 1] == [restored.counts[metric.name] for metric in measured]
    assert 0 <= restored.gauges[raft.FSM_LAST_RESTORE_DURATION.name]
    assert index == status.snapshot_index
    assert [b"write-%d" % number for number in range(50)] == commands[:50]


async def test_a_failed_disk_stops_the_server_and_nothing_is_answered(made, tmp_path, monkeypatch):
    """When a write to the log fails the Raft thread ends, the write has no result, and the server leads no more."""
    replicator, _, _ = made(data_dir=tmp_path)
    failures = []
    replicator._on_failure = failures.append
    await until(leads(replicator))

    def broken(_descriptor):
        raise OSError(5, "Input/output error")

    monkeypatch.setattr("agent.consensus.wal.os.fdatasync", broken)
    with pytest.raises(UnknownOutcome):
        await replicator.propose(b"a", 2)
    with pytest.raises(NotLeader):
        await replicator.propose(b"b", 2)
    await until(lambda: failures)
    status = replicator.status()

    assert RaftState.FOLLOWER is status.state
    assert "Input/output error" in failures[0]


def test_a_start_that_has_to_write_on_a_full_disk_is_refused(made, tmp_path, monkeypatch):
    """The log has to begin anew behind a newer snapshot: one sentence says what is wrong, and nothing was changed."""
    folder = tmp_path / "raft"
    log = FileLog(folder, SystemClock())
    log.set_term_and_vote(1, None)
    log.close()
    (folder / "snapshot").write_bytes(encode_snapshot(Snapshot(9, 1, b"a")))
    before = {path.name: path.read_bytes() for path in folder.iterdir()}

    def full(_descriptor, _data):
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patched:
        patched.setattr("agent.consensus.durable_files.os.write", full)
        with pytest.raises(ConfigError, match=f"{tmp_path}: the Raft log cannot be opened or written: .*No space left"):
            made(data_dir=tmp_path)
    left = {path.name: path.read_bytes() for path in folder.iterdir()}
    again, _, _ = made(data_dir=tmp_path)

    assert before == left
    assert 9 <= again.status().last_index


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"raft_multiplier": 0}, "raft_multiplier"),
        ({"peers": ("nonsense",)}, "host:port"),
        ({"peers": ("127.0.0.1:1", "127.0.0.1:1")}, "twice"),
        ({"peers": ("127.0.0.1:4649",)}, "this server itself"),
    ],
)
def test_settings_that_cannot_work_are_refused(changed, message):
    """The message names the value."""
    settings = {"me": Peer("id", "a", "127.0.0.1:4649", ""), "bind_address": "127.0.0.1:4649", **changed}

    with pytest.raises(ConfigError, match=message):
        RaftSettings(**settings)
