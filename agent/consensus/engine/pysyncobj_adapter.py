# ruff: noqa: N802, SLF001 - pysyncobj chooses the names, and has no public way to do these things
"""Adapter for pysyncobj, which starts a leader's term, tracks follower indexes, and builds appends and snapshots.

Only this file imports pysyncobj and knows its private fields; a test fails when one of them is gone. We never call its
tick or its message handler, for these reasons:

- Its journal is not crash-safe, and its snapshots, messages and configuration changes are pickles.
- Its elections have no pre-vote, count a repeated vote twice, and do not start on a server that is cut off.
- Its follower answers before the disk has the entries, rewrites entries that it has acknowledged, and does not tell an
  old leader of the newer term.
- Its leader counts acknowledgements from earlier terms.
- Its configuration changes count only when applied, are never taken back, and are in no snapshot.
"""

import _socket
import socket
from collections.abc import Iterable
from typing import Any

import pysyncobj.pickle
import pysyncobj.syncobj
from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from agent.consensus.codec import BATCH_BYTES_MAX, AppendEntries, InstallSnapshot
from agent.consensus.engine_parts import Links
from agent.consensus.raft_log import RaftLog
from agent.consensus.snapshot_store import SnapshotStore
from telemetry.shared.clock import Clock

BACKLOG_BYTES_MAX = 4 * 1024 * 1024
"""A follower with a larger backlog is sent nothing new. The backlog itself shows it that the leader is alive."""


def _refuse_pickle(*_args: object, **_kwargs: object) -> Any:
    raise RuntimeError("pickle is closed: no byte from a wire or a disk may run code here")


pysyncobj.pickle.dumps = pysyncobj.pickle.loads = pysyncobj.pickle.dump = pysyncobj.pickle.load = _refuse_pickle
# pysyncobj 0.3.17 installs its Windows version on every system (win_inet_pton.py), which breaks psutil.
socket.inet_ntop = _socket.inet_ntop


class Pysyncobj(Transport):  # type: ignore[misc] # pysyncobj has no types
    """Holds a `SyncObj`, and is its journal, serializer and transport. A node is the address that we dial."""

    def __init__(self, log: RaftLog, snapshots: SnapshotStore, links: Links, clock: Clock) -> None:
        super().__init__(None, None, ())
        self._log, self._snapshots, self._links, self._clock = log, snapshots, links, clock
        self._read_round = 0
        pysyncobj.syncobj.monotonicTime = clock.monotonic  # a global: all engines of a process share one clock
        conf = SyncObjConf(autoTick=False, appendEntriesBatchSizeBytes=BATCH_BYTES_MAX, useFork=False)
        raft = self._raft = SyncObj(Node("self"), [], conf, transport=self)
        raft._SyncObj__raftLog = raft._SyncObj__serializer = self
        raft._SyncObj__readonlyNodes = {}
        self.next_index: dict[str, int] = raft._SyncObj__raftNextIndex
        self.match_index: dict[str, int] = raft._SyncObj__raftMatchIndex
        self.contact_at: dict[str, float] = raft._SyncObj__lastResponseTime
        self.takers: set[str] = raft._SyncObj__connectedNodes  # only these get appends

    def replicate_to(self, nodes: Iterable[str]) -> None:
        """Set the followers."""
        # A dict instead of pysyncobj's set: its order is the same in every process, so a seed replays a simulation.
        self._raft._SyncObj__otherNodes = dict.fromkeys(nodes)

    def become_leader(self, commit_index: int) -> None:
        """Reset the followers' indexes, and append the first entry of the log's term."""
        self._raft._SyncObj__raftCurrentTerm = self._log.term
        self._raft._SyncObj__raftCommitIndex = commit_index
        self._raft._SyncObj__onBecomeLeader()

    def send_appends(self, connected: Iterable[str], commit_index: int, read_round: int) -> None:
        """Send each connected follower the entries or the snapshot that it lacks, or a heartbeat."""
        self.takers.clear()
        self.takers.update([node for node in connected if self._links.backlog(node) <= BACKLOG_BYTES_MAX])
        self._raft._SyncObj__raftCommitIndex, self._read_round = commit_index, read_round
        self._raft._SyncObj__sendAppendEntries()

    # What pysyncobj calls.

    def __getitem__(self, item: Any) -> Any:
        return self._log.entries[item]

    def add(self, command: bytes, index: int, term: int) -> None:
        """Append an entry."""
        self._log.append(command, index, term)

    def getTransmissionData(self, node: str) -> tuple[bytes, bool, bool]:
        """Return the next piece of the snapshot for *node*."""
        return self._snapshots.next_piece(node)

    def cancelTransmisstion(self, node: str) -> None:
        """Do nothing: pysyncobj also calls this for a follower that is only slow."""

    def send(self, node: str, said: dict[str, Any]) -> None:
        """Turn pysyncobj's dictionary into an append or a piece of a snapshot."""
        stamp = self._clock.monotonic(), self._read_round
        if "prevLogIdx" in said:
            previous = said["prevLogIdx"], said["prevLogTerm"]
            self._links.send(
                node, AppendEntries(said["term"], said["commit_index"], *previous, said["entries"], *stamp)
            )
        else:
            data, first, last = said["serialized"]
            self._links.send(node, InstallSnapshot(said["term"], data, first, last, *stamp))
        if self._links.backlog(node) > BACKLOG_BYTES_MAX:
            self.takers.discard(node)
