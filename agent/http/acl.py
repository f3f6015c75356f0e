"""Access control: /v1/acl, and the keys of workload identities below /.well-known."""

from collections.abc import Iterator
from typing import Any

import msgspec
from aiohttp import web

from agent.errors import NotFound, RequestRefused
from agent.http.api import AgentApi
from agent.http.decode import decode_body, optional_body, read_as, read_body, read_json
from agent.http.query import ask, read_query
from agent.http.records import about, listing, removing, showing
from agent.http.reply import Handler, Reply, Route, get, json_reply, one_reply, read_reply, write, write_reply
from agent.model.acl import AclRecord
from agent.model.base import Model, nomad_name
from agent.rpc import acl
from agent.rpc.methods import Method


class BootstrapBody(Model, frozen=True):
    """The secret that the first token is to have."""

    bootstrap_secret: str = ""


async def bootstrap(api: AgentApi, request: web.Request) -> Reply:
    """Create the first management token."""
    posted = await optional_body(request, BootstrapBody)
    response = await ask(api, acl.BOOTSTRAP, read_query(api, request), key=posted.bootstrap_secret.strip())
    return write_reply(response, response.records[0])


async def own_token(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the request's token."""
    response = await ask(api, acl.WHO_AM_I, read_query(api, request))
    return one_reply(response, response.token, "ACL token not found")


async def own_policies(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the policies of the request's token or identity."""
    response = await ask(api, acl.POLICIES.listing, read_query(api, request))
    return read_reply(response, list(map(_stub, response.records)))


async def role_by_name(api: AgentApi, request: web.Request) -> Reply:
    """Answer with one role."""
    response = await about(api, request, acl.ROLE_BY_NAME)
    return one_reply(response, next(iter(response.records), None), "ACL role not found")


def logging_in(method: Method[acl.LoginRequest, Any]) -> Handler:
    """Return the handler for one step of a login."""

    async def handler(api: AgentApi, request: web.Request) -> Reply:
        posted = decode_body(await read_body(request), acl.LoginRequest)
        names = ("auth_method_name", "login_token", "redirect_uri", "client_nonce", "state", "code")
        response = await ask(api, method, read_query(api, request), **{name: getattr(posted, name) for name in names})
        return write_reply(response, {"AuthURL": response.url} if method is acl.OIDC_AUTH_URL else response.records[0])

    return handler


async def public_keys(api: AgentApi, request: web.Request) -> Reply:
    """Answer with the JWKS that verifies workload identities."""
    return json_reply({"keys": (await ask(api, acl.PUBLIC_KEYS, read_query(api, request))).keys})


async def discovery(api: AgentApi, request: web.Request) -> Reply:
    """Answer with OIDC's discovery document, if the servers have an `oidc_issuer`."""
    issuer = (await ask(api, acl.PUBLIC_KEYS, read_query(api, request))).issuer
    if not issuer:
        raise NotFound("OIDC Discovery endpoint disabled")
    return json_reply({
        "issuer": issuer, "jwks_uri": f"{issuer.rstrip('/')}/.well-known/jwks.json", "response_types_supported": ["code"],
        "id_token_signing_alg_values_supported": ["RS256"], "subject_types_supported": ["public"],
    })  # fmt: skip


def _stub(record: AclRecord) -> dict[str, Any]:
    unlisted = set(map(nomad_name, record.unlisted))
    return {name: value for name, value in msgspec.to_builtins(record).items() if name not in unlisted}


def _routes(methods: acl.Methods, one: str, many: str, key_field: str) -> Iterator[Route]:
    async def put(api: AgentApi, request: web.Request) -> Reply:
        document = read_json(await read_body(request))
        if isinstance(document, dict) and isinstance(
            config := document.get("Config"), dict
        ):  # unlike a task's Config, this one must not keep nulls
            document["Config"] = {name: value for name, value in config.items() if value is not None}
        posted = read_as(document, methods.kind)
        key = request.match_info.get("key", posted.key)
        if posted.key not in {"", key}:
            raise RequestRefused(f"{methods.noun}: {nomad_name(key_field)} does not match the request's path", 400)
        record = msgspec.structs.replace(posted, **{key_field: key})
        response = await ask(api, methods.put, read_query(api, request), record=record)
        return write_reply(response, next(iter(response.records), None))

    yield get(f"/v1/acl/{many}", listing(methods.listing, _stub, by_age=methods is acl.TOKENS))
    if methods is not acl.POLICIES:
        yield write(f"/v1/acl/{one}", put)
    shown = showing(methods.get, f"{methods.noun} not found")
    yield Route(f"/v1/acl/{one}/{{key}}", {"GET": shown, "PUT": put, "POST": put, "DELETE": removing(methods.delete)})


ROUTES = (
    write("/v1/acl/bootstrap", bootstrap),
    get("/v1/acl/token/self", own_token),
    get("/v1/acl/policy/self", own_policies),
    get("/v1/acl/role/name/{key}", role_by_name),
    *_routes(acl.POLICIES, "policy", "policies", "name"),
    *_routes(acl.ROLES, "role", "roles", "id"),
    *_routes(acl.TOKENS, "token", "tokens", "accessor_id"),
    *_routes(acl.AUTH_METHODS, "auth-method", "auth-methods", "name"),
    *_routes(acl.BINDING_RULES, "binding-rule", "binding-rules", "id"),
    write("/v1/acl/login", logging_in(acl.LOGIN)),
    write("/v1/acl/oidc/auth-url", logging_in(acl.OIDC_AUTH_URL)),
    write("/v1/acl/oidc/complete-auth", logging_in(acl.OIDC_COMPLETE)),
    get("/.well-known/jwks.json", public_keys),
    get("/.well-known/openid-configuration", discovery),
)
