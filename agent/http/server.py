"""The HTTP server of an agent: listens, routes, and turns answers and errors into what Nomad would send."""

import asyncio
import errno
import logging
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from agent.errors import ConfigError, OutriderError, RequestRefused
from agent.http import (
    absent,
    acl,
    agent,
    allocations,
    autopilot,
    client_exec,
    client_files,
    client_tasks,
    deployments,
    evaluations,
    events,
    job_changes,
    jobs,
    metrics,
    monitor,
    names,
    nodes,
    operator,
    pages,
    scaling,
    services,
    snapshots,
    status,
    variables,
    volumes,
)
from agent.http.access import admitted
from agent.http.api import AgentApi
from agent.http.failures import INVALID_METHOD, failure_reply
from agent.http.guard import Door, HttpLimits
from agent.http.reply import JSON, Handler, Reply, Route, indented, takes_gzip, text_reply, wants_indented
from agent.http.unread import reviewed, with_warnings
from agent.shared.pauses import forget_frames
from agent.tls.contexts import TlsKeeper
from agent.tls.refusals import Refusals
from telemetry.metrics.recorder import Recorder

ROUTES: tuple[Route, ...] = (
    *agent.ROUTES, *status.ROUTES, *names.ROUTES, *nodes.ROUTES, *absent.ROUTES, *deployments.ROUTES, *services.ROUTES,
    *scaling.ROUTES,
    *variables.ROUTES, *volumes.ROUTES, *monitor.ROUTES, *client_exec.ROUTES, *job_changes.ROUTES, *jobs.ROUTES,
    *allocations.ROUTES, *evaluations.ROUTES, *events.ROUTES, *operator.ROUTES, *autopilot.ROUTES, *snapshots.ROUTES,
    *metrics.ROUTES, *client_files.ROUTES, *client_tasks.ROUTES, *pages.ROUTES, *acl.ROUTES,
)  # fmt: skip

GZIP_BYTES_MIN = 1024
"""Below this a compressed body saves less than it costs."""

GZIP_BYTES_IN_LOOP_MAX = 64 * 1024
"""Above this a body is compressed in a thread: it takes milliseconds, in which no heartbeat is answered."""

STOP_TIMEOUT_SECONDS = 2.0
"""The grace period for in-flight requests when the server stops; blocking queries are cut off."""

_Next = Callable[[web.Request], Awaitable[web.StreamResponse]]


