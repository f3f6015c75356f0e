"""Calls to other servers over gRPC, each with a deadline.

A call is sent only over a connection that is ready. So "not reachable" (nothing happened there) and "the answer is
lost" (something may have happened) are told apart by what happened, not by the text of an error.
"""

import asyncio
import ipaddress
import logging
from collections import OrderedDict
from collections.abc import Coroutine
from typing import Any

import grpc
import grpc.aio

from agent.errors import Overloaded, RequestRefused, UnknownOutcome, Unreachable
from agent.rpc import trunk, wire
from agent.rpc.credentials import NAME_OPTION, channel_credentials
from agent.rpc.look import TlsRefused, look
from agent.rpc.methods import Access, EvalDequeueRequest, Method, Request, Response
from agent.tls.contexts import Tls, TlsKeeper
from agent.tls.identity import TlsRole, name_of
from agent.tls.refusals import Refusals
from telemetry.metrics.recorder import Recorder

CHANNELS_MAX = 64
"""The most addresses with an open channel; the least recently used one is closed first. A cluster has a handful of
servers."""

CLOSE_GRACE_SECONDS = 30.0
"""How long running calls may take when their channel is evicted."""

RENEW_GRACE_SECONDS = 330.0
"""How long running calls may take when certificates are renewed: the longest blocking query, with its jitter."""

LOOK_SECONDS = 3.0
"""How long checking a server's certificate may take."""

EXPLAIN_SECONDS = 10.0
"""The minimum interval between diagnoses of a failed connection to a server."""

LOOKUP_RETRY_SECONDS = 1.0
"""After a failed connection to a host name, calls fail at once for this long. Then the name is looked up again."""


WAIT_JITTER = 1 / 16
"""The share of a blocking query's wait that a server may add. Source: Nomad, nomad/rpc.go, JitterFraction."""

PING_INTERVAL_SECONDS = 2.0
"""After this silence, gRPC pings the server."""

PING_TIMEOUT_SECONDS = 3.0
"""How long the answer to a ping may take. A paused server counts as connected for at most the sum of both. Prometheus
notices it no later, and alerts compare the two."""

_OPTIONS = (
    ("grpc.max_receive_message_length", wire.ANSWER_SIZE_MAX + 2 * trunk.BATCH_BYTES),
    ("grpc.max_send_message_length", wire.MESSAGE_SIZE_MAX),
    # A fail-over takes tenths of a second. gRPC's default back-off, from 1 s up to 120 s, would hide a server that is
    # back.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    # gRPC uses its "minimum back-off" as the time limit of a connection attempt: a paused process still accepts
    # connections.
    ("grpc.min_reconnect_backoff_ms", 1_000),
    # Close a connection that does not answer, even if only a blocking query waits on it.
    ("grpc.keepalive_time_ms", int(PING_INTERVAL_SECONDS * 1_000)),
    ("grpc.keepalive_timeout_ms", int(PING_TIMEOUT_SECONDS * 1_000)),
    # Without this, the ping waits 60 s for its answer, and for ever while new calls are made (grpcio 1.85, measured).
    ("grpc.http2.ping_timeout_ms", int(PING_TIMEOUT_SECONDS * 1_000)),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.client_idle_timeout_ms", 600_000),
    # Each client has its own connections. A shared pool would also share the back-off of the whole process.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
)

_CHANGES = frozenset({Access.WRITE, Access.LEADER_LOCAL})
"""Calls that may have changed something although their answer is lost; dequeuing an evaluation counts as a change."""


