"""Keeps a JSON file of `serve` that cannot be read, and returns those of its entries that can."""

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from telemetry.shared.damaged_files import keep_aside

log = logging.getLogger("outrider.serve")

_ERRORS = (OSError, ValueError, msgspec.MsgspecError, RecursionError)


def read_state[T](path: Path, decode: Callable[[bytes], T], subject: str, bytes_max: int | None = None) -> T | None:
    """Return what can be read of the file, or None. *subject* names its content in the log."""
    content = b""
    try:
        with path.open("rb") as file:
            content = file.read(bytes_max)
        return decode(content) if content else None
    except FileNotFoundError:
        return None
    except _ERRORS as error:
        log.warning("cannot read %s, starting with what is readable file=%s error=%r", subject, path, error)
    try:
        log.warning("kept the unreadable file as file=%s", keep_aside(path))
    except OSError as error:
        log.warning("cannot keep the unreadable file file=%s error=%r", path, error)
    try:
        return decode(_readable_part(content, decode))
    except _ERRORS:
        return None


def _readable_part(content: bytes, decode: Callable[[bytes], object]) -> bytes:
    """Return the JSON object in *content* without the entries that *decode* rejects."""
    fields = msgspec.json.decode(content, type=dict[str, Any])
    version = {"version": fields["version"]} if "version" in fields else {}

    def is_readable(name: str, value: object) -> bool:
        try:
            decode(msgspec.json.encode(version | {name: value}))
        except _ERRORS:
            return False
        return True

    readable = dict(version)
    for name, value in fields.items():
        if is_readable(name, value):
            readable[name] = value
        elif isinstance(value, list) and is_readable(name, []):
            readable[name] = [entry for entry in value if is_readable(name, [entry])]
        elif isinstance(value, dict) and is_readable(name, {}):
            readable[name] = {key: entry for key, entry in value.items() if is_readable(name, {key: entry})}
    return msgspec.json.encode(readable)
