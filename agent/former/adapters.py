# ruff: noqa: N802 - pysyncobj chooses the names
"""The log, the snapshots and the links as separate parts for pysyncobj. `Pysyncobj` is all three in one."""

import zlib
from collections.abc import Callable
from functools import lru_cache
from typing import Any

import pysyncobj.syncobj
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from agent.consensus.codec import AppendEntries, InstallSnapshot, Message
from agent.consensus.engine.pysyncobj_adapter import BACKLOG_BYTES_MAX
from agent.consensus.engine.reads import ReadRounds
from agent.consensus.engine_parts import Links
from agent.consensus.raft_log import RaftLog
from agent.consensus.snapshot_store import SnapshotStore
from telemetry.shared.clock import Clock


def use_clock(clock: Clock) -> None:
    """Let pysyncobj read the time from *clock*, in the whole process."""
    pysyncobj.syncobj.monotonicTime = clock.monotonic


class PeerNode(Node):  # type: ignore[misc] # pysyncobj has no types
    """A member of the group, with the same hash in every process."""

    def __init__(self, address: str) -> None:
        super().__init__(address)

    def __hash__(self) -> int:
        return zlib.crc32(self.id.encode())


@lru_cache(maxsize=1024)
def peer_node(address: str) -> PeerNode:
    """Return the node at *address*."""
    return PeerNode(address)


class LogAdapter:
    """The log as pysyncobj's journal."""

    def __init__(self, log: RaftLog) -> None:
        self._log = log

    def __getitem__(self, item: Any) -> Any:
        return self._log.entries[item]

    def __len__(self) -> int:
        return len(self._log.entries)

    def add(self, command: bytes, index: int, term: int) -> None:
        """Append an entry."""
        self._log.append(command, index, term)


class SnapshotAdapter:
    """The snapshots as pysyncobj's serializer."""

    def __init__(self, snapshots: SnapshotStore) -> None:
        self._snapshots = snapshots

    def getTransmissionData(self, node: PeerNode) -> tuple[bytes, bool, bool]:
        """Return the next piece of the snapshot for *node*."""
        return self._snapshots.next_piece(node.id)

    def cancelTransmisstion(self, node: PeerNode) -> None:
        """Do nothing: pysyncobj also calls this for a follower that is only slow."""


class LinkAdapter(Transport):  # type: ignore[misc] # pysyncobj has no types
    """The links as pysyncobj's transport. *on_full* gets a node that has too many unread bytes."""

    def __init__(self, links: Links, clock: Clock, reads: ReadRounds, on_full: Callable[[PeerNode], None]) -> None:
        super().__init__(None, None, ())
        self._links, self._clock, self._reads, self._on_full = links, clock, reads, on_full

    def send(self, node: PeerNode, message: dict[str, Any]) -> bool:
        """Send an append or a piece of a snapshot."""
        stamp, term = (self._clock.monotonic(), self._reads.number), message["term"]
        if "prevLogIdx" in message:
            previous = message["prevLogIdx"], message["prevLogTerm"]
            typed: Message = AppendEntries(term, message["commit_index"], *previous, message["entries"], *stamp)
        else:
            data, first, last = message["serialized"]
            typed = InstallSnapshot(term, data, first, last, *stamp)
        is_sent = self._links.send(node.id, typed)
        if self._links.backlog(node.id) > BACKLOG_BYTES_MAX:
            self._on_full(node)
        return is_sent
