"""Keeps the secrets of one task current: renews their leases, and reads each again before it expires.

Source: consul-template's description of how it reads and renews secrets.
"""

import asyncio
import contextlib
from collections.abc import Callable

import msgspec

from agent.vault.api import Access, Secret, VaultApi, VaultError, pauses
from agent.vault.query import VaultQuery
from telemetry.shared.clock import Clock

READ_AGAIN_SECONDS = 300.0
"""The refresh interval for a secret without a lease, as in Nomad."""
_USED_SHARE = 0.85
"""The fraction of a non-renewable lease that passes before the secret is read again."""
_LAST_SECONDS = 60


def is_running_out(seconds: int, granted: int) -> bool:
    """Return whether a renewal for only *seconds* shows that a lease is near its maximum TTL.

    *granted* is the lease's original duration in seconds.
    """
    return seconds < min(granted / 3, _LAST_SECONDS)


class Session:
    """The token with which one task reads its secrets. Belongs to one event loop."""

    def __init__(self, api: VaultApi, namespace: str, clock: Clock) -> None:
        self._clock = clock
        self.api = api
        self.access = Access("", namespace)
        self._replaced = asyncio.Event()

    def use(self, token: str) -> None:
        """Use *token* from now on. All secrets are read again, because their leases end with the old token."""
        self.access = Access(token, self.access.namespace)
        self._replaced.set()
        self._replaced = asyncio.Event()

    async def keep(self, question: VaultQuery, receive: Callable[[bytes | VaultError], None]) -> None:
        """Give *receive* each answer as JSON, and each error, until cancelled."""
        key, waits = (self, question), pauses()
        try:
            while True:
                replaced = self._replaced
                try:
                    secret = await self._ask(question)
                except VaultError as error:
                    self.api.failing.add(key)
                    receive(error)
                    await _stays(replaced, next(waits))
                    continue
                self.api.failing.discard(key)
                waits = pauses()
                receive(msgspec.json.encode(secret))
                await self._until_due(secret, question, replaced)
        finally:
            self.api.failing.discard(key)

    async def _ask(self, question: VaultQuery) -> Secret:
        path, access = await self._path(question), self.access
        if question.verb == "write":
            data = dict(question.data)
            return await self.api.ask("PUT", path, access, {"data": data} if path != question.path else data)
        if question.verb == "read":
            return await self.api.ask("GET", path, access, query=dict(question.query))
        try:
            return await self.api.ask("GET", path, access, query={"list": "true"})
        except VaultError as error:
            if error.status != 404:
                raise
            return Secret()

    async def _path(self, question: VaultQuery) -> str:
        """Return the path in Vault's API. Users may leave out the `data/` or `metadata/` of a KV version 2 engine."""
        try:
            mount = (await self.api.ask("GET", f"sys/internal/ui/mounts/{question.path}", self.access)).data or {}
        except VaultError as error:
            if not error.is_refusal:
                raise
            return question.path
        options, prefix = mount.get("options"), str(mount.get("path"))
        is_versioned = mount.get("type") == "kv" and isinstance(options, dict) and options.get("version") == "2"
        if not is_versioned or not f"{question.path}/".startswith(prefix):
            return question.path
        rest = question.path[len(prefix) :]
        if rest.partition("/")[0] in {"data", "metadata", "subkeys"}:
            return question.path
        return f"{prefix}{'metadata' if question.verb == 'list' else 'data'}/{rest}"

    async def _until_due(self, secret: Secret, question: VaultQuery, replaced: asyncio.Event) -> None:
        """Wait until *secret* has to be read again."""
        lease = secret.auth or secret
        if not (lease.renewable and lease.lease_duration and (secret.auth or secret.lease_id)):
            await _stays(replaced, seconds_until_read(secret, question, self._clock.wall()))
            return
        pause, waits = lease.lease_duration / 2, pauses()
        while await _stays(replaced, pause):
            try:
                seconds = await self._renew(secret)
            except VaultError as error:
                if error.is_refusal:
                    return
                self.api.failing.add((self, question))
                pause = next(waits)
                continue
            self.api.failing.discard((self, question))
            if not seconds or is_running_out(seconds, lease.lease_duration):
                return
            pause, waits = seconds / 2, pauses()

    async def _renew(self, secret: Secret) -> int:
        if secret.auth:
            access = Access(secret.auth.client_token, self.access.namespace)
            renewed = await self.api.ask("PUT", "auth/token/renew-self", access, {})
        else:
            renewed = await self.api.ask("PUT", "sys/leases/renew", self.access, {"lease_id": secret.lease_id})
        return (renewed.auth or renewed).lease_duration


def seconds_until_read(secret: Secret, question: VaultQuery, now: float) -> float:
    """Return the seconds until a non-renewable secret is read again; *now* is Unix seconds."""
    data, lease = secret.data or {}, (secret.auth or secret).lease_duration

    def number(key: str) -> float:
        return value if isinstance(value := data.get(key), int | float) else 0

    if not secret.lease_id and not secret.auth:
        if "certificate" in data and number("expiration"):
            return max(1.0, _USED_SHARE * (number("expiration") - now))
        if ("rotation_period" in data or "rotation_schedule" in data) and "ttl" in data:
            return max(0.0, number("ttl")) + 1  # a static role has its new password then
        if question.verb != "write":
            # Version 1 of the KV engine suggests 32 days.
            return min(_USED_SHARE * lease or READ_AGAIN_SECONDS, READ_AGAIN_SECONDS)
        lease = lease or int(number("secret_id_ttl"))
    return _USED_SHARE * lease if lease > 0 else READ_AGAIN_SECONDS


async def _stays(replaced: asyncio.Event, seconds: float) -> bool:
    """Wait for *seconds*; return False as soon as the token is *replaced*."""
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(replaced.wait(), seconds)
    return not replaced.is_set()
