"""Wakes the polling thread through a socket pair. Nothing is written while that thread is awake."""

import socket
from contextlib import suppress

_READ_BYTES = 4096


class Waker:
    """A socket pair. Any thread may call `wake`; the rest is for the polling thread, which selects on `readable`."""

    def __init__(self) -> None:
        self._out, self.readable = socket.socketpair()
        self._out.setblocking(False)
        self.readable.setblocking(False)
        self._polls = self._woken = False

    def wake(self) -> None:
        """Make the current or the next poll return at once."""
        if self._woken:
            return
        self._woken = True
        if self._polls:  # otherwise the thread checks for work before it waits
            with suppress(OSError):  # a full socket wakes the thread anyway; a closed one has no reader
                self._out.send(b"w")

    def before(self, timeout_seconds: float) -> float:
        """Return the timeout for the poll that is about to start."""
        self._polls = True
        return 0.0 if self._woken else timeout_seconds

    def after(self) -> None:
        """Note that the poll is over. Threads queue their work before `wake`, so the caller sees that work next."""
        self._polls = self._woken = False

    def drain(self) -> None:
        """Discard the wake-up bytes in `readable`."""
        with suppress(BlockingIOError):
            self.readable.recv(_READ_BYTES)

    def close(self) -> None:
        """Close both ends."""
        self.readable.close()
        self._out.close()
