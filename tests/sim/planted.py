"""Bugs to plant in the real code, each of which the simulation must find: what it could not find, it does not prove.

Each is one way in which consensus was got wrong somewhere. `plant` patches the code for as long as it is entered. Three
voters do not show all of them: for `old-acknowledgement` one of five must lead, lose to another that overwrites a
follower, and lead again while that follower's answer is under way (`tests/sim/scenarios/test_raft_old_acknowledgement.py`).

    python -m tests.sim.planted [--seeds N] [--only WORDS]
"""

import argparse
import logging
import sys
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from dataclasses import replace as replaced
from typing import Any

from msgspec.structs import replace

from agent.consensus import wal_format, wal_replay
from agent.consensus.codec import AppendReply, CommandKind
from agent.consensus.configuration import Configurations
from agent.consensus.durable_files import replace_durably
from agent.consensus.engine.elections import Elections
from agent.consensus.engine.engine import Engine
from agent.consensus.engine.following import Following
from agent.consensus.engine.healing import Healing
from agent.consensus.engine.progress import Progress
from agent.consensus.engine.reads import ReadRounds
from agent.consensus.engine.storage import Storage
from agent.consensus.engine.writes import Writes
from agent.consensus.raft_log import RaftLog
from agent.consensus.replicator import RaftState
from agent.consensus.snapshot_store import SnapshotStore
from agent.consensus.wal import FileLog
from agent.consensus.wal_format import Tail, TailKind, Vote
from agent.errors import NotLeader
from agent.shared.quorum import majority, majority_index
from agent.state.store import State
from tests.sim.run import simulate


@dataclass(frozen=True)
class Planted:
    """A bug: the first seed that finds it, as this prints it, and what of *owner* is replaced by what."""

    found_by: int
    what: str
    owner: Any
    name: str
    wrong: Callable[..., Any]

    @contextmanager
    def plant(self):
        """Have the bug while this is entered."""
        before = self.owner.__dict__[self.name]
        setattr(self.owner, self.name, self.wrong)
        try:
            yield
        finally:
            setattr(self.owner, self.name, before)


_on_reply = Engine._on_reply
_follow = Engine._follow
_append = Following.append
_settle = ReadRounds.settle
_append_queued = Writes.append_queued
_answer_vote = Elections.answer_vote
_sync_log = Storage.sync
_sync = FileLog.sync
_set_term = FileLog.set_term_and_vote
_configure = Engine._configure
_restore = Storage._restore


def _reply_at_once(engine, node, call):
    if reply := _follow(engine, node, call):
        engine._links.send(node, reply)


def _sync_without_fsync(log):
    log._flush()
    log._take_for_durable()
    if log._segments[-1].size_bytes >= log._segment_bytes:
        log._begin_segment(log._segments[-1].sequence + 1)


def _written_without_room(log):
    try:
        _sync(log)
    except OSError:
        log._take_for_durable()


def _end_not_cut(log):
    log._written_bytes, log._is_end_unknown = 0, False


def _vote_not_written(log, term, voted_for):
    if term > log.term:
        _set_term(log, term, None)
    RaftLog.set_term_and_vote(log, term, voted_for)


def _votes_as_list(elections, node, reply, voters):
    if elections.state is RaftState.CANDIDATE and reply.granted and reply.term == elections._log.term:
        elections._votes.add((node, len(elections._votes)))
        if not elections._in_pre_vote and len(elections._votes) + 1 >= majority(len(voters) + 1):
            elections._win()


def _any_acknowledgement(engine, node, reply):
    if isinstance(reply, AppendReply):
        reply = replace(reply, term=max(engine.log.term, reply.term))
    _on_reply(engine, node, reply)


def _healed_at_once(healing, index, term):
    healing._held = healing._log.damage is not None


def _barrier_at_once(writes):
    for proposal in [each for each in writes.queue if each.command[0] == CommandKind.NO_OP]:
        writes.queue.remove(proposal)
        proposal.finish(b"")
    return _append_queued(writes)


