"""What a leader knows of its followers: what each has stored, and when each last answered.

*voters* are always the other servers that vote. Source: Raft dissertation (Ongaro), sections 3.5 and 6.2.
"""

import math
from collections.abc import Collection

from agent.consensus.codec import AppendReply
from agent.consensus.engine.pysyncobj_adapter import Pysyncobj
from agent.consensus.engine_parts import Context, Links
from agent.consensus.raft_log import RaftLog
from agent.consensus.snapshot_store import SnapshotStore
from agent.shared.quorum import majority, majority_index
from telemetry.catalogue import raft


class Progress:
    """Sends appends through pysyncobj, and counts the answers."""

    def __init__(self, context: Context, log: RaftLog, snapshots: SnapshotStore, links: Links) -> None:
        self._context, self._log, self._snapshots = context, log, snapshots
        self._sender = Pysyncobj(log, snapshots, links, context.clock)
        self._tracked: set[str] = set()
        self.match_index, self.contact_at = self._sender.match_index, self._sender.contact_at
        self.connected: set[str] = set()
        self.append_at = self.sample_at = 0.0  # when the next append, and the next sample of contacts, are due

    def track(self, followers: Collection[str], linked: Collection[str]) -> None:
        """Replicate to *followers* from now on, and keep the progress of all *linked* nodes."""
        before, self._tracked = self._tracked, set(linked)
        self._sender.replicate_to(followers)
        for node in before - self._tracked:
            for table in (self._sender.next_index, self.match_index, self.contact_at):
                table.pop(node, None)
            self._interrupt(node)
        for node in linked:
            self._sender.next_index.setdefault(node, self._log.last_index + 1)
            self.match_index.setdefault(node, 0)
            self.contact_at.setdefault(node, self._context.now())

    def set_connected(self, node: str, *, connected: bool) -> None:
        """Start or stop sending to *node*. An interrupted snapshot starts again from its beginning."""
        if connected:
            self.connected.add(node)
        else:
            self.connected.discard(node)
            self._interrupt(node)

    def _interrupt(self, node: str) -> None:
        self._sender.takers.discard(node)
        self._snapshots.cancel(node)

    def lead(self, commit_index: int) -> None:
        """Begin a leadership."""
        self._sender.become_leader(commit_index)
        now, timing = self._context.now(), self._context.timing
        self.append_at, self.sample_at = now + timing.append_seconds, now + timing.lease_seconds

    def send_appends(self, commit_index: int, read_round: int) -> None:
        """Send every follower its missing entries, or a heartbeat."""
        self.append_at = self._context.now() + self._context.timing.append_seconds
        self._sender.send_appends(self.connected, commit_index, read_round)

    def send_within(self, seconds: float) -> None:
        """Send the next append within *seconds*."""
        self.append_at = min(self.append_at, self._context.now() + seconds)

    def acknowledge(self, node: str, server_id: str, reply: AppendReply) -> None:
        """Count an answer that *node* gave in this leader's term."""
        now, recorder = self._context.now(), self._context.recorder
        took = now - reply.sent_at
        # A late reply does not prove current contact: a leader that was paused must notice that its lease has expired.
        contact = now if took <= self._context.timing.lease_seconds else reply.sent_at
        self.contact_at[node] = max(self.contact_at[node], contact)
        matches, nexts = self.match_index, self._sender.next_index
        if reply.success:
            matches[node] = max(matches[node], min(reply.next_index - 1, self._log.last_index))
            nexts[node] = max(nexts[node], matches[node] + 1)
        elif reply.reset:
            # The follower may have fewer entries than it acknowledged earlier: its disk may have been replaced.
            matches[node] = min(matches[node], reply.next_index - 1)
            # Never advance the index here: the follower also rejects the later appends, each time reporting the end of
            # its log.
            nexts[node] = max(1, min(reply.next_index, nexts[node]))
        if reply.entries:
            recorder.observe(raft.REPLICATION_APPEND_ENTRIES_RPC, took * 1000, (server_id,))
            recorder.add(raft.REPLICATION_APPEND_ENTRIES_LOGS, reply.entries, (server_id,))
        else:
            recorder.observe(raft.REPLICATION_HEARTBEAT, took * 1000, (server_id,))

    def committable(self, voters: Collection[str]) -> int:
        """Return the last index that a majority has stored; 0 if it is of an earlier term (Raft paper, figure 8)."""
        log = self._log
        index = majority_index([log.durable_index, *[self.match_index[node] for node in voters]])
        return index if index >= log.first_index and log.term_at(index) == log.term else 0

    def answering(self) -> set[str]:
        """Return the nodes that have answered within a lease."""
        oldest = self._context.now() - self._context.timing.lease_seconds
        return {node for node, at in self.contact_at.items() if at >= oldest}

    def majority_heard_at(self, voters: Collection[str]) -> float:
        """Return the time since which a majority has answered; infinity if this server is a majority."""
        contacts = sorted([math.inf, *[self.contact_at[node] for node in voters]], reverse=True)
        return contacts[majority(len(contacts)) - 1]

    def lease_end(self, voters: Collection[str]) -> float:
        """Return when this leader must step down, unless more answers come."""
        return self.majority_heard_at(voters) + self._context.timing.lease_seconds

    def check_lease(self, voters: Collection[str]) -> bool:
        """Return whether the lease holds, and record the followers' last contacts when that is due."""
        context, now, lease = self._context, self._context.now(), self._context.timing.lease_seconds
        lost = now >= self.lease_end(voters)
        if voters and (lost or now >= self.sample_at):
            ages = [now - self.contact_at[node] for node in voters]
            for age in ages:
                context.recorder.observe(raft.LEADER_LAST_CONTACT, age * 1000)
            # As in hashicorp/raft, check again when the oldest valid contact expires.
            self.sample_at = now + max(0.01, lease - max((age for age in ages if age < lease), default=0.0))
        if lost:
            context.totals["lease_losses"] += 1
            context.recorder.add(raft.TRANSITION_LEADER_LEASE_TIMEOUT)
        return not lost
