"""Snapshots of the state machine: written in the background, checked when read, sent to followers in pieces.

A snapshot is one blob, on disk or in memory::

    magic 8 | version u32 | index u64 | term u64 | length of the content u64 | crc32 u32 | gzip of the content
    content: cluster id 16, zeros while it is unknown | length u32 | Raft configuration | state

Version 3 is written. Version 2 has no cluster id, and version 1 has only the state.

A new snapshot replaces the old one by a rename, so a crash leaves one of them whole.
"""

import struct
import threading
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from agent.consensus.durable_files import replace_durably
from agent.consensus.identity import difference
from agent.consensus.raft_log import REMEDY
from agent.consensus.wal_format import CLUSTER_BYTES, pack_cluster_id, unpack_cluster_id
from agent.errors import ConfigError

PIECE_BYTES = 256 * 1024
"""The size of the snapshot chunk in one message."""

STATE_BYTES_MAX = 1024 * 1024 * 1024
"""A snapshot that declares a larger uncompressed size is refused before decompression."""

_MAGIC = b"ORAFTSNP"
_VERSION = 3
_HEADER = struct.Struct(">8sIQQQ")
_CRC = struct.Struct(">I")
_LENGTH = struct.Struct(">I")
_HEADER_BYTES = _HEADER.size + _CRC.size
# Level 1: on a state of 20,000 allocations 55 ms, a fifteenth of level 9, for files a third larger.
_GZIP_LEVEL = 1
_GZIP_WINDOW = 31


