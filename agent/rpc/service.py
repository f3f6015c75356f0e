"""Accepts calls over gRPC and passes them to a dispatcher.

One generic handler serves all methods in `EVERY_METHOD`, without generated code. With TLS, the caller is known from the
handshake, and its rights are checked before the call is decoded.
"""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

import grpc
import grpc.aio

from agent.errors import ConfigError, OutriderError, Overloaded, RequestRefused
from agent.rpc import acl, events, job_changes, records, trunk, wire
from agent.rpc.caller import Dispatcher
from agent.rpc.credentials import names_of_peer, refusal, server_credentials
from agent.rpc.methods import METHODS, Access, Method, Request
from agent.tls.contexts import TlsKeeper
from agent.tls.identity import is_server
from agent.tls.refusals import Refusals
from telemetry.catalogue import rpc as catalogue
from telemetry.catalogue.metric import Metric
from telemetry.metrics.recorder import Recorder
from telemetry.shared.address import join_host_port

CALLS_MAX = 16_384
"""The most calls at the same time, including blocking queries. Further ones get RESOURCE_EXHAUSTED, which callers see
as Overloaded."""

PING_INTERVAL_MIN_MS = 1_000
"""Callers ping every 2 s. Without this, gRPC would treat that as an attack."""

_OPTIONS = (
    ("grpc.max_receive_message_length", wire.MESSAGE_SIZE_MAX),
    ("grpc.max_send_message_length", wire.ANSWER_SIZE_MAX + 2 * trunk.BATCH_BYTES),
    # Two agents on one port must be an error. With SO_REUSEPORT, each would get half of the calls.
    ("grpc.so_reuseport", 0),
    ("grpc.http2.min_ping_interval_without_data_ms", PING_INTERVAL_MIN_MS),
    ("grpc.http2.min_recv_ping_interval_without_data_ms", PING_INTERVAL_MIN_MS),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.keepalive_time_ms", 15_000),
    ("grpc.keepalive_timeout_ms", 10_000),
)

_LISTS = frozenset({
    "Alloc.List", "Eval.Allocations", "Eval.Count", "Eval.List", "Job.Allocations", "Job.Evaluations", "Job.List",
    "Namespace.ListNamespaces", "Node.GetAllocs", "Node.GetClientAllocs", "Node.List", "NodePool.List",
    "Search.PrefixSearch", "Status.Absent", "Status.Members", "Status.Peers", "Search.FuzzySearch", "Deployment.List",
    "Deployment.Allocations", "HostVolume.List", "Job.Deployments", "Keyring.List", "ServiceRegistration.List",
    "Variables.List", "Keyring.ListPublic", "Scaling.ListPolicies", *(each.listing.name for each in acl.RECORDS),
})  # fmt: skip
"""Calls that Nomad counts as lists. Source: Nomad, nomad/*_endpoint.go, MeasureRPCRate."""

_COUNTED_AS_WRITES = frozenset({"Alloc.GetAllocs", "Job.Plan"})
"""These calls only read, but Nomad counts them as writes: its recorded scrapes have as many writes as calls."""

_COUNTED_ELSEWHERE = {"Job.ForcePeriodic": "periodic", "Job.GetJobSubmission": "job_submission"}

_SINGLE_READS = {
    "HostVolume.List": catalogue.RPC_HOST_VOLUME_READ,
    "Namespace.ListNamespaces": catalogue.RPC_NAMESPACE_READ,
    "NodePool.List": catalogue.RPC_NODE_POOL_READ,
}
"""Lists that return one record if the request has a key."""

EVERY_METHOD: dict[str, Method[Any, Any]] = {
    **METHODS,
    **job_changes.METHODS,
    **events.METHODS,
    **records.METHODS,
    **acl.METHODS,
}
"""All methods that a server serves, by name."""

_Handler = Callable[[bytes, Any], Awaitable[bytes]]


def rate_of(method: Method[Any, Any]) -> Metric:
    """Return the counter for calls of *method*: writes, lists or single reads of its endpoint."""
    endpoint = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", method.name.partition(".")[0]).lower()
    endpoint = _COUNTED_ELSEWHERE.get(method.name, endpoint)
    if method.access in {Access.WRITE, Access.LEADER_LOCAL} or method.name in _COUNTED_AS_WRITES:
        return catalogue.RATES[endpoint, "write"]
    return catalogue.RATES[endpoint, "list" if method.name in _LISTS else "read"]


_RATES = {name: rate_of(method) for name, method in EVERY_METHOD.items()}


def count_call(recorder: Recorder, method: Method[Any, Any], request: Request) -> None:
    """Count a call, which came over the network or from this agent itself."""
    if method.access is Access.READ:
        recorder.add(catalogue.RPC_QUERY)
    is_single = method.name in _SINGLE_READS and bool(getattr(request, "key", None))
    if rate := (_SINGLE_READS if is_single else _RATES).get(method.name):
        recorder.add(rate)


def _named(name: str) -> Method[Any, Any]:
    if name not in EVERY_METHOD:
        raise RequestRefused(f"unknown method {name}", 501)
    return EVERY_METHOD[name]


class _BugError(Exception):
    """A handler failed, and the log has the details."""