def _any_round(reads, node, number):
    reads._answered[node] = reads.number


def _unconfirmed(reads, others, applied_index):
    _settle(reads, (), applied_index)


def _commit_by_counting(progress, voters):
    return majority_index([progress._log.durable_index, *(progress.match_index[node] for node in voters)])


def _snapshot_over_newer_log(storage, snapshot):
    storage._load(snapshot)
    storage.log.reset(snapshot.index, snapshot.term)
    storage.commit_index = snapshot.index


def _older_snapshot_kept(store, index, blob):
    replace_durably(store._path, blob)
    store.index = index


def _leader_does_not_sync(storage, *, leading):
    if not leading:
        _sync_log(storage, leading=False)
        return
    storage.log._flush()
    storage.log._durable_index = storage.log.last_index


def _commit_beyond_what_was_compared(following, node, message):
    reply = _append(following, node, message)
    following._storage.commit(min(message.commit_index, following._log.last_index))
    return reply


def _truncate_always(storage, entries):
    # As pysyncobj does: drop what follows and write it again.
    new = [entry for entry in entries if entry[1] > storage.commit_index]
    if new and new[0][1] <= storage.log.last_index:
        storage.log.truncate_from(new[0][1])
        storage.configurations.truncate_from(new[0][1])
    storage.append(new)
    return bool(new)


def _vote_again(elections, request):
    if request.term == elections._log.term and elections.state is RaftState.FOLLOWER:
        elections._log.voted_for = request.candidate_id
    return _answer_vote(elections, request)


def _removed_still_counts(engine):
    _configure(engine)
    members = engine.membership
    members.voters += [*members._removed, *members._parting]
    members.followers += members._removed
    engine.progress.track(members.followers, members.linked)


def _learners_count(engine):
    _configure(engine)
    if engine.leads:
        engine.membership.voters = list(engine.membership.others)


def _change_at_once(engine, change):
    if not engine.leads:
        raise NotLeader
    return engine.membership.changed(change, answering=engine._links.world.names)


def _change_stays(configurations, index):
    # As where a change counts that was once received, though its entry is gone.
    before = configurations._history
    kept = [before[0], *(pair for pair in before[1:] if pair[0] < index)]
    if len(kept) == len(before):
        return False
    configurations._history = [*kept[:-1], (kept[-1][0], before[-1][1])]
    return True


def _change_not_in_snapshot(storage, snapshot):
    _restore(storage, None if snapshot is None else replaced(snapshot, configuration=b""))


