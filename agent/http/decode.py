"""Decodes JSON request bodies into the model, with Go's error messages. Pure except for `read_body`.

Source: encoding/json; bodies recorded from Nomad 2.0.5.
"""

import asyncio
import json
import re
from typing import Any

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.model import bounds
from telemetry.shared.compiled import compiled

BODY_TIMEOUT_SECONDS = 30.0
"""The deadline for receiving a body; a job is a few kilobytes."""

RESPELT: Any = web.RequestKey("respelt", bytes) if hasattr(web, "RequestKey") else "respelt"
"""The body of a request, once `http.unread` has corrected the case of its fields. Older versions of aiohttp take text
as a key."""

DEPTH_MAX = 200
"""Levels of nesting in a body; a job has about ten."""

_VALIDATION = re.compile(r"Expected `(?P<want>[^`]*)`(?:, got `(?P<got>[^`]*)`)?(?P<rest>.*)", re.DOTALL)
_PATH = re.compile(r"at `\$\.?(?P<path>[^`]*)`")

_GO_VALUE = {
    "int": "number", "float": "number", "str": "string", "bool": "bool", "object": "object", "array": "array",
}  # fmt: skip
_GO_TYPE = {"str": "string", "int": "int", "float": "float64", "bool": "bool", "object": "map", "array": "slice"}

_FAST = msgspec.json.Decoder()

_NESTED = (dict, list)

_CARRIED_UNREAD = frozenset({"Config", "Meta", "Env"})
"""Maps that keep their null values, because their contents are passed through unread."""


async def read_body(request: web.Request) -> bytes:
    """Return the whole body; a sender that trickles is refused with 408."""
    if RESPELT in request:
        return bytes(request[RESPELT])
    if request.content.is_eof():  # the body arrived with the headers, as it usually does
        return await request.read()
    try:
        async with asyncio.timeout(BODY_TIMEOUT_SECONDS):
            return await request.read()
    except TimeoutError as error:
        message = f"the body did not arrive within {BODY_TIMEOUT_SECONDS:.0f} s"
        raise RequestRefused(message, 408) from error


async def optional_body[T: msgspec.Struct](request: web.Request, kind: type[T]) -> T:
    """Return the body as a *kind*, which has its defaults if the body is empty; raises as `decode_body`."""
    body = await read_body(request)
    return kind() if body.strip() in {b"", b"null"} else decode_body(body, kind)


def decode_body[T: msgspec.Struct](body: bytes, kind: type[T]) -> T:
    """Return *body* as a *kind*; null means the zero value, as in Go. `http.unread` warns of unknown fields.

    Raises RequestRefused with status 400 that names the field.
    """
    return read_as(read_json(body), kind)


def read_json(body: bytes) -> Any:
    """Parse *body* and drop null members; raises RequestRefused with status 400."""
    try:
        document = _without_nulls(_bounded(_FAST.decode(body), len(body)), DEPTH_MAX)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError:
        document = _without_nulls(_bounded(_slowly(body), len(body)), DEPTH_MAX)
    try:
        msgspec.msgpack.encode(document)  # RPC and the log cannot encode every JSON value
    except OverflowError:
        raise RequestRefused("the body has a number of more than 64 bits; send it as a string", 400) from None
    except UnicodeEncodeError, RecursionError:
        raise RequestRefused("the body has half a UTF-16 pair, such as \\ud800, or is nested too deeply", 400) from None
    return document


def _bounded(document: Any, size_bytes: int) -> Any:
    """Return *document*, unless it has so many values that reading them would hold up the event loop."""
    try:
        if size_bytes > bounds.VALUES_MAX:
            bounds.measure(document)
    except bounds.TooLargeError as error:
        raise RequestRefused(f"the body is too large: {error}", 413) from error
    return document


def _slowly(body: bytes) -> Any:
    """Parse *body* with Python's decoder, which accepts slightly more and reports the error position."""
    try:
        return json.loads(body)
    except json.JSONDecodeError as error:
        raise RequestRefused(_syntax_message(body, error), 400) from error
    except (ValueError, RecursionError) as error:
        raise RequestRefused("the body is not JSON in UTF-8 of a sensible depth", 400) from error


def read_as[T: msgspec.Struct](said: Any, kind: type[T]) -> T:
    """Return what `read_json` gave as a *kind*; raises as `decode_body`."""
    try:
        return msgspec.convert(said, compiled(kind))
    except msgspec.ValidationError as error:
        raise RequestRefused(_type_message(str(error), kind.__name__), 400) from error


def _without_nulls(value: Any, depth: int) -> Any:
    """Return *value* without null members of objects, so that each takes its default."""
    if depth == 0:
        raise RequestRefused("the body is nested too deeply", 400)
    if isinstance(value, dict):
        return {
            key: member
            if not isinstance(member, _NESTED) or key in _CARRIED_UNREAD
            else _without_nulls(member, depth - 1)
            for key, member in value.items()
            if member is not None
        }
    if isinstance(value, list):
        return [_without_nulls(member, depth - 1) if isinstance(member, _NESTED) else member for member in value]
    return value


def _syntax_message(body: bytes, error: json.JSONDecodeError) -> str:
    """Return Go's error message for the position where Python's decoder failed."""
    if not body.strip():
        return "EOF"
    if error.pos >= len(error.doc.rstrip()) or error.msg.startswith("Unterminated string"):
        return "unexpected EOF"
    return f"invalid character {error.doc[error.pos]!r} at line {error.lineno}, column {error.colno}: {error.msg}"


def _type_message(text: str, root: str) -> str:
    """Return msgspec's *text* in Go's words: `json: cannot unmarshal number into Go struct field Job.Job.ID …`."""
    matched = _VALIDATION.match(text)
    found = _PATH.search(text)
    if matched is None or found is None or not found["path"]:
        return f"json: {text}"
    # A path names list members by [...], and the struct that holds the field is the singular of its list.
    path = [re.sub(r"\[.*", "", part) for part in found["path"].split(".")]
    holder = path[-2].removesuffix("s") if len(path) > 1 else root
    got = (matched["got"] or "value").split(" | ", maxsplit=1)[0]
    want = matched["want"].split(" | ", maxsplit=1)[0]
    return (
        f"json: cannot unmarshal {_GO_VALUE.get(got, got)} into Go struct field "
        f"{holder}.{'.'.join(path)} of type {_GO_TYPE.get(want, want)}"
    )
