"""The HTTP server of the suite's services. docs/reference/serve.md states its limits.

Tornado reads requests and writes responses on one event loop, so a slow client holds no thread. Only a complete
request gets a thread, from its `Lane`.
"""

import asyncio
import logging
import socket
import ssl
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, Self
from urllib.parse import parse_qsl

from tornado.http1connection import HTTP1Connection, HTTP1ConnectionParameters
from tornado.httputil import HTTPHeaders, HTTPMessageDelegate, ResponseStartLine
from tornado.iostream import IOStream, SSLIOStream, UnsatisfiableReadError

CONNECTIONS_MAX = 400
"""More than all lanes hold, and well below the usual limit of 1,024 open files."""
HEADER_BYTES_MAX = 32 * 1_024
HEADER_FIELDS_MAX = 100
"""A parsed field takes about 50 times the memory of its shortest text."""
UNSENT_BYTES_MAX = 48 * 1_024**2
"""For all responses that their clients have not read yet."""
PLAIN = "text/plain; charset=utf-8"

_TLS_HANDSHAKE = b"\x16"

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Request:
    """A complete request. The names of *headers* match in any case."""

    method: str
    path: str
    query_text: str
    headers: Mapping[str, str]
    body: bytes
    is_tls: bool

    @property
    def query(self) -> dict[str, str]:
        """The last value of each parameter."""
        return dict(parse_qsl(self.query_text))


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response."""

    status: HTTPStatus
    body: bytes = b""
    content_type: str = PLAIN
    headers: Mapping[str, str] = field(default_factory=dict)


_BUSY = Response(HTTPStatus.SERVICE_UNAVAILABLE, b"too many requests; try again\n", headers={"Retry-After": "2"})
_FAILED = Response(HTTPStatus.INTERNAL_SERVER_ERROR, b"the request failed; the service's log has the reason\n")


class Lane:
    """Threads for one kind of caller, so that other callers cannot use them up. *waiting* more requests may queue."""

    def __init__(self, threads: int, waiting: int) -> None:
        self.threads = asyncio.Semaphore(threads)
        self.places = asyncio.Semaphore(threads + waiting)


class HttpServer(ABC):
    """Answers one request on each connection. Subclasses define `respond`. Raises OSError if it cannot listen."""

    methods: tuple[str, ...] = ("GET",)
    body_bytes_max = 8 * 1_024
    connections_max = CONNECTIONS_MAX
    client_seconds = 10.0
    """A client has this long to send its request, and as long to read the response."""

    def __init__(self, address: tuple[str, int], *, threads: int = 8) -> None:
        self.socket = _listening(address)
        self.server_address = self.socket.getsockname()
        self._lane = Lane(threads, 120)
        self._stop: Future[None] = Future()
        self._serving = threading.Lock()
        self._connections: set[asyncio.Task[None]] = set()
        self._slow: dict[asyncio.Task[None], int] = {}
        """The connections that wait for their client, oldest first, each with the size of its response."""
        logging.getLogger("tornado.general").setLevel(logging.ERROR)  # It logs each bad request with its content.

    @abstractmethod
    def respond(self, request: Request) -> Response:
        """Return the response. Several threads call this at once."""

    def handle_error(self, request: Any, client_address: Any) -> None:  # noqa: ARG002, a released signature
        """Log the error that `respond` has just raised."""
        log.error("a request failed path=%.100r", getattr(request, "path", ""), exc_info=sys.exception())

    def handle_broken_request(self, _peer: str, /) -> None:  # noqa: B027, optional
        """Note a request that has ended between its headers and the end of its body."""

    def wants_body(self, _headers: Mapping[str, str], /) -> bool:
        """Return whether to read the body. If not, `respond` gets the request without it. Must not block."""
        return True

    def lane_of(self, _request: Request, /) -> Lane | None:
        """Return the lane of a request, or None if `respond` returns at once. Must not block."""
        return self._lane

    def tls_context(self) -> ssl.SSLContext | None:
        """Return the context with this server's certificate. With one, the port speaks both TLS and plain HTTP."""
        return None

    def serve_forever(self, poll_interval: float = 0.5) -> None:
        """Answer requests until `shutdown`. *poll_interval* is the pause after a connection could not be accepted."""

        async def serve() -> None:
            accepting = asyncio.create_task(self._accept(poll_interval))
            await asyncio.wrap_future(self._stop)
            accepting.cancel()

        with self._serving:
            if not self._stop.done():
                asyncio.run(serve())

    def shutdown(self) -> None:
        """Close all connections, and wait until `serve_forever` has returned in its thread."""
        if not self._stop.done():
            self._stop.set_result(None)
        with self._serving:
            pass

    def server_close(self) -> None:
        """Close the port."""
        self.socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.server_close()

    async def _accept(self, pause_seconds: float) -> None:
        while True:
            await _readable(self.socket)
            try:
                sock, address = self.socket.accept()
                self._admit(sock, address[0])
            except (BlockingIOError, ConnectionAbortedError):
                continue
            except OSError as error:
                log.warning("cannot accept a connection error=%r", error.strerror)
                await asyncio.sleep(pause_seconds)

    def _admit(self, sock: socket.socket, peer: str) -> None:
        def ended(task: asyncio.Task[None]) -> None:
            self._drop(task)
            sock.close()

        task = asyncio.create_task(self._exchange(sock, peer))
        task.add_done_callback(ended)
        self._connections.add(task)
        self._wait_for_client(task, 0)

    def _wait_for_client(self, task: asyncio.Task[None], unsent: int) -> None:
        """Note that *task* waits for its client. Beyond a limit, drop the connections that have waited longest."""
        while unsent and any(self._slow.values()) and unsent + sum(self._slow.values()) > UNSENT_BYTES_MAX:
            self._drop(next(each for each, size in self._slow.items() if size))
        self._slow[task] = unsent
        if len(self._connections) > self.connections_max:
            self._drop(next(iter(self._slow)))

    def _drop(self, task: asyncio.Task[None]) -> None:
        self._connections.discard(task)
        self._slow.pop(task, None)
        task.cancel()

    async def _exchange(self, sock: socket.socket, peer: str) -> None:
        task, now = asyncio.current_task(), asyncio.get_running_loop().time
        assert task is not None
        with suppress(OSError):  # The client is gone, or too slow.
            async with asyncio.timeout(self.client_seconds) as limit:
                with closing(await self._stream(sock)) as stream:
                    message = _Message(stream, self.body_bytes_max, self.wants_body)
                    if (request := await message.read()) is None:
                        if message.has_headers:
                            self.handle_broken_request(peer)
                        return
                    del self._slow[task]
                    limit.reschedule(None)
                    response = await self._answer(request)
                    self._wait_for_client(task, len(response.body))
                    limit.reschedule(now() + self.client_seconds)
                    sent = message.write(response, has_body=request.method != "HEAD")
                    del response  # The traceback of a dropped connection would keep it until the next collection.
                    await sent

    async def _stream(self, sock: socket.socket) -> IOStream:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if (context := self.tls_context()) is not None:
            await _readable(sock)
            if sock.recv(1, socket.MSG_PEEK) == _TLS_HANDSHAKE:
                sock = context.wrap_socket(sock, server_side=True, do_handshake_on_connect=False)
        kind = SSLIOStream if isinstance(sock, ssl.SSLSocket) else IOStream
        return kind(sock, max_buffer_size=2 * HEADER_BYTES_MAX + self.body_bytes_max, read_chunk_size=16 * 1_024)

    async def _answer(self, request: Request) -> Response:
        if request.method == "HEAD":
            request = replace(request, method="GET")
        if request.method not in self.methods:
            return Response(HTTPStatus.NOT_IMPLEMENTED, f"use {' or '.join(self.methods)}\n".encode())
        if (lane := self.lane_of(request)) is None:
            return self._response(request)
        if lane.places.locked():
            return _BUSY
        async with lane.places, lane.threads:
            result: Future[Response] = Future()
            result.set_running_or_notify_cancel()
            # Unlike a pool's thread, a daemon thread that waits for Nomad does not delay the exit.
            threading.Thread(target=lambda: result.set_result(self._response(request)), daemon=True).start()
            return await asyncio.wrap_future(result)

    def _response(self, request: Request) -> Response:
        try:
            return self.respond(request)
        except Exception:  # noqa: BLE001
            self.handle_error(request, None)
            return _FAILED


