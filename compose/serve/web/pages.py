"""Renders the web pages. All links are relative, so that they work behind a proxy."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined

from alert_rules.alerts import BY_NAME
from compose.inspection.report import Report
from compose.inspection.report_formats import PASTE, tables_of
from compose.serve.answering.answers import IncidentState
from compose.serve.answering.links import SIGNATURE, TEST_QUERY
from compose.serve.queries.callers import CallerRefused, in_parallel
from compose.serve.running.plan import Key, chosen_by
from compose.serve.running.service import WatchedRegions
from compose.serve.web import forms, home, times
from compose.serve.web.incident import IncidentView
from compose.serve.web.jobs import JobList, JobView
from compose.serve.web.overview import Overview
from compose.serve.web.report import DISABLED, ReportEndpoint
from compose.serve.web.silencing import Silencing
from compose.serve.web.strip import days, percent, words
from compose.serve.web.summaries import steadying_title
from compose.serve.web.views import RegionView
from telemetry.apis.job_login import CHALLENGE
from telemetry.history.availability import FAILURES, SERVING_TYPES
from telemetry.shared.durations import short_duration
from telemetry.shared.http_server import Response

HTML = "text/html; charset=utf-8"
POLICY = (
    "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self';"
    " frame-ancestors 'none'"
)
HEADERS = {"Content-Security-Policy": POLICY, "Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
ROWS_MAX = 100
"""The maximum number of rows in each list on a page."""
FIRST_ROWS = 5
"""How many jobs fit on a phone's first screen, below an incident's cause."""

_TEMPLATES = Environment(
    loader=PackageLoader(__package__, ""), autoescape=True, undefined=StrictUndefined, trim_blocks=True
)
_TEMPLATES.globals.update(
    days=days,
    percent=percent,
    words=words,
    serving_types=SERVING_TYPES,
    failures=FAILURES,
    home=home,
    steadying_title=steadying_title,
    tables_of=tables_of,
    paste=PASTE,
    hours=forms.HOURS,
    duration=short_duration,
    rows=ROWS_MAX,
    first_rows=FIRST_ROWS,
)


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
    takes_password: bool = False
    """Whether `serve` has a password."""
    has_password: bool = False


class SignedLink(NamedTuple):
    """A valid link of a notification."""

    region: Key
    incident: IncidentState


@dataclass(frozen=True, slots=True, kw_only=True)
class PageWriter:
    """Writes the page for one *request*. The visitor has *tokens* by cluster, and their forms need *form_token*."""

    service: WatchedRegions
    reports: ReportEndpoint
    request: Visit
    tokens: Mapping[str, str]
    form_token: str
    link: SignedLink | None

    def view(self, key: Key) -> RegionView:
        """Return what the visitor sees of a region."""
        return RegionView(self.service, key, self.tokens.get(key[0], ""), self.request.now)

    def silencing_of(self, view: RegionView) -> Silencing | None:
        """Return what the visitor may do with the region's silences; None if Alertmanager has them."""
        return Silencing(view, view.answers, is_trusted=self.request.has_password) if view.answers else None

    def page(self, error: str = "") -> Response:
        """Return the page, with an *error* at its top."""
        request, query = self.request, self.request.query
        chosen = [
            self.view(key) for key in ([self.link.region] if self.link else chosen_by(query, self.service.regions))
        ]
        locked = [view for view in chosen if request.needs_token and not view.is_signed_in]
        views = [view for view in chosen if view not in locked]
        if SIGNATURE in query and not self.link:
            error = error or "This link has expired or is not valid, so you see only what your own rights allow."
        values = self._values(chosen) | {"views": views, "locked": locked, "error": error}
        template, status, more = self._content(chosen, views, locked)
        body = _TEMPLATES.get_template(template).render(values | more).encode(errors="replace")
        return Response(status, body, HTML, HEADERS | (CHALLENGE if status is HTTPStatus.UNAUTHORIZED else {}))

    def _values(self, chosen: list[RegionView]) -> dict[str, object]:
        service, request = self.service, self.request
        scope = "/".join(request.query[name] for name in ("cluster", "region") if request.query.get(name))
        return {
            "query": request.query,
            "request": request,
            "is_standalone": service.plan.standalone is not None,
            "notification_problems": [*service.notification_problems(), *service.notification_gaps()],
            "signed_in": list(self.tokens),
            "keys": list(service.regions),
            "scope": chosen[0].name if len(chosen) == 1 else scope,
            "is_about_several": len(chosen) > 1,
            "all_clusters": list(dict.fromkeys(cluster for cluster, _ in service.regions)),
            "moment": partial(times.moment, now=request.now),
            "clock": lambda at, zone="": times.clock(at, request.now, zone),
            "silencing_of": self.silencing_of,
            "form_token": self.form_token,
            "takes_password": request.takes_password,
            "signed": self.link and self.link.incident,
        }

    def _content(
        self, chosen: list[RegionView], views: list[RegionView], locked: list[RegionView]
    ) -> tuple[str, HTTPStatus, dict[str, object]]:
        """Return the template, the status, and the template's own values."""
        query = self.request.query
        job = query.get("namespace", ""), query.get("job", "")
        match self.request.path:
            case "/incident" if TEST_QUERY.items() <= query.items():
                return "test_link.html", HTTPStatus.OK, {}
            case _ if self.link and (locked or not _has_own_page(chosen[0], query, self.link.incident)):
                unsigned = {name: value for name, value in query.items() if name != SIGNATURE}
                return "signed.html", HTTPStatus.OK, {"view": chosen[0], "unsigned": unsigned}
            case _ if locked and not views:
                # The status 401 makes the browser ask for the password.
                takes_tokens = all(in_parallel(lambda view: view.verifies_tokens, locked))
                return "layout.html", HTTPStatus.FORBIDDEN if takes_tokens else HTTPStatus.UNAUTHORIZED, {}
            case "/" if len(chosen) > 1:
                return "regions.html", HTTPStatus.OK, {"page": Overview(views, locked)}
            case "/" if views:
                return "overview.html", HTTPStatus.OK, {}
            case "/agents" if views:
                return "agents.html", HTTPStatus.OK, {}
            case "/week" if views:
                return "week.html", HTTPStatus.OK, {"weeks": in_parallel(self._week, views)}
            case "/jobs" if views:
                return "jobs.html", HTTPStatus.OK, {"page": JobList(views, query)}
            case "/job" if len(views) == 1 and all(job):
                [view] = views
                page = view.rights.reads_jobs(job[0]) and JobView(view, job)
                return "job.html", HTTPStatus.OK, {"view": view, "page": page}
            case "/job" if views and all(job):
                return "which_job.html", HTTPStatus.OK, {"job": job}
            case "/job":
                error = "This link must name a namespace, a job, and one region that Outrider knows."
            case "/incident" if views and query.get("alert") in BY_NAME:
                incidents = in_parallel(lambda view: view.find(query), views)
                view = next((view for view, incident in zip(views, incidents, strict=True) if incident), views[0])
                return "incident.html", HTTPStatus.OK, {"view": view, "page": IncidentView(view, query)}
            case _:
                error = "This link names an alert or a region that Outrider does not know."
        return "layout.html", HTTPStatus.NOT_FOUND, {"error": error}

    def _week(self, view: RegionView) -> tuple[RegionView, Report | None, str]:
        if not view.plan.history.enabled:
            return view, None, DISABLED
        try:
            return view, self.reports.week(view.plan, (view.cluster, view.region), view.watched, view.rights), ""
        except CallerRefused as error:
            return view, None, str(error)


def _has_own_page(view: RegionView, query: Mapping[str, str], notified: IncidentState) -> bool:
    """Return whether the visitor sees the incident without its link. A stranger does not wait for a hanging Nomad."""
    found = view.find(query) if view.is_signed_in or view.rights.lacks_acls else None
    if found is None:
        return False
    # What is still down can be hidden from this visitor, or have a record in another incident.
    is_still_down = notified.notified.end is None and bool(notified.records)
    return not (found.ended_at and is_still_down)
