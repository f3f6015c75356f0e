"""Who a visitor is, and what the visitor may read. Nomad decides that at each request, with the visitor's token.

While Nomad cannot be asked, its last answers count.
"""

import logging
import secrets
import threading
from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from functools import cached_property

from compose.serve.access.last_verified import KEPT_SECONDS, MANAGE, NO_ACLS, Right, own_token
from compose.serve.queries.callers import is_dark
from compose.serve.queries.history import why_no_logs
from compose.serve.running.plan import Key
from compose.serve.running.service import WatchedRegions
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import AlertRecord, CauseDetails
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.changes.change import OF_AGENTS
from telemetry.cluster.figures import FIGURES
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.write_rights import WriteRights, write_rights
from telemetry.shared.durations import duration_in_words

log = logging.getLogger("outrider.serve")

SESSION_SECONDS = 12 * 3_600
SESSIONS_MAX = 1_000
_READ_JOB = "/v1/job/-/allocations"
_READ_NODES = "/v1/nodes"
_READ_AGENT = "/v1/agent/self"
UNVERIFIED = "No Nomad server can verify your rights now, so jobs and clients are hidden until Nomad is back."
_REMEMBERED = (
    "No Nomad server can verify your rights now. You see only what Nomad has let your token read in the last"
    f" {duration_in_words(KEPT_SECONDS)}."
)
_NOT_ANONYMOUS = (
    "Nomad has no ACLs, and Outrider cannot verify client certificates or proxy logins. To show jobs and clients to every"
    " visitor, set serve.history.anonymous in outrider.yaml."
)
_NO_LOGS = "The log lines are hidden, because no Nomad server can verify that your token has `read-logs`."
_NOT_SIGNED_IN = (
    "Sign in with a Nomad token. Outrider cannot verify client certificates or proxy logins, so a cluster without ACLs"
    " needs serve.history.anonymous in outrider.yaml."
)


