"""Pending writes: queued by any thread, appended by the leader, answered when they are applied."""

from collections import deque
from threading import Lock

from agent.consensus.codec import CommandKind
from agent.consensus.engine.storage import Storage
from agent.consensus.engine_parts import Context, Finish
from agent.consensus.identity import encode_identity, new_cluster_id
from agent.consensus.raft_log import LogEntry
from agent.errors import OutriderError
from telemetry.catalogue import outrider, raft

_PROPOSALS_A_STEP_MAX = 4_096


class Proposal:
    """A command for the log. *finish* is called once, unless the caller claims the proposal first."""

    __slots__ = ("_claimed", "command", "finish")

    def __init__(self, kind: CommandKind, command: bytes, finish: Finish) -> None:
        self.command, self.finish, self._claimed = bytes([kind]) + command, finish, Lock()

    def claim(self) -> bool:
        """Return True only once: to the leader that appends it, or to the caller that gives up."""
        return self._claimed.acquire(blocking=False)


class Writes:
    """Any thread may append to `queue` and set `queued_at`; the rest belongs to the Raft thread."""

    def __init__(self, context: Context, storage: Storage) -> None:
        self._context, self._storage = context, storage
        self.queue: deque[Proposal] = deque()
        self.queued_at = 0.0
        """When the last proposal was queued."""
        self._waiting: dict[int, Finish] = {}
        self._appended_at: deque[tuple[int, float]] = deque()

    def append_queued(self) -> bool:
        """Move queued proposals into the log, and return whether there were any."""
        if not self.queue:
            return False
        context, log, now = self._context, self._storage.log, self._context.now()
        needs_identity = self._storage.needs_identity()
        entries: list[LogEntry] = []
        for _ in range(min(len(self.queue), _PROPOSALS_A_STEP_MAX)):
            proposal = self.queue.popleft()
            if not proposal.claim():
                continue
            command, index = proposal.command, log.last_index + len(entries) + 1
            barrier = command[0] == CommandKind.NO_OP
            context.recorder.add(raft.BARRIER if barrier else raft.APPLY)
            if barrier and needs_identity:  # the first leader's first barrier carries the cluster's id
                command = encode_identity(new_cluster_id(context.me.server_id, log.term, context.clock.wall()))
                needs_identity = False
            entries.append((command, index, log.term))
            self.wait_for(index, proposal.finish)
            self._appended_at.append((index, now))
        self._storage.append(entries)
        return bool(entries)

    def refuse_queued(self, error: OutriderError) -> None:
        """Answer all queued proposals with *error*."""
        while self.queue:
            self.queue.popleft().finish(error)

    def wait_for(self, index: int, finish: Finish) -> None:
        """Call *finish* with the result of the entry at *index*."""
        self._waiting[index] = finish

    def commit(self, index: int) -> None:
        """Commit up to *index*, and record how long each write took."""
        context = self._context
        if index > self._storage.commit_index:
            context.recorder.set(raft.COMMIT_NUM_LOGS, index - self._storage.commit_index)
            self._storage.commit(index)
        while self._appended_at and self._appended_at[0][0] <= index:
            took = context.observe_since(raft.COMMIT_TIME, self._appended_at.popleft()[1])
            context.recorder.observe(outrider.RAFT_COMMIT_DURATION_SECONDS, took / 1000, (context.me.name,))

    def answer(self, index: int, result: bytes | OutriderError) -> None:
        """Answer the write at *index*, if it came through this server."""
        if (finish := self._waiting.pop(index, None)) is not None:
            finish(result)

    def fail(self, error: OutriderError, before_index: float = float("inf")) -> None:
        """Answer the appended writes with *error*."""
        for index in [index for index in self._waiting if index < before_index]:
            self.answer(index, error)
        self._appended_at.clear()