class RpcClient:
    """Connections to servers by address (host:port); belongs to one event loop."""

    def __init__(
        self, recorder: Recorder, logger: logging.Logger, tls: TlsKeeper | None = None, *, trunks: bool = False
    ) -> None:
        """Connections open lazily. With *tls*, the peer must have a server certificate; otherwise use plaintext.

        With *trunks*, the calls to each server share one stream.
        """
        self._uses_trunks = trunks
        self._trunks: dict[grpc.aio.Channel, trunk.Trunk] = {}
        self._recorder = recorder
        self._logger = logger
        self._tls = tls
        self._refusals = Refusals("rpc: no connection to", logger)
        self._foreign: dict[str, str] = {}
        """The names in the certificates of other regions' servers, by address."""
        self._explained: dict[str, float] = {}
        if tls is not None:
            tls.on_change(self.renew)
        self._channels: OrderedDict[str, grpc.aio.Channel] = OrderedDict()
        self._background: set[asyncio.Task[None]] = set()

    def stats(self) -> dict[str, int]:
        """Return `channels`: addresses with an open channel."""
        return {"channels": len(self._channels)}

    def is_connected(self, address: str) -> bool:
        """Return whether a connection to *address* is ready. A silent one counts until its keepalive fails."""
        channel = self._channels.get(address)
        return channel is not None and channel.get_state() is grpc.ChannelConnectivity.READY

    async def call[Q: Request, R: Response](
        self, address: str, method: Method[Q, R], request: Q, timeout_seconds: float
    ) -> R:
        """Return the answer of the server at *address*.

        *timeout_seconds* covers connecting and answering, in addition to the wait that the request asks for. Raises the
        server's own error; Unreachable if there was no connection, or a read got no answer; UnknownOutcome if a write
        got no answer; Overloaded and RequestRefused if the server's gRPC refused the call before anything was done.
        """
        data = wire.encode(request)
        if request.from_region and not request.forwarded:
            self._foreign[address] = name_of(TlsRole.SERVER, request.region)
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_seconds
        channel = await self._channel(address, deadline)
        try:
            await _connected(channel, address, method, deadline)
        except Unreachable:
            self._explain(address)
            raise
        left = max(deadline - loop.time(), 0.001) + waiting_seconds(request)
        try:
            answer = await self._exchange(channel, address, method, data, left)
        except (TimeoutError, trunk.BrokenError) as error:
            raise _unanswered(method, f"{address}: {method.name}: {str(error) or 'Deadline Exceeded'}") from error
        except grpc.aio.AioRpcError as error:
            raise _translated(error, address, method) from error
        try:
            return wire.decode(method.response, answer)
        except RequestRefused as error:
            raise _lost(method, f"{address}: {method.name}: {error}") from error

    async def _exchange[Q: Request, R: Response](
        self, channel: grpc.aio.Channel, address: str, method: Method[Q, R], data: bytes, seconds: float
    ) -> bytes:
        if self._uses_trunks and len(data) < trunk.BATCH_BYTES:
            if channel not in self._trunks or self._trunks[channel].ended:
                self._trunks[channel] = trunk.Trunk(channel)
            async with asyncio.timeout(seconds):
                return _body_of(await self._trunks[channel].call(method.name, data), address, method)
        answer: bytes = await channel.unary_unary(wire.path_of(method.name))(data, timeout=seconds)
        return answer

    async def _close(self, channel: grpc.aio.Channel, grace_seconds: float) -> None:
        if (stream := self._trunks.pop(channel, None)) is not None:
            await stream.close(grace_seconds)
        await channel.close(grace=grace_seconds or None)

    async def close(self) -> None:
        """Close all connections; running calls fail."""
        for task in self._background:
            task.cancel()
        channels, self._channels = self._channels, OrderedDict()
        for channel in channels.values():
            await self._close(channel, 0.0)

    def renew(self) -> None:
        """Use new certificates. Running calls end on their old connections, and later ones get new connections."""
        renewed, self._channels = self._channels, OrderedDict()
        for address, channel in renewed.items():
            self._retire(address, channel, RENEW_GRACE_SECONDS)
            self._spawn(self._prepare(address), f"rpc-renew-{address}")

    async def _prepare(self, address: str) -> None:
        """Start connecting to *address*."""
        try:
            channel = await self._channel(address, asyncio.get_running_loop().time() + LOOK_SECONDS)
        except Unreachable:
            return  # the next call reports it
        channel.get_state(try_to_connect=True)

    async def _channel(self, address: str, deadline: float) -> grpc.aio.Channel:
        """Return the channel to *address*, a new one if there is none; raises Unreachable as `look` does."""
        channel = self._channels.get(address)
        if channel is None and self._tls is not None and not self._tls.current.settings.verify_server_hostname:
            name = await self._name_of(address, self._tls.current, deadline)
            channel = self._channels.get(address) or self._open(address, name)
        elif channel is None:
            channel = self._open(
                address, self._foreign.get(address, self._tls.current.server_name) if self._tls is not None else ""
            )
        self._channels.move_to_end(address)
        return channel

    async def _name_of(self, address: str, tls: Tls, deadline: float) -> str:
        """Return a name from the server's certificate: gRPC always compares one."""
        loop = asyncio.get_running_loop()
        try:
            return await look(address, tls, max(deadline - loop.time(), 0.001))
        except TlsRefused as error:
            self._refusals.tell(loop.time(), address, error.reason)
            raise

    def _open(self, address: str, server_name: str) -> grpc.aio.Channel:
        if self._tls is None:
            channel = grpc.aio.insecure_channel(address, options=_OPTIONS)
        else:
            credentials = channel_credentials(self._tls.current)
            channel = grpc.aio.secure_channel(address, credentials, options=(*_OPTIONS, (NAME_OPTION, server_name)))
        self._channels[address] = channel
        if _has_host_name(address):
            self._spawn(self._retire_after_one_connection(address, channel), f"rpc-watch-{address}")
        if len(self._channels) > CHANNELS_MAX:
            self._retire(*self._channels.popitem(last=False), CLOSE_GRACE_SECONDS)
        return channel

    async def _retire_after_one_connection(self, address: str, channel: grpc.aio.Channel) -> None:
        """Retire *channel* once its connection has ended or failed, so that the next call looks the name up again.

        gRPC reconnects to the IP address that it knows. If another server has that address by then, gRPC stays with it.
        """
        if await _connects(channel):
            await channel.wait_for_state_change(grpc.ChannelConnectivity.READY)
        else:
            await asyncio.sleep(LOOKUP_RETRY_SECONDS)
        if self._channels.get(address) is channel:
            self._retire(address, self._channels.pop(address), CLOSE_GRACE_SECONDS)

    def _explain(self, address: str) -> None:
        """Find out why there is no connection, and report it if certificates are the reason: gRPC does not."""
        if self._tls is None:
            return
        now = asyncio.get_running_loop().time()
        if now - self._explained.get(address, -EXPLAIN_SECONDS) < EXPLAIN_SECONDS:
            return
        if len(self._explained) > CHANNELS_MAX:
            self._explained.clear()
        self._explained[address] = now
        if not self._tls.current.settings.verify_server_hostname:
            # The server may have another name now.
            channel = self._channels.pop(address, None)
            if channel is not None:
                self._retire(address, channel, CLOSE_GRACE_SECONDS)
        self._spawn(self._diagnose_tls(address, self._tls.current), f"rpc-look-{address}")

    async def _diagnose_tls(self, address: str, tls: Tls) -> None:
        try:
            await look(address, tls, LOOK_SECONDS, self._foreign.get(address, ""))
        except TlsRefused as error:
            self._refusals.tell(asyncio.get_running_loop().time(), address, error.reason)
        except Unreachable:
            return  # certificates are not the reason; the caller got the error

    def _retire(self, address: str, channel: grpc.aio.Channel, grace_seconds: float) -> None:
        self._spawn(self._close(channel, grace_seconds), f"rpc-close-{address}")

    def _spawn(self, work: Coroutine[Any, Any, None], name: str) -> None:
        task = asyncio.create_task(work, name=name)
        self._background.add(task)
        task.add_done_callback(self._background.discard)