class _Message(HTTPMessageDelegate):
    """One request and its response, on Tornado's connection."""

    def __init__(self, stream: IOStream, body_bytes_max: int, wants_body: Callable[[Mapping[str, str]], bool]) -> None:
        limits = HTTP1ConnectionParameters(
            no_keep_alive=True, max_header_size=HEADER_BYTES_MAX, max_body_size=body_bytes_max
        )
        self._stream = stream
        self._connection = HTTP1Connection(stream, is_client=False, params=limits)
        self._wants_body = wants_body
        self.has_headers = False
        self._body = bytearray()
        self._request: Request | None = None
        self._is_read = asyncio.Event()

    async def read(self) -> Request | None:
        """Return the request, or None if it is invalid or too large."""

        async def parse() -> None:
            with suppress(OSError, UnsatisfiableReadError):
                await self._connection.read_response(self)
            self._is_read.set()

        self._parsing = asyncio.create_task(parse())
        await self._is_read.wait()
        return self._request

    def write(self, response: Response, *, has_body: bool) -> "asyncio.Future[None]":
        """Send *response*, and forbid browsers to guess another type."""
        headers = {"Content-Type": response.content_type, "Content-Length": str(len(response.body))}
        headers |= {"X-Content-Type-Options": "nosniff", **response.headers}
        line = ResponseStartLine("HTTP/1.1", response.status.value, response.status.phrase)
        self._connection.write_headers(line, HTTPHeaders(headers))
        return self._stream.write(response.body if has_body else b"")

    def headers_received(self, start_line: Any, headers: HTTPHeaders) -> None:
        self._line, self._headers = start_line, headers
        self.has_headers = True
        if len(list(headers.get_all())) > HEADER_FIELDS_MAX:
            headers.clear()
            self._stream.close()
        elif not self._wants_body(headers):
            self._headers = headers.copy()
            headers.clear()  # Tornado reads a body only if the headers announce one.

    def data_received(self, chunk: bytes) -> None:
        self._body += chunk

    def finish(self) -> None:
        if not self._stream.closed():
            path, _, query = self._line.path.partition("?")
            is_tls = isinstance(self._stream, SSLIOStream)
            self._request = Request(self._line.method, path, query, self._headers, bytes(self._body), is_tls)
        self._is_read.set()


def _listening(address: tuple[str, int]) -> socket.socket:
    sock = socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(address)
        sock.listen(CONNECTIONS_MAX)
    except OSError:
        sock.close()
        raise
    sock.setblocking(False)
    return sock


async def _readable(sock: socket.socket) -> None:
    loop, is_readable, descriptor = asyncio.get_running_loop(), asyncio.Event(), sock.fileno()
    loop.add_reader(descriptor, is_readable.set)
    try:
        await is_readable.wait()
    finally:
        loop.remove_reader(descriptor)
