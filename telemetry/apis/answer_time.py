"""Limits the time and the size of a whole answer: status line, header and body together.

The time limit that requests hands to a socket starts again with every byte, so a server
that sends a byte every few seconds could hold its caller for ever.
"""

import http.client
import io
import socket
from typing import Any, cast

import requests
import urllib3
from requests.adapters import HTTPAdapter
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.connectionpool import HTTPConnectionPool, HTTPSConnectionPool

from telemetry.apis.tls import PUBLIC_AUTHORITIES, client_context
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.timed_reader import TimedReader

PART_BYTES = 64 * 1024
"""How much of a body is read at once."""

_CLOCK: Clock = SystemClock()


class AnswerTooLarge(Exception):
    """A body is too large; the message has the limit."""


class TimedAnswer(http.client.HTTPResponse):
    """An answer that comes within the time limit of its socket, whole."""

    def __init__(self, sock: socket.socket, *args: Any, **options: Any) -> None:
        super().__init__(sock, *args, **options)
        self.fp.close()
        self.reader = TimedReader(sock, sock.gettimeout(), _CLOCK, "the answer did not come in time")
        self.fp = io.BufferedReader(self.reader)

    def _read_status(self) -> tuple[str, int, str]:
        """Take "HTTP/0.0", with which some builds of Nomad 1.11.2 begin their event stream, for HTTP/1.1."""
        version, status, reason = super()._read_status()  # type: ignore[misc]
        return "HTTP/1.1" if version == "HTTP/0.0" else version, status, reason


class _Connection(HTTPConnection):
    response_class = TimedAnswer


class _SecuredConnection(HTTPSConnection):
    """Reads the TLS files each time that it connects, so that renewed certificates need no restart."""

    response_class = TimedAnswer

    def __init__(self, *args: Any, **options: Any) -> None:
        file, folder, *pair = (
            str(options.pop(name, None) or "") for name in ("ca_certs", "ca_cert_dir", "cert_file", "key_file")
        )
        self._files = ("" if file == PUBLIC_AUTHORITIES else file or folder, *pair)
        super().__init__(*args, **options)

    def connect(self) -> None:
        self.ssl_context = client_context(*self._files, verifies=self.cert_reqs != "CERT_NONE")
        super().connect()


class _Pool(HTTPConnectionPool):
    ConnectionCls = _Connection


class _SecuredPool(HTTPSConnectionPool):
    ConnectionCls = _SecuredConnection


class TimelyAdapter(HTTPAdapter):
    """Requests' adapter over such connections; with *server_name* certificates are checked against that name."""

    def __init__(self, server_name: str = "") -> None:
        self._server_name = server_name
        super().__init__()

    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        """Make the pools, with the name for SNI and for the check, which stays OpenSSL's."""
        if self._server_name:
            kwargs["server_hostname"] = self._server_name
        super().init_poolmanager(*args, **kwargs)
        self.poolmanager.pool_classes_by_scheme = {"http": _Pool, "https": _SecuredPool}


def use_in(session: requests.Session, server_name: str = "") -> None:
    """Have *session* make its requests over such connections."""
    session.mount("http://", TimelyAdapter())
    session.mount("https://", TimelyAdapter(server_name))


def new_session(
    authorities: str = "", cert_file: str = "", key_file: str = "", server_name: str = ""
) -> requests.Session:
    """Return a session with such connections. It ignores proxies and .netrc, whose password would replace a token."""
    session = requests.Session()
    session.trust_env = False
    session.verify = authorities or True
    session.cert = (cert_file, key_file) if cert_file else None
    session.headers["User-Agent"] = "outrider"
    use_in(session, server_name)
    return session


def within(seconds: float) -> Any:
    """Return what requests takes as `timeout` for all of a request in *seconds*: connection, request and answer."""
    return urllib3.Timeout(total=seconds)


def cause_of(error: BaseException) -> str:
    """Return the innermost reason for *error*. Its own text is full of object names."""
    while error.__context__ is not None:
        error = error.__context__
    return str(getattr(error, "strerror", None) or type(error).__name__)


def take_slowly(answer: requests.Response) -> None:
    """Remove the limit for the whole body of *answer*: from now on, the time limit starts again with every byte."""
    cast("TimedAnswer", answer.raw._original_response).reader.wait_as_usual()  # noqa: SLF001 - the only way there


def body_of(answer: requests.Response, bytes_max: int) -> bytes:
    """Return the body of a streamed *answer*, unpacked.

    Raises AnswerTooLarge for more than *bytes_max*, and what requests and urllib3 raise where it does not come.
    """
    parts: list[bytes] = []
    size = 0
    while part := answer.raw.read1(PART_BYTES, decode_content=True):
        parts.append(part)
        size += len(part)
        if size > bytes_max:
            raise AnswerTooLarge(f"the answer is larger than {bytes_max} bytes")
    return b"".join(parts)
