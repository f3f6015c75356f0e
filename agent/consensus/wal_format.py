"""The on-disk format of the Raft log. Pure.

A segment is a header followed by records, all big-endian::

    header: magic 8 | version u32 | sequence u64 | cluster id 16, zeros while it is unknown | crc32 of all before u32
    record: marker 4 | crc32 of all after u32 | length u32 | kind u8 | index u64 | term u64 | wall ms u64 | payload

Version 2 is written. Version 1 has no cluster id.

Other bytes may follow the last whole record. Either a crash tore a write that was never acknowledged: then the record
ends early, or in zeros. Or a whole record was damaged later. `judge_tail` tells the two apart.
"""

import struct
import uuid
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from itertools import islice
from typing import Annotated, ClassVar, Self

import msgspec

from agent.consensus.codec import COMMAND_BYTES_MAX
from telemetry.shared.compiled import compiled

SECTOR_BYTES = 512
"""The unit that a disk writes atomically. If a file grew but its data was not written, the sector reads as zeros."""

_SEGMENT_MAGIC = b"ORAFTLOG"
_SEGMENT_VERSION = 2
_SEGMENT_HEADER = struct.Struct(">8sIQ")
_CRC = struct.Struct(">I")
CLUSTER_AT = _SEGMENT_HEADER.size
CLUSTER_BYTES = 16
SEGMENT_HEADER_BYTES = CLUSTER_AT + CLUSTER_BYTES + _CRC.size
RECORD_MARKER = b"\xd7\x0c\xa5\x1e"
_RECORD_BODY = struct.Struct(">IBQQQ")
_LENGTH = struct.Struct(">I")
_BODY_AT = len(RECORD_MARKER) + _CRC.size
RECORD_HEADER_BYTES = _BODY_AT + _RECORD_BODY.size
_RECORD_PAYLOAD_MAX = 64 * 1024 * 1024
_ENTRY_BYTES_MIN = RECORD_HEADER_BYTES + 1
"""Every command begins with a type byte."""

_ENTRY_BYTES_MAX = RECORD_HEADER_BYTES + COMMAND_BYTES_MAX + 1

_ZEROS_MIN = 8
"""A shorter run of zeros at the end of a record may be real data or a corrupted byte."""

_ENDS_MAX = 16
"""How many markers after a damaged record are tried as its end. Its payload may contain many more."""


class RecordKind(IntEnum):
    ENTRY = 1
    TRUNCATE = 2
    """Entries from this index on are gone."""
    RESET = 3
    """The log restarts at this index and term: a snapshot covers everything up to it."""


@dataclass(frozen=True, slots=True)
class Record:
    """One whole record; *end* is the offset of the next."""

    kind: int
    index: int
    term: int
    wall_ms: int
    payload: bytes
    end: int