class HttpServer:
    """Serves /v1 of one agent on one address.

    `start` raises ConfigError when the address cannot be listened on. With *tls* every connection is TLS. `port` is the
    port in use, for a server that asked for port 0.
    """

    def __init__(
        self,
        api: AgentApi,
        host: str,
        port: int,
        recorder: Recorder,
        logger: logging.Logger,
        *,
        limits: HttpLimits | None = None,
        tls: TlsKeeper | None = None,
    ) -> None:
        self._api = api
        self._host = host
        self._wanted_port = port
        self._recorder = recorder
        self._logger = logger
        self._ignored = Refusals("http: ignored a part of a request from", logger)
        self._limits = limits or HttpLimits()
        self._tls = tls
        self._runner: web.AppRunner | None = None
        self._listener: asyncio.Server | None = None
        self._door: Door | None = None
        self._writes: set[asyncio.Task[Reply]] = set()
        self._blocking: set[asyncio.Task[Any]] = set()

    @property
    def port(self) -> int:
        """The port in use; the one asked for when the server is not started."""
        if self._listener is None or not self._listener.sockets:
            return self._wanted_port
        port: int = self._listener.sockets[0].getsockname()[1]
        return port

    @property
    def connections(self) -> int:
        """How many connections are open."""
        return self._door.connections if self._door is not None else 0

    def emit(self) -> None:
        """Write this server's gauges to the recorder; for the collection loop."""
        if self._door is not None:
            self._door.emit()

    async def start(self) -> None:
        """Listen. Raises ConfigError that names the address and the remedy."""
        runner = web.AppRunner(
            self._application(),
            handle_signals=False,
            access_log=None,
            logger=_ServerLog(self._logger),
            keepalive_timeout=self._limits.keepalive_timeout_seconds,
            # A blocking query must end when its reader disconnects, not after five minutes. Writes are shielded below.
            handler_cancellation=True,
            shutdown_timeout=STOP_TIMEOUT_SECONDS,
        )
        await runner.setup()
        server = runner.server
        assert server is not None, "the runner was set up"
        self._door = Door(server, self._limits, self._recorder, self._logger, self._tls)
        try:
            self._listener = await asyncio.get_running_loop().create_server(
                self._door, self._host, self._wanted_port, reuse_address=True
            )
        except OSError as error:
            await runner.cleanup()
            raise ConfigError(self._listen_message(error)) from error
        self._runner = runner
        self._door.emit()

    async def stop(self) -> None:
        """Stop listening, give requests under way a moment, and close every connection. Harmless when not started."""
        if self._listener is not None:
            self._listener.close()
        if self._door is not None:
            self._door.close()
        for task in self._blocking:
            task.cancel()
        if self._runner is not None:
            await self._runner.cleanup()
        if self._writes:
            await asyncio.wait(self._writes, timeout=STOP_TIMEOUT_SECONDS)
        self._listener = self._runner = None

    def _listen_message(self, error: OSError) -> str:
        address = f"{self._host}:{self._wanted_port}"
        match error.errno:
            case errno.EADDRINUSE:
                return (
                    f"HTTP address {address} is already in use; stop the process that has it, or choose another port "
                    "with ports { http = ... } in the configuration"
                )
            case errno.EACCES:
                return f"HTTP address {address}: this user may not listen there; choose a port above 1023"
            case _:
                return f"HTTP address {address}: cannot listen: {error.strerror or error}; check bind_addr and ports"

    def _application(self) -> web.Application:
        application = web.Application(middlewares=[self._answer], client_max_size=self._limits.body_bytes_max)
        for route in ROUTES:
            application.router.add_route("*", route.path, self._endpoint(route))
        application.on_response_prepare.append(_hide_software)
        return application

    def _endpoint(self, route: Route) -> Callable[[web.Request], Awaitable[web.StreamResponse]]:
        """Return the aiohttp handler for *route*."""

        async def endpoint(request: web.Request) -> web.StreamResponse:
            handler = route.handlers.get(request.method)
            if handler is None:
                raise RequestRefused(INVALID_METHOD, 405)
            _refuse_foreign_page(request)
            run = self._read if request.method == "GET" or route.only_computes else self._write
            reply = await run(partial(self._review, route, handler), await admitted(self._api, route, request), request)
            return _response(request, reply) if reply.socket is None else reply.socket

        return endpoint

    async def _review(self, route: Route, handler: Handler, api: AgentApi, request: web.Request) -> Reply:
        """Run *handler* unless the request asks for something unsupported, and add the warnings about the request."""
        warnings = await reviewed(route.path, request)
        reply = await handler(api, request)
        if not warnings:
            return reply
        self._ignored.tell(asyncio.get_running_loop().time(), f"{request.remote}:*", warnings[0])
        return with_warnings(reply, warnings)

    async def _write(self, handler: Handler, api: AgentApi, request: web.Request) -> Reply:
        """Run a write. It continues when its sender disconnects, because it is already in flight."""
        task = asyncio.ensure_future(handler(api, request))
        self._writes.add(task)
        task.add_done_callback(self._writes.discard)
        try:
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            task.add_done_callback(_discard_error)
            raise
        finally:
            del task  # break the reference cycle between the task, its error and this frame

    async def _read(self, handler: Handler, api: AgentApi, request: web.Request) -> Reply:
        """Run a read; one that blocks is remembered, so that stopping need not wait for it."""
        task = asyncio.current_task()
        if task is None or "index" not in request.query:
            return await handler(api, request)
        self._blocking.add(task)
        try:
            return await handler(api, request)
        finally:
            self._blocking.discard(task)

    @web.middleware
    async def _answer(self, request: web.Request, handler: _Next) -> web.StreamResponse:
        """The top-level request handler: converts any exception to a response."""
        assert self._door is not None, "requests come in through the door"
        self._door.request_began(request.transport)
        loop = asyncio.get_running_loop()
        began = loop.time()
        try:
            response = await self._guarded(request, handler)
        finally:
            self._door.request_ended(request.transport)
        if self._logger.isEnabledFor(logging.DEBUG):
            milliseconds = (loop.time() - began) * 1000
            self._logger.debug(
                "request complete: method=%s path=%s status=%d duration=%.3fms",
                request.method, request.rel_url.path, response.status, milliseconds,
            )  # fmt: skip
        return response

    async def _guarded(self, request: web.Request, handler: _Next) -> web.StreamResponse:
        try:
            return await handler(request)
        except Exception as error:  # noqa: BLE001 - the root of every request; what is unexpected is logged
            response = _response(request, self._failure(request, error))
            forget_frames(error)
            return response

    def _failure(self, request: web.Request, error: Exception) -> Reply:
        """Return the answer for *error* to the sender of *request*."""
        match error:
            case OutriderError():
                return failure_reply(error)
            case web.HTTPNotFound():
                return absent.no_route(request.path)
            case web.HTTPRequestEntityTooLarge():
                return text_reply(f"the body is larger than {self._limits.body_bytes_max} bytes", 413)
            case web.HTTPException():
                return text_reply(error.reason, error.status)
            case web.RequestPayloadError():
                # The body does not match the Content-Encoding or chunking that its headers declare.
                return text_reply(f"the body cannot be read: {_first_line(error)}", 400)
            case _:
                self._logger.error(
                    "request failed: method=%s path=%s", request.method, request.rel_url.path, exc_info=error
                )
                return text_reply("internal error; the agent's log has the details", 500)


