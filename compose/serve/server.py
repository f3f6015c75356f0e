"""The HTTP server of `outrider serve`. docs/operate/serve.md lists its paths."""

import ssl
import threading
from collections.abc import Mapping
from http import HTTPStatus
from typing import cast
from urllib.parse import urlencode

from compose.serve import runbooks
from compose.serve.history import HistoryEndpoint
from compose.serve.plan import chosen_by
from compose.serve.report import ReportEndpoint
from compose.serve.service import Service
from compose.serve.web.site import HTML, POLICY, STYLE, Request, Site
from compose.settings.serve import RUNBOOKS_PATH
from telemetry.apis.job_login import admits
from telemetry.scrape.endpoint import query_of, targets_answer
from telemetry.shared.bounded_http import BoundedHandler, BoundedServer

CONNECTIONS_MAX = 64
"""Each Prometheus has up to three requests for each region at a time."""
VISITORS_MAX = 16
"""The limit on concurrent page requests. More are rejected at once, so that Prometheus always gets a connection."""
FORM_BYTES_MAX = 8_192

_PAGES = ("/", "/incident", "/jobs", "/job")
_PRIVATE = {"Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
_PATHS = f"Outrider: see /, /jobs, /metrics, /targets, /history, /report, {RUNBOOKS_PATH}, /healthz and /livez.\n"


class Server(BoundedServer):
    """Binds immediately, so that startup fails if the port is in use. Set `service` before serving."""

    service: Service
    request_queue_size = CONNECTIONS_MAX

    def __init__(self, address: tuple[str, int]) -> None:
        self.history = HistoryEndpoint()
        self.report = ReportEndpoint()
        self.site = Site()
        self.visitors = threading.BoundedSemaphore(VISITORS_MAX)
        super().__init__(address, _Handler, connections_max=CONNECTIONS_MAX)


class _Handler(BoundedHandler):
    @property
    def _service(self) -> Service:
        return cast("Server", self.server).service

    def do_GET(self) -> None:
        path, _, text = self.path.partition("?")
        query = query_of(text)
        if self._turns_away(path, query):
            return
        match path:
            case "/metrics" | "/state":
                self._of_region(path, query)
            case "/targets":
                self._targets(query)
            case "/history":
                token = self.headers.get("X-Nomad-Token", "")
                self.answer(*cast("Server", self.server).history.answer(self._service, query, token))
            case "/report":
                self._report(query)
            case "/healthz" | "/livez":
                self._health(is_about_sight=path == "/healthz")
            case "/style.css":
                self.answer(HTTPStatus.OK, STYLE, "text/css")
            case _ if path == RUNBOOKS_PATH:
                self.send_response(HTTPStatus.FOUND)
                self.send_header("Location", f".{RUNBOOKS_PATH}/")
                self.end_headers()
            case _ if path in _PAGES or path.startswith(f"{RUNBOOKS_PATH}/"):
                self._visit(path, query)
            case _:
                self.answer(HTTPStatus.NOT_FOUND, _PATHS.encode())

    def do_POST(self) -> None:
        path, _, text = self.path.partition("?")
        length = self.headers.get("Content-Length", "")
        if path not in _PAGES or not length.isdecimal() or float(length) > FORM_BYTES_MAX:
            self.answer(HTTPStatus.BAD_REQUEST, b"only the sign-in form can be posted\n")
        elif self.headers.get("Sec-Fetch-Site", "same-origin") != "same-origin":
            self.answer(HTTPStatus.FORBIDDEN, b"sign in on Outrider's own page\n")
        elif not self._turns_away(path, query_of(text)):
            self._visit(path, query_of(text), int(length))

    @property
    def _is_secure(self) -> bool:
        return isinstance(self.connection, ssl.SSLSocket) or self.headers.get("X-Forwarded-Proto") == "https"

    def _turns_away(self, path: str, query: Mapping[str, str]) -> bool:
        """Turn away a request without the required TLS or login. Check TLS first, so that passwords stay encrypted."""
        serve = self._service.plan.settings.serve
        if path in _PAGES and serve and serve.tls and not self._is_secure:
            self.answer(HTTPStatus.SEE_OTHER, b"", headers={"Location": f"{serve.home}{path}?{urlencode(query)}"})
        elif not admits(path, self.headers.get("Authorization", "")):
            asks = {"WWW-Authenticate": 'Basic realm="Outrider"'}
            self.answer(HTTPStatus.UNAUTHORIZED, b"send the login that `outrider deploy` printed\n", headers=asks)
        else:
            return False
        return True

    def tls_context(self) -> ssl.SSLContext | None:
        return self._service.certificate.context

    def _visit(self, path: str, query: Mapping[str, str], form_bytes: int | None = None) -> None:
        visitors = cast("Server", self.server).visitors
        if not visitors.acquire(blocking=False):
            self.answer(HTTPStatus.SERVICE_UNAVAILABLE, b"too many visitors; try again\n", headers={"Retry-After": "2"})
            return
        try:
            if path in _PAGES:
                form = None if form_bytes is None else query_of(self.rfile.read(form_bytes).decode(errors="replace"))
                self._page(path, query, form)
            else:
                self._runbook(path.removeprefix(f"{RUNBOOKS_PATH}/").removesuffix(".md"), query)
        finally:
            visitors.release()

    def _page(self, path: str, query: Mapping[str, str], form: Mapping[str, str] | None) -> None:
        request = Request(path, query, self.headers.get("Cookie", ""), self.clock.wall(), self._is_secure, form)
        page = cast("Server", self.server).site.answer(self._service, request)
        self.answer(
            page.status, page.body.encode(errors="replace"), HTML, policy=POLICY, headers={**_PRIVATE, **page.headers}
        )

    def _of_region(self, path: str, query: Mapping[str, str]) -> None:
        regions = self._service.regions
        found = [regions[key] for key in chosen_by(query, regions)]
        if len(found) != 1:
            paths = "".join(f"  {path}?{urlencode({'cluster': each[0], 'region': each[1]})}\n" for each in regions)
            status = HTTPStatus.BAD_REQUEST if found else HTTPStatus.NOT_FOUND
            self.answer(status, f"choose a region by requesting one of these paths:\n{paths}".encode())
            return
        if path == "/state":
            self.answer(HTTPStatus.OK, *found[0].exporter.state(query))
            return
        discovery = found[0].discovery
        more = found[0].history.metrics() + (discovery.metrics() if discovery else b"")
        # Always Prometheus' text format: the discovery writes no OpenMetrics.
        self.answer(HTTPStatus.OK, *found[0].exporter.metrics("", more))

    def _report(self, query: Mapping[str, str]) -> None:
        # The report lists every job, so it needs the login of `/` or an ACL token.
        token, is_admitted = self.headers.get("X-Nomad-Token", ""), admits("/", self.headers.get("Authorization", ""))
        report = cast("Server", self.server).report
        self.answer(*report.answer(self._service, query, token, needs_token=not is_admitted), headers=_PRIVATE)

    def _targets(self, query: Mapping[str, str]) -> None:
        discoveries = [found for watched in self._service.regions.values() if (found := watched.discovery)]
        if discoveries:
            self.answer(*targets_answer(discoveries, query))
        else:
            self.answer(HTTPStatus.NOT_FOUND, b"no agents are listed; write `discovery: http` in outrider.yaml\n")

    def _health(self, *, is_about_sight: bool) -> None:
        problems = [
            f"{cluster}/{region}: {problem}\n"
            for (cluster, region), watched in self._service.regions.items()
            for problem in (
                *(() if watched.exporter.is_alive else ("a reader has ended",)),
                *(watched.problems() if is_about_sight else ()),
            )
        ]
        if is_about_sight and self._service.certificate.problem:
            problems.append(f"{self._service.certificate.problem}\n")
        status = HTTPStatus.SERVICE_UNAVAILABLE if problems else HTTPStatus.OK
        self.answer(status, ("".join(problems) or "ok\n").encode())

    def _runbook(self, alert: str, labels: Mapping[str, str]) -> None:
        settings = self._service.plan.settings
        found = runbooks.page(settings, alert, labels) if alert else (runbooks.index(), HTML)
        if found is None:
            self.answer(HTTPStatus.NOT_FOUND, f"there is no such runbook; see {RUNBOOKS_PATH}\n".encode())
        else:
            self.answer(HTTPStatus.OK, found[0].encode(), found[1], policy=runbooks.POLICY)
