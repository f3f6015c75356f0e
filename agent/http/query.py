"""The query options that every read of /v1 takes: which state, how fresh, and how long to wait for news.

Source: Nomad, command/agent/http.go (parse) and nomad/rpc.go (blocking queries); HTTP API, "Blocking Queries".
"""

import random
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from aiohttp import web

from agent.config.units import parse_duration
from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.model.base import DEFAULT_NAMESPACE
from agent.rpc.methods import Method, Request, Response

CALL_TIMEOUT_SECONDS = 10.0
"""Deadline of a call, in addition to its wait: twice the five seconds that a server waits for a leader, so that the
server's own error arrives first."""

WAIT_DEFAULT_SECONDS = 300.0
WAIT_MAX_SECONDS = 600.0
WAIT_JITTER = 1 / 16
"""The largest share that is added to a wait, so that queries that began together do not all return together."""

PER_PAGE_MAX = 1_000_000
_INDEX_MAX = 2**64 - 1


@dataclass(frozen=True, slots=True)
class Query:
    """The options of one read. `per_page` 0 means everything."""

    region: str
    namespace: str = DEFAULT_NAMESPACE
    min_query_index: int = 0
    max_query_time_seconds: float = 0.0
    allow_stale: bool = False
    prefix: str = ""
    per_page: int = 0
    next_token: str = ""
    reverse: bool = False
    filter: str = ""

    def options(self) -> dict[str, Any]:
        """Return these options as fields of an RPC request."""
        return {
            "region": self.region,
            "namespace": self.namespace,
            "min_query_index": self.min_query_index,
            "max_query_time_seconds": self.max_query_time_seconds,
            "allow_stale": self.allow_stale,
            "prefix": self.prefix,
        }


def read_query(api: AgentApi, request: web.Request, *, filters: bool = False) -> Query:
    """Return the options of *request*; raises RequestRefused as `parse_query` does."""
    return parse_query(request.query, api.region, random.random(), filters=filters)


def region_of(api: AgentApi, request: web.Request) -> str:
    """Return the region that *request* asks."""
    return request.query.get("region") or api.region


def token_of(request: web.Request) -> str:
    """Return the token in `X-Nomad-Token`, or the bearer token. Invalid characters become "?"."""
    token = request.headers.get("X-Nomad-Token")
    if not token:
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer":
            return ""
    return token.strip().encode("ascii", "replace").decode()


def check_index(request: web.Request) -> int | None:
    """Return the index in `?cas`; raises RequestRefused."""
    text = request.query.get("cas", "")
    if text and not (text.isascii() and text.isdigit() and len(text) < 20):
        raise RequestRefused(f"Error parsing cas value: {text} is no index", 400)
    return int(text) if text else None


async def ask[Q: Request, R: Response](api: AgentApi, method: Method[Q, R], query: Query, **about: Any) -> R:
    """Call *method* with the options of *query*, and with its own fields in *about*."""
    return await api.caller.call(method, method.request(**query.options(), **about), CALL_TIMEOUT_SECONDS)


def parse_query(params: Mapping[str, str], region: str, jitter: float, *, filters: bool = False) -> Query:
    """Return the options in *params*, for an agent of *region*; *jitter* in [0, 1) lengthens a wait.

    Raises RequestRefused (400) for an invalid option, and for a filter unless *filters* is set.
    """
    wanted = params.get("region") or region
    if params.get("filter") and not filters:
        raise RequestRefused("there is no filter for this path; leave out the parameter filter", 400)
    index = _index(params)
    return Query(
        region=wanted,
        namespace=params.get("namespace") or DEFAULT_NAMESPACE,
        min_query_index=index,
        max_query_time_seconds=_wait_seconds(params, jitter) if index else 0.0,
        allow_stale=boolean(params, "stale", bare=True),
        prefix=params.get("prefix", ""),
        per_page=min(number(params, "per_page") or 0, PER_PAGE_MAX),
        next_token=params.get("next_token", ""),
        reverse=boolean(params, "reverse"),
        filter=params.get("filter", ""),
    )


def boolean(params: Mapping[str, str], name: str, *, bare: bool = False) -> bool:
    """Return the option *name*, in Go's spellings of a boolean; *bare* is the value of an option without one."""
    text = params.get(name)
    if text is None:
        return False
    if not text:
        return bare
    if text in {"1", "t", "T", "true", "TRUE", "True"}:
        return True
    if text in {"0", "f", "F", "false", "FALSE", "False"}:
        return False
    raise RequestRefused(f"Expect `true` or `false` for `{name}` query string parameter, got {text}", 400)


def _index(params: Mapping[str, str]) -> int:
    text = params.get("index", "")
    if not text:
        return 0
    if not (text.isascii() and text.isdigit() and len(text) <= 20 and int(text) <= _INDEX_MAX):
        raise RequestRefused("Invalid index", 400)
    return int(text)


def _wait_seconds(params: Mapping[str, str], jitter: float) -> float:
    text = params.get("wait") or "0"
    # Go accepts no number without a unit here, except 0.
    if text.isdigit() and text != "0":
        raise RequestRefused("Invalid wait time", 400)
    try:
        seconds = parse_duration(text)
    except ValueError as error:
        raise RequestRefused("Invalid wait time", 400) from error
    if seconds <= 0:
        seconds = WAIT_DEFAULT_SECONDS
    return min(seconds, WAIT_MAX_SECONDS) * (1 + jitter * WAIT_JITTER)


def number(params: Mapping[str, str], name: str) -> int | None:
    """Return the option *name* as a whole number, None without a value; raises RequestRefused."""
    text = params.get(name, "")
    if text and not (text.isascii() and text.isdigit() and len(text) <= 9):
        raise RequestRefused(f"Expect a number for `{name}` query string parameter, got {text}", 400)
    return int(text) if text else None
