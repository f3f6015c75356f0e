"""Logins with a JWT or through OIDC."""

import hmac
import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from agent.acl.claims import token_for
from agent.acl.principal import is_same
from agent.acl.provider import Provider
from agent.endpoints.acl import AclEndpoint
from agent.endpoints.context import Context, Handlers
from agent.errors import RequestRefused
from agent.model.acl import AuthMethod
from agent.rpc import acl
from agent.rpc.records import Found

LOGIN_SECONDS = 600
"""How long a person may take at the provider's page."""


class LoginEndpoint:
    """`ACL.Login` and `ACL.OIDC*`. Pending logins use no memory: their state and verifier derive from a key."""

    def __init__(self, context: Context, records: AclEndpoint) -> None:
        self._context = context
        self._records = records
        self._providers: dict[str, Provider] = {}
        self._key = os.urandom(32)

    def handlers(self) -> Handlers:
        return {acl.LOGIN: self._login, acl.OIDC_AUTH_URL: self._begin, acl.OIDC_COMPLETE: self._complete}

    async def _login(self, request: acl.LoginRequest) -> Found[Any]:
        with self._method(request, "JWT") as (method, provider):
            claims = await provider.verify(request.login_token)
        return await self._records.store(token_for(claims, method, self._context.state))

    async def _begin(self, request: acl.LoginRequest) -> acl.AuthUrlResponse:
        with self._method(request, "OIDC") as (method, provider):
            if request.redirect_uri not in method.config.redirect_uris or not request.client_nonce:
                raise RequestRefused("a login needs a ClientNonce, and a RedirectURI from AllowedRedirectURIs", 400)
            state, verifier = self._derived(request, str(int(self._context.clock.wall())))
            return acl.AuthUrlResponse(
                url=await provider.login_page(request.redirect_uri, state, request.client_nonce, verifier)
            )

    async def _complete(self, request: acl.LoginRequest) -> Found[Any]:
        with self._method(request, "OIDC") as (method, provider):
            began = request.state.partition("_")[0]
            state, verifier = self._derived(request, began)
            if not is_same(request.state, state) or self._context.clock.wall() - int(began) > LOGIN_SECONDS:
                raise ValueError("this login has expired, or another leader began it; log in again")
            claims = await provider.redeem(request.redirect_uri, request.code, request.client_nonce, verifier)
        return await self._records.store(token_for(claims, method, self._context.state))

    def _derived(self, request: acl.LoginRequest, began: str) -> tuple[str, str]:
        login = repr((began, request.auth_method_name, request.redirect_uri, request.client_nonce))
        digits = hmac.digest(self._key, login.encode(), "sha512").hex()
        return f"{began}_{digits[:64]}", digits[64:]

    @contextmanager
    def _method(self, request: acl.LoginRequest, kind: str) -> Iterator[tuple[AuthMethod, Provider]]:
        name = request.auth_method_name
        method = self._context.state.get(AuthMethod, name)
        if method is None or method.type != kind:
            raise RequestRefused(f'there is no {kind} auth-method "{name[:130]}"', 400)
        if name not in self._providers or self._providers[name].config != method.config:
            self._providers[name] = Provider(method.config, self._context.clock)
        try:
            yield method, self._providers[name]
        except ValueError as error:
            raise RequestRefused(f"login failed: {error}", 401) from error
