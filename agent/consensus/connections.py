"""Non-blocking framed connections, plain or TLS, and their shared selector.

With TLS, a connection first goes to `Handshakes`. No frame is sent or decoded before both sides have proved to be
servers of the region.
"""

import errno
import logging
import selectors
import socket
import ssl
from collections import Counter
from collections.abc import Callable

from agent.consensus.codec import CodecError, FrameReader
from agent.consensus.handshakes import Handshake, Handshakes
from agent.consensus.streams import TlsStream
from agent.consensus.waker import Waker
from agent.tls.contexts import TlsKeeper
from agent.tls.reasons import reason_of
from telemetry.shared.clock import Clock

_HANDSHAKE_SECONDS = 2.0
_OUTCOME_SECONDS = 1.0
"""How much longer we wait for the handshake thread, in case it is stuck."""

_UNREAD_TIMEOUT_MS = 4_000
"""TCP gives up when sent bytes stay unacknowledged for this long. Otherwise recovery from a network outage would
wait for the retransmission timer, which grows to minutes."""

_READ_BYTES = 256 * 1024


class NotProved(ConnectionError):
    """The TLS handshake failed."""


class Sockets:
    """What all connections of a transport share."""

    def __init__(self, tls: TlsKeeper | None, clock: Clock, logger: logging.Logger) -> None:
        self.now, self.selector, self.waker = clock.monotonic, selectors.DefaultSelector(), Waker()
        self.handshakes = Handshakes(tls, clock, logger, self.waker.wake) if tls is not None else None
        self.counters: Counter[str] = Counter()
        self.selector.register(self.waker.readable, selectors.EVENT_READ, lambda _mask: self.waker.drain())

    def poll(self, timeout_seconds: float) -> None:
        """Wait for the network or the waker, and serve what is ready."""
        ready = self.selector.select(self.waker.before(timeout_seconds))
        self.waker.after()
        for key, mask in ready:
            # An earlier handler may have closed this socket, and its number may be in use again.
            current = self.selector.get_map().get(key.fd)
            if current is not None and current.fileobj is key.fileobj:
                current.data(mask)
        if self.handshakes is not None:
            self.handshakes.deliver()

    def close(self) -> None:
        """Close the selector and end the handshakes; idempotent."""
        if self.handshakes is not None:
            self.handshakes.close()
        self.selector.close()
        self.waker.close()


class Connection:
    """One connection. *on_end* is called when it breaks, but not after `close`. *on_frame* may raise CodecError."""

    def __init__(
        self,
        sockets: Sockets,
        on_open: Callable[[], None],
        on_frame: Callable[[bytes], None],
        on_end: Callable[[Exception], None],
    ) -> None:
        self._sockets, self._on_open, self._on_frame, self._on_end = sockets, on_open, on_frame, on_end
        self.stream: socket.socket | TlsStream | None = None
        self.reader, self.unsent = FrameReader(), bytearray()
        self.deadline = sockets.now() + _HANDSHAKE_SECONDS  # the peer must identify itself by then
        self._handshake: Handshake | None = None

    def dial(self, address: str, port: int) -> None:
        """Connect to an IP address."""
        plain = self.stream = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        plain.setblocking(False)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _UNREAD_TIMEOUT_MS)
        self._sockets.selector.register(plain, selectors.EVENT_WRITE, lambda _mask: self._on_dialled(plain, 0))
        if (status := plain.connect_ex((address, port))) != errno.EINPROGRESS:
            self._on_dialled(plain, status)

    def _on_dialled(self, plain: socket.socket, status: int) -> None:
        if status := status or plain.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self._end(ConnectionError(errno.errorcode.get(status, str(status))))
        else:
            self._sockets.selector.unregister(plain)
            self.begin(plain, is_server=False)

    def begin(self, plain: socket.socket, *, is_server: bool) -> None:
        """Take a connected socket."""
        plain.setblocking(False)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if (handshakes := self._sockets.handshakes) is None:
            self._open(plain)
            return
        self._handshake = handshakes.begin(plain, self._on_secured, is_server=is_server, deadline=self.deadline)
        self.stream, self.deadline = None, self.deadline + _OUTCOME_SECONDS

    def _on_secured(self, outcome: TlsStream | str) -> None:
        self._handshake, self.deadline = None, self._sockets.now() + _HANDSHAKE_SECONDS
        if isinstance(outcome, str):
            self._end(NotProved(outcome))
        else:
            self._open(outcome)

    def _open(self, stream: socket.socket | TlsStream) -> None:
        self.stream = stream
        self._sockets.selector.register(stream, selectors.EVENT_READ, self._on_ready)
        self._on_open()

    def write(self, frame: bytes) -> None:
        """Send *frame*, and buffer the bytes that the socket cannot accept yet."""
        assert self.stream is not None
        was_waiting = bool(self.unsent)
        self.unsent += frame
        try:
            sent = self.stream.send(self.unsent)
        except BlockingIOError:
            sent = 0
        except OSError as error:
            self._end(error)
            return
        del self.unsent[:sent]
        self._sockets.counters["bytes_sent"] += sent
        if was_waiting or self.unsent:
            self._watch(self.stream)

    def _on_ready(self, mask: int) -> None:
        if mask & selectors.EVENT_WRITE and self.unsent:
            self.write(b"")
        if (stream := self.stream) is None:
            return
        try:
            data = stream.recv(_READ_BYTES)
        except BlockingIOError:
            self._watch(stream)
        except OSError as error:
            self._end(error)
        else:
            self._take(data)

    def _take(self, data: bytes) -> None:
        if not data:
            self._end(ConnectionError("it closed the connection"))
            return
        self._sockets.counters["bytes_received"] += len(data)
        try:
            for body in self.reader.feed(data):
                self._on_frame(body)
                if self.stream is None:
                    return
        except CodecError as error:
            self._sockets.counters["frames_malformed"] += 1
            self._end(error)

    def _watch(self, stream: socket.socket | TlsStream) -> None:
        waits = self.unsent or (isinstance(stream, TlsStream) and stream.wants_write)
        events = selectors.EVENT_READ | (selectors.EVENT_WRITE if waits else 0)
        self._sockets.selector.modify(stream, events, self._on_ready)

    def _end(self, error: Exception) -> None:
        self.close()
        self._on_end(ConnectionError(reason_of(error)) if isinstance(error, ssl.SSLError) else error)

    def close(self) -> None:
        """Close it; idempotent."""
        if self._sockets.handshakes is not None and self._handshake is not None:
            self._sockets.handshakes.abandon(self._handshake)
        if self.stream is not None:
            self._sockets.selector.unregister(self.stream)
            self.stream.close()
            self.stream = None
