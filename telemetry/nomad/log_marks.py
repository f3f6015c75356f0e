"""Finds the part of a task's stderr that was written shortly before an exit. Pure.

With `read-logs`, Nomad does not say when a line was written. So only a comparison with an earlier read can show that.
"""

import zlib
from collections.abc import Iterable
from typing import NamedTuple

from telemetry.nomad.stderr_lines import is_cut

YOUNG_SECONDS = 30.0
"""The whole log of a task counts if it began this soon before the exit."""
SHUTDOWN_SECONDS = 10.0
"""A task can take this long from its error to its exit. A later read may already have the error."""
MARK_SECONDS_MAX = 120.0
"""An earlier read says too little."""
_ENDING_LETTERS = 200


class LogMark(NamedTuple):
    """Where a log ended *at* some time. *length* is None if the read had only its end."""

    at: float
    length: int | None
    ending: str
    checksum: int

    def has(self, tail: str) -> bool:
        """Return whether the read was equal to *tail*."""
        return self.checksum == _checksum(tail)


def mark_of(tail: str, at: float) -> LogMark:
    """Return the mark of a read."""
    return LogMark(at, None if is_cut(tail) else len(tail), tail[-_ENDING_LETTERS:], _checksum(tail))


def recent_from(tail: str, marks: Iterable[LogMark], *, began_at: float, exited_at: float) -> int:
    """Return where the recent part of *tail* begins. That is its end if no part is known to be recent."""
    if exited_at - began_at <= YOUNG_SECONDS:
        return 0
    usable = (mark for mark in marks if SHUTDOWN_SECONDS <= exited_at - mark.at <= MARK_SECONDS_MAX)
    mark = max(usable, key=lambda mark: mark.at, default=None)
    if mark is None or mark.has(tail):
        return len(tail)
    if mark.length is not None and tail[: mark.length].endswith(mark.ending):
        return mark.length
    place = tail.find(mark.ending)
    return 0 if place < 0 else place + len(mark.ending)


def _checksum(tail: str) -> int:
    return zlib.crc32(tail.encode(errors="replace"))