class RpcServer:
    """Listens for calls on one port; start() and stop() belong to one event loop."""

    def __init__(
        self,
        bind_host: str,
        port: int,
        dispatcher: Dispatcher,
        recorder: Recorder,
        logger: logging.Logger,
        tls: TlsKeeper | None = None,
    ) -> None:
        """Prepare to listen on *bind_host* and *port* (0 picks a free port); plaintext without *tls*."""
        self._bind_host = bind_host
        self._port = port
        self._dispatcher = dispatcher
        self._recorder = recorder
        self._logger = logger
        self._tls = tls
        self._refusals = Refusals("rpc: refused a call from", logger)
        self._server: grpc.aio.Server | None = None
        self._errors = 0
        self._running = 0

    @property
    def port(self) -> int:
        """The port that is listened on; before start() the one that was asked for."""
        return self._port

    def stats(self) -> dict[str, int]:
        """Return `errors`: calls that failed by a bug, since the start."""
        return {"errors": self._errors}

    async def start(self) -> None:
        """Listen; raises ConfigError when the address cannot be bound."""
        server = grpc.aio.server(options=_OPTIONS, maximum_concurrent_rpcs=CALLS_MAX)
        server.add_generic_rpc_handlers((_Methods(self._handler, self._serve_trunk),))
        address = join_host_port(self._bind_host, self._port)
        try:
            if self._tls is None:
                self._port = server.add_insecure_port(address)
            else:
                self._port = server.add_secure_port(address, server_credentials(self._tls))
        except RuntimeError as error:
            raise ConfigError(
                f"ports.rpc: cannot listen on {address}; another process may hold it: choose another port or stop that process"
            ) from error
        await server.start()
        self._server = server

    async def stop(self, grace_seconds: float) -> None:
        """Refuse new calls, let running ones finish for *grace_seconds*, then cancel them."""
        if self._server is not None:
            await self._server.stop(grace_seconds)
            self._server = None

    def _handler(self, method: Method[Any, Any]) -> _Handler:
        async def handle(data: bytes, context: grpc.aio.ServicerContext[bytes, bytes]) -> bytes:
            try:
                return await self._answer(method, data, self._names(context), context.peer())
            except OutriderError as error:
                code, body = wire.encode_error(error)
                await _abort(context, code, str(error), ((wire.ERROR_KEY, body),))
            except _BugError as error:
                await _abort(context, grpc.StatusCode.INTERNAL, str(error), ())

        return handle

    async def _serve_trunk(self, _calls: object, context: grpc.aio.ServicerContext[bytes, bytes]) -> None:
        names, peer = self._names(context), context.peer()

        async def answer(call: trunk.Frame) -> trunk.Frame:
            try:
                return trunk.Frame(call.number, "", await self._answer(_named(call.what), call.body, names, peer))
            except OutriderError as error:
                return trunk.Frame(call.number, wire.REFUSAL, wire.encode_error(error)[1])
            except _BugError as error:
                return trunk.Frame(call.number, wire.BUG, str(error).encode())

        await trunk.serve(context, answer, CALLS_MAX)

    async def _answer(self, method: Method[Any, Any], data: bytes, names: tuple[str, ...], peer: str) -> bytes:
        self._recorder.add(catalogue.RPC_REQUEST)
        if self._running >= CALLS_MAX:
            raise Overloaded(f"the server is busy with {CALLS_MAX} calls")
        self._running += 1
        try:
            self._admit(method, names, peer)
            request = wire.decode(method.request, data)
            count_call(self._recorder, method, request)
            if request.forwarded:
                self._admit_forwarded(names, peer)
            return wire.encode(await self._dispatcher.dispatch(method, request, peer_of(peer)))
        except OutriderError:
            raise
        except Exception as error:  # a bug must not stop the server, or look like an answer
            self._errors += 1
            self._logger.exception("rpc failed: method=%s peer=%s", method.name, peer)
            raise _BugError(f"{method.name}: internal error, see the server's log") from error
        finally:
            self._running -= 1

    def _names(self, context: grpc.aio.ServicerContext[bytes, bytes]) -> tuple[str, ...]:
        return names_of_peer(context.auth_context()) if self._tls is not None else ()

    def _admit(self, method: Method[Any, Any], names: tuple[str, ...], peer: str) -> None:
        """Raise RequestRefused (403) when a caller with a certificate for *names* may not call *method*."""
        if self._tls is not None:
            self._refuse(refusal(self._tls.current, names, method), peer)

    def _admit_forwarded(self, names: tuple[str, ...], peer: str) -> None:
        """Only a server may forward requests."""
        if self._tls is None or not self._tls.current.settings.verify_server_hostname:
            return
        if not is_server(names, self._tls.current.region):
            self._refuse("it forwards a request, and its certificate is no server's", peer)

    def _refuse(self, reason: str, peer: str) -> None:
        if reason:
            self._refusals.tell(asyncio.get_running_loop().time(), peer_of(peer), reason)
            raise RequestRefused(f"Permission denied: {reason}", 403)


class _Methods(grpc.GenericRpcHandler):  # type: ignore[misc] # grpc ships no types
    """Finds the handler of a path among `EVERY_METHOD`; anything else is UNIMPLEMENTED."""

    def __init__(
        self, make: Callable[[Method[Any, Any]], _Handler], serve_trunk: Callable[[Any, Any], Awaitable[None]]
    ) -> None:
        self._handlers = {
            wire.path_of(name): grpc.unary_unary_rpc_method_handler(make(method))
            for name, method in EVERY_METHOD.items()
        } | {trunk.PATH: grpc.stream_stream_rpc_method_handler(serve_trunk)}

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler | None:
        return self._handlers.get(handler_call_details.method)


async def _abort(
    context: Any, code: grpc.StatusCode, message: str, metadata: tuple[tuple[str, bytes], ...]
) -> NoReturn:
    await context.abort(code, message[: wire.ERROR_TEXT_MAX], metadata)
    raise AssertionError("abort raises")


def peer_of(peer: str) -> str:
    """Return host:port of gRPC's *peer*, which looks like `ipv4:127.0.0.1:5000` or `ipv6:%5B::1%5D:5000`."""
    return peer.partition(":")[2].replace("%5B", "[").replace("%5D", "]")
