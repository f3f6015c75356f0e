"""The Raft log with term and vote, in memory. `wal.FileLog` adds the disk."""

import errno

from agent.consensus.codec import CommandKind
from agent.consensus.wal_format import Damage
from telemetry.shared.clock import Clock

REMEDY = (
    "restore this server: move its folder (data_dir/server, or server.data_dir) aside, then copy a backup there,"
    " or rejoin without one if the other servers have a leader"
)

LogEntry = tuple[bytes, int, int]
"""(command, index, term)"""


def lacks_room(error: OSError) -> bool:
    """Return whether a write failed because the disk or the quota is full. It can be tried again later."""
    return error.errno in {errno.ENOSPC, errno.EDQUOT}


def mark(index: int, term: int) -> LogEntry:
    """Return a log's initial placeholder entry, which represents everything that a snapshot covers."""
    return (bytes([CommandKind.NO_OP]), index, term)


class RaftLog:
    """A log for -dev and simulations. `entries` has no gaps and is never empty.

    On a disk, each method that makes something durable can raise OSError. If the error `lacks_room`, nothing was lost,
    and the log works again after `resume`.
    """

    term = 0
    voted_for: str | None = None
    cluster_id = ""  # empty until it is known

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._appended_ms = [self._now_ms()]
        self.entries: list[LogEntry] = [mark(1, 0)]
        self.damage: Damage | None = None  # what was cut off as damaged, until `heal`
        self.begins_at = self.folder = "memory"  # for messages

    @property
    def first_index(self) -> int:
        """The index of the oldest entry."""
        return self.entries[0][1]

    @property
    def last_index(self) -> int:
        """The index of the newest entry."""
        return self.entries[-1][1]

    @property
    def last_term(self) -> int:
        """The term of the newest entry."""
        return self.entries[-1][2]

    @property
    def durable_index(self) -> int:
        """The last index that survives a crash."""
        return self.last_index

    @property
    def disk_bytes(self) -> int:
        """The size of the log's files."""
        return 0

    def term_at(self, index: int) -> int:
        """Return the term of the entry at *index*, which must be in the log."""
        return self.entries[index - self.entries[0][1]][2]

    def append(self, command: bytes, index: int, term: int) -> None:
        """Add the entry that follows the last one; durable after `sync`."""
        if index != self.last_index + 1:
            raise ValueError(f"entry {index} does not follow {self.last_index}")
        self.entries.append((command, index, term))
        self._appended_ms.append(self._now_ms())

    def truncate_from(self, index: int) -> None:
        """Drop entries from *index* on; durable after `sync`."""
        keep = index - self.first_index
        if keep < 1:
            raise ValueError(f"cannot drop entry {index}: the log begins at {self.first_index}")
        del self.entries[keep:], self._appended_ms[keep:]

    def compact_to(self, index: int) -> None:
        """Forget entries before *index*. A snapshot must cover them."""
        drop = max(0, min(index, self.last_index) - self.first_index)
        del self.entries[:drop], self._appended_ms[:drop]

    def reset(self, index: int, term: int) -> None:
        """Forget everything and begin after (*index*, *term*), durably. A snapshot must cover them."""
        self.entries[:] = [mark(index, term)]
        self._appended_ms = [self._now_ms()]

    def sync(self) -> None:
        """Make all appends and truncations durable."""

    def withdraw_from(self, index: int) -> None:
        """Drop entries from *index* on, none of them durable, as if they had never been appended."""
        self.truncate_from(index)

    def resume(self) -> None:
        """Retry the writes that failed on a full disk; raises OSError while the disk is still full."""

    def set_term_and_vote(self, term: int, voted_for: str | None) -> None:
        """Record the term and the id of the server that got the vote; durable on return."""
        self.term, self.voted_for = term, voted_for

    def identify(self, cluster_id: str) -> None:
        """Record the cluster's id, once; durable on return."""
        self.cluster_id = cluster_id

    def heal(self) -> None:
        """Forget `damage`, durably."""
        self.damage = None

    def oldest_age_seconds(self) -> float:
        """Return the age of the oldest entry; thread-safe."""
        return max(0.0, self._clock.wall() - self._appended_ms[0] / 1000)

    def close(self) -> None:
        """Make everything durable and close the files; idempotent."""

    def _now_ms(self) -> int:
        return max(0, int(self._clock.wall() * 1000))
