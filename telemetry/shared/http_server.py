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
from collections.abc import Callable, Coroutine, Mapping
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from typing import Any, NamedTuple, Self
from urllib.parse import parse_qsl

from tornado import httpserver, web
from tornado.iostream import IOStream, SSLIOStream

CONNECTIONS_MAX = 400
"""More than all lanes hold, and well below the usual limit of 1,024 open files."""
HEADER_BYTES_MAX = 32 * 1_024
HEADER_FIELDS_MAX = 100
"""A parsed field takes about 50 times the memory of its shortest text."""
UNSENT_BYTES_MAX = 48 * 1_024**2
"""For all responses that their clients have not read yet."""
PLAIN = "text/plain; charset=utf-8"

Accept = Callable[[socket.socket], Coroutine[None, None, None]]
"""Accepts the connections of a listening socket until it is cancelled."""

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
        self.socket = listening_socket(address)
        self.server_address = self.socket.getsockname()
        self._lane = Lane(threads, 120)
        self._stop: Future[None] = Future()
        self._serving = threading.Lock()
        logging.getLogger("tornado.general").setLevel(logging.ERROR)  # It logs each bad request with its content.

    @abstractmethod
    def respond(self, request: Request) -> Response:
        """Return the response. Several threads call this at once."""

    def handle_error(self, request: Request, /) -> None:
        """Log the error that `respond` has just raised."""
        log.error("a request failed path=%.100r", request.path, exc_info=sys.exception())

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

    async def listen(self, accept: Accept) -> None:
        """Pass each listening socket to *accept*."""
        await accept(self.socket)

    def serve_forever(self, poll_interval: float = 0.5) -> None:
        """Answer requests until `shutdown`. *poll_interval* is the pause after a connection could not be accepted."""

        async def serve() -> None:
            port = _Port(self)
            accepting = asyncio.create_task(self.listen(partial(port.accept, pause_seconds=poll_interval)))
            await asyncio.wrap_future(self._stop)
            accepting.cancel()
            await port.close_all_connections()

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

    async def answer(self, request: Request) -> Response:
        """Return the response, from a thread of the request's lane."""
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
            self.handle_error(request)
            return _FAILED


class _Wait(NamedTuple):
    """A connection waits for its client until *timer* drops it. *unsent* is the size of its response."""

    timer: asyncio.TimerHandle
    unsent: int


