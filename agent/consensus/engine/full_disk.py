"""Handles a full disk: the server steps down, and resumes automatically when space is free.

Meanwhile it does not acknowledge entries, change its term, vote or apply entries. To the other servers it looks
partitioned, and their alerts say so. It still tracks the leader, so that it can forward requests.

Any other disk error stops the Raft thread, because the disk's contents are then unknown.
"""

import math
from collections.abc import Callable

from agent.consensus.engine.storage import Storage
from agent.consensus.engine_parts import Context
from agent.consensus.raft_log import lacks_room

_RETRY_SECONDS = 1.0


class FullDisk:
    """`trouble` says why nothing can be written, and is empty while all is well."""

    def __init__(self, context: Context, storage: Storage) -> None:
        self._context, self._storage, self._log = context, storage, storage.log
        self.trouble = ""
        self.retry_at = math.inf
        self._overheard_term = 0

    def begin(self, error: OSError) -> None:
        """Note that a write failed; raises *error* again unless the disk is full."""
        if not lacks_room(error):
            raise error
        log = self._log
        self.trouble = f"the disk of {log.folder} is full ({error.strerror})"
        self.retry_at = self._context.now() + _RETRY_SECONDS
        self._context.logger.error(
            "raft: disk full: this server cannot lead, vote or acknowledge writes until you free space folder=%s "
            "error=%r last_index=%d durable_index=%d",
            *(log.folder, error.strerror, log.last_index, log.durable_index),
        )

    def withdraw(self) -> float:
        """On the only voter, remove the entries that are not durable. Return the first removed index."""
        first = max(self._storage.commit_index, self._log.durable_index) + 1
        if first > self._log.last_index:
            return math.inf
        self._storage.configurations.truncate_from(first)
        return first if _fits(lambda: self._log.withdraw_from(first)) else math.inf

    def retry(self) -> None:
        """Retry the disk once a second, and clear `trouble` if all writes succeed."""
        log, now = self._log, self._context.now()
        if now < self.retry_at:
            return
        self.retry_at = now + _RETRY_SECONDS
        if _fits(log.resume):
            self.trouble = ""
            message = "raft: the disk has space again, and this server has rejoined folder=%s last_index=%d"
            self._context.logger.warning(message, log.folder, log.last_index)

    def overhear(self, term: int) -> bool:
        """Return whether a leader of *term* is the newest. The term cannot be written, so it is kept here."""
        self._overheard_term = max(self._overheard_term, self._log.term, term)
        return term == self._overheard_term


def _fits(write: Callable[[], None]) -> bool:
    try:
        write()
    except OSError as error:
        if not lacks_room(error):
            raise
        return False
    return True