class VisitorSessions:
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
    """The rights of one token in one region, for one request. Whatever Nomad has not granted is hidden."""

    def __init__(self, service: WatchedRegions, key: Key, token: str, now: float) -> None:
        watched = service.regions[key]
        own = watched.exporter.leader_first(service.plan.regions[key].exporter)
        # Always use the visitor's token, even if it is empty, and never the token of `serve`.
        self.nomad = replace(own, api=replace(own.api, token=token)).reader()
        self.is_unverified = is_dark(watched)
        """Whether Nomad could not be asked."""
        self._token = token
        self._now = now
        self._last = watched.last_verified
        self._answers: dict[Right, bool] = {}
        self._has_token: bool | None = None
        self.token_name = ""
        """Known after `has_token`."""
        self._needs_token = bool(own.api.client_cert or own.api.http_auth) and not service.plan.history.anonymous

    @property
    def problem(self) -> str:
        """The reason why the visitor's permissions are unknown, if any."""
        lacks_token = self._needs_token and not self.has_token()
        if self.lacks_acls:
            return _NOT_ANONYMOUS if lacks_token else ""
        if self.is_unverified and not self.has_token():
            return UNVERIFIED
        return _NOT_SIGNED_IN if lacks_token else ""

    @property
    def notice(self) -> str:
        """A sentence for a visitor whose last verified rights are in use."""
        return _REMEMBERED if self.is_unverified and self.has_token() else ""

    @property
    def lacks_acls(self) -> bool:
        """Whether ACLs were off when Nomad last answered."""
        return self._last.has_acls is False

    @property
    def takes_tokens(self) -> bool:
        """Whether asking the visitor for a token can help."""
        if self._last.has_acls is None:
            return not self.is_unverified
        return self._last.has_acls

    def has_token(self) -> bool:
        """Return whether Nomad knows the token."""
        if self._has_token is None and not self.is_unverified:
            try:
                token = self.nomad.ask(own_token)
            except ApiFailure:
                self.is_unverified = True
            else:
                self._has_token = token.is_known
                self.token_name = token.Name
                self._last.note_token(self._token, token, self._now)
        if self._has_token is None:
            return self._last.knows(self._token, self._now)
        return self._has_token

    def has_acls(self) -> bool:
        """Return whether Nomad answers, and refuses this token something."""
        try:
            return not self.nomad.ask(lambda api: self._ask(api, MANAGE))
        except ApiFailure:
            return False

    def verify_all(self, namespaces: Collection[str]) -> None:
        """Ask about the rights that the pages need, so that all pages work during an outage."""
        if not self.is_management():
            self._verify(
                [Right(_READ_NODES), Right(_READ_AGENT), *(Right(_READ_JOB, namespace) for namespace in namespaces)]
            )

    def why_no_logs(self, namespace: str) -> str:
        """Return why the visitor gets no log lines of *namespace*; "" if the visitor may read them."""
        if self.is_unverified:
            return "" if self.is_management() else _NO_LOGS
        return why_no_logs(self.nomad, namespace)

    @property
    def reads_agents(self) -> bool:
        """Whether the visitor may see servers and clients, which requires `node:read`."""
        return self._allows(Right(_READ_NODES))

    @property
    def reads_server_logs(self) -> bool:
        """Whether the visitor may see lines of the servers' logs, for which Nomad requires `agent:read`."""
        return self.reads_agents and self._allows(Right(_READ_AGENT))

    def reads_jobs(self, namespace: str) -> bool:
        """Return whether the token has `read-job` in *namespace*.

        The request names a job that does not exist. Nomad returns an empty list if the token has the capability.
        """
        return self._allows(Right(_READ_JOB, namespace))

    def reads_changes(self, namespace: str) -> bool:
        """Return whether the visitor may see the changes in *namespace*, which may be `OF_AGENTS`."""
        return self.reads_agents if namespace == OF_AGENTS else self.reads_jobs(namespace)

    def readable(self, namespaces: Collection[str]) -> set[str]:
        """Return the *namespaces* in which the token has `read-job`."""
        if self.is_management():
            return set(namespaces)
        self._verify([Right(_READ_JOB, namespace) for namespace in namespaces])
        return set(filter(self.reads_jobs, namespaces))

    def reads(self, record: AlertRecord) -> bool:
        """Return whether the visitor may see *record*."""
        if "namespace" in BY_NAME[record.alert].subject:
            return self.reads_jobs(record.subject[0])
        path = next((each.source.path for each in FIGURES if each.alert.name == record.alert), None)
        return self._allows(Right(path)) if path else self.reads_agents

    def cause(self, record: AlertRecord) -> str:
        """Return the cause of a visible *record*; empty if it could name a job that the visitor may not see."""
        is_hidden = BY_NAME[record.alert].names_any_job and not self.is_management()
        if is_hidden or not self.reads_cause_of(record):
            return ""
        return record.plain_cause

    def reads_cause_of(self, record: AlertRecord) -> bool:
        """Return False if another job or a variable caused *record*, and the visitor may not read its namespace."""
        if record.shared_incident is not None:
            incident = record.shared_incident.details
            if incident is None:
                return self.is_management()
            if incident.namespace and not self.reads_jobs(incident.namespace):
                return False
        return self.reads_cause(record.details)

    def reads_cause(self, details: CauseDetails | None) -> bool:
        """Return whether the visitor may read every namespace that a cause names."""
        if details is None or details.has_unknown_namespaces:
            return self.is_management()
        return all(map(self.reads_jobs, details.namespaces))

    def is_management(self) -> bool:
        """Return whether the visitor may see everything."""
        return self._allows(MANAGE)

    def changes_jobs(self, namespace: str) -> bool:
        """Return whether the token may submit jobs in *namespace*."""
        return self._manages or self._write_rights.changes_jobs(namespace)

    @property
    def changes_clients(self) -> bool:
        """Whether the token has `node:write`."""
        return self._manages or self._write_rights.changes_clients

    @property
    def changes_servers(self) -> bool:
        """Whether the token has `operator:write`."""
        return self._manages or self._write_rights.changes_servers

    @property
    def _manages(self) -> bool:
        """Without ACLs, Nomad allows everybody everything. That must not let every visitor silence."""
        return bool(self._token) and self.has_token() and not self.lacks_acls and self.is_management()

    @cached_property
    def _write_rights(self) -> WriteRights:
        if not (self._token and self.has_token()) or self.is_unverified:
            return WriteRights()
        try:
            return self.nomad.ask(write_rights)
        except ApiFailure as error:
            log.warning("cannot read the policies of a visitor's token error=%r", str(error))
            return WriteRights()

    def _allows(self, right: Right) -> bool:
        if right not in self._answers:
            self._verify([right])
        if right in self._answers:
            return self._answers[right]
        return not self.problem and self._last.allows(self._token, right, self._now)

    def _verify(self, rights: Collection[Right]) -> None:
        """Ask Nomad about all *rights* on one connection."""

        def ask(api: NomadApi) -> None:
            for right in rights:
                if right not in self._answers:
                    self._answers[right] = self._ask(api, right)
                    self._last.note_right(self._token, right, is_granted=self._answers[right])

        if self._token:
            self.has_token()  # This renews or revokes the remembered token.
        if self.problem or self.is_unverified:
            return
        try:
            self.nomad.ask(ask)
        except ApiFailure:
            self.is_unverified = True

    def _ask(self, api: NomadApi, right: Right) -> bool:
        try:
            api.get(right.path, {"namespace": right.namespace, "per_page": 1}, stale=True, decode=len)
        except ApiError as error:
            has_acls = NO_ACLS not in str(error)
            if has_acls and not is_refusal(error):
                raise
            self._last.note_acls(has_acls=has_acls)
            return not has_acls
        return True