class _Port(httpserver.HTTPServer):
    """Tornado's server, with the stated limits that it lacks: on connections, on unread responses and on their time.

    Each connection has a task, whose cancellation closes it.
    """

    def initialize(self, server: HttpServer) -> None:  # type: ignore[override]
        application = web.Application(
            default_handler_class=_Handler, default_handler_args={"port": self}, log_function=lambda _handler: None
        )
        super().initialize(
            application, no_keep_alive=True, max_header_size=HEADER_BYTES_MAX, max_body_size=server.body_bytes_max
        )
        self.server = server
        self._tasks: set[asyncio.Task[None]] = set()
        self._task_of: dict[IOStream, asyncio.Task[None]] = {}
        self._waits: dict[asyncio.Task[None], _Wait] = {}
        """The connections that wait for their client, oldest first."""

    async def accept(self, listener: socket.socket, pause_seconds: float) -> None:
        """Accept connections. Tornado's own listener speaks either TLS or plain HTTP, and this port speaks both."""
        while True:
            await _readable(listener)
            try:
                self._admit(*listener.accept())
            except BlockingIOError, ConnectionAbortedError:
                continue
            except OSError as error:
                log.warning("cannot accept a connection error=%r", error.strerror)
                await asyncio.sleep(pause_seconds)

    def note_request(self, stream: IOStream) -> None:
        """Note that the request is complete. The time for `respond` is not the client's."""
        if task := self._task_of.get(stream):
            self._end_wait(task)

    def note_response(self, stream: IOStream, size: int) -> None:
        """Note that the client has *size* bytes to read. Drop the oldest responses to make room."""
        if task := self._task_of.get(stream):
            unread = {other: wait.unsent for other, wait in self._waits.items() if wait.unsent}
            while unread and size + sum(unread.values()) > UNSENT_BYTES_MAX:
                oldest = next(iter(unread))
                del unread[oldest]
                self._drop(oldest)
            self._begin_wait(task, size)

    def on_close(self, server_conn: Any) -> None:
        """End the task of a connection that Tornado has finished with."""
        super().on_close(server_conn)
        if task := self._task_of.get(server_conn.stream):
            self._drop(task)

    def _admit(self, sock: socket.socket, address: tuple[Any, ...]) -> None:
        task = asyncio.create_task(self._hold(sock, address))
        task.add_done_callback(self._drop)
        task.add_done_callback(lambda _task: sock.close())
        self._tasks.add(task)
        self._begin_wait(task, 0)
        if len(self._tasks) > self.server.connections_max:
            self._drop(next(iter(self._waits)))

    async def _hold(self, sock: socket.socket, address: tuple[Any, ...]) -> None:
        task = asyncio.current_task()
        assert task is not None
        with suppress(OSError), closing(await self._stream(sock)) as stream:
            self._task_of[stream] = task
            try:
                self.handle_stream(stream, address)
                await asyncio.Event().wait()
            finally:
                del self._task_of[stream]

    async def _stream(self, sock: socket.socket) -> IOStream:
        sock.setblocking(False)
        if (context := self.server.tls_context()) is not None:
            await _readable(sock)
            if sock.recv(1, socket.MSG_PEEK) == _TLS_HANDSHAKE:
                sock = context.wrap_socket(sock, server_side=True, do_handshake_on_connect=False)
        kind = SSLIOStream if isinstance(sock, ssl.SSLSocket) else IOStream
        return kind(sock, max_buffer_size=2 * HEADER_BYTES_MAX + self.server.body_bytes_max, read_chunk_size=16 * 1_024)

    def _begin_wait(self, task: asyncio.Task[None], unsent: int) -> None:
        timer = asyncio.get_running_loop().call_later(self.server.client_seconds, self._drop, task)
        self._waits[task] = _Wait(timer, unsent)

    def _end_wait(self, task: asyncio.Task[None]) -> None:
        if wait := self._waits.pop(task, None):
            wait.timer.cancel()

    def _drop(self, task: asyncio.Task[None]) -> None:
        self._end_wait(task)
        self._tasks.discard(task)
        task.cancel()


@web.stream_request_body
class _Handler(web.RequestHandler):
    """Passes a request to its `HttpServer`. It streams the body, so that Tornado parses no form on the event loop."""

    def initialize(self, port: _Port) -> None:
        self.SUPPORTED_METHODS = ("HEAD", *port.server.methods)
        self._port = port
        self._stream: IOStream = self.request.connection.stream  # type: ignore[union-attr]
        self._body = bytearray()
        self._is_complete = False

    def set_default_headers(self) -> None:
        self.clear_header("Server")
        self.set_header("X-Content-Type-Options", "nosniff")

    def compute_etag(self) -> None:
        """Hash no response: a large one would hold up the event loop."""

    async def prepare(self) -> None:
        if len(list(self.request.headers.get_all())) > HEADER_FIELDS_MAX:
            self.request.headers.clear()
            self._stream.close()
        elif not self._port.server.wants_body(self.request.headers):
            await self.get()

    def data_received(self, chunk: bytes) -> None:
        self._body += chunk

    def on_connection_close(self) -> None:
        super().on_connection_close()
        if not self._is_complete:
            self._port.server.handle_broken_request(str(self.request.remote_ip))

    async def get(self) -> None:
        if self._stream.closed():
            return
        self._is_complete = True
        self._port.note_request(self._stream)
        with suppress(asyncio.CancelledError):  # The server stops. Tornado would log a traceback.
            self._send(await self._port.server.answer(self._request()))

    head = post = get

    def _request(self) -> Request:
        request = self.request
        return Request(
            method="POST" if request.method == "POST" else "GET",
            path=request.path,
            query_text=request.query,
            headers=request.headers,
            body=bytes(self._body),
            is_tls=request.protocol == "https",
        )

    def _send(self, response: Response) -> None:
        self._port.note_response(self._stream, len(response.body))
        self.set_status(response.status)
        self.set_header("Content-Type", response.content_type)
        for name, value in response.headers.items():
            self.set_header(name, value)
        self.finish(response.body or None)


def listening_socket(address: tuple[str, int]) -> socket.socket:
    """Return a socket that listens at *address*, and does not block. Raises OSError."""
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
