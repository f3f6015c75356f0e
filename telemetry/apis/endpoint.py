"""Keeps connections to one address, and sends requests through urllib3.

`serve` sends hundreds of requests a second. `requests` would parse the URL and look up the pool for each of them, which
doubles their cost. Proxies, .netrc, cookies and redirects are not used.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple
from urllib.parse import unquote

import urllib3
from urllib3.connectionpool import HTTPConnectionPool
from urllib3.util import Url, parse_url

from telemetry.apis.answer_time import TimelyPool, TimelySecuredPool

_IDLE_CONNECTIONS_MAX = 10
_NO_RETRY = urllib3.Retry(total=False)
_HEADERS = {"User-Agent": "outrider", "Accept-Encoding": "gzip, deflate", "Accept": "*/*"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientTls:
    """How to connect to an https address. An empty string means unset."""

    authorities: str = ""
    cert_file: str = ""
    key_file: str = ""
    server_name: str = ""
    verifies: bool = True

    def check_files(self) -> None:
        """Raise OSError if a file is missing. Otherwise the error would look like one of the network."""
        files = {
            "CA certificate": self.authorities if self.verifies else "",
            "client certificate": self.cert_file,
            "client key": self.key_file,
        }
        for kind, path in files.items():
            if path and not Path(path).exists():
                raise OSError(f"the {kind} {path} does not exist")


class _Target(NamedTuple):
    pool: HTTPConnectionPool
    path_prefix: str
    headers: dict[str, str]


class Endpoint:
    """An http or https *address*, which may have a path and a login. Several threads may send at once."""

    def __init__(self, address: str, headers: Mapping[str, str], tls: ClientTls) -> None:
        self._address = address
        self._headers = {**_HEADERS, **headers}
        self._tls = tls
        self._target: _Target | None = None

    def close(self) -> None:
        """Close the idle connections. A later request opens a new one."""
        target = self._target
        self._target = None
        if target is not None:
            target.pool.close()

    @contextmanager
    def request(
        self, method: str, path: str, body: bytes | BinaryIO | None, timeout: Any
    ) -> Iterator[urllib3.BaseHTTPResponse]:
        """Yield the response with its body unread. *path* includes the query. Raises OSError and urllib3's HTTPError."""
        target = self._target
        if target is None:
            target = self._target = self._new_target()
        if target.pool.scheme == "https":
            self._tls.check_files()
        response = target.pool.urlopen(
            method,
            target.path_prefix + path,
            body=body,
            headers=target.headers | _length_of(body),
            retries=_NO_RETRY,
            redirect=False,
            assert_same_host=False,
            timeout=timeout,
            preload_content=False,
            decode_content=False,
        )
        try:
            yield response
        finally:
            # A connection whose response was read to its end is back in the pool already.
            response.close()
            response.release_conn()

    def _new_target(self) -> _Target:
        url = parse_url(self._address)
        headers = self._headers
        if url.auth:
            headers = headers | {"Authorization": urllib3.make_headers(basic_auth=unquote(url.auth))["authorization"]}
        return _Target(self._new_pool(url), (url.path or "").rstrip("/"), headers)

    def _new_pool(self, url: Url) -> HTTPConnectionPool:
        tls = self._tls
        if url.scheme != "https":
            return TimelyPool(url.host or "", url.port, maxsize=_IDLE_CONNECTIONS_MAX)
        return TimelySecuredPool(
            url.host or "",
            url.port,
            maxsize=_IDLE_CONNECTIONS_MAX,
            cert_reqs="CERT_REQUIRED" if tls.verifies else "CERT_NONE",
            ca_certs=tls.authorities,
            cert_file=tls.cert_file,
            key_file=tls.key_file,
            server_hostname=tls.server_name or None,
        )


def _length_of(body: bytes | BinaryIO | None) -> dict[str, str]:
    """Return the header with the length of a file. Without it, urllib3 sends the file in chunks."""
    if body is None or isinstance(body, bytes) or not body.seekable():
        return {}
    start = body.tell()
    end = body.seek(0, os.SEEK_END)
    body.seek(start)
    return {"Content-Length": str(end - start)}
