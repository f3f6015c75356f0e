"""Reads the rows of a damaged SQLite file page by page. Pure.

SQLite stops at the first damaged page of a table, and reads nothing if the header is damaged. Its own recovery is not
part of Python's `sqlite3`.
"""

import struct
from collections.abc import Iterator
from io import BytesIO
from typing import Any, NamedTuple

DEFAULT_PAGE_BYTES = 4096
_MAGIC = b"SQLite format 3\0"
_PAGE_SIZES = {2**power for power in range(9, 16)}
_INDEX_INTERIOR = 0x02
_INDEX_LEAF = 0x0A
_TABLE_LEAF = 0x0D
_HEADER_BYTES = {_INDEX_INTERIOR: 12, _INDEX_LEAF: 8, _TABLE_LEAF: 8}
"""The kinds of page that hold rows. A table WITHOUT ROWID is stored as an index."""
_CONSTANTS = {0: None, 8: 0, 9: 1}
_INTEGER_BYTES = {1: 1, 2: 2, 3: 3, 4: 4, 5: 6, 6: 8}
_FLOAT = 7
_FIRST_SIZED = 12


class Cell(NamedTuple):
    """A row of any table, or an entry of any index. *rowid* is None in an index, and in a table WITHOUT ROWID."""

    rowid: int | None
    values: tuple[Any, ...]


def cells(content: bytes) -> Iterator[Cell]:
    """Yield every cell that can be decoded."""
    page_bytes = int.from_bytes(content[16:18])
    if not content.startswith(_MAGIC) or page_bytes not in _PAGE_SIZES:
        page_bytes = DEFAULT_PAGE_BYTES
    # The first page has only the schema.
    for start in range(page_bytes, len(content), page_bytes):
        page = content[start : start + page_bytes]
        for offset in _cell_offsets(page):
            try:
                yield _cell(BytesIO(page[offset:]), page[0], content, page_bytes)
            except (ValueError, OverflowError):
                continue


def _cell_offsets(page: bytes) -> list[int]:
    if page[0] not in _HEADER_BYTES:
        return []
    first = _HEADER_BYTES[page[0]]
    count = int.from_bytes(page[3:5])
    end = min(first + 2 * count, len(page))
    return [int.from_bytes(page[at : at + 2]) for at in range(first, end, 2)]


def _cell(stream: BytesIO, kind: int, content: bytes, page_bytes: int) -> Cell:
    if kind == _INDEX_INTERIOR:
        _take(stream, 4)  # The number of the child page.
    size = _varint(stream)
    if size > len(content):
        raise ValueError("the cell is larger than the file")
    rowid = _varint(stream) if kind == _TABLE_LEAF else None
    payload = bytearray(_take(stream, _local_bytes(size, kind, page_bytes)))
    next_page = int.from_bytes(stream.read(4))
    while len(payload) < size:
        overflow = BytesIO(content[(next_page - 1) * page_bytes : next_page * page_bytes])
        next_page = int.from_bytes(_take(overflow, 4))
        payload += _take(overflow, min(page_bytes - 4, size - len(payload)))
    return Cell(rowid, _record(BytesIO(payload)))


def _local_bytes(size: int, kind: int, page_bytes: int) -> int:
    """Return how much of a payload is on its own page. SQLite's file format fixes these numbers."""
    most = page_bytes - 35 if kind == _TABLE_LEAF else (page_bytes - 12) * 64 // 255 - 23
    if size <= most:
        return size
    least = (page_bytes - 12) * 32 // 255 - 23
    fitted = least + (size - least) % (page_bytes - 4)
    return fitted if fitted <= most else least


def _record(stream: BytesIO) -> tuple[object, ...]:
    header_bytes = _varint(stream)
    serial_types = []
    while stream.tell() < header_bytes:
        serial_types.append(_varint(stream))
    values = tuple(_value(stream, serial_type) for serial_type in serial_types)
    if stream.read(1):
        raise ValueError("the record is shorter than its cell")
    return values


def _value(stream: BytesIO, serial_type: int) -> object:
    if serial_type in _CONSTANTS:
        return _CONSTANTS[serial_type]
    if serial_type in _INTEGER_BYTES:
        return int.from_bytes(_take(stream, _INTEGER_BYTES[serial_type]), signed=True)
    if serial_type == _FLOAT:
        return struct.unpack(">d", _take(stream, 8))[0]
    size, is_text = divmod(serial_type - _FIRST_SIZED, 2)
    data = _take(stream, size)
    return data.decode() if is_text else data


def _varint(stream: BytesIO) -> int:
    number = 0
    for _ in range(8):
        has_more, bits = divmod(_take(stream, 1)[0], 128)
        number = number * 128 + bits
        if not has_more:
            return number
    raise ValueError("no size or row ID in the history is this large")


def _take(stream: BytesIO, size: int) -> bytes:
    data = stream.read(size)
    if len(data) != size:
        raise ValueError("the cell ends early")
    return data
