"""Handlers that list, show and remove records of any kind. A path names its record as `{key}`."""

from collections.abc import Callable
from typing import Any
from urllib.parse import quote, unquote

from aiohttp import web

from agent.http.api import AgentApi
from agent.http.query import ask, read_query
from agent.http.reply import Handler, Reply, by_index, json_reply, one_reply, paged, read_headers, write_reply
from agent.rpc.methods import Method, Response
from agent.rpc.records import Asked, Found

Finds = Method[Asked, Found[Any]]
Body = Callable[[Any], Any]


async def about[R: Response](api: AgentApi, request: web.Request, method: Method[Asked, R]) -> R:
    """Ask the servers about what the path names."""
    return await ask(api, method, read_query(api, request), key=request.match_info.get("key", ""))


def listing(
    method: Finds,
    body: Body = lambda record: record,
    *,
    by_age: bool = False,
    newest_first: bool = False,
    equal: tuple[str, ...] = (),
) -> Handler:
    """Return a handler that answers with a page of the records; *by_age* puts the oldest first, unless *newest_first*.

    Each query parameter in *equal* filters the records by the field of the same name.
    """
    place: Callable[[str], Any] = by_index if by_age else unquote

    def token(record: Any) -> str:
        return f"{record.create_index}.{quote(record.key)}" if by_age else quote(record.key)

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        query = read_query(api, request, filters=True)
        response = await ask(api, method, query, key=request.match_info.get("key", ""))
        descending = query.reverse != newest_first
        wanted = {name: value for name in equal if (value := request.query.get(name))}
        kept = (each for each in response.records if all(getattr(each, name) == wanted[name] for name in wanted))
        records = sorted(kept, key=lambda record: place(token(record)), reverse=descending)
        page = paged(records, token, query, body, place=place, descending=descending)
        return json_reply(list(map(body, page.items)), headers=read_headers(response) | page.headers())

    return handler


def showing(method: Finds, unknown: str, body: Body = lambda record: record) -> Handler:
    """Return a handler that answers with the record in the path, or 404 with *unknown*."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        response, key = await about(api, request, method), request.match_info["key"]
        found = (record for record in response.records if record.key.rpartition("\0")[2] == key)
        return one_reply(response, next(found, None), unknown, body)

    return handler


def removing(method: Method[Asked, Response]) -> Handler:
    """Return a handler that removes the record in the path."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        return write_reply(await about(api, request, method), None)

    return handler
