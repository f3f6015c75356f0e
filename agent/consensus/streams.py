"""A TLS connection that behaves like a non-blocking socket: a call that would block raises BlockingIOError."""

import ssl

_RECORD_BYTES = 16 * 1024
"""The maximum payload of a TLS record, and therefore of one read."""


class TlsStream:
    """A socket after its handshake; belongs to one thread.

    No TLS close_notify is sent: frames are length-prefixed, so truncation is detected without it.
    """

    def __init__(self, secured: ssl.SSLSocket) -> None:
        self._secured = secured
        self.wants_write = False
        """A read must first write, because the peer has updated its key and expects a reply."""

    def fileno(self) -> int:
        """Return the descriptor that a selector watches."""
        return self._secured.fileno()

    def close(self) -> None:
        """Close the socket."""
        self._secured.close()

    def recv(self, size: int, /) -> bytes:
        """Return the received bytes, up to *size* plus one record.

        No decrypted bytes stay buffered, because the selector sees only the kernel's buffer.
        """
        self.wants_write = False
        parts: list[bytes] = []
        got = 0
        while True:
            try:
                part = self._secured.recv(_RECORD_BYTES)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                self.wants_write = isinstance(error, ssl.SSLWantWriteError)
                if not parts:
                    raise BlockingIOError from None
                break
            parts.append(part)
            got += len(part)
            if not self._secured.pending() and (len(part) < _RECORD_BYTES or got >= size):
                break
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def send(self, data: bytes | bytearray, /) -> int:
        """Return how much of *data* was taken. The rest must be sent next, unchanged."""
        sent = 0
        with memoryview(data) as view:
            while sent < len(view):
                with view[sent:] as rest:
                    try:
                        sent += self._secured.send(rest)
                    except ssl.SSLWantWriteError, ssl.SSLWantReadError:
                        break
        if data and not sent:
            raise BlockingIOError
        return sent