class SnapshotError(ValueError):
    """The data is not a valid snapshot."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state after the entry at *index*, which has *term*."""

    index: int
    term: int
    state: bytes
    configuration: bytes = b""  # encoded; empty while it is that of the bootstrap
    cluster_id: str = ""


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Return the blob of *snapshot*; raises SnapshotError for one that `decode_snapshot` would refuse for its size."""
    compressor = zlib.compressobj(_GZIP_LEVEL, zlib.DEFLATED, _GZIP_WINDOW)
    prefix = pack_cluster_id(snapshot.cluster_id) + _LENGTH.pack(len(snapshot.configuration)) + snapshot.configuration
    length = len(prefix) + len(snapshot.state)
    if length > STATE_BYTES_MAX:
        raise SnapshotError(f"a state of {length} bytes is above the limit {STATE_BYTES_MAX}")
    packed = compressor.compress(prefix) + compressor.compress(snapshot.state) + compressor.flush()
    header = _HEADER.pack(_MAGIC, _VERSION, snapshot.index, snapshot.term, length)
    return header + _CRC.pack(zlib.crc32(packed, zlib.crc32(header))) + packed


def decode_snapshot(blob: bytes) -> Snapshot:
    """Return the snapshot in *blob*; raises SnapshotError. Never unpacks more than the header says."""
    if len(blob) < _HEADER_BYTES:
        raise SnapshotError(f"only {len(blob)} bytes, a header alone has {_HEADER_BYTES}")
    magic, version, index, term, length = _HEADER.unpack_from(blob)
    if magic != _MAGIC or not 1 <= version <= _VERSION:
        raise SnapshotError("not a snapshot of this version")
    packed = memoryview(blob)[_HEADER_BYTES:]
    if _CRC.unpack_from(blob, _HEADER.size)[0] != zlib.crc32(packed, zlib.crc32(blob[: _HEADER.size])):
        raise SnapshotError("the checksum does not match")
    if length > STATE_BYTES_MAX:
        raise SnapshotError(f"a state of {length} bytes is above the limit {STATE_BYTES_MAX}")
    unpacker = zlib.decompressobj(_GZIP_WINDOW)
    try:
        state = unpacker.decompress(packed, length + 1)
    except zlib.error as error:
        raise SnapshotError(f"cannot be unpacked: {error}") from error
    if len(state) != length or not unpacker.eof:
        raise SnapshotError(f"unpacks to something else than the {length} bytes it states")
    if version == 1:
        return Snapshot(index, term, state)
    at = CLUSTER_BYTES if version == _VERSION else 0
    begin = at + _LENGTH.size
    end = begin + int.from_bytes(state[at:begin])
    if end > len(state) or (end == begin and not at):
        raise SnapshotError("holds no whole Raft configuration")
    return Snapshot(index, term, state[end:], state[begin:end], unpack_cluster_id(state[:at]))


class WriteState(Enum):
    """The progress of a snapshot write."""

    IDLE = auto()
    WRITING = auto()
    DONE = auto()
    FAILED = auto()


class SnapshotStore:
    """A server's newest snapshot, and its incoming and outgoing transfers.

    All methods belong to the Raft thread; only the writer started by `begin_write` runs beside it. *path* None keeps
    the blob in memory.
    """

    index = 0  # what the newest snapshot covers

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._blob: bytes | None = None
        self._lock = threading.Lock()
        self._writing = 0
        self._writer: threading.Thread | None = None
        self._write_error: Exception | None = None
        self._outgoing: dict[str, tuple[bytes, int]] = {}
        self._incoming: bytearray | None = None
        self.cluster_id = ""  # once it is known, a snapshot of another cluster is refused

    def load(self) -> Snapshot | None:
        """Return the snapshot on disk, if any; raises ConfigError if it is damaged or of another cluster."""
        if self._path is None:
            return None
        try:
            snapshot = decode_snapshot(self._path.read_bytes())
        except FileNotFoundError:
            return None
        except SnapshotError as error:
            raise ConfigError(f"{self._path}: offset 0: the Raft snapshot is damaged ({error}); {REMEDY}") from error
        if difference(self.cluster_id, snapshot.cluster_id):
            raise ConfigError(
                f"{self._path}: offset 0: the Raft snapshot is of cluster {snapshot.cluster_id}, and the Raft log beside "
                f"it of cluster {self.cluster_id}: one of the two was copied from another cluster; {REMEDY}"
            )
        self.index = snapshot.index
        return snapshot

    def written_at(self) -> float | None:
        """Return when the snapshot on disk was written, in Unix seconds; None when there is none or it is in memory."""
        try:
            return None if self._path is None else self._path.stat().st_mtime
        except FileNotFoundError:
            return None

    def begin_write(
        self, index: int, term: int, dump: Callable[[], bytes], finished: Callable[[], None], configuration: bytes = b""
    ) -> None:
        """Encode and write a snapshot on a new thread, which calls *finished* at its end.

        Do not fork: a fork of a process with threads may deadlock the child, and copies its memory.
        """
        cluster_id = self.cluster_id

        def write() -> None:
            try:
                self._keep(index, encode_snapshot(Snapshot(index, term, dump(), configuration, cluster_id)))
            except Exception as error:  # noqa: BLE001 - whatever it is, the log must not be cut for this snapshot
                self._write_error = error
            finished()

        self._write_error = None
        self._writing = index
        self._writer = threading.Thread(target=write, name="raft-snapshot", daemon=True)
        self._writer.start()

    def poll_write(self) -> tuple[WriteState, int, Exception | None]:
        """Return the state of the writer, its index and its error; DONE and FAILED are reported once."""
        if self._writer is None:
            return WriteState.IDLE, 0, None
        if self._writer.is_alive():
            return WriteState.WRITING, self._writing, None
        self._writer = None
        if self._write_error is not None:
            return WriteState.FAILED, self._writing, self._write_error
        return WriteState.DONE, self._writing, None

    def wait(self, timeout_seconds: float) -> None:
        """Wait for the writer, at most *timeout_seconds*."""
        if self._writer is not None:
            self._writer.join(timeout_seconds)

    def next_piece(self, receiver: str) -> tuple[bytes, bool, bool]:
        """Return (data, first, last) of the transfer to *receiver*, which begins if none runs."""
        blob, sent = self._outgoing.get(receiver) or (self._path.read_bytes() if self._path else self._blob, 0)
        assert blob is not None, "the log is cut only after a snapshot"
        data = blob[sent : sent + PIECE_BYTES]
        last = sent + len(data) == len(blob)
        if last:
            self._outgoing.pop(receiver, None)
        else:
            self._outgoing[receiver] = (blob, sent + len(data))
        return data, sent == 0, last

    def cancel(self, receiver: str) -> None:
        """Forget the transfer to *receiver*; the next one starts from the beginning."""
        self._outgoing.pop(receiver, None)

    def receive(self, data: bytes, *, first: bool, last: bool) -> Snapshot | None:
        """Take a piece, and return the snapshot once it is whole and stored; raises SnapshotError."""
        if first:
            self._incoming = bytearray()
        if self._incoming is None:
            return None  # the transfer began before this server started
        self._incoming += data
        if len(self._incoming) > STATE_BYTES_MAX:
            self._incoming = None
            raise SnapshotError(f"more than {STATE_BYTES_MAX} bytes")
        if not last:
            return None
        blob, self._incoming = bytes(self._incoming), None
        snapshot = decode_snapshot(blob)
        if difference(self.cluster_id, snapshot.cluster_id):
            raise SnapshotError(f"it is of cluster {snapshot.cluster_id}, this server of cluster {self.cluster_id}")
        self._keep(snapshot.index, blob)
        return snapshot

    def _keep(self, index: int, blob: bytes) -> None:
        with self._lock:
            if index < self.index:
                return  # a newer one arrived from the leader while this one was written
            if self._path is None:
                self._blob = blob
            else:
                replace_durably(self._path, blob)
            self.index = index