def _refuse_foreign_page(request: web.Request) -> None:
    """Refuse a write or a WebSocket from a page of another origin: any web page could otherwise run a command here."""
    origin = request.headers.get("Origin")
    if (
        (request.method != "GET" or "Upgrade" in request.headers)
        and origin is not None
        and urlsplit(origin).netloc != request.host
    ):
        raise RequestRefused("a page of another origin may not write here", 403)


def _response(request: web.Request, reply: Reply) -> web.Response:
    """Convert *reply* to an aiohttp response, indented on request and compressed if large enough."""
    if reply.parts is not None:
        return web.Response(
            body=reply.parts, status=reply.status, headers={"Content-Type": reply.content_type, **reply.headers}
        )
    body = reply.body
    if reply.content_type == JSON and wants_indented(request):
        body = indented(body)
    headers = {"Vary": "Accept-Encoding", **reply.headers}
    if reply.content_type:
        headers["Content-Type"] = reply.content_type
    response = web.Response(body=body, status=reply.status, headers=headers, zlib_executor_size=GZIP_BYTES_IN_LOOP_MAX)
    if len(body) >= GZIP_BYTES_MIN and "Content-Encoding" not in headers and takes_gzip(request):
        response.enable_compression(web.ContentCoding.gzip)
    return response


def _discard_error(task: asyncio.Task[Reply]) -> None:
    """Discard the error of a write whose sender has disconnected."""
    if not task.cancelled() and (error := task.exception()) is not None:
        forget_frames(error)


def _first_line(error: Exception) -> str:
    """Return *error* in one line; aiohttp's own have a status first and the reason on its own line."""
    lines = [line.strip() for line in str(error).splitlines()]
    return next((line for line in lines if line and not line.endswith("message:")), type(error).__name__)


class _ServerLog(logging.LoggerAdapter[logging.Logger]):
    """aiohttp's log. Bytes that are not HTTP get one line a minute for each host and kind, without a traceback."""

    def __init__(self, logger: logging.Logger) -> None:
        super().__init__(logger)
        self._refusals = Refusals("http: refused a request from", logger)

    def debug(self, msg: object, *args: object, exc_info: Any = None, **options: Any) -> None:
        """Log an error that aiohttp treats as routine, such as an invalid request line."""
        super().debug(msg, *args, exc_info=exc_info, **options)
        if isinstance(exc_info, BaseException):
            forget_frames(exc_info)

    def exception(self, msg: object, *args: object, exc_info: Any = True, **options: Any) -> None:
        """Log an error of aiohttp's own; its second argument is the host that asked."""
        error = exc_info if isinstance(exc_info, BaseException) else sys.exception()
        if isinstance(error, web.RequestPayloadError | HttpProcessingError):
            forget_frames(error)
        if isinstance(error, web.RequestPayloadError):
            return  # raised again while the rest of the body is discarded; the sender already has the error
        if isinstance(error, HttpProcessingError):
            reason = f"it is no HTTP: {type(error).__name__}"
            self._refusals.tell(asyncio.get_running_loop().time(), f"{args[0]}:*", reason)
            return
        super().exception(msg, *args, exc_info=exc_info, **options)


async def _hide_software(_request: web.Request, response: web.StreamResponse) -> None:
    """Remove aiohttp's Server header, and the content type that it gives to an empty body."""
    response.headers.pop("Server", None)
    if response.headers.get("Content-Type") == "application/octet-stream":
        response.headers.pop("Content-Type")
