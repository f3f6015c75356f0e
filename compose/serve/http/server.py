"""The HTTP server of `outrider serve`. docs/reference/serve.md lists its paths."""

import asyncio
import re
import ssl
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from urllib.parse import urlencode

from compose.inspection.silence_requests import PATH as SILENCES_PATH
from compose.serve.alertmanager import alert_test
from compose.serve.http import runbooks
from compose.serve.http.own_address import OwnAddress
from compose.serve.incidents.page_series import page_metrics
from compose.serve.queries.history import HistoryEndpoint
from compose.serve.running.plan import chosen_by
from compose.serve.running.service import WatchedRegions
from compose.serve.web import silence_api
from compose.serve.web.open_alerts import open_alerts_answer
from compose.serve.web.pages import HTML, Visit
from compose.serve.web.report import ReportEndpoint
from compose.serve.web.site import STATIC_FILES, Site
from compose.settings.serve import RUNBOOKS_PATH, is_loopback
from telemetry.apis.job_login import CHALLENGE, admits, own_login
from telemetry.apis.serve_api import IDENTITY_PARAMETER, IDENTITY_PATH
from telemetry.metrics import exposition
from telemetry.scrape.endpoint import query_of, targets_answer
from telemetry.shared.clock import SystemClock
from telemetry.shared.demo import Demo
from telemetry.shared.http_server import Accept, HttpServer, Lane, Request, Response

VISITORS_MAX = 16
"""How many signed-in visitors are answered at a time, and how many others."""

_PAGES = ("/", "/incident", "/jobs", "/job", "/agents", "/week")
_ASK_NOMAD = (*_PAGES, "/history", "/report", alert_test.PATH, SILENCES_PATH)
_PORT = re.compile(r":\d+$")
_FOR_MONITORING = ("/metrics", "/state")
_PATHS = f"Outrider: see /, /jobs, /metrics, /targets, /history, /report, {RUNBOOKS_PATH}, /healthz and /livez.\n"
_LOGIN = b"log in as `outrider`, with the password from serve.password_file or from `outrider deploy`\n"
_NEEDS_PASSWORD = b"other hosts can reach it, so it needs `serve.password_file`\n"


