"""Reads text as editors and shells save it: UTF-8, UTF-16 or UTF-32, with or without a byte order mark."""

import io
import json
from pathlib import Path


class NoText(ValueError):
    """A file is too large or holds no text. The message can follow the file's name, and never repeats its content."""


def decode_saved(data: bytes) -> str:
    """Return the text in *data*, without a byte order mark. Raises NoText."""
    try:
        return data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise NoText(f"is not text in UTF-8 or UTF-16 (line {line}); save it as UTF-8") from None


def read_saved(path: Path, bytes_max: int) -> str:
    """Return the text in *path*, with each line end as a line feed. Raises OSError or NoText."""
    with path.open("rb") as file:
        data = file.read(bytes_max + 1)
    if len(data) > bytes_max:
        raise NoText(f"is larger than {bytes_max // 1024:,} KiB; check that the path is correct")
    return io.StringIO(decode_saved(data), newline=None).read()
