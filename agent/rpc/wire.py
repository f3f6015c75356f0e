"""Encodes requests, answers and errors: bodies as MessagePack, errors by kind.

An error that the server raised on purpose travels in the trailing metadata, and the caller raises the same class with
the same fields. So a caller need not know which server answered. The gRPC status code is for other tools.
"""

import functools
from collections.abc import Callable
from enum import Enum

import grpc
import msgspec

from agent import errors
from agent.rpc.methods import Request, Response
from telemetry.shared.compiled import compiled

SERVICE_PREFIX = "/nomad."

MESSAGE_SIZE_MAX = 8 * 1024 * 1024
"""The most bytes of a request."""

ANSWER_SIZE_MAX = 48 * 1024 * 1024
"""The most bytes of an answer. A client fetches 64 allocations at once, and each has up to 640 KiB with its group."""

ERROR_TEXT_MAX = 2048
"""The most characters of an error's message: all metadata of a call must stay below gRPC's 8 KiB."""

ERROR_KEY = "outrider-error-bin"

REFUSAL, BUG = "refusal", "bug"
"""Tags of a trunk answer: a REFUSAL's body is an `ErrorBody`, and a BUG's is text."""


class ErrorKind(Enum):
    """The kinds of errors that are sent; the values are part of the protocol."""

    NOT_LEADER = "not_leader"
    UNREACHABLE = "unreachable"
    NO_CLUSTER_LEADER = "no_cluster_leader"
    OVERLOADED = "overloaded"
    UNKNOWN_OUTCOME = "unknown_outcome"
    NOT_FOUND = "not_found"
    REFUSED = "refused"
    RETRY_ELSEWHERE = "retry_elsewhere"
    RETRY_LATER = "retry_later"
    OTHER = "other"


_KINDS: tuple[tuple[type[errors.OutriderError], ErrorKind, grpc.StatusCode], ...] = (
    (errors.NotLeader, ErrorKind.NOT_LEADER, grpc.StatusCode.FAILED_PRECONDITION),
    (errors.Unreachable, ErrorKind.UNREACHABLE, grpc.StatusCode.UNAVAILABLE),
    (errors.NoClusterLeader, ErrorKind.NO_CLUSTER_LEADER, grpc.StatusCode.UNAVAILABLE),
    (errors.Overloaded, ErrorKind.OVERLOADED, grpc.StatusCode.RESOURCE_EXHAUSTED),
    (errors.UnknownOutcome, ErrorKind.UNKNOWN_OUTCOME, grpc.StatusCode.UNKNOWN),
    (errors.NotFound, ErrorKind.NOT_FOUND, grpc.StatusCode.NOT_FOUND),
    (errors.RequestRefused, ErrorKind.REFUSED, grpc.StatusCode.INVALID_ARGUMENT),
    (errors.RetryElsewhere, ErrorKind.RETRY_ELSEWHERE, grpc.StatusCode.UNAVAILABLE),
    (errors.RetryLater, ErrorKind.RETRY_LATER, grpc.StatusCode.UNAVAILABLE),
    (errors.OutriderError, ErrorKind.OTHER, grpc.StatusCode.ABORTED),
)
"""From the most to the least specific: the first class that fits gives the kind."""


class ErrorBody(msgspec.Struct, frozen=True):
    """An error on the wire; `leader`, `status` and `reason` belong to the kinds that have them."""

    kind: ErrorKind
    message: str
    leader: str = ""
    status: int = 0
    reason: str = ""


_ENCODER = msgspec.msgpack.Encoder()
_ERROR_DECODER = msgspec.msgpack.Decoder(ErrorBody)


@functools.cache
def _decoder[T: msgspec.Struct](kind: type[T]) -> msgspec.msgpack.Decoder[T]:
    return msgspec.msgpack.Decoder(compiled(kind))


def encode(value: Request | Response) -> bytes:
    """Return *value* as bytes; raises RequestRefused (413) if it exceeds the message size limit."""
    data = _ENCODER.encode(value)
    most = ANSWER_SIZE_MAX if isinstance(value, Response) else MESSAGE_SIZE_MAX
    if len(data) > most:
        raise errors.RequestRefused(
            f"{type(value).__name__} has {len(data)} bytes, more than the {most} that one message may have",
            413,
        )
    return data


def decode[T: msgspec.Struct](kind: type[T], data: bytes) -> T:
    """Decode *data* as *kind*; raises RequestRefused (400) if it is invalid."""
    try:
        value: T = _decoder(kind).decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise errors.RequestRefused(f"not a {kind.__name__}: {error}", 400) from error
    return value


def encode_error(error: errors.OutriderError) -> tuple[grpc.StatusCode, bytes]:
    """Return the status code and the metadata that carry *error*; its message is cut at ERROR_TEXT_MAX."""
    kind, code = next((kind, code) for cls, kind, code in _KINDS if isinstance(error, cls))
    body = ErrorBody(
        kind=kind,
        message=str(error)[:ERROR_TEXT_MAX],
        leader=error.leader if isinstance(error, errors.NotLeader) else "",
        status=error.status if isinstance(error, errors.RequestRefused) else 0,
        reason=error.reason[:ERROR_TEXT_MAX] if isinstance(error, errors.NoClusterLeader) else "",
    )
    return code, _ENCODER.encode(body)


def decode_error(data: bytes) -> errors.OutriderError:
    """Decode the error in *data* to its original class; raises ValueError if *data* is invalid."""
    try:
        body = _ERROR_DECODER.decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise ValueError(f"damaged error: {error}") from error
    match body.kind:
        case ErrorKind.NOT_LEADER:
            return errors.NotLeader(body.leader)
        case ErrorKind.NO_CLUSTER_LEADER:
            return errors.NoClusterLeader(body.reason)
        case ErrorKind.REFUSED if body.status == 403:
            return errors.PermissionDenied(body.message)
        case ErrorKind.REFUSED:
            return errors.RequestRefused(body.message, body.status)
        case _:
            return _PLAIN[body.kind](body.message)


_PLAIN: dict[ErrorKind, Callable[[str], errors.OutriderError]] = {
    kind: cls
    for cls, kind, _ in _KINDS
    if kind not in {ErrorKind.NOT_LEADER, ErrorKind.NO_CLUSTER_LEADER, ErrorKind.REFUSED}
}
"""The classes that are made from their message alone."""


def path_of(name: str) -> str:
    """Return gRPC's path of the method *name*: `/nomad.Node/Register` for `Node.Register`."""
    endpoint, _, call = name.partition(".")
    return f"{SERVICE_PREFIX}{endpoint}/{call}"
