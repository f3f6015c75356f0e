"""Sends a GET on a connection that `requests` has left open, which takes a fraction of the CPU.

This module opens no connection, and accepts only a complete, ordinary response. In every other case the caller sends
the request with `requests`, which therefore decides about TLS and words the errors.
"""

import re
import socket
import zlib
from collections.abc import Mapping
from typing import Any

import httptools
import requests
from requests.structures import CaseInsensitiveDict

from telemetry.shared.clock import Clock
from telemetry.shared.timed_reader import TimedReader

BYTES_MAX = 32 * 1024 * 1024
_READ_BYTES = 16 * 1024
_ADDRESS = re.compile(r"https?://([\w.:\[\]-]+)((?:/[\w-]+)*)/*", re.ASCII)
_PATH = re.compile(r"(?:/(?!\.\.?(?:/|$))(?:[\w.~-]|%[0-9A-F]{2})+)+", re.ASCII)
"""Addresses and paths that need no login, quoting or normalisation."""

Reply = tuple[int, Mapping[str, str], bytes]
"""Status, headers and decompressed body."""


class QuickReads:
    """The reads of one session with *address*. *credentials* are headers."""

    def __init__(self, address: str, credentials: Mapping[str, str], clock: Clock) -> None:
        found = _ADDRESS.fullmatch(address)
        host, self._prefix = found.groups() if found else ("", "")
        host = host.lower().removesuffix(":443" if address.startswith("https") else ":80")
        headers = {"Host": host, "User-Agent": "outrider", "Accept-Encoding": "gzip", "Accept": "*/*", **credentials}
        self._headers = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        self._is_usable = found is not None
        self._clock = clock
        self._pool: Any = None

    def share(self, response: requests.Response) -> None:
        """Use the connection pool that *response* came from."""
        self._pool = response.raw._pool  # noqa: SLF001 - no public accessor

    def close(self) -> None:
        """Release the pool, which closes its connections when nothing refers to it."""
        self._pool = None

    def get(self, path: str, query: str, seconds: float) -> Reply | None:
        """Return the response, or None if the caller must send the request. Raises TimeoutError after *seconds*."""
        if (pool := self._pool) is None or not self._is_usable or not _PATH.fullmatch(path):
            return None
        request = f"GET {self._prefix}{path}{'?' if query else ''}{query} HTTP/1.1\r\n{self._headers}\r\n"
        connection, reply = pool._get_conn(), None  # noqa: SLF001
        try:
            if connection.sock is not None:
                reply = self._exchange(connection.sock, request.encode(), seconds)
        except TimeoutError:
            raise
        except (OSError, EOFError):
            pass
        except (ValueError, zlib.error, httptools.HttpParserError, httptools.HttpParserUpgrade):
            self._is_usable = False  # Otherwise an unusual proxy would get every request twice.
        finally:
            if reply is None or "close" in reply[1].get("Connection", "").lower():
                connection.close()
            pool._put_conn(connection)  # noqa: SLF001
        return reply

    def _exchange(self, sock: socket.socket, request: bytes, seconds: float) -> Reply:
        if sock.gettimeout() != seconds:
            sock.settimeout(seconds)
        response, size = _Response(), 0
        parser = httptools.HttpResponseParser(response)
        with TimedReader(sock, seconds, self._clock, "the answer did not come in time") as reader:
            sock.sendall(request)
            while not response.is_complete:
                if not (data := reader.read(_READ_BYTES)):
                    is_cut = not size or response.fields.keys() & {"content-length", "transfer-encoding"}
                    raise EOFError if is_cut else ValueError("unusual framing")
                parser.feed_data(data)
                size += len(data)
                if size > (BYTES_MAX if response.has_head else _READ_BYTES):
                    raise ValueError("unusual size")
        status = parser.get_status_code()
        if parser.get_http_version() != "1.1" or not (status == 200 or status >= 400):
            raise ValueError("unusual status")
        return status, CaseInsensitiveDict(response.fields), response.unpacked()


class _Response:
    """Collects what the parser finds."""

    def __init__(self) -> None:
        self.fields: dict[str, str] = {}
        self.has_head = self.is_complete = False
        self._body = bytearray()
        self.on_body = self._body.extend

    def on_header(self, raw_name: bytes, raw_value: bytes) -> None:
        if self.has_head:
            raise ValueError("a trailer, or a second response")
        name, value = raw_name.decode("latin-1").lower(), raw_value.decode("latin-1")
        self.fields[name] = f"{self.fields[name]}, {value}" if name in self.fields else value

    def on_headers_complete(self) -> None:
        self.has_head = True

    def on_message_complete(self) -> None:
        self.is_complete = True

    def unpacked(self) -> bytes:
        """Return the body. Raises ValueError or zlib.error unless it is plain, or one whole gzip stream."""
        if "content-encoding" not in self.fields:
            return bytes(self._body)
        unpacker = zlib.decompressobj(16 + zlib.MAX_WBITS)
        body = unpacker.decompress(self._body, BYTES_MAX)
        if self.fields["content-encoding"] != "gzip" or not unpacker.eof or unpacker.unused_data:
            raise ValueError("unusual compression")
        return body