class ServePort(HttpServer):
    """Binds immediately, so that startup fails if the port is in use. Set `service` before serving.

    With *follows_settings*, it also listens at `serve.address`. Only the demo *trusts_visitors*.
    """

    service: WatchedRegions
    methods = ("GET", "POST")

    def __init__(
        self, address: tuple[str, int], *, follows_settings: bool = False, trusts_visitors: bool = False
    ) -> None:
        self.trusts_visitors = trusts_visitors
        self.own_address = OwnAddress(self._outer_addresses if follows_settings else tuple)
        self.history = HistoryEndpoint()
        self.report = ReportEndpoint()
        self.site = Site(self.report)
        self.clock = SystemClock()
        self._signed_in, self._strangers = Lane(VISITORS_MAX, 32), Lane(VISITORS_MAX, 32)
        self._quick, self._discovery = Lane(2, 32), Lane(2, 64)
        super().__init__(address)

    async def listen(self, accept: Accept) -> None:
        """Accept connections at the first socket, and at those of the settings."""
        await asyncio.gather(super().listen(accept), self.own_address.follow(accept))

    def _outer_addresses(self) -> tuple[str, ...]:
        serve = self.service.plan.settings.serve
        return serve.outer_addresses if serve else ()

    def tls_context(self) -> ssl.SSLContext | None:
        """Return the context of `serve.tls`."""
        return self.service.certificate.context

    def lane_of(self, request: Request) -> Lane | None:
        """Keep Prometheus, signed-in visitors and strangers apart. Runbooks must open while Nomad hangs."""
        if request.path in _FOR_MONITORING:
            with suppress(ValueError):  # `respond` logs it
                return super().lane_of(request) if self._admits(request.path, request) else None
        if request.path in {"/livez", *STATIC_FILES, IDENTITY_PATH}:
            return None
        if request.path == "/targets":
            return self._discovery
        if self.site.is_signed_in(request.headers.get("Cookie", ""), self.clock.wall()):
            return self._signed_in
        return self._strangers if request.path in _ASK_NOMAD else self._quick

    def respond(self, request: Request) -> Response:
        """Route a request."""
        request = self._with_present_name(request)
        path, query, token = request.path, request.query, request.headers.get("X-Nomad-Token", "")
        match path:
            case _ if path == IDENTITY_PATH or IDENTITY_PARAMETER in query:
                response = Response(HTTPStatus.OK, _PATHS.encode())
            case _ if path in _PAGES:
                response = self._page(request)
            case alert_test.PATH:
                response = self._test_alert(request)
            case _ if path == SILENCES_PATH:
                has_password = self._has_password(request)
                response = silence_api.answer(self.service, request, self.clock.wall(), has_password=has_password)
            case _ if request.method == "POST":
                response = Response(HTTPStatus.BAD_REQUEST, b"only the forms of the web pages can be posted\n")
            case _ if not self._admits(path, request):
                response = Response(HTTPStatus.UNAUTHORIZED, _LOGIN, headers=CHALLENGE)
            case "/metrics" | "/state":
                response = self._of_region(request)
            case "/targets":
                response = self._targets(request)
            case "/history":
                response = self._history(request, token)
            case "/report":
                # The report lists every job, so it needs the login of `/` or an ACL token.
                answer = self.report.answer(self.service, query, token, needs_token=not self._admits("/", request))
                response = Response(*answer, headers={"Cache-Control": "no-store"})
            case "/healthz" | "/livez":
                response = self._health(is_about_visibility=path == "/healthz")
            case _ if path in STATIC_FILES:
                response = Response(HTTPStatus.OK, *STATIC_FILES[path])
            case _ if f"{path}/".startswith(f"{RUNBOOKS_PATH}/"):
                response = self._runbook(request)
            case _:
                response = Response(HTTPStatus.NOT_FOUND, _PATHS.encode())
        return response

    def _with_present_name(self, request: Request) -> Request:
        """Let links, peers and Prometheus use a cluster's former name. Not for targets, whose labels would change."""
        name = self.service.known.present_names.get(request.query.get("cluster", ""))
        if name is None or request.path == "/targets":
            return request
        return replace(request, query_text=urlencode(request.query | {"cluster": name}))

    def _admits(self, path: str, request: Request) -> bool:
        return admits(path, request.headers.get("Authorization", ""), self.service.plan.password_file)

    def _has_password(self, request: Request) -> bool:
        return bool(own_login(self.service.plan.password_file)) and self._admits("/state", request)

    def _is_open_to_strangers(self) -> bool:
        """Return whether other hosts can reach the port, and no password is set."""
        plan = self.service.plan
        has_proxy = plan.settings.serve is not None and bool(plan.settings.serve.url)
        is_private = is_loopback(str(self.server_address[0])) and not (has_proxy or self.own_address.configured())
        return not (is_private or own_login(plan.password_file))

    def _is_visitor_of_demo(self, request: Request) -> bool:
        """Return whether *request* comes from this machine to the demo, whose Alertmanager is open to it anyway.

        A container cannot see that Docker publishes its port only on loopback, so `trusts_visitors` states that. The
        test of the host also stops a web site that points its own name at 127.0.0.1.
        """
        demo = self.service.plan.settings.demo
        if not self.trusts_visitors or demo is None:
            return False
        if demo is Demo.PROCESSES and self._is_open_to_strangers():
            return False
        is_forwarded = any(name in request.headers for name in ("Forwarded", "X-Forwarded-For"))
        host = _PORT.sub("", request.headers.get("Host", ""))
        return is_loopback(host) and not is_forwarded

    def _history(self, request: Request, token: str) -> Response:
        if request.query.get("alerts") != "open":
            return Response(*self.history.answer(self.service, request.query, token))
        # The alerts name any job, so they need the login of `/` or an ACL token.
        needs_token = not self._admits("/", request)
        return open_alerts_answer(self.service, request.query, token, self.clock.wall(), needs_token=needs_token)

    def _test_alert(self, request: Request) -> Response:
        """A stranger must not be able to wake anybody."""
        plan = self.service.plan
        if not self._admits("/state", request):
            return Response(HTTPStatus.UNAUTHORIZED, _LOGIN, headers=CHALLENGE)
        if plan.standalone:
            return Response(HTTPStatus.CONFLICT, b"it uses no Alertmanager; run `outrider alert test --notify URL`\n")
        if self._is_open_to_strangers():
            return Response(HTTPStatus.FORBIDDEN, _NEEDS_PASSWORD)
        return alert_test.answer(request, plan.settings, self.service.alertmanagers.urls, self.clock)

    def _page(self, request: Request) -> Response:
        serve, headers, path = self.service.plan.settings.serve, request.headers, request.path
        is_secure = request.is_tls or headers.get("X-Forwarded-Proto") == "https"
        form = query_of(request.body.decode(errors="replace")) if request.method == "POST" else None
        if form is not None and headers.get("Sec-Fetch-Site", "same-origin") != "same-origin":
            return Response(HTTPStatus.FORBIDDEN, b"use the forms on Outrider's own pages\n")
        # Redirect before asking for a login, so that passwords stay encrypted.
        if serve and serve.tls and not is_secure:
            place = f"{serve.home}{path}?{urlencode(request.query)}"
            return Response(HTTPStatus.SEE_OTHER, headers={"Location": place})
        cookies, needs_token = headers.get("Cookie", ""), not self._admits(path, request)
        token = headers.get("X-Nomad-Token", "")
        visit = Visit(path, request.query, cookies, self.clock.wall(), is_secure, form, needs_token, token)
        if own_login(self.service.plan.password_file):
            visit = replace(visit, takes_password=True, is_trusted=self._has_password(request))
            if "login" in request.query and not visit.is_trusted:
                return Response(HTTPStatus.UNAUTHORIZED, _LOGIN, headers=CHALLENGE)
        else:
            visit = replace(visit, is_trusted=self._is_visitor_of_demo(request))
        return self.site.answer(self.service, visit)

    def _of_region(self, request: Request) -> Response:
        # With --notify, the port is open for the links on a phone. No Prometheus and no peer needs these paths.
        if self.service.plan.standalone and self._is_open_to_strangers():
            return Response(HTTPStatus.FORBIDDEN, _NEEDS_PASSWORD)
        regions, path = self.service.regions, request.path
        found = [regions[key] for key in chosen_by(request.query, regions)]
        if not found or (len(found) > 1 and not self.service.plan.has_default_region):
            paths = "".join(f"  {path}?{urlencode({'cluster': each[0], 'region': each[1]})}\n" for each in regions)
            status = HTTPStatus.BAD_REQUEST if found else HTTPStatus.NOT_FOUND
            return Response(status, f"choose a region by requesting one of these paths:\n{paths}".encode())
        if path == "/state":
            return Response(HTTPStatus.OK, *found[0].exporter.state(request.query))
        discovery = found[0].discovery
        parts = found[0].history, found[0].change_collector, found[0].delivery, discovery
        more = b"".join(part.metrics() for part in parts if part is not None) + page_metrics(found[0].delivery.feed)
        body = found[0].exporter.metrics(more, can_deliver=not found[0].delivery.is_cut_off)
        return Response(HTTPStatus.OK, body, exposition.CONTENT_TYPE)

    def _targets(self, request: Request) -> Response:
        discoveries = [found for watched in self.service.regions.values() if (found := watched.discovery)]
        if discoveries:
            return Response(*targets_answer(discoveries, request.query))
        return Response(HTTPStatus.NOT_FOUND, b"no agents are listed; write `discovery: http` in outrider.yaml\n")

    def _health(self, *, is_about_visibility: bool) -> Response:
        problems = [
            f"{cluster}/{region}: {problem}\n"
            for (cluster, region), watched in self.service.regions.items()
            for problem in (
                *(() if watched.exporter.is_alive else ("a reader has ended",)),
                *(watched.problems() if is_about_visibility else ()),
            )
        ]
        if is_about_visibility and self.service.certificate.problem:
            problems.append(f"{self.service.certificate.problem}\n")
        if is_about_visibility:
            problems += [f"{problem}\n" for problem in self.service.notification_problems()]
        status = HTTPStatus.SERVICE_UNAVAILABLE if problems else HTTPStatus.OK
        return Response(status, ("".join(problems) or "ok\n").encode())

    def _runbook(self, request: Request) -> Response:
        if request.path == RUNBOOKS_PATH:
            return Response(HTTPStatus.FOUND, headers={"Location": f".{RUNBOOKS_PATH}/"})
        alert = request.path.removeprefix(f"{RUNBOOKS_PATH}/").removesuffix(".md")
        settings, regions = self.service.plan.settings, self.service.regions
        chosen = chosen_by(request.query, regions)
        place = regions[chosen[0]].exporter.region_state.place() if len(chosen) == 1 else None
        is_standalone = self.service.plan.standalone is not None
        page = runbooks.page(settings, alert, request.query, place, is_standalone=is_standalone)
        found = page if alert else (runbooks.index(request.query), HTML)
        if found is None:
            return Response(HTTPStatus.NOT_FOUND, f"there is no such runbook; see {RUNBOOKS_PATH}\n".encode())
        return Response(HTTPStatus.OK, found[0].encode(), found[1], runbooks.HEADERS)
