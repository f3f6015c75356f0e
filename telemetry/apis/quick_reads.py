"""Sends a GET on a connection that `requests` has left open, which takes a fraction of the CPU.

This module opens no connection, and accepts only a complete, ordinary response. In every other case the caller sends
the request with `requests`, which therefore decides about TLS and words the errors.
"""

import io
import re
import socket
import zlib
from collections.abc import Mapping
from typing import Any, BinaryIO

import requests
from requests.structures import CaseInsensitiveDict

from telemetry.shared.clock import Clock
from telemetry.shared.timed_reader import TimedReader

BYTES_MAX = 32 * 1024 * 1024
_LINE_BYTES_MAX = 8 * 1024
_HEADERS_MAX = 64
_ADDRESS = re.compile(r"https?://([\w.:\[\]-]+)((?:/[\w-]+)*)/*", re.ASCII)
_PATH = re.compile(r"(?:/(?!\.\.?(?:/|$))(?:[\w.~-]|%[0-9A-F]{2})+)+", re.ASCII)
"""Addresses and paths that need no login, quoting or normalisation."""
_STATUS = re.compile(rb"HTTP/1\.1 (200|[45]\d\d) .*\r\n")
_CHUNK = re.compile(rb"[0-9a-fA-F]+\r\n")
_END = b"\r\n"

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
        except (ValueError, zlib.error):
            self._is_usable = False  # Otherwise an unusual proxy would get every request twice.
        finally:
            if reply is None or "close" in reply[1].get("Connection", "").lower():
                connection.close()
            pool._put_conn(connection)  # noqa: SLF001
        return reply

    def _exchange(self, sock: socket.socket, request: bytes, seconds: float) -> Reply:
        if sock.gettimeout() != seconds:
            sock.settimeout(seconds)
        with io.BufferedReader(TimedReader(sock, seconds, self._clock, "the answer did not come in time")) as file:
            sock.sendall(request)
            return _reply(file)


def _reply(file: BinaryIO) -> Reply:
    """Read a response. Raises EOFError if it is cut off, and ValueError or zlib.error if it is unusual."""
    if not (status := _STATUS.fullmatch(_line(file))):
        raise ValueError("unusual status")
    fields: dict[str, str] = {}
    for _ in range(_HEADERS_MAX):
        if (line := _line(file)) == _END:
            return int(status[1]), CaseInsensitiveDict(fields), _body(file, fields)
        name, value = line.decode("latin-1").split(":", 1)
        name, value = name.lower(), value.lstrip(" \t").rstrip("\r\n")
        fields[name] = f"{fields[name]}, {value}" if name in fields else value
    raise ValueError("too many headers")


def _body(file: BinaryIO, fields: Mapping[str, str]) -> bytes:
    match fields.get("transfer-encoding"), fields.get("content-length"):
        case None, str(length):
            body = _exactly(file, int(length), BYTES_MAX)
        case "chunked", None:
            body = _chunks(file)
        case _:
            raise ValueError("unusual framing")
    if "content-encoding" not in fields:
        return body
    unpacker = zlib.decompressobj(16 + zlib.MAX_WBITS)
    body = unpacker.decompress(body, BYTES_MAX)
    if fields["content-encoding"] != "gzip" or not unpacker.eof or unpacker.unused_data:
        raise ValueError("unusual compression")
    return body


def _chunks(file: BinaryIO) -> bytes:
    body = bytearray()
    while _CHUNK.fullmatch(line := _line(file)):
        body += (chunk := _exactly(file, int(line, 16), BYTES_MAX - len(body)))
        if _line(file) != _END:
            break
        if not chunk:
            return bytes(body)
    raise ValueError("unusual chunk")


def _line(file: BinaryIO) -> bytes:
    line = file.readline(_LINE_BYTES_MAX)
    if not line.endswith(_END):
        raise ValueError("unusual line") if line else EOFError
    return line


def _exactly(file: BinaryIO, size: int, size_max: int) -> bytes:
    if not 0 <= size <= size_max:
        raise ValueError("unusual size")
    if len(data := file.read(size)) < size:
        raise EOFError
    return data
