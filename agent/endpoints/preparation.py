"""Decodes a staged snapshot in another thread, so that the log entry that activates it takes no time.

Decoding 20,000 allocations takes a second or two. If all servers did that while they apply the entry, the leader would
process no replies for longer than its lease, and step down.
"""

import asyncio
import threading

from agent.state import restore
from agent.state.store import Staged, State


class Preparation:
    """The decoded form of one staged snapshot. Everything except `until_ready` belongs to the Raft thread."""

    def __init__(self) -> None:
        self._job: _Job | None = None

    def see(self, staged: Staged | None) -> None:
        """Start decoding *staged* once it is complete; forget snapshots that are no longer staged."""
        if self._job is not None and self._job.staged is not staged:
            # Compare by identity: pieces that were sent again under the same id may differ.
            self._job = None
        if staged is not None and staged.complete and self._job is None:
            self._job = _Job(staged)

    def take(self, staged: Staged | None) -> State | None:
        """Return the state in *staged* once it is decoded; None when that was not begun, or it is damaged."""
        job, self._job = self._job, None
        if job is None or job.staged is not staged:
            return None
        job.thread.join()
        return job.found

    async def until_ready(self, restore_id: str) -> None:
        """Return once *restore_id* is decoded, or is not being decoded."""
        job = self._job
        if job is not None and job.staged.restore_id == restore_id:
            await asyncio.to_thread(job.thread.join)


class _Job:
    def __init__(self, staged: Staged) -> None:
        self.staged = staged
        self.found: State | None = None
        self.thread = threading.Thread(target=self._decode, args=(staged,), name="restore", daemon=True)
        self.thread.start()

    def _decode(self, staged: Staged) -> None:
        try:
            self.found = restore.decode(staged)
        except ValueError:
            # Applying the entry finds the same damage, and records the reason.
            self.found = None
