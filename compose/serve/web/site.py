"""Handles requests for the web pages. All links are relative, so that they work behind a proxy."""

import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from importlib.resources import files
from urllib.parse import urlencode

from jinja2 import Environment, PackageLoader, StrictUndefined

from alert_rules.alerts import BY_NAME
from compose.inspection.why.answer import clock_time, moment
from compose.serve.callers import Refused, cluster_of_caller, in_parallel
from compose.serve.plan import chosen_by
from compose.serve.service import WatchedRegions
from compose.serve.web.incident import IncidentView
from compose.serve.web.jobs import JobList, JobView
from compose.serve.web.overview import Overview
from compose.serve.web.strip import days, percent, words
from compose.serve.web.views import RegionView
from compose.serve.web.visitors import SESSION_SECONDS, VisitorSessions
from telemetry.apis.job_login import CHALLENGE
from telemetry.apis.tokens import can_be_sent
from telemetry.history.availability import FAILURES, SERVING_TYPES
from telemetry.shared.durations import short_duration
from telemetry.shared.http_server import Response

HTML = "text/html; charset=utf-8"
POLICY = "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'"
STYLE = files(__package__).joinpath("style.css").read_bytes()
ROWS_MAX = 100
"""The maximum number of rows in each list on a page."""
FIRST_ROWS = 5
"""How many jobs fit on a phone's first screen, below an incident's cause."""