class Sealed(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The content of a small file: magic 8 | crc32 of the rest u32 | MessagePack."""

    magic: ClassVar[bytes]

    def encode(self) -> bytes:
        """Return the bytes of the file."""
        body = msgspec.msgpack.encode(self)
        return self.magic + _CRC.pack(zlib.crc32(body)) + body

    @classmethod
    def decode(cls, content: bytes) -> Self:
        """Return what the file holds; raises ValueError if it is damaged."""
        body = content[len(cls.magic) + _CRC.size :]
        if not content.startswith(cls.magic + _CRC.pack(zlib.crc32(body))):
            raise ValueError("the checksum does not match")
        try:
            return msgspec.msgpack.decode(body, type=compiled(cls))
        except msgspec.DecodeError as error:
            raise ValueError(str(error)) from error


class Damage(Sealed, frozen=True):
    """Where the damaged end of a log was cut off, and what it may have held."""

    magic = b"ORAFTDMG"
    file: str
    offset: int
    cut_bytes: int
    kept_index: int  # the last entry that is left; 0 for none
    lost_index: int  # the highest index that can be lost
    term: int  # the highest term that can be lost
    single: bool  # it was one record


class Vote(Sealed, frozen=True):
    """A server's term and vote, its cluster, and its newest segment. An empty id and segment 0 are unknown."""

    magic = b"ORAFTVOT"
    term: int
    voted_for: str | None
    cluster_id: Annotated[str, msgspec.Meta(pattern=r"^([0-9a-f]{8}(-[0-9a-f]{4}){4}[0-9a-f]{8})?$")] = ""
    newest_segment: int = 0


@dataclass(frozen=True, slots=True)
class SegmentHead:
    """The header of a segment; its records begin at the offset *size_bytes*."""

    sequence: int
    cluster_id: str
    size_bytes: int


class TailKind(Enum):
    """What follows the last whole record."""

    TORN = auto()
    """A write that a crash cut short: it was never acknowledged."""
    DAMAGED = auto()
    """A damaged last record, which may have been acknowledged."""
    SEVERAL = auto()
    """More than one record that was once complete."""


@dataclass(frozen=True, slots=True)
class Tail:
    """The kind of tail, and the most records that it can have held: 1 if its header or checksum proves that."""

    kind: TailKind
    records_max: int


def pack_cluster_id(cluster_id: str) -> bytes:
    """Return the bytes of a UUID; zeros for an empty one."""
    return uuid.UUID(cluster_id).bytes if cluster_id else bytes(CLUSTER_BYTES)


def unpack_cluster_id(packed: bytes) -> str:
    """Return the UUID in *packed*; empty for zeros or no bytes."""
    return str(uuid.UUID(bytes=packed)) if any(packed) else ""


def segment_header(sequence: int, cluster_id: str = "") -> bytes:
    """Return the header of a segment."""
    header = _SEGMENT_HEADER.pack(_SEGMENT_MAGIC, _SEGMENT_VERSION, sequence) + pack_cluster_id(cluster_id)
    return header + _CRC.pack(zlib.crc32(header))


def read_segment_header(data: bytes) -> SegmentHead | None:
    """Return the header at the start of *data*; None if it is damaged."""
    magic, version, sequence = _SEGMENT_HEADER.unpack(data[:CLUSTER_AT].ljust(CLUSTER_AT))
    end = CLUSTER_AT + (CLUSTER_BYTES if version == _SEGMENT_VERSION else 0)
    if magic != _SEGMENT_MAGIC or version not in {1, 2} or not data.startswith(_CRC.pack(zlib.crc32(data[:end])), end):
        return None
    return SegmentHead(sequence, unpack_cluster_id(data[CLUSTER_AT:end]), end + _CRC.size)


def pack_record(kind: RecordKind, index: int, term: int, wall_ms: int, payload: bytes) -> bytes:
    """Return the bytes of a record."""
    body = _RECORD_BODY.pack(len(payload), kind, index, term, wall_ms) + payload
    return RECORD_MARKER + _CRC.pack(zlib.crc32(body)) + body


def read_record(data: bytes, offset: int) -> Record | None:
    """Return the record at *offset*, or None when no whole and undamaged one begins there."""
    body = offset + _BODY_AT
    if len(data) < offset + RECORD_HEADER_BYTES or data[offset : offset + len(RECORD_MARKER)] != RECORD_MARKER:
        return None
    (checksum,) = _CRC.unpack_from(data, offset + len(RECORD_MARKER))
    length, kind, index, term, wall_ms = _RECORD_BODY.unpack_from(data, body)
    end: int = offset + RECORD_HEADER_BYTES + length
    if length > _RECORD_PAYLOAD_MAX or end > len(data) or zlib.crc32(memoryview(data)[body:end]) != checksum:
        return None
    return Record(kind, index, term, wall_ms, data[end - length : end], end)


def find_record(data: bytes, offset: int) -> bool:
    """Return whether an undamaged record begins anywhere from *offset* on."""
    return any(read_record(data, found) is not None for found in _markers(data, offset))


def holds_nothing(segment: bytes) -> bool:
    """Return whether *segment* has nothing after its header, or only a torn write."""
    head = read_segment_header(segment)
    begin = SEGMENT_HEADER_BYTES if head is None else head.size_bytes
    if len(segment) <= begin:
        return True
    # The order matters: searching a long segment for a record is slower than reading its first record.
    return (
        read_record(segment, begin) is None
        and judge_tail(segment, begin).kind is TailKind.TORN
        and not find_record(segment, begin)
    )


def judge_tail(data: bytes, offset: int) -> Tail:
    """Classify the bytes from *offset* on, which contain no valid record.

    Zeros up to the end are a torn write, and so is a record that is shorter than its stated length. Anything ambiguous
    counts as damage: a server recovers from wrongly assuming a loss, but not from forgetting an acknowledged entry.
    """
    size = len(data) - offset
    if _is_torn(data, offset):
        return Tail(TailKind.TORN, 0)
    end = _end_of_damaged(data, offset)
    if end is not None and (end == len(data) or _is_torn(data, end)):
        return Tail(TailKind.DAMAGED, 1)
    several = end is not None or size > _ENTRY_BYTES_MAX
    return Tail(TailKind.SEVERAL if several else TailKind.DAMAGED, max(1, size // _ENTRY_BYTES_MIN))


def _markers(data: bytes, offset: int) -> Iterator[int]:
    found = data.find(RECORD_MARKER, offset)
    while found >= 0:
        yield found
        found = data.find(RECORD_MARKER, found + 1)


def _zeros_from(data: bytes, offset: int) -> int:
    """Return the start of trailing zeros that a crash may have left: at *offset* or at a sector boundary.

    Returns the length of *data* when there are none.
    """
    begin = max(offset, len(data.rstrip(b"\0")))
    if begin > offset:
        begin += -begin % SECTOR_BYTES
        if len(data) - begin < _ZEROS_MIN:
            return len(data)
    return min(begin, len(data))


def _end_of_damaged(data: bytes, offset: int) -> int | None:
    """Return where the damaged record at *offset* ends, according to its header; None if that is implausible.

    Either only the length is corrupt, and the checksum matches another length; or the stated length leads to the end of
    the data, to another record or to zeros.
    """
    if len(data) < offset + RECORD_HEADER_BYTES:
        return None
    body = offset + _BODY_AT
    (checksum,) = _CRC.unpack_from(data, offset + len(RECORD_MARKER))
    behind_length = memoryview(data)[body + _LENGTH.size :]
    for end in (*islice(_markers(data, offset + RECORD_HEADER_BYTES), _ENDS_MAX), len(data)):
        known = zlib.crc32(_LENGTH.pack(end - offset - RECORD_HEADER_BYTES))
        if zlib.crc32(behind_length[: end - body - _LENGTH.size], known) == checksum:
            return end
    (length,) = _LENGTH.unpack_from(data, body)
    stated: int = offset + RECORD_HEADER_BYTES + length
    if length <= _RECORD_PAYLOAD_MAX and stated <= len(data):
        after = data[stated : stated + len(RECORD_MARKER)]
        if RECORD_MARKER.startswith(after) or not any(data[stated:]):
            return stated
    return None


def _is_torn(data: bytes, offset: int) -> bool:
    """Return whether the bytes at *offset* may be a torn write: a record that ends early or in zeros."""
    zeros, end = _zeros_from(data, offset), _end_of_damaged(data, offset)
    if end is None:
        return zeros < len(data) or _ends_early(data, offset)
    return zeros < end


def _ends_early(data: bytes, offset: int) -> bool:
    """Return whether the bytes from *offset* on are only the beginning of a record."""
    marker = data[offset : offset + len(RECORD_MARKER)]
    if not RECORD_MARKER.startswith(marker):
        return False
    if len(data) < offset + RECORD_HEADER_BYTES:
        return True
    (length,) = _LENGTH.unpack_from(data, offset + _BODY_AT)
    present = len(data) - offset - RECORD_HEADER_BYTES
    return bool(present < length <= _RECORD_PAYLOAD_MAX)
