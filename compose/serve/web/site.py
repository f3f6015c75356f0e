"""Handles requests for the web pages. All links are relative, so that they work behind a proxy."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from importlib.resources import files
from urllib.parse import urlencode

from jinja2 import Environment, PackageLoader, StrictUndefined

from alert_rules.alerts import BY_NAME
from compose.inspection.why.answer import clock_time, moment, span
from compose.serve.plan import chosen_by
from compose.serve.service import Service
from compose.serve.web.incident import IncidentView
from compose.serve.web.jobs import JobList, JobView
from compose.serve.web.strip import days, percent, words
from compose.serve.web.views import RegionView
from compose.serve.web.visitors import SESSION_SECONDS, Sessions
from telemetry.apis.job_login import CHALLENGE
from telemetry.apis.tokens import can_be_sent
from telemetry.history.availability import FAILURES, SERVING_TYPES
from telemetry.shared.http_server import Response

HTML = "text/html; charset=utf-8"
POLICY = "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'"
STYLE = files(__package__).joinpath("style.css").read_bytes()
ROWS_MAX = 100
"""The maximum number of rows in each list on a page."""
FIRST_ROWS = 5
"""How many jobs fit on a phone's first screen, below an incident's cause."""

_COOKIE = "outrider_session"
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


class Site:
    """The pages `/`, `/incident`, `/jobs` and `/job`. A form on each one signs in or out."""

    def __init__(self) -> None:
        self._sessions = Sessions()

    def is_signed_in(self, cookies: str, now: float) -> bool:
        """Return whether *cookies* name a session."""
        return bool(self._sessions.tokens(_session(cookies), now))

    def answer(self, service: Service, request: Visit) -> Response:
        """Handle a request; thread-safe."""
        tokens = self._sessions.tokens(session := _session(request.cookies), request.now)
        if request.form is None:
            return _page(service, request, tokens)
        cluster, token = request.form.get("cluster", ""), request.form.get("token", "").strip()
        keys = [key for key in service.regions if key[0] == cluster and can_be_sent(token)]
        regions = [RegionView(service, key, token, request.now) for key in keys]
        if token and not any(each.rights.has_token() for each in regions):
            if any(each.rights.is_unverified for each in regions):
                error = "This token cannot be verified, because no Nomad server answers. Try again later."
                return replace(_page(service, request, tokens, error), status=HTTPStatus.SERVICE_UNAVAILABLE)
            error = "Nomad did not accept this token. Enter the Secret ID of an ACL token, not its Accessor ID."
            return replace(_page(service, request, tokens, error), status=HTTPStatus.FORBIDDEN)
        name = self._sessions.replace(session, tokens | {cluster: token} if token else {}, request.now)
        cookie = f"{_COOKIE}={name}; Max-Age={SESSION_SECONDS * bool(name)}; HttpOnly; SameSite=Lax{'; Secure' * request.is_secure}"
        back = f".{request.path}?{urlencode(request.query)}".removesuffix("?")
        return Response(HTTPStatus.SEE_OTHER, headers={**_HEADERS, "Set-Cookie": cookie, "Location": back})


def _session(cookies: str) -> str:
    """Return the session ID. It is parsed by hand, because other programs set cookies that `http.cookies` rejects."""
    found = re.search(rf"(?:^|; *){_COOKIE}=([\w-]+)", cookies)
    return found[1] if found else ""


def _page(service: Service, request: Visit, tokens: Mapping[str, str], error: str = "") -> Response:
    now, query = request.now, request.query
    views = [RegionView(service, key, tokens.get(key[0], ""), now) for key in chosen_by(query, service.regions)]
    locked = {each.cluster: each for each in views if request.needs_token and not each.is_signed_in}
    views = [each for each in views if each.cluster not in locked]
    values = {
        "views": views,
        "locked": locked,
        "query": query,
        "request": request,
        "error": error,
        "is_signed_in": bool(tokens),
        "moment": partial(moment, now=now),
        "clock": partial(clock_time, now=now),
        "span": span,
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
            takes_tokens = all(each.verifies_tokens for each in locked.values())
            return rendered("layout.html", HTTPStatus.FORBIDDEN if takes_tokens else HTTPStatus.UNAUTHORIZED)
        case "/" if views:
            return rendered("overview.html")
        case "/jobs" if views:
            return rendered("jobs.html", page=JobList(views, query))
        case "/job" if len(views) == 1 and all(job):
            [view] = views
            return rendered("job.html", view=view, page=view.rights.reads_jobs(job[0]) and JobView(view, job))
        case "/job":
            error = "This link must name a namespace, a job, and one region that Outrider knows."
        case "/incident" if views and query.get("alert") in BY_NAME:
            view = next((each for each in views if each.find(query)), views[0])
            return rendered("incident.html", view=view, page=IncidentView(view, query))
        case _:
            error = "This link names an alert or a region that Outrider does not know."
    return rendered("layout.html", HTTPStatus.NOT_FOUND, error=error)
