"""Renders the web pages. All links are relative, so that they work behind a proxy."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from alert_rules.alerts import BY_NAME
from compose.serve.answering.answers import IncidentState
from compose.serve.answering.links import SIGNATURE, TEST_QUERY
from compose.serve.queries.callers import in_parallel
from compose.serve.running.plan import Key, chosen_by
from compose.serve.running.service import WatchedRegions
from compose.serve.web import times
from compose.serve.web.incident import IncidentView
from compose.serve.web.jobs import JobList, JobView
from compose.serve.web.overview import Overview
from compose.serve.web.report import ReportEndpoint
from compose.serve.web.silencing import Silencing
from compose.serve.web.templates import TEMPLATES
from compose.serve.web.views import RegionView
from compose.serve.web.week import WeekView
from telemetry.alerting.records import AlertRecord
from telemetry.apis.job_login import CHALLENGE
from telemetry.shared.http_server import Response

HTML = "text/html; charset=utf-8"
POLICY = (
    "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self';"
    " frame-ancestors 'none'"
)
HEADERS = {"Content-Security-Policy": POLICY, "Cache-Control": "no-store", "Referrer-Policy": "same-origin"}
_UNKNOWN_LINK = "This link names an alert or a region that Outrider does not know."
_INCOMPLETE_JOB_LINK = "This link must name a namespace, a job, and one region that Outrider knows."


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
    is_trusted: bool = False
    """Whether the visitor may silence everything: with that password, or in the demo."""


class SignedLink(NamedTuple):
    """A valid link of a notification."""

    region: Key
    incident: IncidentState
    query: Mapping[str, str]


class _Content(NamedTuple):
    """A template, its own values, and the status of the answer."""

    template: str
    values: Mapping[str, object] = {}
    status: HTTPStatus = HTTPStatus.OK


@dataclass(frozen=True, slots=True, kw_only=True)
class PageWriter:
    """Writes the page for one *request*. The visitor has *tokens* by cluster, and their forms need *form_token*."""

    service: WatchedRegions
    reports: ReportEndpoint
    request: Visit
    tokens: Mapping[str, str]
    form_token: str
    link: SignedLink | None
    """The link that has opened this page."""
    followed: SignedLink | None = None
    """The link that has opened an earlier page. It grants nothing here: its buttons post to the link itself."""

    @property
    def _via(self) -> Mapping[str, str]:
        link = self.link or self.followed
        return link.query if link else {}

    def view(self, key: Key) -> RegionView:
        """Return what the visitor sees of a region."""
        return RegionView(self.service, key, self.tokens.get(key[0], ""), self.request.now, self._via)

    def followed_about(self, view: RegionView, records: Iterable[AlertRecord]) -> IncidentState | None:
        """Return the open incident of the followed link, if it has one of the open *records*."""
        link = self.followed
        if link is None or link.region != (view.cluster, view.region) or link.incident.notified.end:
            return None
        covered = {record.key for record in link.incident.records}
        return link.incident if any(record.key in covered for record in records if not record.ended_at) else None

    def silencing_of(self, view: RegionView) -> Silencing:
        """Return what the visitor may do with the region's silences."""
        return Silencing(view, view.answers, is_trusted=self.request.is_trusted)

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
        content = self._content(chosen, views, locked)
        body = TEMPLATES.get_template(content.template).render({**values, **content.values})
        challenge = CHALLENGE if content.status is HTTPStatus.UNAUTHORIZED else {}
        return Response(content.status, body.encode(errors="replace"), HTML, HEADERS | challenge)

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
            "has_several_regions": len(service.regions) > 1,
            "scope": chosen[0].name if len(chosen) == 1 else scope,
            "is_about_several": len(chosen) > 1,
            "all_clusters": list(dict.fromkeys(cluster for cluster, _ in service.regions)),
            "moment": partial(times.moment, now=request.now),
            "clock": lambda at, zone="": times.clock(at, request.now, zone),
            "silencing_of": self.silencing_of,
            "form_token": self.form_token,
            "takes_password": request.takes_password,
            "signed": self.link and self.link.incident,
            "via": self._via,
            "followed_about": self.followed_about,
        }

    def _content(self, chosen: list[RegionView], views: list[RegionView], locked: list[RegionView]) -> _Content:
        """*chosen* are the regions of the link. The visitor may see *views*, and must first sign in to *locked*."""
        path, query = self.request.path, self.request.query
        if path == "/incident" and TEST_QUERY.items() <= query.items():
            return _Content("test_link.html")
        if self.link and (locked or not _has_own_page(chosen[0], query, self.link.incident)):
            return self._signed_content(chosen[0])
        if locked and not views:
            return _sign_in_content(locked)
        if path == "/" and len(chosen) > 1:
            return _Content("regions.html", {"page": Overview(views, locked)})
        if path == "/job":
            return self._job_content(views)
        return self._regions_content(views) if views else _not_found(_UNKNOWN_LINK)

    def _regions_content(self, views: list[RegionView]) -> _Content:
        match self.request.path:
            case "/":
                return _Content("overview.html")
            case "/agents":
                return _Content("agents.html")
            case "/week":
                weeks = in_parallel(lambda view: WeekView(view, self.reports), views)
                return _Content("week.html", {"weeks": weeks})
            case "/jobs":
                return _Content("jobs.html", {"page": JobList(views, self.request.query)})
            case "/incident":
                return self._incident_content(views)
        return _not_found(_UNKNOWN_LINK)

    def _signed_content(self, view: RegionView) -> _Content:
        unsigned = {name: value for name, value in self.request.query.items() if name != SIGNATURE}
        return _Content("signed.html", {"view": view, "unsigned": unsigned})

    def _job_content(self, views: list[RegionView]) -> _Content:
        query = self.request.query
        job = query.get("namespace", ""), query.get("job", "")
        if not (views and all(job)):
            return _not_found(_INCOMPLETE_JOB_LINK)
        if len(views) > 1:
            return _Content("which_job.html", {"job": job})
        [view] = views
        page = JobView(view, job) if view.rights.reads_jobs(job[0]) else None
        return _Content("job.html", {"view": view, "page": page})

    def _incident_content(self, views: list[RegionView]) -> _Content:
        query = self.request.query
        if query.get("alert") not in BY_NAME:
            return _not_found(_UNKNOWN_LINK)
        incidents = in_parallel(lambda view: view.find(query), views)
        with_incident = (view for view, incident in zip(views, incidents, strict=True) if incident)
        view = next(with_incident, views[0])
        return _Content("incident.html", {"view": view, "page": IncidentView(view, query)})


def _sign_in_content(locked: list[RegionView]) -> _Content:
    takes_tokens = all(in_parallel(lambda view: view.verifies_tokens, locked))
    # The status 401 makes the browser ask for the password.
    return _Content("layout.html", status=HTTPStatus.FORBIDDEN if takes_tokens else HTTPStatus.UNAUTHORIZED)


def _not_found(error: str) -> _Content:
    return _Content("layout.html", {"error": error}, HTTPStatus.NOT_FOUND)


def _has_own_page(view: RegionView, query: Mapping[str, str], notified: IncidentState) -> bool:
    """Return whether the visitor sees the incident without its link. A stranger does not wait for a hanging Nomad."""
    found = view.find(query) if view.is_signed_in or view.rights.lacks_acls else None
    if found is None:
        return False
    # What is still down can be hidden from this visitor, or have a record in another incident.
    is_still_down = notified.notified.end is None and bool(notified.records)
    return not (found.ended_at and is_still_down)
