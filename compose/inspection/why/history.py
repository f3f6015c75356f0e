"""Asks `outrider serve` for the history of a job."""

from dataclasses import dataclass, replace
from urllib.parse import urlsplit

import msgspec

from compose.inspection.why.open_alerts import OpenAlerts, unread
from compose.locating.fingerprint import fingerprint_of
from compose.locating.identity import Agents
from compose.settings.serve import is_loopback
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.apis.serve_api import connect_to_serve
from telemetry.history.records import History
from telemetry.shared.compiled import compiled

TIMEOUT_SECONDS = 5.0
_JOB_HISTORY = "The job history"
_OPEN_ALERTS = "The list of open alerts"


@dataclass(frozen=True, slots=True, kw_only=True)
class HistorySource:
    """The address of `outrider serve`. *is_named* is true if the user explicitly gave *url* or its settings file."""

    url: str
    cluster: str = ""
    is_named: bool = True
    allows_http: bool = False
    ca_file: str = ""
    other_urls: tuple[str, ...] = ()
    """The other `serve` processes."""
    is_local: bool = False
    """Whether it was found on this machine. It then *is_named* if it may get the token."""

    def in_turn(self) -> list[HistorySource]:
        """Return one source for each process. Ask the next one if a process is down."""
        return [replace(self, url=url, other_urls=()) for url in (self.url, *self.other_urls)]

    def objection(self, nomad: ApiSettings, what: str = _JOB_HISTORY) -> str:
        """Return why the caller's token must not be sent there; "" if it may."""
        if self.is_clear_text(nomad) and nomad.address.startswith("https:") and not self.allows_http:
            return (
                f"{what} at {self.url} was not read, because your token would be sent unencrypted. Use an"
                " HTTPS proxy or an SSH tunnel, or add --history-over-http."
            )
        return ""

    def read(self, nomad: ApiSettings, region: str, namespace: str, job: str) -> History:
        """Return the history of a job. If it cannot be read, it is empty and has a note."""
        query = {"region": region, "namespace": namespace, "job": job}
        history, notes = self._ask(nomad, query, History, _JOB_HISTORY)
        if history is None:
            return noted(*notes)
        history.notes.extend(notes)
        return history

    def open_alerts(self, nomad: ApiSettings, region: str) -> OpenAlerts:
        """Return the open alerts of *region*. If they cannot be read, a note says why."""
        found, notes = self._ask(nomad, {"region": region, "alerts": "open"}, OpenAlerts, _OPEN_ALERTS)
        return unread(*notes) if found is None else msgspec.structs.replace(found, notes=(*found.notes, *notes))

    def _ask[T](
        self, nomad: ApiSettings, query: dict[str, str], kind: type[T], what: str
    ) -> tuple[T | None, list[str]]:
        """Return the answer of the first process that responds, and notes in which *what* names that answer."""
        failures = []
        for source in self.in_turn():
            if objection := source.objection(nomad, what):
                return None, [objection]
            exposure = []
            # Send only the token: the login and the certificates are for Nomad.
            serve = ApiSettings(
                address=source.url, token=nomad.token, ca_cert=self.ca_file, timeout_seconds=TIMEOUT_SECONDS
            )
            try:
                with connect_to_serve(serve, "/history") as api:
                    exposure = source._exposure(nomad)  # noqa: SLF001, the same class
                    found = self._get(api, nomad, query, kind)
            except ApiUnreachable as error:
                failures += [f"{what} was not read: {error}", *exposure]
                continue
            except ApiError as error:
                problem = f"{what} at {source.url} was not read: {error.body.strip()[:300]} ({error.status})."
                return None, [problem, *exposure]
            except ApiFailure:
                problem = (
                    f"{what} was not read: {source.url} sent an unexpected response. Check that `outrider serve`"
                    " listens at that address."
                )
                return None, [problem, *exposure]
            if found is None:
                return None, [f"{what} was not read: {source.url} sent an empty answer.", *exposure]
            return found, exposure
        return None, failures

    def _get[T](self, api: NomadApi, nomad: ApiSettings, query: dict[str, str], kind: type[T]) -> T | None:
        # `serve` may watch other clusters with the same names.
        place = {"cluster": self.cluster} | query | fingerprint_of([Agents([nomad])]).as_query()
        params = {name: value for name, value in place.items() if value}
        found: T | None = api.get("/history", params, decode=msgspec.json.Decoder(compiled(kind)).decode).value
        return found

    def _exposure(self, nomad: ApiSettings) -> list[str]:
        return [f"Your token was sent unencrypted to {self.url}."] if self.is_clear_text(nomad) else []

    def is_clear_text(self, nomad: ApiSettings) -> bool:
        """Return whether the token would leave this machine unencrypted."""
        parts = urlsplit(self.url)
        stays_here = self.is_local or is_loopback(parts.hostname or "")
        return bool(nomad.token) and parts.scheme != "https" and not stays_here

    def how_to_name(self, file: str) -> str:
        """Return how the user lets the token go there. *file* is the settings file."""
        if self.is_local:
            return (
                f"add `--history {self.url}`. Outrider cannot confirm that this is your or root's `serve` for this"
                " cluster, so it has not sent your token"
            )
        return f"add `-f {file}`. With `-f`, Outrider sends your token to {self.url}"


def noted(*notes: str) -> History:
    """Return a history that has only *notes*."""
    return History(allocations=[], evaluations=[], logs=[], notes=list(notes))
