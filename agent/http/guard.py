"""Accepts connections to the HTTP API: counts them, refuses too many, and closes those that never send a request.

aiohttp limits neither. Without this, a connection could send its headers byte by byte for as long as it liked. TLS
starts after the counting, so connections that never finish their handshake are counted and closed too.

Source: Nomad, command/agent/http.go (connlimit) and `limits.http_max_conns_per_client`.
"""

import asyncio
import logging
import math
import ssl
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from agent.shared.pauses import forget_frames
from agent.tls.contexts import TlsKeeper
from agent.tls.reasons import CLOSED, reason_of
from agent.tls.refusals import Refusals
from telemetry.catalogue.http import CONNECTIONS
from telemetry.metrics.recorder import Recorder

_TOO_MANY = b"Your IP is issuing too many concurrent connections, please rate limit your calls\n"
_REFUSAL = (
    b"HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain\r\nConnection: close\r\n"
    + f"Content-Length: {len(_TOO_MANY)}\r\n\r\n".encode()
    + _TOO_MANY
)

SHUTDOWN_SECONDS = 2.0
"""How long to wait for the other side to close a TLS connection; asyncio would wait half a minute."""


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """Limits for untrusted peers. 0 connections per client means no limit, as in Nomad's configuration."""

    connections_per_client_max: int = 100
    connections_max: int = 1000
    header_timeout_seconds: float = 10.0
    body_bytes_max: int = 4 * 1024 * 1024
    keepalive_timeout_seconds: float = 75.0


class Door:
    """Creates the protocol of each new connection, and knows all open ones."""

    def __init__(
        self,
        inner: Callable[[], asyncio.Protocol],
        limits: HttpLimits,
        recorder: Recorder,
        logger: logging.Logger,
        tls: TlsKeeper | None = None,
    ) -> None:
        """*inner* creates aiohttp's protocol for a connection; without *tls*, connections are plain text."""
        self.inner = inner
        self.limits = limits
        self._recorder = recorder
        self._refusals = Refusals("http: refused a connection from", logger)
        self._tls = tls
        self._open: dict[asyncio.BaseTransport, GuardedConnection] = {}
        self._per_client: Counter[str] = Counter()
        self._handshakes: set[asyncio.Task[None]] = set()

    def __call__(self) -> asyncio.Protocol:
        """Return the protocol for one connection. asyncio calls this at each accept."""
        return GuardedConnection(self)

    @property
    def connections(self) -> int:
        """How many connections are open."""
        return len(self._open)

    @property
    def tls_context(self) -> ssl.SSLContext | None:
        """The TLS context for new connections; None for plaintext."""
        return self._tls.current.https_server if self._tls is not None else None

    def close(self) -> None:
        """Drop the connections that are in their handshake; the others are aiohttp's to close."""
        for task in self._handshakes:
            task.cancel()

    def handshake_began(self, task: asyncio.Task[None]) -> None:
        """Keep *task* until it is done."""
        self._handshakes.add(task)
        task.add_done_callback(self._handshakes.discard)

    def secured(self, plain: asyncio.BaseTransport, transport: asyncio.BaseTransport) -> None:
        """Use *transport* for the connection on *plain* from now on, as aiohttp does."""
        self._open[transport] = self._open.pop(plain)

    def refused(self, address: str, reason: str) -> None:
        """Report a failed handshake with *address*, unless the peer merely closed, as Consul's TCP check does."""
        if reason != CLOSED:
            self._refusals.tell(asyncio.get_running_loop().time(), address, reason)

    def enter(self, connection: GuardedConnection, transport: asyncio.BaseTransport, client: str) -> bool:
        """Accept *connection* from *client*, or return False if there are too many."""
        per_client = self.limits.connections_per_client_max
        if len(self._open) >= self.limits.connections_max or 0 < per_client <= self._per_client[client]:
            return False
        self._open[transport] = connection
        self._per_client[client] += 1
        self.emit()
        return True

    def leave(self, transport: asyncio.BaseTransport, client: str) -> None:
        """Forget a connection that was admitted."""
        del self._open[transport]
        self._per_client[client] -= 1
        if not self._per_client[client]:
            del self._per_client[client]
        self.emit()

    def request_began(self, transport: asyncio.BaseTransport | None) -> None:
        """Note that a whole header arrived on *transport*."""
        connection = self._open.get(transport) if transport is not None else None
        if connection is not None:
            connection.header_came()

    def request_ended(self, transport: asyncio.BaseTransport | None) -> None:
        """Record that the request on *transport* was answered, so that another header comes next."""
        connection = self._open.get(transport) if transport is not None else None
        if connection is not None:
            connection.await_header()

    def emit(self) -> None:
        """Write the number of open connections to the recorder; the series expires unless this is called again."""
        self._recorder.set(CONNECTIONS, float(self.connections))