_HEADERS = {"Content-Security-Policy": POLICY, "Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
_TEMPLATES = Environment(
    loader=PackageLoader(__package__, ""), autoescape=True, undefined=StrictUndefined, trim_blocks=True
)
_TEMPLATES.globals.update(days=days, percent=percent, words=words, serving_types=SERVING_TYPES, failures=FAILURES)


@dataclass(frozen=True, slots=True)
class Visit:
    """*form* is None unless the request is a POST. *is_secure* says that the browser uses TLS."""

    path: str
    query: Mapping[str, str]
    cookies: str
    now: float
    is_secure: bool
    form: Mapping[str, str] | None = None
    needs_token: bool = False
    """Whether the password of `outrider deploy` is missing. A Nomad token then takes its place."""
    header_token: str = ""


class Site:
    """The pages `/`, `/incident`, `/jobs` and `/job`. A form on each one signs in or out."""

    def __init__(self) -> None:
        self._sessions = VisitorSessions()
        self._renames = 0
        # Browsers share cookies among the ports of a host, and another `serve` there must not overwrite this one.
        self._cookie = f"outrider_session_{secrets.token_hex(4)}"

    def is_signed_in(self, cookies: str, now: float) -> bool:
        """Return whether *cookies* name a session."""
        return bool(self._sessions.tokens(self._session(cookies), now))

    def answer(self, service: WatchedRegions, request: Visit) -> Response:
        """Handle a request; thread-safe."""
        if service.renames != self._renames:
            # Sessions keep tokens by the cluster's name, which another Nomad may have now.
            self._sessions = VisitorSessions()
            self._renames = service.renames
        tokens = self._sessions.tokens(self._session(request.cookies), request.now)
        try:
            if request.form is None:
                return _page(service, request, tokens | _from_header(service, request))
            return self._new_session(request, _after_form(service, request.form, tokens, request.now))
        except Refused as error:
            return replace(_page(service, request, tokens, str(error)), status=error.status)

    def _new_session(self, request: Visit, tokens: dict[str, str]) -> Response:
        name = self._sessions.replace(self._session(request.cookies), tokens, request.now)
        seconds = SESSION_SECONDS if name else 0
        cookie = f"{self._cookie}={name}; Max-Age={seconds}; HttpOnly; SameSite=Lax"
        if request.is_secure:
            cookie += "; Secure"
        back = f".{request.path}?{urlencode(request.query)}".removesuffix("?")
        return Response(HTTPStatus.SEE_OTHER, headers={**_HEADERS, "Set-Cookie": cookie, "Location": back})

    def _session(self, cookies: str) -> str:
        """Return the session ID. It is parsed by hand: other programs set cookies that `http.cookies` rejects."""
        found = re.search(rf"(?:^|; *){self._cookie}=([\w-]+)", cookies)
        return found[1] if found else ""


def _after_form(service: WatchedRegions, form: Mapping[str, str], tokens: dict[str, str], now: float) -> dict[str, str]:
    """Return the visitor's new tokens. A form without a token signs out of its cluster, or else of all. Raises Refused."""
    cluster = form.get("cluster", "")
    token = form.get("token", "").strip()
    if token:
        views = _verify(service, cluster, token, now)
        in_parallel(lambda view: view.rights.verify_all(view.region_state.visibility.watched), views)
        return tokens | {cluster: token}
    if cluster:
        return {name: kept for name, kept in tokens.items() if name != cluster}
    return {}


def _from_header(service: WatchedRegions, request: Visit) -> dict[str, str]:
    """Return the token in the header by its cluster; nothing if that cluster is unknown. Raises Refused."""
    token = request.header_token
    if not token or not can_be_sent(token) or not chosen_by(request.query, service.regions):
        return {}
    cluster = cluster_of_caller(service, request.query)
    if not cluster:
        return {}
    if request.needs_token:
        _verify(service, cluster, token, request.now)
    return {cluster: token}


def _verify(service: WatchedRegions, cluster: str, token: str, now: float) -> list[RegionView]:
    """Return the regions of *cluster*. Raises Refused unless one of them knows *token*."""
    keys = [key for key in service.regions if key[0] == cluster and can_be_sent(token)]
    views = [RegionView(service, key, token, now) for key in keys]
    if any(in_parallel(lambda view: view.rights.has_token(), views)):
        return views
    if silent := [view.name for view in views if view.rights.is_unverified]:
        error = (
            f"This token cannot be verified, because no Nomad server answers in {', '.join(silent)}. Try again later."
        )
        raise Refused(HTTPStatus.SERVICE_UNAVAILABLE, error)
    error = "Nomad did not accept this token. Enter the Secret ID of a token of this cluster, not its Accessor ID."
    raise Refused(HTTPStatus.FORBIDDEN, error)


def _page(service: WatchedRegions, request: Visit, tokens: Mapping[str, str], error: str = "") -> Response:
    now, query = request.now, request.query
    chosen = [RegionView(service, key, tokens.get(key[0], ""), now) for key in chosen_by(query, service.regions)]
    locked = [view for view in chosen if request.needs_token and not view.is_signed_in]
    views = [view for view in chosen if view not in locked]
    scope = "/".join(query[name] for name in ("cluster", "region") if query.get(name))
    values = {
        "views": views,
        "locked": locked,
        "query": query,
        "request": request,
        "error": error,
        "is_standalone": service.plan.standalone is not None,
        "notification_problems": [*service.notification_problems(), *service.notification_gaps()],
        "signed_in": list(tokens),
        "keys": list(service.regions),
        "scope": chosen[0].name if len(chosen) == 1 else scope,
        "is_about_several": len(chosen) > 1,
        "all_clusters": list(dict.fromkeys(cluster for cluster, _ in service.regions)),
        "moment": partial(moment, now=now),
        "clock": partial(clock_time, now=now),
        "duration": short_duration,
        "rows": ROWS_MAX,
        "first_rows": FIRST_ROWS,
    }

    def rendered(template: str, status: HTTPStatus = HTTPStatus.OK, **more: object) -> Response:
        body = _TEMPLATES.get_template(template).render(values | more).encode(errors="replace")
        return Response(status, body, HTML, _HEADERS | (CHALLENGE if status is HTTPStatus.UNAUTHORIZED else {}))

    job = query.get("namespace", ""), query.get("job", "")
    match request.path:
        case _ if locked and not views:
            # The status 401 makes the browser ask for the password.
            takes_tokens = all(in_parallel(lambda view: view.verifies_tokens, locked))
            return rendered("layout.html", HTTPStatus.FORBIDDEN if takes_tokens else HTTPStatus.UNAUTHORIZED)
        case "/" if len(chosen) > 1:
            return rendered("regions.html", page=Overview(views, locked))
        case "/" if views:
            return rendered("overview.html")
        case "/jobs" if views:
            return rendered("jobs.html", page=JobList(views, query))
        case "/job" if len(views) == 1 and all(job):
            [view] = views
            return rendered("job.html", view=view, page=view.rights.reads_jobs(job[0]) and JobView(view, job))
        case "/job" if views and all(job):
            return rendered("which_job.html", job=job)
        case "/job":
            error = "This link must name a namespace, a job, and one region that Outrider knows."
        case "/incident" if views and query.get("alert") in BY_NAME:
            incidents = in_parallel(lambda view: view.find(query), views)
            view = next((view for view, incident in zip(views, incidents, strict=True) if incident), views[0])
            return rendered("incident.html", view=view, page=IncidentView(view, query))
        case _:
            error = "This link names an alert or a region that Outrider does not know."
    return rendered("layout.html", HTTPStatus.NOT_FOUND, error=error)
