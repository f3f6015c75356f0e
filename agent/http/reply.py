"""Answers: JSON as Nomad writes it, the X-Nomad headers, and the routes that give them.

Source: Nomad, command/agent/http.go (setMeta, wrap). Header names are spelt as Go sends them: X-Nomad-Knownleader.
"""

import json
import operator
from bisect import bisect_left
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

import msgspec
from aiohttp import web

from agent.http.api import AgentApi
from agent.http.query import Query
from agent.model.alloc import AllocStub
from agent.model.evaluation import Evaluation
from agent.rpc.methods import Response
from agent.shared.filters import keeps

JSON = "application/json"
TEXT = "text/plain; charset=utf-8"
PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"

_ENCODER = msgspec.json.Encoder()


@dataclass(frozen=True, slots=True)
class Reply:
    """An answer before it is sent. With an empty body, `content_type` may be empty.

    With `parts`, the body is streamed from them, and `headers` have its Content-Length if it is known.
    """

    body: bytes
    status: int = 200
    content_type: str = JSON
    headers: Mapping[str, str] = field(default_factory=dict)
    parts: AsyncIterator[bytes] | None = None
    socket: web.WebSocketResponse | None = None
    """A WebSocket that has already served as the response."""


Handler = Callable[[AgentApi, web.Request], Awaitable[Reply]]
Need = Callable[[AgentApi, web.Request], Awaitable[bool]]


@dataclass(frozen=True, slots=True)
class Route:
    """A path in aiohttp's notation with its handlers by method. Other methods are refused with 405."""

    path: str
    handlers: Mapping[str, Handler]
    needs: Need | None = None
    """Who may ask, from `http.access`; None for a route that only calls the servers."""
    only_computes: bool = False
    """Whether POST and PUT change nothing, so that the work ends when its caller disconnects."""


def get(path: str, handler: Handler, needs: Need | None = None) -> Route:
    """Return a route that only reads."""
    return Route(path, {"GET": handler}, needs)


def write(path: str, handler: Handler, needs: Need | None = None) -> Route:
    """Return a route for a change. As in Nomad, POST and PUT mean the same."""
    return Route(path, {"POST": handler, "PUT": handler}, needs)


def compute(path: str, handler: Handler, needs: Need | None = None) -> Route:
    """Return a route that takes a body and changes nothing."""
    return Route(path, {"POST": handler, "PUT": handler}, needs, only_computes=True)


def json_reply(value: Any, status: int = 200, headers: Mapping[str, str] | None = None) -> Reply:
    """Return *value*, made of model structs and plain data, as JSON."""
    return Reply(_ENCODER.encode(value), status, JSON, headers or {})


def text_reply(text: str, status: int, headers: Mapping[str, str] | None = None) -> Reply:
    """Return *text* without a line break at its end, as Nomad's errors are."""
    return Reply(text.encode(), status, TEXT, headers or {})


def read_headers(response: Response) -> dict[str, str]:
    """Return the headers with a read's freshness.

    The index is at least 1: with 0, a client's next request would not wait, and the client would spin.
    """
    return {
        "X-Nomad-Index": str(max(response.index, 1)),
        "X-Nomad-Knownleader": "true" if response.known_leader else "false",
        "X-Nomad-Lastcontact": str(int(response.last_contact_seconds * 1000)),
    }


def write_headers(response: Response) -> dict[str, str]:
    """Return the headers with a write's index."""
    return {"X-Nomad-Index": str(response.index)}


def read_reply(response: Response, value: Any) -> Reply:
    """Return *value* as JSON, with the freshness of *response* in the headers."""
    return json_reply(value, headers=read_headers(response))


def one_reply[Item](
    response: Response, found: Item | None, unknown: str, body: Callable[[Item], Any] = lambda item: item
) -> Reply:
    """Return the *body* of what was *found*, or 404 with the text *unknown* for None."""
    if found is None:
        return text_reply(unknown, 404, read_headers(response))
    return read_reply(response, body(found))


def write_reply(response: Response, value: Any) -> Reply:
    """Return *value* as JSON, with the index of the write in the headers."""
    return json_reply(value, headers=write_headers(response))


def wants_indented(request: web.Request) -> bool:
    """Whether a JSON body is to be shown as `?pretty` does."""
    return request.query.get("pretty", "false") not in {"false", "0"}


def takes_gzip(request: web.Request) -> bool:
    """Whether the response may be gzipped."""
    return "gzip" in request.headers.get("Accept-Encoding", "")


def indented(body: bytes) -> bytes:
    """Return a JSON *body* as `?pretty` shows it."""
    return json.dumps(json.loads(body), indent=4, ensure_ascii=False).encode()


@dataclass(frozen=True, slots=True)
class Page[Item]:
    """Part of a list, and the token for the next part; empty at the end."""

    items: Sequence[Item]
    next_token: str

    def headers(self) -> dict[str, str]:
        """Return the header that carries the token."""
        return {"X-Nomad-Nexttoken": self.next_token} if self.next_token else {}


def filtered[Item](
    items: Sequence[Item], query: Query, shown: Callable[[Item], Any] = lambda item: item
) -> Sequence[Item]:
    """Return the *items* that the filter of *query* keeps; *shown* has their fields."""
    if not query.filter:
        return items
    kept = keeps(query.filter)
    return [item for item in items if kept(msgspec.to_builtins(shown(item)))]


def paged[Item](
    items: Sequence[Item],
    token: Callable[[Item], str],
    query: Query,
    shown: Callable[[Item], Any] = lambda item: item,
    *,
    place: Callable[[str], Any] = unquote,
    descending: bool = False,
) -> Page[Item]:
    """Return the page of *items* that *query* asks for; *token* names an item, *shown* has the fields for filters.

    *place* turns a token into the key by which *items* are sorted. If the token's item is gone, the page starts with
    the next one.
    """
    items = filtered(items, query, shown)
    start = 0
    if query.next_token:
        wanted, reached = place(query.next_token), operator.le if descending else operator.ge
        start = bisect_left(items, 1, key=lambda item: reached(place(token(item)), wanted))
    end = start + query.per_page if query.per_page else len(items)
    following = token(items[end]) if end < len(items) else ""
    return Page(items[start:end], following)


def by_index(token: str) -> tuple[int, str, str]:
    """Return the sort key of the token INDEX.ID. A number with fewer digits comes first."""
    index, _, id_ = token.partition(".")
    return len(index), index, unquote(id_)


def by_namespace(token: str) -> tuple[str, str]:
    """Return the sort key of the token NAMESPACE.ID. As text, prod-eu.web would come before prod.web."""
    namespace, _, id_ = token.partition(".")
    return namespace, unquote(id_)


def by_age[Aged: (AllocStub, Evaluation)](
    response: Response, items: Sequence[Aged], query: Query, body: Callable[[Aged], Any]
) -> Reply:
    """Return the page of *items* that *query* asks for, oldest first, or newest first with `?reverse=true`."""
    ordered = sorted(items, key=lambda item: (item.create_index, item.id), reverse=query.reverse)
    page = paged(
        ordered, lambda item: f"{item.create_index}.{item.id}", query, place=by_index, descending=query.reverse
    )
    return json_reply([body(item) for item in page.items], headers={**read_headers(response), **page.headers()})
