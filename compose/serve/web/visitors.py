"""Who a visitor is, and what the visitor may read. Nomad decides that at each request, with the visitor's token."""

import secrets
import threading
from collections import Counter
from collections.abc import Collection
from dataclasses import replace

from compose.serve.history import token_type
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.exporting.state.settings import ExporterSettings
from telemetry.judging.alerts import BY_NAME
from telemetry.judging.figures import FIGURES
from telemetry.judging.records import CauseFacts, Record
from telemetry.nomad.refusals import is_refusal

SESSION_SECONDS = 12 * 3_600
SESSIONS_MAX = 1_000
_READ_JOB = "/v1/job/-/allocations"
_MANAGE = "/v1/acl/tokens"
_NO_ACLS = "ACL support disabled"
_UNVERIFIED = "No Nomad server can verify your rights now, so jobs and clients are hidden."
_NOT_SIGNED_IN = (
    "Sign in with a Nomad token. Outrider cannot verify client certificates or proxy logins, so a cluster without ACLs"
    " needs serve.history.anonymous in outrider.yaml."
)


class Sessions:
    """Keeps the visitors' tokens in memory.

    The cookie holds only a random session name, because browsers send cookies to every port of the host.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._sessions: dict[str, tuple[float, dict[str, str]]] = {}

    def tokens(self, name: str, now: float) -> dict[str, str]:
        """Return the session's token for each cluster. No token goes to another cluster."""
        with self._lock:
            while self._sessions and now >= self._sessions[oldest := next(iter(self._sessions))][0]:
                del self._sessions[oldest]
            return self._sessions.get(name, (0.0, {}))[1]

    def replace(self, name: str, tokens: dict[str, str], now: float) -> str:
        """End a session; return the name of a new one with *tokens*, if there are any."""
        with self._lock:
            self._sessions.pop(name, None)
            if not tokens:
                return ""
            if len(self._sessions) >= SESSIONS_MAX:
                # A script that keeps signing in loses its own sessions.
                owners = {key: min(each[1].values()) for key, each in self._sessions.items()}
                [(most, _)] = Counter(owners.values()).most_common(1)
                del self._sessions[next(key for key, token in owners.items() if token == most)]
            name = secrets.token_urlsafe(32)
            self._sessions[name] = now + SESSION_SECONDS, tokens
            return name


class Rights:
    """The rights of one token in one region, for one request. Whatever cannot be verified is hidden."""

    def __init__(self, own: ExporterSettings, token: str, *, allows_anonymous: bool, is_dark: bool = False) -> None:
        # Always use the visitor's token, even if it is empty, and never the token of `serve`.
        self.nomad = replace(own, api=replace(own.api, token=token)).reader()
        self.is_unverified = is_dark
        """Whether Nomad could not be asked."""
        self._answers: dict[tuple[str, str], bool] = {}
        self._has_token: bool | None = None
        self._needs_token = bool(own.api.client_cert or own.api.http_auth) and not allows_anonymous

    @property
    def problem(self) -> str:
        """The reason why permissions cannot be verified, if any."""
        lacks_token = self._needs_token and not self.has_token()
        if self.is_unverified:
            return _UNVERIFIED
        return _NOT_SIGNED_IN if lacks_token else ""

    def has_token(self) -> bool:
        """Return whether Nomad knows the token."""
        if self._has_token is None and not self.is_unverified:
            try:
                self._has_token = bool(self.nomad.ask(token_type))
            except ApiFailure:
                self.is_unverified = True
        return bool(self._has_token)

    def has_acls(self) -> bool:
        """Return whether Nomad answers, and refuses this token something."""
        try:
            self.nomad.ask(lambda api: api.get(_MANAGE, {"per_page": 1}, stale=True, decode=len))
        except ApiFailure as error:
            return is_refusal(error) and _NO_ACLS not in str(error)
        return False

    @property
    def reads_agents(self) -> bool:
        """Whether the visitor may see servers and clients, which requires `node:read`."""
        return self._allows("/v1/nodes")

    def reads_jobs(self, namespace: str) -> bool:
        """Return whether the token has `read-job` in *namespace*.

        The request names a job that does not exist. Nomad returns an empty list if the token has the capability.
        """
        return self._allows(_READ_JOB, namespace)

    def readable(self, namespaces: Collection[str]) -> set[str]:
        """Return the *namespaces* in which the token has `read-job`."""
        if self.is_management():
            return set(namespaces)
        self._verify(_READ_JOB, namespaces)
        return {each for each in namespaces if self._answers.get((_READ_JOB, each))}

    def reads(self, record: Record) -> bool:
        """Return whether the visitor may see *record*."""
        if "namespace" in BY_NAME[record.alert].subject:
            return self.reads_jobs(record.subject[0])
        path = next((each.source.path for each in FIGURES if each.alert.name == record.alert), None)
        return self._allows(path) if path else self.reads_agents

    def cause(self, record: Record) -> str:
        """Return the cause of a visible *record*; empty if it could name a job that the visitor may not see."""
        is_hidden = BY_NAME[record.alert].names_any_job and not self.is_management()
        if is_hidden or not self.reads_culprit(record):
            return ""
        if record.facts and record.facts.unmarked:
            return record.facts.unmarked
        return record.cause

    def reads_culprit(self, record: Record) -> bool:
        """Return False if another job or a variable caused *record*, and the visitor may not read its namespace."""
        if record.shared is not None:
            incident = record.shared.facts
            if incident is None:
                return self.is_management()
            if incident.namespace and not self.reads_jobs(incident.namespace):
                return False
        return self.reads_cause(record.facts)

    def reads_cause(self, facts: CauseFacts | None) -> bool:
        """Return whether the visitor may read every namespace that a cause names."""
        if facts is None or facts.has_unknown_namespaces:
            return self.is_management()
        return all(map(self.reads_jobs, facts.namespaces))

    def is_management(self) -> bool:
        """Return whether the visitor may see everything."""
        return self._allows(_MANAGE)

    def _allows(self, path: str, namespace: str = "default") -> bool:
        if (path, namespace) not in self._answers:
            self._verify(path, (namespace,))
        return self._answers.get((path, namespace), False)

    def _verify(self, path: str, namespaces: Collection[str]) -> None:
        """Ask Nomad about all *namespaces* on one connection."""

        def ask(api: NomadApi) -> None:
            for namespace in (each for each in namespaces if (path, each) not in self._answers):
                try:
                    api.get(path, {"namespace": namespace, "per_page": 1}, stale=True, decode=len)
                except ApiError as error:
                    has_no_acls = _NO_ACLS in str(error)
                    if not has_no_acls and not is_refusal(error):
                        raise
                    self._answers[path, namespace] = has_no_acls
                else:
                    self._answers[path, namespace] = True

        try:
            if not self.problem:
                self.nomad.ask(ask)
        except ApiFailure:
            self.is_unverified = True