class GuardedConnection(asyncio.Protocol):
    """One connection. It passes everything to aiohttp's protocol once it is accepted and its TLS handshake is done."""

    def __init__(self, door: Door) -> None:
        self._door = door
        self._inner: asyncio.Protocol | None = None
        """aiohttp's protocol. Set when the connection is admitted or, with TLS, after the handshake."""
        self._transport: asyncio.BaseTransport | None = None
        self._client = ""
        self._header_due = math.inf
        self._timer: asyncio.TimerHandle | None = None
        """One timer serves successive headers, and checks the deadline when it fires. A new timer for each header
        would cost more than reading it."""
        self._awaits_header = False
        self._early = b""
        """Data that asyncio decrypts before it reports that the handshake is complete."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Admit the connection, or refuse it and close."""
        assert isinstance(transport, asyncio.Transport)
        peer = transport.get_extra_info("peername")
        self._client = str(peer[0]) if peer else ""
        context = self._door.tls_context
        if not self._door.enter(self, transport, self._client):
            if context is None:
                transport.write(_REFUSAL)
            transport.close()
            return
        self._transport = transport
        loop = asyncio.get_running_loop()
        self._start_header_timer()
        if context is None:
            self._begin(transport)
            return
        address = f"{self._client}:{peer[1]}" if peer else "unknown"
        self._door.handshake_began(loop.create_task(self._shake_hands(transport, context, address), name="http-tls"))

    async def _shake_hands(self, plain: asyncio.Transport, context: ssl.SSLContext, address: str) -> None:
        """Start TLS on *plain*. On failure, close it and report the reason."""
        loop = asyncio.get_running_loop()
        reason = CLOSED
        secured: asyncio.Transport | None = None
        try:
            secured = await loop.start_tls(
                plain,
                self,
                context,
                server_side=True,
                ssl_handshake_timeout=self._door.limits.header_timeout_seconds,
                ssl_shutdown_timeout=SHUTDOWN_SECONDS,
            )
        except OSError as error:  # a TLS error, a disconnect or a timeout
            reason = reason_of(error)
            forget_frames(error)  # the traceback holds 256 KB of asyncio's buffers
        finally:
            if secured is None and self._transport is not None:
                self._leave()
        if secured is None:
            plain.abort()
            self._door.refused(address, reason)
        elif self._transport is not None:
            self._door.secured(plain, secured)
            self._transport = secured
            self._begin(secured)

    def _begin(self, transport: asyncio.Transport) -> None:
        self._inner = self._door.inner()
        self._inner.connection_made(transport)
        if self._early:
            early, self._early = self._early, b""
            self._inner.data_received(early)

    def _leave(self) -> None:
        assert self._transport is not None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._door.leave(self._transport, self._client)
        self._transport = None

    def _start_header_timer(self) -> None:
        loop, seconds = asyncio.get_running_loop(), self._door.limits.header_timeout_seconds
        self._header_due = loop.time() + seconds
        if self._timer is None:
            self._timer = loop.call_later(seconds, self._look_for_header)

    def _look_for_header(self) -> None:
        self._timer = None
        transport, loop = self._transport, asyncio.get_running_loop()
        assert isinstance(transport, asyncio.Transport), "a connection that is gone has no timer"
        if self._header_due == math.inf:
            return
        if self._header_due > loop.time():
            self._timer = loop.call_at(self._header_due, self._look_for_header)
        elif transport.get_write_buffer_size():
            # The previous answer is still being sent to a client that reads slowly.
            self._start_header_timer()
        else:
            transport.close()

    def await_header(self) -> None:
        """Apply the header timeout to the next header, starting at its first byte."""
        self._awaits_header = True

    def header_came(self) -> None:
        """Clear the header deadline: the request has arrived."""
        self._awaits_header = False
        self._header_due = math.inf

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget the connection, if it was admitted."""
        if self._transport is None:
            return
        self._leave()
        if self._inner is not None:
            self._inner.connection_lost(exc)
            self._inner = None

    def data_received(self, data: bytes) -> None:
        if self._transport is None:
            return
        if self._awaits_header:
            self._awaits_header = False
            self._start_header_timer()
        if self._inner is not None:
            self._inner.data_received(data)
        else:
            self._early += data

    def eof_received(self) -> bool | None:
        return self._inner.eof_received() if self._inner is not None else None

    def pause_writing(self) -> None:
        if self._inner is not None:
            self._inner.pause_writing()

    def resume_writing(self) -> None:
        if self._inner is not None:
            self._inner.resume_writing()
