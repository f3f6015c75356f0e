"""Variables and their keys: /v1/vars, /v1/var/:path and /v1/operator/keyring."""

from typing import Any

import msgspec
from aiohttp import web

from agent.errors import RequestRefused
from agent.http.api import AgentApi
from agent.http.decode import optional_body
from agent.http.query import ask, boolean, read_query
from agent.http.records import about, listing, showing
from agent.http.reply import Reply, Route, get, json_reply, read_reply, write, write_headers, write_reply
from agent.model.base import Model
from agent.model.records import Lock, RootKey, Variable
from agent.rpc import records as r

_LOCKING = ("lock-acquire", "lock-renew", "lock-release")


class VariableBody(Model, frozen=True):
    namespace: str = ""
    items: dict[str, str] | None = None
    lock: Lock | None = None


async def apply(api: AgentApi, request: web.Request) -> Reply:
    """Write or delete a variable, or use its lock. A conflict gets 409 and the current variable."""
    query, posted, cas = read_query(api, request), await optional_body(request, VariableBody), request.query.get("cas")
    if cas is not None and not (cas.isascii() and cas.isdigit() and len(cas) < 19):
        raise RequestRefused(f'cas is "{cas}"; it must be the variable\'s modify index, or 0 for a new one', 400)
    operation = (
        "delete" if request.method == "DELETE" else next((name for name in _LOCKING if name in request.query), "")
    )
    asked = Variable(posted.namespace or query.namespace, request.match_info["key"], posted.items, posted.lock)
    response = await ask(
        api, r.VARIABLE_APPLY, query, record=asked, operation=operation, check_index=int(cas) if cas else None
    )
    if operation == "delete" and not response.conflict:
        return Reply(b"", 204, "", write_headers(response))
    found = next(iter(response.records), Variable(asked.namespace, asked.path))
    return json_reply(_variable(found), 409 if response.conflict else 200, write_headers(response))


async def keys(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the root keys, without their secrets."""
    response = await about(api, request, r.KEYRING_LIST)
    return read_reply(response, [_key(key, active=key is response.records[-1]) for key in response.records])


async def rotate(api: AgentApi, request: web.Request) -> Reply:
    """Make a new root key; with `?full=true` encrypt all variables with it."""
    if request.query.get("publish_time", "0") != "0":
        raise RequestRefused("a key cannot be published ahead of time; rotate with -now", 501)
    operation = "full" if boolean(request.query, "full", bare=True) else ""
    response = await ask(api, r.KEYRING_ROTATE, read_query(api, request), record=RootKey(), operation=operation)
    return write_reply(response, {"Key": _key(response.records[0], active=True), "Index": response.index})


async def delete_key(api: AgentApi, request: web.Request) -> Reply:
    """Remove a root key."""
    key, force = request.match_info["key"], boolean(request.query, "force", bare=True)
    return write_reply(await ask(api, r.KEYRING_DELETE, read_query(api, request), key=key, force=force), None)


def _variable(variable: Variable) -> dict[str, Any]:
    return {
        key: value
        for key, value in msgspec.to_builtins(variable).items()
        if key not in {"KeyID", "Data"} and value is not None
    }


def _key(key: RootKey, *, active: bool) -> dict[str, Any]:
    return {
        "KeyID": key.key_id, "Algorithm": "aes256-gcm", "State": "active" if active else "inactive", "PublishTime": 0,
        "CreateTime": key.create_time, "CreateIndex": key.create_index, "ModifyIndex": key.modify_index,
    }  # fmt: skip


ROUTES = (
    get("/v1/vars", listing(r.VARIABLE_LIST, _variable)),
    Route(
        "/v1/var/{key:.+}",
        {
            "GET": showing(r.VARIABLE_READ, "variable not found", _variable),
            "PUT": apply,
            "POST": apply,
            "DELETE": apply,
        },
    ),
    get("/v1/operator/keyring/keys", keys),
    write("/v1/operator/keyring/rotate", rotate),
    Route("/v1/operator/keyring/key/{key}", {"DELETE": delete_key}),
)
