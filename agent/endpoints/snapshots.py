"""Saves the state to a file for operators, and restores one, piece by piece.

An answer holds at most 8 MiB, so a file is fetched in parts. The server that made the file keeps it for a while,
because the state changes between two requests.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from agent.endpoints.context import Context, Handlers
from agent.errors import Overloaded, RequestRefused
from agent.model.command import AnyCommand, RestoreSnapshot, Result, StageSnapshot
from agent.rpc import methods as m
from agent.state.archive import ArchiveError, write_archive

PART_BYTES = 4 * 1024 * 1024
"""The size of the part in one response."""

KEPT_MAX = 2
"""The most files that can be fetched at the same time."""

KEPT_SECONDS = 60.0
"""How long a file is kept for the next request."""


@dataclass(slots=True)
class _Kept:
    file: bytes
    sha256: str
    until: float


class SnapshotEndpoint:
    """`Operator.Snapshot*`."""

    def __init__(self, context: Context, put_in_place: Callable[[AnyCommand], Awaitable[Result]]) -> None:
        """Answer for the server behind *context*; *put_in_place* replicates with a deadline for large states."""
        self._context = context
        self._put_in_place = put_in_place
        self._kept: dict[str, _Kept] = {}
        self._making = 0

    def handlers(self) -> Handlers:
        return {
            m.OPERATOR_SNAPSHOT_SAVE: self.save,
            m.OPERATOR_SNAPSHOT_STAGE: self.stage,
            m.OPERATOR_SNAPSHOT_RESTORE: self.restore,
        }

    async def save(self, request: m.SnapshotSaveRequest) -> m.SnapshotSaveResponse:
        """Create a file of the state and return its first part, or return the next part of an existing one."""
        now = self._context.clock.monotonic()
        for id_ in [id_ for id_, kept in self._kept.items() if kept.until < now]:
            del self._kept[id_]
        id_ = request.snapshot_id or await self._make()
        kept = self._kept.get(id_)
        if kept is None or not 0 <= request.offset <= len(kept.file):
            raise RequestRefused("this server does not hold that snapshot any more; save again", 409)
        kept.until = self._context.clock.monotonic() + KEPT_SECONDS
        data = kept.file[request.offset : request.offset + PART_BYTES]
        if request.offset + len(data) == len(kept.file):
            del self._kept[id_]
        response = m.SnapshotSaveResponse(snapshot_id=id_, size_bytes=len(kept.file), sha256=kept.sha256, data=data)
        return self._context.fresh(response, self._context.state.index)

    async def _make(self) -> str:
        if len(self._kept) + self._making >= KEPT_MAX:
            raise Overloaded(f"{KEPT_MAX} snapshots are being fetched from this server already")
        context = self._context
        state, term, at_seconds = context.state, context.status().term, context.clock.wall()
        self._making += 1
        try:
            file = await asyncio.to_thread(write_archive, state, term, at_seconds)
        except ArchiveError as error:
            raise RequestRefused(str(error), 413) from error
        finally:
            self._making -= 1
        id_ = context.new_id()
        self._kept[id_] = _Kept(file, hashlib.sha256(file).hexdigest(), context.clock.monotonic() + KEPT_SECONDS)
        return id_

    async def stage(self, request: m.SnapshotStageRequest) -> m.Response:
        """Put a piece into the log."""
        context = self._context
        result = await context.propose(
            StageSnapshot(
                request_id=context.new_id(),
                at=context.now_ns(),
                restore_id=request.restore_id,
                packed_bytes=request.packed_bytes,
                state_bytes=request.state_bytes,
                offset=request.offset,
                data=request.data,
            )
        )
        return context.fresh(m.Response(), result.index)

    async def restore(self, request: m.SnapshotRestoreRequest) -> m.Response:
        """Activate the staged pieces as the state of all servers."""
        context = self._context
        # All servers started decoding at the same time, so none is still decoding when it must respond to the leader.
        await context.replicated.until_prepared(request.restore_id)
        command = RestoreSnapshot(request_id=context.new_id(), at=context.now_ns(), restore_id=request.restore_id)
        result = await self._put_in_place(command)
        context.logger.warning("the state was replaced by an operator's snapshot: index=%d", result.index)
        return context.fresh(m.Response(), result.index)
