"""The receivers of `serve --notify`: a mock of ntfy that can refuse, a webhook that never does, and a dead man's switch."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http import HTTPStatus
from itertools import cycle
from typing import Any

from msgspec.structs import replace

from compose.lab.local.settings import LOOPBACK
from telemetry.shared.http_server import HttpServer, Request, Response
from tests.drill.randomized.pager import notice_of
from tests.drill.randomized.record import OPERATORS, Message, Notice

_REFUSALS = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.BAD_GATEWAY, HTTPStatus.FORBIDDEN)


def serve_options(port: int) -> tuple[str, ...]:
    """Return the options with which `serve` notifies a `Phone` on *port*."""
    address = f"{LOOPBACK}:{port}"
    return (
        f"--notify=ntfy://{address}/drill",
        f"--notify=json://{address}/webhook",
        f"--dead-mans-switch=http://{address}/heartbeat",
    )


class Phone(HttpServer):
    """Records what it accepts. Raises OSError if *port* is taken."""

    methods = ("GET", "POST")
    body_bytes_max = 1_000_000

    def __init__(self, port: int, now: Callable[[], float]) -> None:
        self.messages: list[Message] = []
        self.copies: list[Message] = []
        """The messages to the webhook."""
        self.notices: list[Notice] = []
        self.heartbeats: list[float] = []
        self._now = now
        self._refusals: Iterator[HTTPStatus] = iter(())
        super().__init__((LOOPBACK, port))

    @contextmanager
    def running(self) -> Iterator[None]:
        """Answer requests in this context."""
        threading.Thread(target=self.serve_forever, name="phone", daemon=True).start()
        try:
            yield
        finally:
            self.shutdown()
            self.server_close()

    @contextmanager
    def refusing(self) -> Iterator[None]:
        """Let ntfy refuse every message in this context."""
        self._refusals = cycle(_REFUSALS)
        yield
        self._refusals = iter(())

    def respond(self, request: Request) -> Response:
        """Record a request."""
        now = self._now()
        if request.path == "/heartbeat":
            self.heartbeats.append(now)
            return Response(HTTPStatus.OK)
        body = json.loads(request.body)
        is_loud = request.headers.get("X-Priority") == "max"
        message = Message(now, OPERATORS, body["title"], body["message"], is_loud=is_loud)
        if request.path == "/webhook":
            self.copies.append(message)
            self.notices += [_notice(alert, body["key"], message) for alert in body["alerts"]]
        elif refusal := next(self._refusals, None):
            return Response(refusal)
        else:
            self.messages.append(message)
        return Response(HTTPStatus.OK)


def _notice(alert: dict[str, Any], key: str, message: Message) -> Notice:
    labels = alert["labels"]
    if "together" in labels:
        key = f'{{}}:{{about="{labels["about"]}", key="{key}"}}'  # The judge knows Alertmanager's form.
    notice = notice_of(labels, {"description": alert["cause"]}, message.at)
    return replace(notice, key=key, is_firing=alert["status"] == "firing")
