"""Reads a text file as editors and shells save it: UTF-8, UTF-16 or UTF-32, with any kind of line end."""

import codecs
import io
from pathlib import Path

_MARKS = (
    # UTF-32 first: its little-endian mark begins with that of UTF-16.
    ((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE), "utf-32"),
    ((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE), "utf-16"),
)


class NoText(ValueError):
    """A file is too large or holds no text. The message can follow the file's name, and never repeats its content."""


def read_saved(path: Path, bytes_max: int) -> str:
    """Return the text in *path*, with line feeds and without a byte order mark. Raises OSError or NoText."""
    with path.open("rb") as file:
        data = file.read(bytes_max + 1)
    if len(data) > bytes_max:
        raise NoText(f"is larger than {bytes_max // 1024:,} KiB")
    try:
        return io.TextIOWrapper(io.BytesIO(data), _encoding(data)).read()
    except UnicodeError:
        raise NoText("is not text in UTF-8 or UTF-16") from None


def _encoding(data: bytes) -> str:
    for marks, name in _MARKS:
        if data.startswith(marks):
            return name
    # Without a byte order mark, detect UTF-16 by the zero byte in the first character.
    return {0: "utf-16-be", 1: "utf-16-le"}.get(data[:2].find(0), "utf-8-sig")
