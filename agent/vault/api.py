"""Vault's HTTP API. Source: its reference of /v1/auth/jwt, /v1/auth/token, /v1/sys/health and /v1/sys/leases."""

import asyncio
import logging
import ssl
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

import aiohttp
import msgspec
from yarl import URL

from agent.config.schema import VaultSettings
from agent.errors import ConfigError, OutriderError
from telemetry.shared.compiled import compiled

CONNECTIONS_MAX = 64
ANSWER_SECONDS = 30.0
ANSWER_BYTES_MAX = 4 << 20
"""Vault stores at most 1 MiB in an entry by default."""
PROBE_SECONDS = 5.0
_PAUSE_SECONDS_MAX = 15.0
_USUAL_REASONS = {404: "nothing is stored at this path", 501: "Vault is not initialized", 503: "Vault is sealed"}


class VaultError(OutriderError):
    """Vault did not answer, or answered with an error and its `status`."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status

    @property
    def is_refusal(self) -> bool:
        """Whether Vault is up and rejected the request. A 412, a 429 or a standby's response means retry instead."""
        return self.status in {400, 401, 403, 404, 405}


class Auth(msgspec.Struct, frozen=True):
    """A token, and for how many seconds it is valid. With 0 it never expires."""

    client_token: str = ""
    accessor: str = ""
    policies: list[str] | None = None
    metadata: dict[str, str] | None = None
    lease_duration: int = 0
    renewable: bool = False


class Secret(msgspec.Struct, frozen=True):
    """A response from Vault."""

    lease_id: str = ""
    lease_duration: int = 0
    renewable: bool = False
    data: dict[str, Any] | None = None
    warnings: list[str] | None = None
    auth: Auth | None = None


class _Status(msgspec.Struct, frozen=True):
    errors: list[str] = []
    version: str = ""
    cluster_id: str = ""
    cluster_name: str = ""


@dataclass(frozen=True, slots=True, repr=False)
class Access:
    """A caller's credentials: a token, and its namespace in Vault."""

    token: str = ""
    namespace: str = ""


def pauses() -> Iterator[float]:
    """Yield the seconds to wait after each consecutive failure."""
    seconds = 0.5
    while True:
        yield seconds
        seconds = min(2 * seconds, _PAUSE_SECONDS_MAX)


class VaultApi:
    """One Vault cluster. Belongs to one event loop; raises ConfigError if the settings cannot be used."""

    def __init__(self, settings: VaultSettings) -> None:
        self.settings = settings
        self.is_up = False
        """Whether the last probe found Vault unsealed."""
        self.failing: set[object] = set()
        """The tokens and secrets whose last request failed."""
        try:
            self._url = URL(settings.address)
            tls = _context(settings)
        except (OSError, ValueError) as error:
            raise ConfigError(f"vault: {error}; check address, ca_file, ca_path, cert_file and key_file") from error
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=tls, limit=CONNECTIONS_MAX), cookie_jar=aiohttp.DummyCookieJar()
        )

    async def close(self) -> None:
        """Close the connections."""
        await self._session.close()

    async def watch(self, on_attributes: Callable[[dict[str, str]], None]) -> None:
        """Probe Vault until cancelled. *on_attributes* gets the node's Vault attributes whenever they change."""
        logger, last_trouble, known = logging.getLogger("client.vault"), "", _Status()
        while True:
            try:
                async with asyncio.timeout(PROBE_SECONDS):
                    data = await self._send(
                        "GET", "sys/health", Access(), {"standbyok": "true", "perfstandbyok": "true"}
                    )
                found, trouble = _decoded(data, _Status), ""
            except (VaultError, TimeoutError) as error:
                found, trouble = known, str(error) or f"Vault at {self.settings.address} does not answer: timed out"
            self.is_up = not trouble
            if trouble != last_trouble and trouble:
                logger.warning("Vault is unavailable; running tasks keep running: reason=%r", trouble)
            elif trouble != last_trouble:
                logger.info("Vault is available again")
            if found != known:
                names = ("version", "cluster_id", "cluster_name")
                on_attributes({f"vault.{name}": getattr(found, name) for name in names} | {"vault.accessible": "true"})
            last_trouble, known = trouble, found
            await asyncio.sleep(PROBE_SECONDS)

    async def ask(
        self, method: str, path: str, access: Access, body: Any = None, query: Mapping[str, str] | None = None
    ) -> Secret:
        """Return Vault's answer for *path* below /v1; raises VaultError."""
        return _decoded(await self._send(method, path, access, query or {}, body) or b"{}", Secret)

    async def _send(self, method: str, path: str, access: Access, query: Mapping[str, str], body: Any = None) -> bytes:
        url = self._url.with_path(f"{self._url.raw_path.rstrip('/')}/v1/{quote(path)}", encoded=True).with_query(query)
        given = {"X-Vault-Request": "true", "X-Vault-Token": access.token, "X-Vault-Namespace": access.namespace}
        headers = {name: value for name, value in given.items() if value}
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                status, location, data = await self._once(method, url, headers, body)
                # A standby that does not forward requests names the active server. Never follow a redirect from TLS to
                # plaintext with a token.
                if status == 307 and (active := url.join(URL(location))).scheme in {"https", url.scheme}:
                    status, _, data = await self._once(method, active, headers, body)
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise VaultError(
                f"Vault at {self.settings.address} does not answer: {str(error) or 'timed out'}"
            ) from error
        if status not in {200, 204}:
            raise VaultError(f"Vault answered {status}{_reason(status, data)}", status)
        return data

    async def _once(self, method: str, url: URL, headers: dict[str, str], body: Any) -> tuple[int, str, bytes]:
        name = self.settings.tls_server_name if url.scheme == "https" else ""
        async with self._session.request(
            method, url, json=body, headers=headers, allow_redirects=False, server_hostname=name or None
        ) as answer:
            data = bytearray()
            while part := await answer.content.readany():
                data += part
                if len(data) > ANSWER_BYTES_MAX:
                    raise ValueError(f"the answer has more than {ANSWER_BYTES_MAX} bytes")
            return answer.status, answer.headers.get("Location", ""), bytes(data)


def _reason(status: int, data: bytes) -> str:
    try:
        errors = " ".join(" ".join(_decoded(data, _Status).errors).split())[:300]
    except VaultError:
        return ""
    reason = errors or _USUAL_REASONS.get(status)
    return f": {reason}" if reason else ""


def _decoded[T](data: bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(data, type=compiled(kind))
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        raise VaultError("the answer is not Vault's; check vault.address") from None


def _context(settings: VaultSettings) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=settings.ca_file, cadata=_authorities(settings))
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # Go trusts an intermediate in the CA file
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would refuse certificates that Vault accepts
    if settings.tls_skip_verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if settings.cert_file:
        context.load_cert_chain(settings.cert_file, settings.key_file, password="")
    return context


def _authorities(settings: VaultSettings) -> str | None:
    """OpenSSL reads only a directory whose files are named by their hashes. Nomad reads any directory."""
    if settings.ca_path is None:
        return None
    found = "\n".join(each.read_text("ascii") for each in sorted(settings.ca_path.iterdir()) if each.is_file())
    if not found:
        raise ValueError(f"{settings.ca_path} has no certificate")
    return found
