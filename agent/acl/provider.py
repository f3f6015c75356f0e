"""Talks to the provider of an auth method: its keys, and OIDC's authorization code flow. Raises ValueError."""

import asyncio
import base64
import hashlib
import ssl
from typing import Any
from urllib.parse import quote_plus

import aiohttp
import msgspec
from yarl import URL

from agent.acl import claims
from agent.model.acl import AuthConfig
from agent.tls import system
from telemetry.shared.clock import Clock

ASK_SECONDS = 3.0
ANSWER_BYTES_MAX = 1 << 20
KEYS_SECONDS, RENEW_SECONDS = 300.0, 1.0
"""How long keys are cached, and the minimum time between refetches for an unknown signature, which anyone can send."""


class Provider:
    """The provider of one configuration."""

    def __init__(self, config: AuthConfig, clock: Clock) -> None:
        self.config = config
        self._clock = clock
        self._keys = claims.static_keys(config)
        self._about: dict[str, Any] = {}
        self._fetched_at = -KEYS_SECONDS - 1
        self._fetching = asyncio.Lock()

    async def verify(self, text: str) -> dict[str, Any]:
        """Return the claims of a JWT."""
        await self._fetch(KEYS_SECONDS)
        try:
            return claims.verify(text, self._keys, self.config, self._clock.wall())
        except claims.UnknownKeyError:
            await self._fetch(RENEW_SECONDS)
            return claims.verify(text, self._keys, self.config, self._clock.wall())

    async def login_page(self, redirect_uri: str, state: str, nonce: str, verifier: str) -> str:
        """Return the URL of the provider's login page."""
        await self._fetch(KEYS_SECONDS)
        query = {
            "response_type": "code", "client_id": self.config.oidc_client_id, "redirect_uri": redirect_uri,
            "scope": " ".join(dict.fromkeys(("openid", *self.config.oidc_scopes))), "state": state, "nonce": nonce,
        }  # fmt: skip
        if self.config.pkce:
            challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).decode().rstrip("=")
            query |= {"code_challenge": challenge, "code_challenge_method": "S256"}
        return str(URL(self._endpoint("authorization_endpoint")).update_query(query))

    async def redeem(self, redirect_uri: str, code: str, nonce: str, verifier: str) -> dict[str, Any]:
        """Return the claims of the person who got *code*."""
        await self._fetch(KEYS_SECONDS)
        client, secret = self.config.oidc_client_id, self.config.oidc_client_secret
        form = {"grant_type": "authorization_code", "code": code, "redirect_uri": redirect_uri, "client_id": client}
        form |= {"code_verifier": verifier} if self.config.pkce else {}
        basic = ""
        if secret and self._about.get("token_endpoint_auth_methods_supported") == ["client_secret_post"]:
            form["client_secret"] = secret
        elif secret:
            basic = "Basic " + base64.b64encode(f"{quote_plus(client)}:{quote_plus(secret)}".encode()).decode()
        tokens = await self._ask(self._endpoint("token_endpoint"), basic, form)
        found = await self.verify(str(tokens.get("id_token")))
        is_ours = client in claims.listed(found.get("aud")) and found.get("azp", client) == client
        if not is_ours or (found.get("iss"), found.get("nonce")) != (self._about["issuer"], nonce):
            raise ValueError("the ID token belongs to another issuer, client or login")
        if self.config.oidc_disable_user_info or "userinfo_endpoint" not in self._about:
            return found
        person = await self._ask(self._endpoint("userinfo_endpoint"), f"Bearer {tokens.get('access_token')}")
        if person.get("sub") != found.get("sub"):
            raise ValueError("the provider's user info describes another person")
        return person | found

    async def _fetch(self, age_max: float) -> None:
        config = self.config
        async with self._fetching:
            if config.public_keys or self._clock.monotonic() - self._fetched_at < age_max:
                return
            if issuer := config.discovery_url.rstrip("/"):
                about = await self._ask(f"{issuer}/.well-known/openid-configuration")
                if str(about.get("issuer")).rstrip("/") != issuer:
                    raise ValueError(f"the provider calls itself {about.get('issuer')}; use that as OIDCDiscoveryURL")
                self._about = about
            found = await self._ask(config.jwks_url or self._endpoint("jwks_uri"))
            self._keys = claims.published_keys(found)
            self._fetched_at = self._clock.monotonic()

    def _endpoint(self, name: str) -> str:
        if name not in self._about:
            raise ValueError(f"the provider has no {name}")
        return str(self._about[name])

    async def _ask(self, url: str, authorization: str = "", form: dict[str, str] | None = None) -> dict[str, Any]:
        trusted = "\n".join((*self.config.discovery_ca_pem, self.config.jwks_ca)).strip()
        headers = {"Authorization": authorization} if authorization else {}
        try:
            tls = ssl.create_default_context(cadata=trusted) if trusted else system.context()
            async with (
                aiohttp.ClientSession(headers=headers, timeout=aiohttp.ClientTimeout(ASK_SECONDS)) as session,
                session.request("POST" if form else "GET", url, data=form, ssl=tls, allow_redirects=not form) as answer,
            ):
                answer.raise_for_status()
                body = b""
                while len(body) < ANSWER_BYTES_MAX and (part := await answer.content.read(1 << 16)):
                    body += part
            return msgspec.json.decode(body, type=dict[str, Any])
        except (aiohttp.ClientError, OSError, TypeError, msgspec.MsgspecError, RecursionError) as error:
            raise ValueError(f"the provider at {url} failed: {str(error) or 'no answer'}") from error
