"""Serves the dashboards on loopback, at the same URL paths as Grafana.

It is read-only. It rejects requests for other host names, because another site could otherwise read the responses
through DNS rebinding.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from importlib.resources import files
from urllib.parse import parse_qs, urlsplit

from plotly.offline import get_plotlyjs

from dashboards.preview import page
from dashboards.preview.asking import ask
from dashboards.preview.model import Board
from dashboards.preview.times import read_range
from telemetry.apis.prometheus_api import Prometheus
from telemetry.shared.clock import Clock
from telemetry.shared.http_server import HttpServer, Request, Response

CONNECTIONS_MAX = 50
_HOSTS = frozenset({"127.0.0.1", "localhost", "::1"})
_STATIC = {"page.css": "text/css", "page.js": "text/javascript", "theme.js": "text/javascript"}
_CONTENT_SECURITY = (
    "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)
"""Forbids external resources. Inline styles are allowed, because plotly uses them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """The dashboards to serve, their Prometheus, and the time range for URLs that give none."""

    boards: Sequence[Board]
    prometheus: Prometheus
    clock: Clock
    start: str = ""
    """The start time in the format of `read_range`; "" for the dashboard's default."""
    end: str = ""
    scrape_seconds: float = 15.0


@dataclass(frozen=True, slots=True)
class Answer:
    """A status, a type and a body."""

    status: HTTPStatus
    kind: str
    body: bytes


class PreviewServer(HttpServer):
    """Serves *preview* on a port of 127.0.0.1. Raises OSError where the port is taken."""

    connections_max = CONNECTIONS_MAX
    client_seconds = 30.0

    def __init__(self, port: int, preview: Preview) -> None:
        # Read once: it is 5 MB.
        self.plotly = get_plotlyjs().encode()
        self.preview = preview
        super().__init__(("127.0.0.1", port), threads=CONNECTIONS_MAX)
        self.server_port: int = self.server_address[1]

    def respond(self, request: Request) -> Response:
        """Return a page or a static asset."""
        host = request.headers.get("Host", "")
        if urlsplit(f"//{host}").hostname not in _HOSTS:
            return _response(Answer(HTTPStatus.MISDIRECTED_REQUEST, "text/plain", b"ask for 127.0.0.1\n"))
        name = request.path.removeprefix("/static/")
        if name == "plotly.min.js":
            return _response(Answer(HTTPStatus.OK, "text/javascript", self.plotly), cache_control="max-age=86400")
        if name in _STATIC:
            content = (files("dashboards.preview") / "static" / name).read_bytes()
            return _response(Answer(HTTPStatus.OK, _STATIC[name], content))
        query = parse_qs(request.query_text, keep_blank_values=True)
        return _response(answered(self.preview, request.path, query))


def answered(preview: Preview, path: str, query: Mapping[str, Sequence[str]]) -> Answer:
    """Return the answer to a request for *path* with the parameters *query*."""
    if path == "/" and len(preview.boards) > 1:
        return _html(HTTPStatus.OK, page.index(preview.boards))
    # Grafana's URLs may have the title after the uid.
    uid = preview.boards[0].uid if path == "/" else path.removeprefix("/d/").partition("/")[0]
    board = next((each for each in preview.boards if each.uid == uid), None)
    if board is None or not (path == "/" or path.startswith("/d/")):
        known = ", ".join(each.uid for each in preview.boards)
        return _html(
            HTTPStatus.NOT_FOUND, page.failure("Not found", f"There is no dashboard at {path}; there are: {known}")
        )
    start = _first_value(query, "from") or preview.start or board.time_from
    end = _first_value(query, "to") or preview.end or board.time_to
    try:
        shown = read_range(start, end, preview.clock.wall())
    except (ValueError, OverflowError) as error:
        return _html(HTTPStatus.BAD_REQUEST, page.failure("No such time", str(error)))
    wanted = {name.removeprefix("var-"): values for name, values in query.items() if name.startswith("var-")}
    asked = ask(preview.prometheus, board, shown, wanted, preview.scrape_seconds)
    text = page.page(asked, preview.boards, _first_value(query, "refresh"), preview.prometheus.shown)
    return _html(HTTPStatus.OK, text)


def _first_value(query: Mapping[str, Sequence[str]], name: str) -> str:
    return next(iter(query.get(name, ())), "")


def _html(status: HTTPStatus, text: str) -> Answer:
    return Answer(status, "text/html; charset=utf-8", text.encode())


def _response(answer: Answer, cache_control: str = "no-store") -> Response:
    headers = {"Cache-Control": cache_control, "Content-Security-Policy": _CONTENT_SECURITY}
    return Response(answer.status, answer.body, answer.kind, headers)