def _has_host_name(address: str) -> bool:
    try:
        ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    except ValueError:
        return True
    return False


async def _connects(channel: grpc.aio.Channel) -> bool:
    """Wait until *channel* is ready, or return False once an attempt has failed."""
    while (state := channel.get_state(try_to_connect=True)) is not grpc.ChannelConnectivity.READY:
        if state in {grpc.ChannelConnectivity.TRANSIENT_FAILURE, grpc.ChannelConnectivity.SHUTDOWN}:
            return False
        await channel.wait_for_state_change(state)
    return True


async def _connected(channel: grpc.aio.Channel, address: str, method: Method[Any, Any], deadline: float) -> None:
    """Wait until *channel* is ready; raises Unreachable once an attempt has failed, or at *deadline*."""
    if channel.get_state(try_to_connect=True) is grpc.ChannelConnectivity.READY:
        return
    try:
        async with asyncio.timeout_at(deadline):
            if not await _connects(channel):
                raise Unreachable(f"{address}: no connection for {method.name}")
    except TimeoutError as error:
        raise Unreachable(f"{address}: not connected within the deadline of {method.name}") from error


def _translated(error: grpc.aio.AioRpcError, address: str, method: Method[Any, Any]) -> Exception:
    """Return the error for the caller when *error* came after the call was sent."""
    body = next((value for key, value in error.trailing_metadata() or () if key == wire.ERROR_KEY), None)
    if isinstance(body, bytes):
        return wire.decode_error(body)
    text = f"{address}: {method.name}: {error.details() or error.code().name.lower()}"
    match error.code():
        case grpc.StatusCode.UNIMPLEMENTED:
            return RequestRefused(f"{address}: unknown method {method.name}", 501)
        case grpc.StatusCode.RESOURCE_EXHAUSTED:
            return Overloaded(text)
        case grpc.StatusCode.INTERNAL:
            return _lost(method, text)
        case _:
            return _unanswered(method, text)


def _body_of(answer: trunk.Frame, address: str, method: Method[Any, Any]) -> bytes:
    if answer.what == wire.REFUSAL:
        raise wire.decode_error(answer.body)
    if answer.what:
        raise _lost(method, f"{address}: {answer.body.decode(errors='replace')}")
    return answer.body


def _unanswered(method: Method[Any, Any], text: str) -> Exception:
    return UnknownOutcome(text) if method.access in _CHANGES else Unreachable(text)


def _lost(method: Method[Any, Any], text: str) -> Exception:
    """Return the error for a bug in the server. Asking another server would only trigger it again."""
    return UnknownOutcome(text) if method.access in _CHANGES else RequestRefused(text, 500)


def waiting_seconds(request: Request) -> float:
    """Return how long *request* asks the server to wait before it answers, jitter included."""
    if isinstance(request, EvalDequeueRequest):
        return request.timeout_seconds
    if request.min_query_index > 0:
        return request.max_query_time_seconds * (1 + WAIT_JITTER)
    return 0.0