PLANTED = {
    "answer-before-fsync": Planted(
        0, "a follower answers before its log is durable", Engine, "_follow", _reply_at_once
    ),
    "no-fsync": Planted(0, "entries count as durable without fsync", FileLog, "sync", _sync_without_fsync),
    "leader-does-not-sync": Planted(
        29, "a leader counts its own entries without making them durable", Storage, "sync", _leader_does_not_sync
    ),
    "written-without-room": Planted(
        28, "what a full disk did not take counts as durable", FileLog, "sync", _written_without_room
    ),
    "end-not-cut": Planted(
        8,
        "what was half written on a full disk stays, and the rest is written behind it",
        FileLog,
        "_cut_back",
        _end_not_cut,
    ),
    "vote-not-written": Planted(1, "a vote is kept in memory only", FileLog, "set_term_and_vote", _vote_not_written),
    "term-forgotten": Planted(
        0, "a restart forgets term and vote", wal_replay, "read_vote", lambda path: Vote(0, None)
    ),
    "vote-counted-twice": Planted(10, "a vote that comes twice counts twice", Elections, "count_vote", _votes_as_list),
    "two-votes-a-term": Planted(1, "a server votes again in the same term", Elections, "answer_vote", _vote_again),
    "vote-for-a-short-log": Planted(
        3, "a vote goes to any candidate, however short its log", Elections, "_is_up_to_date", lambda *_: True
    ),
    "old-acknowledgement": Planted(
        1, "an acknowledgement of an earlier term counts", Engine, "_on_reply", _any_acknowledgement
    ),
    "recovering-server-votes": Planted(
        25,
        "a server whose last record was damaged votes by what is left",
        Elections,
        "may_vote",
        lambda elections: True,
    ),
    "healed-by-any-append": Planted(
        40,
        "a server votes again after any append, whether or not it has what it lost",
        Healing,
        "vouched",
        _healed_at_once,
    ),
    "damage-for-a-tear": Planted(
        1,
        "a damaged last record passes for a write cut short",
        wal_format,
        "judge_tail",
        lambda data, offset: Tail(TailKind.TORN, 0),
    ),
    "stale-read": Planted(54, "a barrier is passed without a majority", Writes, "append_queued", _barrier_at_once),
    "unconfirmed-read": Planted(2, "a read is answered without a round", ReadRounds, "settle", _unconfirmed),
    "old-round": Planted(
        2, "an answer to what was sent before a read came confirms it", ReadRounds, "acknowledge", _any_round
    ),
    "no-step-down": Planted(0, "a leader without a quorum goes on", Progress, "lease_end", lambda *_: float("inf")),
    "truncation-not-written": Planted(
        1, "a truncation is forgotten by a restart", FileLog, "truncate_from", RaftLog.truncate_from
    ),
    "snapshot-over-newer-log": Planted(
        2, "a snapshot that comes late replaces a newer log and state", Storage, "install", _snapshot_over_newer_log
    ),
    "older-snapshot-kept": Planted(
        10, "a snapshot that was slow to write replaces a newer one", SnapshotStore, "_keep", _older_snapshot_kept
    ),
    "old-term-by-counting": Planted(
        2, "an entry of an earlier term is committed by counting", Progress, "committable", _commit_by_counting
    ),
    "commit-not-compared": Planted(
        0,
        "a follower commits entries that its leader has not vouched for",
        Following,
        "append",
        _commit_beyond_what_was_compared,
    ),
    "truncate-always": Planted(2, "a late append drops newer entries", Storage, "merge", _truncate_always),
    "applied-twice": Planted(
        0, "a repeated request is carried out again", State, "result_of", lambda state, request: None
    ),
    "removed-still-counts": Planted(
        23, "a removed server counts for the leader's majority", Engine, "_configure", _removed_still_counts
    ),
    "learner-counts": Planted(
        13, "a server without a vote counts for the leader's majority", Engine, "_configure", _learners_count
    ),
    "change-at-once": Planted(
        15,
        "a leader changes the group before the last change is committed",
        Engine,
        "_changed",
        _change_at_once,
    ),
    "change-not-taken-back": Planted(
        54, "a change counts on when its entry was overwritten", Configurations, "truncate_from", _change_stays
    ),
    "change-not-in-snapshot": Planted(
        5, "a restart from a snapshot forgets the group", Storage, "_restore", _change_not_in_snapshot
    ),
}
"""By the name that `python -m tests.sim.run --planted` takes."""


def main():
    """Print the first seed that finds each bug; the exit code says whether all were found."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim.planted")
    parser.add_argument("--seeds", type=int, default=200, help="how many are tried at most (200)")
    parser.add_argument("--only", default="", help="bugs whose names hold this")
    options = parser.parse_args()
    if not any(options.only in name for name in PLANTED):
        parser.error(f"no bug has {options.only!r} in its name; known are {', '.join(PLANTED)}")
    missed = 0
    for name, bug in PLANTED.items():
        if options.only not in name:
            continue
        with bug.plant():
            found = next((run for run in map(simulate, range(options.seeds)) if run.finding), None)
        missed += found is None
        if found is None:
            said = f"NOT FOUND by {options.seeds} seeds"
        else:
            said = f"found by seed {found.seed}, after {found.seed + 1}: {found.finding.splitlines()[0]}"
        print(f"{name:24} {bug.what}: {said}", flush=True)
    print(f"bugs not found: {missed}")
    return int(missed > 0)


if __name__ == "__main__":
    logging.disable(logging.CRITICAL)  # the servers say at length what they make of it
    sys.exit(main())
