"""The Raft log on disk. `wal_format` has the bytes, and `wal_replay` reads them at the start.

Nothing is rewritten in place. Entries are appended to segments, a truncation is a record, compaction deletes whole
segments, and the vote file is replaced by a rename.

When the disk is full, unwritten records stay in memory. The end of the file is then undefined, so it is cut back to the
last sync before more is written.
"""

import errno
import logging
import os
from pathlib import Path

from agent.consensus.durable_files import replace_durably, sync_folder, write_durably
from agent.consensus.raft_log import RaftLog, lacks_room
from agent.consensus.wal_format import RecordKind, Vote, pack_record, read_record, segment_header
from agent.consensus.wal_replay import DAMAGE_FILE, Segment, replay, segment_path
from telemetry.shared.clock import Clock

SEGMENT_BYTES = 16 * 1024 * 1024
"""A larger segment is closed. Compaction frees space in steps of this size."""

_WRITE_BEHIND_BYTES = 1024 * 1024
"""Once this much is buffered, it is written without waiting for the sync."""

_LOGGER = logging.getLogger(__name__)


class FileLog(RaftLog):
    """One process owns *folder*. All entries are in memory too. Raises ConfigError if the files are damaged."""

    def __init__(
        self, folder: Path, clock: Clock, segment_bytes: int = SEGMENT_BYTES, logger: logging.Logger = _LOGGER
    ) -> None:
        super().__init__(clock)
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        found = replay(folder, logger)
        self._folder, self.folder, self._segment_bytes = folder, str(folder), segment_bytes
        self.term, self.voted_for, self.cluster_id = found.vote.term, found.vote.voted_for, found.vote.cluster_id
        self.damage, self._segments = found.damage, found.segments
        self._pending = bytearray()  # the records since the last sync: Linux drops what it could not write
        self._written_bytes = 0  # the bytes of those records already written to the file
        self._is_end_unknown = self._unsynced = False
        self._file = -1
        if self._segments:
            self._open(self._segments[-1].path)
        else:
            self._begin_segment(1)
        self.begins_at = f"{self._segments[0].path}: offset {self._segments[0].begin}"
        if found.entries:
            self.entries, self._appended_ms = found.entries, found.appended_ms
        else:
            self._write(RecordKind.RESET, *self.entries[0][1:], b"")
            self.sync()
        self._durable_index = self.last_index

    @property
    def durable_index(self) -> int:
        """The last index that survives a crash."""
        return self._durable_index

    @property
    def disk_bytes(self) -> int:
        """The size of all segments, excluding buffered bytes."""
        return sum(segment.size_bytes for segment in self._segments) + self._written_bytes

    def append(self, command: bytes, index: int, term: int) -> None:
        """Add the entry that follows the last one; durable after `sync`."""
        super().append(command, index, term)
        self._write(RecordKind.ENTRY, index, term, command)
        if len(self._pending) - self._written_bytes >= _WRITE_BEHIND_BYTES:
            try:
                self._flush()
            except OSError as error:
                if not lacks_room(error):
                    raise
                # `sync`, which guarantees durability, hits the same error and reports it.

    def truncate_from(self, index: int) -> None:
        """Drop entries from *index* on; durable after `sync`."""
        super().truncate_from(index)
        self._durable_index = min(self._durable_index, index - 1)
        self._write(RecordKind.TRUNCATE, index, 0, b"")

    def compact_to(self, index: int) -> None:
        """Forget entries before *index* and delete the segments that hold nothing else.

        After a crash in between, or at a restart, the log may begin earlier than *index*: those entries are also in the
        snapshot, which is harmless.
        """
        super().compact_to(index)
        if self.first_index > self._durable_index:
            return  # the first entry is not durable (full disk); without the older segments the log would be empty
        while len(self._segments) > 1 and self._segments[0].last_index < self.first_index:
            self._segments.pop(0).path.unlink()

    def reset(self, index: int, term: int) -> None:
        """Start a segment with a RESET record, and only then delete the older segments; atomic."""
        self.sync()
        older, entries, appended_ms = self._segments[:], self.entries[:], self._appended_ms
        self._begin_segment(older[-1].sequence + 1)
        super().reset(index, term)
        self._write(RecordKind.RESET, index, term, b"")
        try:
            self.sync()
        except OSError:
            self.entries[:], self._appended_ms = entries, appended_ms
            self._pending.clear()
            raise
        for segment in older:
            self._segments.remove(segment)
            segment.path.unlink()

    def sync(self) -> None:
        """Make everything appended and truncated durable; one write and one fdatasync for all of it."""
        if not self._unsynced:
            return
        if self._is_end_unknown:
            self._cut_back()
        try:
            self._flush()
            os.fdatasync(self._file)
        except OSError:
            self._is_end_unknown = True
            raise
        self._take_for_durable()
        if self._segments[-1].size_bytes >= self._segment_bytes:
            self._begin_next_segment()

    def withdraw_from(self, index: int) -> None:
        """Drop entries from *index* on, none of them durable, as if they had never been appended.

        They are also removed from the disk, so a restart does not find them.
        """
        super().truncate_from(index)
        pending, offset, at = bytes(self._pending), 0, None
        while (record := read_record(pending, offset)) is not None:
            if record.kind == RecordKind.ENTRY and record.index == index:
                at = offset  # use the last match: an earlier one was truncated
            offset = record.end
        assert at is not None, f"entry {index} is durable"
        del self._pending[at:]
        self._cut_back()

    def resume(self) -> None:
        """Retry the writes that failed on a full disk; raises OSError while the disk is still full.

        First the log is truncated to the last sync, and its end is verified.
        """
        self._cut_back()
        self._check_end()
        # Require some spare space, or the server would flap. Do not write zeros, which some disks do not store.
        probe = self._folder / "room.wal.tmp"
        write_durably(probe, os.urandom(_WRITE_BEHIND_BYTES))
        probe.unlink()
        self._unsynced = True
        self.sync()

    def set_term_and_vote(self, term: int, voted_for: str | None) -> None:
        """Replace the vote file, durably."""
        self._replace_vote(Vote(term, voted_for, self.cluster_id, self._segments[-1].sequence))
        super().set_term_and_vote(term, voted_for)

    def identify(self, cluster_id: str) -> None:
        """Store the cluster id in the vote file, and start a new segment. All later segment headers carry the id."""
        self.sync()
        self._replace_vote(Vote(self.term, self.voted_for, cluster_id, self._segments[-1].sequence))
        super().identify(cluster_id)
        self._begin_next_segment()

    def heal(self) -> None:
        """Forget `damage`, after all else is durable."""
        if self.damage is None:
            return
        self.sync()
        (self._folder / DAMAGE_FILE).unlink()
        sync_folder(self._folder)
        super().heal()

    def close(self) -> None:
        """Make everything durable and close the file; idempotent."""
        if self._file < 0:
            return
        try:
            self.sync()
        finally:
            os.close(self._file)
            self._file = -1

    def _write(self, kind: RecordKind, index: int, term: int, payload: bytes) -> None:
        self._pending += pack_record(kind, index, term, self._appended_ms[-1], payload)
        self._unsynced = True
        self._segments[-1].last_index = max(self._segments[-1].last_index, index)

    def _flush(self) -> None:
        pending = self._pending
        while self._written_bytes < len(pending):
            with memoryview(pending) as view, view[self._written_bytes :] as rest:
                self._written_bytes += os.write(self._file, rest)

    def _take_for_durable(self) -> None:
        self._pending.clear()
        self._segments[-1].size_bytes += self._written_bytes
        self._written_bytes, self._unsynced = 0, False
        self._durable_index = self.last_index

    def _cut_back(self) -> None:
        """Cut the newest segment back to the last sync. This needs no room."""
        os.truncate(self._segments[-1].path, self._segments[-1].size_bytes)
        self._written_bytes = 0
        os.fsync(self._file)
        self._is_end_unknown = False

    def _check_end(self) -> None:
        """Raise OSError unless the newest segment holds whole records up to where it was synced."""
        newest = self._segments[-1]
        data, offset = newest.path.read_bytes(), newest.begin
        while (record := read_record(data, offset)) is not None:
            offset = record.end
        if (offset, len(data)) != (newest.size_bytes, newest.size_bytes):
            raise OSError(errno.EIO, f"offset {offset}: {newest.size_bytes} bytes were synced", str(newest.path))

    def _replace_vote(self, vote: Vote) -> None:
        replace_durably(self._folder / "vote", vote.encode())

    def _begin_next_segment(self) -> None:
        """Start the next segment. If the disk has no space for one, keep appending to the current segment."""
        try:
            self._begin_segment(self._segments[-1].sequence + 1)
        except OSError as error:
            if not lacks_room(error):
                raise

    def _begin_segment(self, sequence: int) -> None:
        """Start a segment once the previous one is durable. On a full disk, no segment is started.

        The vote file names the segment before any record is written to it, so that a restart can detect a missing
        segment.
        """
        path, header = segment_path(self._folder, sequence), segment_header(sequence, self.cluster_id)
        # The header is written by atomic rename, so an incomplete header always means corruption, never a crash.
        replace_durably(path, header)
        if self._segments:
            try:
                self._replace_vote(Vote(self.term, self.voted_for, self.cluster_id, sequence))
            except OSError:
                path.unlink()
                sync_folder(self._folder)
                raise
        self._open(path)
        self._segments.append(Segment(sequence, path, len(header), len(header)))

    def _open(self, path: Path) -> None:
        if self._file >= 0:
            os.close(self._file)
        self._file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
