"""Storage: keeps the log, the snapshot, the configurations and the state machine consistent with each other."""

from collections.abc import Callable

from agent.consensus.codec import CodecError, CommandKind
from agent.consensus.configuration import (
    Configuration,
    Configurations,
    configurations_in,
    decode_configuration,
    encode_configuration,
)
from agent.consensus.engine.healing import Healing
from agent.consensus.engine_parts import Compaction, Context, Links
from agent.consensus.identity import decode_identity, gives_identity
from agent.consensus.raft_log import REMEDY, LogEntry, RaftLog
from agent.consensus.replicator import FIRST_INDEX, Fsm
from agent.consensus.snapshot_store import Snapshot, SnapshotStore, WriteState
from agent.errors import ConfigError
from telemetry.catalogue import raft

_SNAPSHOT_RETRY_SECONDS = 30.0
"""Pause after a snapshot could not be written."""

_RECOVERY_SECONDS = 60.0
"""Deadline for the snapshot of an outage recovery."""

_APPLY_BUDGET_SECONDS = 0.05
"""Applying pauses after this time until the next step, so that a long replay delays no heartbeat."""


class Storage:
    """Loads log and snapshot when it is made; raises ConfigError if they are damaged.

    *first* is the configuration of the bootstrap. It counts until the log or a snapshot has another.
    """

    def __init__(
        self, context: Context, log: RaftLog, snapshots: SnapshotStore, fsm: Fsm, links: Links, first: Configuration
    ) -> None:
        self._context, self.log, self.snapshots, self._fsm, self._links = context, log, snapshots, fsm, links
        self.configurations = Configurations(first)
        self.healing = Healing(log, context.clock, context.logger)
        self.commit_index = self.applied_index = FIRST_INDEX
        self.fsm_seconds = self._store_seconds = 0.0
        self._stored = 0
        self._snapshot_forced = False
        self._committed_at = self.snapshot_at = self._next_snapshot_at = context.now()
        self._snapshot_begun_at = self._snapshot_frozen_at = self._snapshot_written_at = 0.0
        snapshots.cluster_id = log.cluster_id
        self._restore(snapshots.load())
        links.identify(log.cluster_id)

    # The log.

    def append(self, entries: list[LogEntry]) -> None:
        """Add *entries* to the log; durable after `sync`."""
        began = self._context.now()
        for entry in entries:
            self.log.append(*entry)
        for index, configuration in configurations_in(entries):
            self.configurations.append(index, configuration)
        self._stored += len(entries)
        self._store_seconds += self._context.now() - began

    def merge(self, entries: list[LogEntry]) -> bool:
        """Store the leader's *entries*, and return whether any was new. Truncate only from the first conflict."""
        for number, (_, index, term) in enumerate(entries):
            if index <= self.log.last_index:
                if self.log.term_at(index) == term:
                    continue
                if index <= self.commit_index:
                    raise RuntimeError(f"entry {index} of term {term} would replace a committed one")
                self.log.truncate_from(index)
                self.healing.replaced(index)
                self.configurations.truncate_from(index)
            self.append(entries[number:])
            return True
        return False

    def sync(self, *, leading: bool) -> None:
        """Make the log durable."""
        began = self._context.now() - self._store_seconds
        self.log.sync()
        if self._stored and leading:
            self._context.observe_since(raft.LEADER_DISPATCH_LOG, began)
            self._context.recorder.set(raft.LEADER_DISPATCH_NUM_LOGS, self._stored)
        elif self._stored:
            self._context.observe_since(raft.RPC_APPEND_ENTRIES_STORE_LOGS, began)
        self._stored, self._store_seconds = 0, 0.0
        self.healing.settle()

    def commit(self, index: int) -> None:
        """Note that everything up to *index* is committed."""
        if index > self.commit_index:
            self.commit_index, self._committed_at = index, self._context.now()

    def has_committed_in_term(self) -> bool:
        """Return whether an entry of the current term is committed. Only then does a leader know all commits."""
        return self.log.term_at(self.commit_index) == self.log.term

    # The state machine.

    def apply(self, on_applied: Callable[[int, bytes], None]) -> bool:
        """Apply committed entries for a limited time, and return whether there were any."""
        if self.applied_index >= self.commit_index:
            return False
        context, before, began = self._context, self.applied_index, self._context.now()
        context.observe_since(raft.FSM_ENQUEUE, self._committed_at)
        for index in range(before + 1, self.commit_index + 1):
            result = self._apply(index, self.log.entries[index - self.log.first_index][0])
            self.applied_index = index
            on_applied(index, result)
            if index % 64 == 0 and context.now() - began > _APPLY_BUDGET_SECONDS:
                break
        context.totals["applied"] += self.applied_index - before
        self.fsm_seconds += context.observe_since(raft.FSM_APPLY, began) / 1000
        return True

    def _apply(self, index: int, command: bytes) -> bytes:
        if command[0] == CommandKind.REGULAR:
            try:
                return self._fsm.apply(index, command[1:])
            except Exception:
                self._context.totals["apply_failures"] += 1
                self._context.logger.exception("raft: the state machine failed index=%d", index)
        elif command[0] == CommandKind.IDENTITY:
            try:
                self._identify(decode_identity(command))
            except CodecError as error:
                self._context.logger.error("raft: ignored a cluster ID index=%d reason=%r", index, str(error))  # noqa: TRY400
        return b""

    def needs_identity(self) -> bool:
        """Return whether the cluster has no id, and the log holds none that could still be committed."""
        log = self.log
        return not log.cluster_id and not gives_identity(log.entries[self.applied_index + 1 - log.first_index :])

    def _identify(self, cluster_id: str) -> None:
        if cluster_id and not self.log.cluster_id:
            self.log.identify(cluster_id)
            self.snapshots.cluster_id = cluster_id
            self._links.identify(cluster_id)
            self._context.logger.info("raft: the id of the cluster is known cluster_id=%s", cluster_id)

    # Reading snapshots.

    def install(self, snapshot: Snapshot) -> None:
        """Continue from the leader's *snapshot*, unless the state is newer."""
        if snapshot.index <= self.applied_index:
            return
        # Steps that can fail on a full disk come first, so that a failure changes nothing.
        self._identify(snapshot.cluster_id)
        self._align_log(snapshot)
        self._load(snapshot)
        self._context.totals["snapshots_installed"] += 1
        self.snapshot_at = self._context.now()
        self._context.logger.info("raft: installed a snapshot index=%d term=%d", snapshot.index, snapshot.term)

    def _align_log(self, snapshot: Snapshot) -> None:
        """Empty the log, unless it holds the snapshot's last entry: those after it were acknowledged and must stay."""
        log = self.log
        if not (log.first_index <= snapshot.index <= log.last_index and log.term_at(snapshot.index) == snapshot.term):
            log.reset(snapshot.index, snapshot.term)
            self.configurations.truncate_from(1)

    def _load(self, snapshot: Snapshot) -> None:
        began = self._context.now()
        self._fsm.load(snapshot.state)
        took = self._context.observe_since(raft.FSM_RESTORE, began)
        self._context.recorder.set(raft.FSM_LAST_RESTORE_DURATION, float(int(took)))
        if snapshot.configuration:
            self.configurations.restart(snapshot.index, decode_configuration(snapshot.configuration))
        self.applied_index, self.commit_index = snapshot.index, max(self.commit_index, snapshot.index)

    def _restore(self, snapshot: Snapshot | None) -> None:
        self.healing.require_snapshot(there=snapshot is not None)
        covered = FIRST_INDEX if snapshot is None else snapshot.index
        if self.log.first_index > covered:
            raise ConfigError(
                f"{self.log.begins_at}: the Raft log begins at entry {self.log.first_index} but the snapshot ends at "
                f"{covered}: entries are missing; {REMEDY}"
            )
        try:
            if snapshot is not None:
                self._load(snapshot)
                self._align_log(snapshot)
                self._identify(snapshot.cluster_id)
            for index, configuration in configurations_in(self.log.entries):
                if index > self.configurations.newest_index:
                    self.configurations.append(index, configuration)
        except CodecError as error:
            raise ConfigError(f"the Raft log or snapshot holds damage: {error}; {REMEDY}") from error
        except ValueError as error:
            raise ConfigError(f"the Raft snapshot of index {covered} cannot be loaded: {error}") from error
        if snapshot is not None:
            if (written := self.snapshots.written_at()) is not None:
                self.snapshot_at -= max(0.0, self._context.clock.wall() - written)
            self.healing.vouched(snapshot.index, snapshot.term)
            self.healing.settle()

    # Writing snapshots.

    def force_snapshot(self) -> None:
        """Begin a snapshot at the next step, whatever the threshold says; thread-safe."""
        self._snapshot_forced = True
        self._links.wake()

    def compact(self, settings: Compaction) -> None:
        """Compact the log if a snapshot is finished, and begin the next one if it is due."""
        state, index, error = self.snapshots.poll_write()
        if state is WriteState.WRITING:
            return
        context, now = self._context, self._context.now()
        if state is WriteState.DONE:
            context.totals["snapshots_written"] += 1
            self.snapshot_at, self._next_snapshot_at = now, now + settings.rests * (now - self._snapshot_begun_at)
            self.log.compact_to(index - settings.trailing)
            self.configurations.compact_to(self.log.first_index)
        elif state is WriteState.FAILED:
            self._next_snapshot_at = now + _SNAPSHOT_RETRY_SECONDS
            context.logger.warning("raft: cannot write a snapshot index=%d error=%r", index, str(error))
        if state is not WriteState.IDLE:
            took = self._snapshot_written_at - self._snapshot_frozen_at
            context.recorder.observe(raft.SNAPSHOT_PERSIST, took * 1000)
            context.observe_since(raft.SNAPSHOT_TAKE_SNAPSHOT, self._snapshot_begun_at)
        due = self.applied_index - max(self.snapshots.index, FIRST_INDEX) >= settings.threshold
        if self._snapshot_forced or (due and now >= self._next_snapshot_at):
            changed_at, configuration = self.configurations.at(self.applied_index)
            self._begin_snapshot(encode_configuration(configuration) if changed_at else b"")

    def _begin_snapshot(self, configuration: bytes) -> None:
        def written() -> None:  # on the writer's thread
            self._snapshot_written_at = self._context.now()
            self._links.wake()

        self._snapshot_forced, self._snapshot_begun_at = False, self._context.now()
        dump, index = self._fsm.dump(), self.applied_index
        self._context.observe_since(raft.FSM_SNAPSHOT, self._snapshot_begun_at)
        self._snapshot_frozen_at = self._context.now()
        self.snapshots.begin_write(index, self.log.term_at(index), dump, written, configuration)

    def recover(self, configuration: Configuration) -> None:
        """Force *configuration* on the group, as an operator's peers.json says; raises ConfigError.

        The whole log counts as committed, and becomes a snapshot with that configuration. A new entry would not do:
        another server could have a different one with its index and term. Source: hashicorp/raft, RecoverCluster.
        """
        self.commit(self.log.last_index)
        while self.apply(lambda _index, _result: None):
            pass
        self._begin_snapshot(encode_configuration(configuration))
        self.snapshots.wait(_RECOVERY_SECONDS)
        state, index, error = self.snapshots.poll_write()
        if state is not WriteState.DONE:
            raise ConfigError(f"the servers of peers.json cannot be written into a snapshot: {error or 'timed out'}")
        self.log.reset(index, self.log.last_term)
        self.configurations.restart(index, configuration)
        self.healing.accept_loss()
        servers = len(configuration.servers)
        self._context.logger.warning("raft: recovered with peers.json index=%d servers=%d", index, servers)
