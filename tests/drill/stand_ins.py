"""Fake Docker and Vault servers, with just enough of their APIs for Nomad to consider them healthy."""

import json
import socketserver
import tempfile
import threading
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from compose.lab.local.settings import LOOPBACK

_Answer = Callable[[str, bytes], tuple[HTTPStatus, Any]]
"""Maps a request's path and body to a status and a JSON value."""


class _Handler(BaseHTTPRequestHandler):
    """Speaks HTTP/1.0, so that no connection outlives its server."""

    answer: _Answer

    def do_GET(self) -> None:
        request = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        status, value = type(self).answer(self.path.partition("?")[0], request)
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Api-Version", "1.44")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        with suppress(ConnectionError):  # An agent may end at any time.
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

    do_HEAD = do_POST = do_PUT = do_GET  # noqa: N815, the names that http.server looks for

    def log_message(self, *_: Any) -> None:
        """Log nothing."""


def _handler(answer: _Answer) -> type[_Handler]:
    return type("Handler", (_Handler,), {"answer": staticmethod(answer)})


def _serve(server: socketserver.BaseServer) -> None:
    threading.Thread(target=server.serve_forever, name="stand-in", daemon=True).start()


class Docker:
    """A Docker daemon without containers or a registry, on the Unix socket *path*."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._server: socketserver.BaseServer | None = None

    def start(self) -> None:
        """Listen."""
        self._server = socketserver.ThreadingUnixStreamServer(str(self.path), _handler(self._answer))
        _serve(self._server)

    def stop(self) -> None:
        """Stop the server if it is running."""
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
            self.path.unlink()
            self._server = None

    @staticmethod
    def _answer(path: str, _: bytes) -> tuple[HTTPStatus, Any]:
        if "/images/" in path:
            return HTTPStatus.INTERNAL_SERVER_ERROR, {
                "message": "received unexpected HTTP status: 503 Service Unavailable"
            }
        answers = {"version": {"Version": "25.0.0", "ApiVersion": "1.44"}, "info": {"OSType": "linux"}}
        return HTTPStatus.OK, answers.get(path.rpartition("/")[2], [])


class Vault:
    """A Vault that lets everybody log in, and whose transit engine returns what it gets. Set *is_sealed* at any time."""

    def __init__(self) -> None:
        self.is_sealed = False
        self._server = ThreadingHTTPServer((LOOPBACK, 0), _handler(self._answer))
        self.url = f"http://{LOOPBACK}:{self._server.server_address[1]}"
        _serve(self._server)

    def stop(self) -> None:
        """Stop the server."""
        self._server.shutdown()
        self._server.server_close()

    def _answer(self, path: str, body: bytes) -> tuple[HTTPStatus, Any]:
        if path.endswith(("/sys/health", "/sys/seal-status")):
            return HTTPStatus.OK, {"initialized": True, "sealed": self.is_sealed, "version": "2.0.1"}
        if self.is_sealed:
            return HTTPStatus.SERVICE_UNAVAILABLE, {"errors": ["Vault is sealed"]}
        if "/encrypt/" in path:
            return HTTPStatus.OK, {"data": {"ciphertext": f"vault:v1:{json.loads(body)['plaintext']}"}}
        if "/decrypt/" in path:
            return HTTPStatus.OK, {"data": {"plaintext": json.loads(body)["ciphertext"].removeprefix("vault:v1:")}}
        return HTTPStatus.OK, {"auth": {"client_token": "drill", "renewable": False, "lease_duration": 3_600}}


class StandIns:
    """A running Docker daemon and Vault. The socket has its own folder, because its path may have only 107 bytes."""

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="outrider-drill-")
        self.docker = Docker(Path(self._folder.name, "docker.sock"))
        self.docker.start()
        self.vault = Vault()

    def close(self) -> None:
        """Stop both servers."""
        self.docker.stop()
        self.vault.stop()
        self._folder.cleanup()
