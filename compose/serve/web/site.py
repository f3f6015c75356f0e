"""Handles requests for the web pages: who the visitor is, and what their form asks for."""

import hmac
import re
import secrets
from collections.abc import Mapping
from dataclasses import replace
from http import HTTPStatus
from importlib.resources import files
from urllib.parse import urlencode

from compose.serve.answering.links import SIGNATURE
from compose.serve.queries.callers import CallerRefused, cluster_of_caller, in_parallel
from compose.serve.running.plan import chosen_by
from compose.serve.running.service import WatchedRegions
from compose.serve.web import forms
from compose.serve.web.pages import HEADERS, PageWriter, SignedLink, Visit
from compose.serve.web.report import ReportEndpoint
from compose.serve.web.via import via_in
from compose.serve.web.views import RegionView
from compose.serve.web.visitors import SESSION_SECONDS, VisitorSessions
from telemetry.apis.tokens import can_be_sent
from telemetry.shared.http_server import Response

STATIC_FILES = {
    f"/{name}": (files(__package__).joinpath(name).read_bytes(), content_type)
    for name, content_type in (("style.css", "text/css"), ("page.js", "text/javascript"))
}


class Site:
    """All web pages. A GET changes nothing. A form signs in or out, unless it has an `action`."""

    def __init__(self, reports: ReportEndpoint | None = None) -> None:
        self._reports = reports or ReportEndpoint()
        self._form_secret = secrets.token_bytes()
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
        session = self._session(request.cookies)
        tokens = self._sessions.tokens(session, request.now)
        writer = PageWriter(
            service=service,
            reports=self._reports,
            request=request,
            tokens=tokens,
            form_token=self._form_token(session if tokens else "", is_trusted=request.is_trusted),
            link=_signed_link(service, request.query) if request.path == "/incident" else None,
            followed=_signed_link(service, via_in(request.query)),
        )
        try:
            if request.form is None:
                return replace(writer, tokens=tokens | _from_header(service, request)).page()
            if "action" not in request.form:
                return self._new_session(request, _after_form(service, request.form, tokens, request.now))
            _act(writer, request.form)
        except CallerRefused as error:
            return replace(writer.page(str(error)), status=error.status)
        return Response(HTTPStatus.SEE_OTHER, headers={**HEADERS, "Location": _back_to(request)})

    def _form_token(self, session: str, *, is_trusted: bool) -> str:
        """Return a value that only a page for these credentials has; "" without any."""
        if not (session or is_trusted):
            return ""
        return hmac.digest(self._form_secret, f"{session} {is_trusted}".encode(), "sha256").hex()

    def _new_session(self, request: Visit, tokens: dict[str, str]) -> Response:
        name = self._sessions.replace(self._session(request.cookies), tokens, request.now)
        seconds = SESSION_SECONDS if name else 0
        cookie = f"{self._cookie}={name}; Max-Age={seconds}; HttpOnly; SameSite=Lax"
        if request.is_secure:
            cookie += "; Secure"
        return Response(HTTPStatus.SEE_OTHER, headers={**HEADERS, "Set-Cookie": cookie, "Location": _back_to(request)})

    def _session(self, cookies: str) -> str:
        """Return the session ID. It is parsed by hand: other programs set cookies that `http.cookies` rejects."""
        found = re.search(rf"(?:^|; *){self._cookie}=([\w-]+)", cookies)
        return found[1] if found else ""


def _after_form(service: WatchedRegions, form: Mapping[str, str], tokens: dict[str, str], now: float) -> dict[str, str]:
    """Return the visitor's new tokens. A form without a token signs out of its cluster, or else of all. Raises CallerRefused."""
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
    """Return the token in the header by its cluster; nothing if that cluster is unknown. Raises CallerRefused."""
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
    """Return the regions of *cluster*. Raises CallerRefused unless one of them knows *token*."""
    keys = [key for key in service.regions if key[0] == cluster and can_be_sent(token)]
    views = [RegionView(service, key, token, now) for key in keys]
    if any(in_parallel(lambda view: view.rights.has_token(), views)):
        return views
    if silent := [view.name for view in views if view.rights.is_unverified]:
        error = (
            f"This token cannot be verified, because no Nomad server answers in {', '.join(silent)}. Try again later."
        )
        raise CallerRefused(HTTPStatus.SERVICE_UNAVAILABLE, error)
    error = "Nomad did not accept this token. Enter the Secret ID of a token of this cluster, not its Accessor ID."
    raise CallerRefused(HTTPStatus.FORBIDDEN, error)


def _signed_link(service: WatchedRegions, query: Mapping[str, str]) -> SignedLink | None:
    if SIGNATURE not in query:
        return None
    for key in chosen_by(query, service.regions):
        if incident := service.regions[key].answers.of_link(query):
            return SignedLink(key, incident, query)
    return None


def _act(writer: PageWriter, form: Mapping[str, str]) -> None:
    """Do what a button asks for. Another site knows neither the link's signature nor the form's token. Raises CallerRefused."""
    if writer.link:
        answers = writer.service.regions[writer.link.region].answers
        forms.answer_incident(answers, writer.link.incident.key, form["action"], forms.BY_LINK)
        return
    if SIGNATURE in writer.request.query:
        raise CallerRefused(HTTPStatus.FORBIDDEN, "This link has expired or is not valid, so nothing was changed.")
    given = form.get("form_token", "").encode(errors="replace")
    if not writer.form_token or not hmac.compare_digest(given, writer.form_token.encode()):
        raise CallerRefused(
            HTTPStatus.FORBIDDEN, "Nothing was changed, because the form is outdated. Sign in, and try again."
        )
    key = form.get("cluster", ""), form.get("region", "")
    if key not in writer.service.regions:
        raise CallerRefused(HTTPStatus.NOT_FOUND, "Outrider keeps no silences for this region.")
    forms.submit(writer.silencing_of(writer.view(key)), form)


def _back_to(request: Visit) -> str:
    return f".{request.path}?{urlencode(request.query)}".removesuffix("?")
