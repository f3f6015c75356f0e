"""The released module `telemetry.bounded_http`. The product uses `telemetry/shared/http_server.py`."""

import io
import socket
import threading
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, cast

from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.timed_reader import TimedReader

REQUEST_SECONDS = 10.0
"""Time limit for receiving a complete request."""

ROOM_SECONDS = 0.5
"""How long to wait for an evicted connection to free its slot."""


class BoundedServer(ThreadingHTTPServer):
    """Serves at most *connections_max* connections at once, each request sent within *request_seconds*.

    If there are too many, the connection that has waited longest for its request is closed. If all requests have
    arrived, the new connection is closed.
    """

    daemon_threads = True

    def __init__(
        self,
        address: tuple[str, int],
        handler: "type[BoundedHandler]",
        *,
        connections_max: int,
        request_seconds: float = REQUEST_SECONDS,
    ) -> None:
        self.request_seconds = request_seconds
        self._slots = threading.BoundedSemaphore(connections_max)
        self._awaited: dict[socket.socket, None] = {}
        self._changing = threading.Lock()
        if ":" in address[0]:
            self.address_family = socket.AF_INET6
        super().__init__(address, handler)

    def process_request(self, request: Any, client_address: Any) -> None:
        """Start a thread for the connection when a slot is free."""
        if self._slots.acquire(blocking=False) or (
            self._close_longest_awaited() and self._slots.acquire(timeout=ROOM_SECONDS)
        ):
            with self._changing:
                self._awaited[request] = None
            super().process_request(request, client_address)
        else:
            self.shutdown_request(request)

    def process_request_thread(self, request: Any, client_address: Any) -> None:
        """Serve the connection and free its slot."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self.header_came(request)
            self._slots.release()

    def header_came(self, connection: socket.socket) -> None:
        """Record that *connection* is no longer waiting for its headers."""
        with self._changing:
            self._awaited.pop(connection, None)

    def _close_longest_awaited(self) -> bool:
        """Close the connection that has waited longest for its header; return False if none waits."""
        with self._changing:
            connection = next(iter(self._awaited), None)
            if connection is None:
                return False
            del self._awaited[connection]
            # The connection's thread wakes up and closes the socket. The peer may have just disconnected.
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
            return True


class BoundedHandler(BaseHTTPRequestHandler):
    """Handles one request. The server's `request_seconds` limits reading it, and `timeout` limits sending the response."""

    timeout = REQUEST_SECONDS
    clock: Clock = SystemClock()

    def setup(self) -> None:
        """Begin to wait for the request."""
        super().setup()
        seconds = cast("BoundedServer", self.server).request_seconds
        self.rfile.close()
        self.rfile = io.BufferedReader(
            TimedReader(self.connection, seconds, self.clock, "the request did not come in time")
        )

    def parse_request(self) -> bool:
        """Read the headers. Return False if they are invalid; the error response has then been sent."""
        is_one = super().parse_request()
        cast("BoundedServer", self.server).header_came(self.request)
        return is_one

    def answer(self, status: HTTPStatus, body: bytes, content_type: str = "text/plain; charset=utf-8") -> None:
        """Send *body*, and forbid browsers to guess another type."""
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Content-Type-Options", "nosniff")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002, the name is the base class's
        """Write no access log: Prometheus asks several times a minute."""
