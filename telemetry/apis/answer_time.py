"""Limits the total time and size of an HTTP response: status line, headers and body.

The timeouts of `requests` and urllib3 restart with every byte, and neither has one for a whole response. Without that,
pages would be lost: a round of probes waits for every agent, and a region's alerts go to its Alertmanagers in turn, so one
peer that sends a byte every few seconds would stop them all.
"""

import http.client
import io
import socket
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any, cast

import requests
import urllib3
from requests.utils import DEFAULT_CA_BUNDLE_PATH
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.connectionpool import HTTPConnectionPool, HTTPSConnectionPool

from telemetry.apis.tls import client_context
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.timed_reader import TimedReader

PART_BYTES = 64 * 1024
"""How much of a body is read at once."""

_CLOCK: Clock = SystemClock()


class AnswerTooLarge(Exception):
    """A body is too large; the message has the limit."""


class _Lines(io.BufferedReader):
    """Reads "HTTP/0.0" as HTTP/1.1. Some builds of Nomad 1.11.2 start their event stream with it.

    `http.client` refuses that version, and no job of such a region could page.
    """

    _is_first = True

    def readline(self, size: int | None = -1, /) -> bytes:
        line = super().readline(size)
        if self._is_first and line.startswith(b"HTTP/0.0 "):
            line = line.replace(b"0.0", b"1.1", 1)
        self._is_first = False
        return line


class _Connection(HTTPConnection):
    reader: TimedReader
    """Reads the present response."""

    def response_class(self, sock: socket.socket, *args: Any, **options: Any) -> http.client.HTTPResponse:  # type: ignore[override]
        """Return a response that must arrive completely within the timeout of *sock*."""
        reader = self.reader = TimedReader(sock, sock.gettimeout(), _CLOCK, "the answer did not come in time")
        source: Any = SimpleNamespace(makefile=lambda _mode: _Lines(reader))
        return http.client.HTTPResponse(source, *args, **options)


class _SecuredConnection(_Connection, HTTPSConnection):
    """Reads the TLS files each time that it connects, so that renewed certificates need no restart."""

    def __init__(self, *args: Any, **options: Any) -> None:
        file, folder, *pair = (
            str(options.pop(name, None) or "") for name in ("ca_certs", "ca_cert_dir", "cert_file", "key_file")
        )
        self._files = ("" if file == DEFAULT_CA_BUNDLE_PATH else file or folder, *pair)
        super().__init__(*args, **options)

    def connect(self) -> None:
        self.ssl_context = client_context(*self._files, verifies=self.cert_reqs != "CERT_NONE")
        super().connect()


class TimelyPool(HTTPConnectionPool):
    """A pool whose timeout covers the whole response."""

    ConnectionCls = _Connection


class TimelySecuredPool(HTTPSConnectionPool):
    """The same with TLS."""

    ConnectionCls = _SecuredConnection


def within(seconds: float) -> Any:
    """Return a `timeout` for `requests` that limits connecting, sending and receiving to *seconds* in total."""
    return urllib3.Timeout(total=seconds)


def cause_of(error: BaseException) -> str:
    """Return the root cause of *error*. The outer message is cluttered with object names."""
    while error.__context__ is not None:
        error = error.__context__
    return str(getattr(error, "strerror", None) or type(error).__name__)


def causes_of(error: BaseException) -> Iterator[BaseException]:
    """Yield the exceptions in the chain of *error*, outermost first, except those from `requests`."""
    seen: set[int] = set()
    pending: list[object] = [error]
    while pending:
        found = pending.pop(0)
        if not isinstance(found, BaseException) or id(found) in seen:
            continue
        seen.add(id(found))
        if not isinstance(found, requests.RequestException):
            yield found
        pending += [getattr(found, "reason", None), found.__cause__, found.__context__, *found.args]


def read_slowly(answer: urllib3.BaseHTTPResponse) -> None:
    """Remove the limit for the whole body of *answer*: from now on, the time limit starts again with every byte."""
    cast("_Connection", answer.connection).reader.wait_as_usual()


def body_of(answer: requests.Response, bytes_max: int) -> bytes:
    """Return `read_body` for a streamed response of `requests`."""
    return read_body(answer.raw, bytes_max)


def read_body(answer: urllib3.BaseHTTPResponse, bytes_max: int) -> bytes:
    """Return the decompressed body of *answer*.

    Raises AnswerTooLarge above *bytes_max*. Read errors from urllib3 propagate.
    """
    parts: list[bytes] = []
    size = 0
    while part := answer.read1(PART_BYTES, decode_content=True):
        parts.append(part)
        size += len(part)
        if size > bytes_max:
            raise AnswerTooLarge(f"the answer is larger than {bytes_max} bytes")
    return b"".join(parts)
