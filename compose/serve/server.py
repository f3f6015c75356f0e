"""The HTTP server of `outrider serve`. EXPORTER.md lists its paths."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import cast
from urllib.parse import urlencode

from compose.serve import runbooks
from compose.serve.history import HistoryEndpoint
from compose.serve.plan import chosen_by
from compose.serve.service import Service
from compose.settings.serve import RUNBOOKS_PATH
from telemetry.apis.job_login import admits
from telemetry.scrape.endpoint import query_of, targets_answer
from telemetry.shared.bounded_http import BoundedHandler, BoundedServer

CONNECTIONS_MAX = 64
"""Each Prometheus has up to three requests for each region at a time."""

_HTML = "text/html; charset=utf-8"
_PATHS = f"Outrider: see /metrics, /targets, /history, {RUNBOOKS_PATH}, /healthz and /livez.\n"


class Server(BoundedServer):
    """Listens at once, so that a port that is taken stops the start. Set `service` before it serves."""

    service: Service
    request_queue_size = CONNECTIONS_MAX

    def __init__(self, address: tuple[str, int]) -> None:
        self.history = HistoryEndpoint()
        super().__init__(address, _Handler, connections_max=CONNECTIONS_MAX)


class _Handler(BoundedHandler):
    @property
    def _service(self) -> Service:
        return cast("Server", self.server).service

    def do_GET(self) -> None:
        path, _, text = self.path.partition("?")
        query = query_of(text)
        match path:
            case _ if not admits(path, self.headers.get("Authorization", "")):
                self.answer(HTTPStatus.UNAUTHORIZED, b"send the login that `outrider deploy` printed\n")
            case "/metrics" | "/state":
                self._of_region(path, query)
            case "/targets":
                self._targets(query)
            case "/history":
                token = self.headers.get("X-Nomad-Token", "")
                self.answer(*cast("Server", self.server).history.answer(self._service, query, token))
            case "/healthz" | "/livez":
                self._health(is_about_sight=path == "/healthz")
            case "/":
                self.answer(HTTPStatus.OK, _PATHS.encode())
            case _ if path == RUNBOOKS_PATH:
                self.send_response(HTTPStatus.FOUND)
                self.send_header("Location", f".{RUNBOOKS_PATH}/")
                self.end_headers()
            case _ if path.startswith(f"{RUNBOOKS_PATH}/"):
                self._runbook(path.removeprefix(f"{RUNBOOKS_PATH}/").removesuffix(".md"), query)
            case _:
                self.answer(HTTPStatus.NOT_FOUND, _PATHS.encode())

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
        status = HTTPStatus.SERVICE_UNAVAILABLE if problems else HTTPStatus.OK
        self.answer(status, ("".join(problems) or "ok\n").encode())

    def _runbook(self, alert: str, labels: Mapping[str, str]) -> None:
        settings = self._service.plan.settings
        found = runbooks.page(settings, alert, labels) if alert else (runbooks.index(), _HTML)
        if found is None:
            self.answer(HTTPStatus.NOT_FOUND, f"there is no such runbook; see {RUNBOOKS_PATH}\n".encode())
        else:
            self.answer(HTTPStatus.OK, found[0].encode(), found[1], policy=runbooks.POLICY)
