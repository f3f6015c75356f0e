"""What a follower does with its leader's appends and snapshots. Source: Raft dissertation (Ongaro), 3.5 and 5.1."""

from agent.consensus.codec import AppendEntries, AppendReply, CodecError, InstallSnapshot
from agent.consensus.configuration import configurations_in
from agent.consensus.engine.storage import Storage
from agent.consensus.engine_parts import Context
from agent.consensus.snapshot_store import SnapshotError
from telemetry.catalogue import raft


class Following:
    """Stores what the leader sends, and returns the reply. The caller sends it only when the log is durable."""

    def __init__(self, context: Context, storage: Storage) -> None:
        self._context, self._storage, self._log = context, storage, storage.log
        self._receiving_since = 0.0

    def append(self, node: str, message: AppendEntries) -> AppendReply | None:
        """Store the entries if they follow the log. A malformed append gets no reply."""
        context, log, began = self._context, self._log, self._context.now()
        previous, entries = message.prev_index, message.entries
        if any(entry[1] != index for index, entry in enumerate(entries, previous + 1)):
            context.logger.error("raft: ignored an append with gaps node=%s index=%d", node, previous)
            return None
        try:
            configurations_in(entries)
        except CodecError as error:
            context.logger.error("raft: ignored an append node=%s reason=%r", node, str(error))  # noqa: TRY400 - no bug
            return None
        if previous < log.first_index:
            entries = entries[
                log.first_index - previous :
            ]  # our snapshot covers the rest, so it is committed and equal
        elif previous > log.last_index:
            return self.reply(message, log.last_index + 1, reset=True)
        elif log.term_at(previous) != message.prev_term:
            return self.reply(message, self._first_of_term(previous), reset=True)
        stored = self._storage.merge(entries)
        # The append confirms the log only up to this index. Later entries of the log may be another leader's.
        verified = max(log.first_index, previous + len(message.entries))
        self._storage.healing.vouched(verified, log.term_at(verified))
        self._storage.commit(min(message.commit_index, verified))
        context.observe_since(raft.RPC_APPEND_ENTRIES, began)
        if not stored:
            context.observe_since(raft.RPC_PROCESS_HEARTBEAT, began)
        return self.reply(message, verified + 1, success=True)

    def snapshot(self, node: str, piece: InstallSnapshot) -> AppendReply:
        """Store a snapshot chunk, and install the snapshot after the last one."""
        if piece.first:
            self._receiving_since = self._context.now()
        try:
            snapshot = self._storage.snapshots.receive(piece.data, first=piece.first, last=piece.last)
        except SnapshotError as error:
            self._context.logger.error("raft: dropped a snapshot node=%s reason=%r", node, str(error))  # noqa: TRY400
            snapshot = None
        if snapshot is None:
            return self.reply(piece, self._log.last_index + 1, reset=piece.last)
        self._storage.install(snapshot)
        self._storage.healing.vouched(snapshot.index, snapshot.term)
        self._context.observe_since(raft.RPC_INSTALL_SNAPSHOT, self._receiving_since)
        return self.reply(piece, snapshot.index + 1, success=True)

    def reply(
        self, to: AppendEntries | InstallSnapshot, next_index: int, *, success: bool = False, reset: bool = False
    ) -> AppendReply:
        """Return a reply in this server's term."""
        entries = len(to.entries) if isinstance(to, AppendEntries) else 0
        read_round = to.read_round if to.term == self._log.term else 0
        return AppendReply(self._log.term, next_index, success, reset, to.sent_at, entries, read_round)

    def _first_of_term(self, index: int) -> int:
        # Stop at the commit: the leader may have earlier entries only as a snapshot, and would send it for ever.
        term, first = self._log.term_at(index), max(self._log.first_index, self._storage.commit_index)
        while index - 1 > first and self._log.term_at(index - 1) == term:
            index -= 1
        return index
