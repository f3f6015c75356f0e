"""Reads from a socket with one deadline for all reads.

A socket's timeout restarts with every byte, so a peer that sends a byte every few seconds could block the reader
forever.
"""

import io
import socket
from typing import Any

from telemetry.shared.clock import Clock

_TOLERANCE_SECONDS = 0.02
"""A read may outlast the deadline by this much. Most then need no change of the timeout, which takes two system calls."""


class TimedReader(io.RawIOBase):
    """Reads from *sock*, and raises TimeoutError with the message *late* after *seconds*. None means no deadline.

    The socket's timeout is restored after each read, so the deadline does not affect writes.
    """

    def __init__(self, sock: socket.socket, seconds: float | None, clock: Clock, late: str) -> None:
        self._sock = sock
        self._raw = sock.makefile("rb", buffering=0)
        self._clock = clock
        self._deadline = None if seconds is None else clock.monotonic() + seconds
        self._late = late

    def wait_as_usual(self) -> None:
        """Remove the deadline. Later reads use the socket's timeout, which restarts with every byte."""
        self._deadline = None

    def readable(self) -> bool:
        """Return True."""
        return True

    def readinto(self, buffer: Any) -> int | None:
        """Read into *buffer* and return the number of bytes, or 0 at EOF. Raises TimeoutError."""
        if self._deadline is None:
            return self._raw.readinto(buffer)
        left = self._deadline - self._clock.monotonic()
        if left <= 0:
            raise TimeoutError(self._late)
        usual = self._sock.gettimeout()
        if usual is not None and usual <= left + _TOLERANCE_SECONDS:
            return self._raw.readinto(buffer)
        self._sock.settimeout(left)
        try:
            return self._raw.readinto(buffer)
        finally:
            self._sock.settimeout(usual)

    def close(self) -> None:
        """Close this reader. The socket is released once nothing else uses it."""
        self._raw.close()
        super().close()
