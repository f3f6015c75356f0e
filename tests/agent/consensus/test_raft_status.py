"""What a server's Raft says of its log, its snapshots and its life, held against independent counts."""

import os
import threading
import time

import pytest

from agent.consensus.engine_parts import Compaction, RecentWorst
from agent.consensus.raft_log import RaftLog
from agent.consensus.wal import FileLog
from telemetry.shared.clock import ManualClock, SystemClock
from tests.agent.consensus.conftest import leads, three, until
from tests.sim.raft_world import RaftWorld

pytestmark = pytest.mark.timeout(30)

WRITES = 37


async def alone(made, folder):
    """Return a replicator that leads, alone, and keeps its log in *folder*, and its state machine."""
    replicator, machine, _ = made(data_dir=folder)
    await until(leads(replicator))
    return replicator, machine


async def test_indexes_and_entries_are_those_of_the_writes(made, tmp_path):
    """Each write moves all three indexes by one and is an entry no snapshot covers, until one does."""
    replicator, machine = await alone(made, tmp_path)
    await replicator.barrier(5)
    before = replicator.status()
    for number in range(WRITES):
        await replicator.propose(b"write-%d" % number, 5)
    after = replicator.status()
    on_disk = sum(path.stat().st_size for path in (tmp_path / "raft").glob("log-*.wal"))
    await replicator.snapshot()
    await replicator.propose(b"one more", 5)
    covered, carried_out = replicator.status(), len(machine.commands)

    assert WRITES + 1 == carried_out
    assert {WRITES} == {
        getattr(after, name) - getattr(before, name)
        for name in ("last_index", "commit_index", "applied_index", "log_entries")
    }
    # What the API tells of the log, and so an exporter beside it.
    assert after.last_index == after.log_entries
    assert 1 == covered.log_entries
    assert on_disk == after.log_bytes


def test_a_snapshot_ages_from_its_writing():
    """Without one the age is that of the server, and afterwards the time since it was written."""
    world = RaftWorld(seed=1)
    began = world.clock.monotonic()
    world.run(10.0)
    engine = world.leader().engine
    without = (world.clock.monotonic() - began, engine.status(0.0).snapshot_age_seconds)

    engine.storage.force_snapshot()
    # Written at its next step, found written at the one after.
    world.run_until(lambda: engine.context.totals["snapshots_written"] > 0, within=1)
    world.run(7.0)

    assert without[0] == pytest.approx(without[1])
    assert 7.0 == pytest.approx(engine.status(0.0).snapshot_age_seconds, abs=0.02)


async def test_a_snapshot_keeps_its_age_over_a_restart(made, tmp_path):
    """After a restart the age is that of the file; one whose time lies ahead is taken for new."""
    began, ages = time.time(), []

    replicator, _ = await alone(made, tmp_path)
    await replicator.propose(b"a", 5)
    await replicator.snapshot()
    for written in (began - 5_000, began + 5_000):
        replicator.stop()
        os.utime(tmp_path / "raft" / "snapshot", (written, written))
        replicator, _ = await alone(made, tmp_path)
        ages.append(replicator.status().snapshot_age_seconds)

    # A second for the system, which may slew one of the two clocks meanwhile.
    took = time.time() - began
    assert 4_999 <= ages[0] <= 5_001 + took
    assert 0 <= ages[1] <= 1 + took


def test_a_received_snapshot_makes_its_server_fresh():
    """A server that is brought up to date by a snapshot has one as old as its arrival."""
    world = RaftWorld(seed=3, compaction=Compaction(threshold=20, trailing=5))
    world.run_until(lambda: world.leader() is not None, within=5)
    late = next(name for name in world.names if name != world.leader().name)
    world.isolate(late)
    for number in range(60):
        world.propose(world.leader().name, b"%d" % number)
        world.run(0.05)
    world.run(20.0)
    engine = world.servers[late].engine
    behind = engine.status(0.0).snapshot_age_seconds
    world.mend()
    world.run_until(lambda: engine.context.totals["snapshots_installed"] > 0, within=5)
    world.run(1.0)

    assert behind >= 20.0
    assert 1.0 <= engine.status(0.0).snapshot_age_seconds <= 1.1
    assert engine.status(0.0).snapshot_index > 0


async def test_a_slow_disk_makes_the_raft_thread_late_and_a_start_does_not(made, tmp_path, monkeypatch):
    """
    What a write to disk delays shows as lateness; what is due as soon as the thread runs is not due since the boot.
    """
    uptime = SystemClock().monotonic()
    real, wait = os.fdatasync, threading.Event().wait

    def slow(descriptor):
        wait(0.7)
        real(descriptor)

    trio = await three(made, tmp_path)
    leader = trio[0][0]
    begun = max(each.status().tick_lateness_seconds for each, _, _ in trio)
    monkeypatch.setattr(os, "fdatasync", slow)
    await leader.propose(b"a", 10)
    # Its next append was due 0.3 s after the one that carried the write.
    await until(lambda: leader.status().tick_lateness_seconds > 0.3)

    assert begun < uptime / 2


def test_the_size_of_the_log_is_that_of_its_files(tmp_path):
    """Through segments that fill, fall to compaction, are started again and read again, the size is the file system's."""

    def on_disk():
        return sum(path.stat().st_size for path in tmp_path.glob("log-*.wal"))

    log = FileLog(tmp_path, ManualClock(), segment_bytes=2_000)
    log.set_term_and_vote(2, None)
    sizes = [(on_disk(), log.disk_bytes)]
    for index in range(2, 122):
        log.append(b"\x00" * 80, index, 1)
        log.sync()
    sizes.append((on_disk(), log.disk_bytes))
    log.compact_to(100)
    sizes.append((on_disk(), log.disk_bytes))
    log.close()
    again = FileLog(tmp_path, ManualClock(), segment_bytes=2_000)
    sizes.append((on_disk(), again.disk_bytes))
    again.reset(500, 2)
    sizes.append((on_disk(), again.disk_bytes))
    again.close()

    assert [files for files, _ in sizes] == [counted for _, counted in sizes]
    assert sizes[1][0] > 10_000 > sizes[2][0] > sizes[4][0] > 0
    assert 0 == RaftLog(ManualClock()).disk_bytes


def test_a_peak_is_seen_for_one_to_two_periods():
    """The worst value stays for at least a period after it was seen, at most for two, and a pause forgets it."""
    worst = RecentWorst(15.0)
    seen = {}
    for tenths in range(600):
        now = 1_000 + tenths / 10
        worst.see(3.0 if tenths == 100 else 0.5, now)
        seen[tenths] = worst.value

    assert 0.0 == RecentWorst(15.0).value
    assert {3.0} == {seen[tenths] for tenths in range(100, 250)}
    assert {0.5} == {seen[tenths] for tenths in range(400, 600)}
    worst.see(9.0, 1_100.0)
    worst.see(0.1, 1_200.0)
    assert 0.1 == worst.value
