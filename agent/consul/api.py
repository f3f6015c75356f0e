"""Consul's HTTP API. Source: its reference of /v1/agent, /v1/catalog, /v1/health and /v1/kv."""

import base64
import math
import ssl
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

import aiohttp
import msgspec
from yarl import URL

from agent.config.schema import ConsulSettings
from agent.errors import ConfigError, OutriderError
from telemetry.shared.compiled import compiled

WAIT_SECONDS = 60
CONNECTIONS_MAX = 64
"""Consul accepts 200 connections from one address (http_max_conns_per_client), and tasks need some too."""
BLOCKING_MAX, POLLING_MAX = 48, 8
"""The connections that templates may use. The rest is for registrations, checks and joining, which never wait for a
template."""


class ConsulError(OutriderError):
    """Consul did not answer, or refused the request with `status`."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class ConsulApi:
    """One Consul agent. Belongs to one event loop; raises ConfigError if the settings cannot be used."""

    def __init__(self, settings: ConsulSettings) -> None:
        self.settings = settings
        scheme, _, place = settings.address.rpartition("://")
        try:
            self._url = URL(
                f"{'https' if settings.ssl or scheme == 'https' else 'http'}://{'consul' if scheme == 'unix' else place}"
            )
            tls = _context(settings) if self._url.scheme == "https" else True
        except (OSError, ValueError) as error:
            raise ConfigError(f"consul: {error}; check address, ca_file, cert_file and key_file") from error
        headers = {"X-Consul-Token": settings.token.strip()}
        if settings.auth:
            headers["Authorization"] = f"Basic {base64.b64encode(settings.auth.encode()).decode()}"
        connector = (
            aiohttp.UnixConnector(place, limit=CONNECTIONS_MAX)
            if scheme == "unix"
            else aiohttp.TCPConnector(ssl=tls, limit=CONNECTIONS_MAX)
        )
        self._session = aiohttp.ClientSession(connector=connector, headers=headers)

    async def close(self) -> None:
        """Close the connections."""
        await self._session.close()

    async def get[T](self, path: str, kind: type[T], **query: str) -> T:
        """Return what is at *path*; raises ConsulError."""
        return _decoded((await self._ask("GET", path, query))[0], kind, path)

    async def watch(self, path: str, query: Mapping[str, str], index: int) -> tuple[Any, int]:
        """Wait for a change after *index*; return the value, None for a missing key, and the next index."""
        body, index = await self.watch_json(path, query, index)
        return _decoded(body, object, path), index

    async def watch_json(
        self, path: str, query: Mapping[str, str], index: int, bytes_max: float = math.inf
    ) -> tuple[bytes, int]:
        """Like `watch`, but return JSON; index 0 does not wait. Stop reading once there are more than *bytes_max*."""
        waiting = {"index": str(index), "wait": f"{WAIT_SECONDS}s"} if index else {}
        body, found = await self._ask("GET", path, {**query, **waiting}, bytes_max=bytes_max)
        if 0 < len(body) <= bytes_max:
            _decoded(body, msgspec.Raw, path)
        # An index that went back belongs to a restored or new Consul.
        return body or b"null", max(found, 1) if found >= index else 0

    async def put(self, path: str, body: Any = None, **query: str) -> None:
        """Send a PUT request; raises ConsulError."""
        await self._ask("PUT", path, query, body)

    async def _ask(
        self, method: str, path: str, query: Mapping[str, str], body: Any = None, bytes_max: float = math.inf
    ) -> tuple[bytes, int]:
        if ".." in path.split("/"):  # jobs choose names, and the token is the agent's
            raise ConsulError(f'Consul has no path with "..": {path}', 400)
        url = self._url.with_path(self._url.raw_path.rstrip("/") + quote(path), encoded=True).with_query(query)
        seconds = self.settings.timeout_seconds
        timeout = aiohttp.ClientTimeout(seconds + ("wait" in query) * WAIT_SECONDS * 1.1, sock_connect=seconds)
        try:
            async with self._session.request(method, url, json=body, timeout=timeout, allow_redirects=False) as answer:
                data, index = await _body(answer, bytes_max), int(answer.headers.get("X-Consul-Index", "0"))
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise ConsulError(
                f"Consul at {self.settings.address} does not answer: {str(error) or 'timed out'}"
            ) from error
        if answer.status != 200 and (answer.status != 404 or not index):
            text = data[:200].decode(errors="replace").strip()
            raise ConsulError(f"Consul refuses {path} with {answer.status}: {text}", answer.status)
        return data, index


async def _body(answer: aiohttp.ClientResponse, bytes_max: float) -> bytes:
    parts, size = [], 0
    while size <= bytes_max and (part := await answer.content.readany()):
        parts.append(part)
        size += len(part)
    return b"".join(parts)


def _decoded[T](body: bytes, kind: type[T], path: str) -> T:
    try:
        return msgspec.json.decode(body, type=compiled(kind))
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise ConsulError(f"the answer for {path} is not Consul's: {error}") from error


def _context(settings: ConsulSettings) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=settings.ca_file)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # Go trusts an intermediate in the CA file
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would refuse certificates that Consul accepts
    if not settings.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if settings.cert_file:
        context.load_cert_chain(settings.cert_file, settings.key_file, password="")
    return context
