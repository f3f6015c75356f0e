"""Asks `outrider serve` for the history of a job."""

from dataclasses import dataclass, replace
from urllib.parse import urlsplit

import msgspec

from compose.locating.fingerprint import fingerprint_of
from compose.locating.identity import Agents
from compose.settings.serve import is_loopback
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.apis.serve_api import connect_to_serve
from telemetry.history.records import History
from telemetry.shared.compiled import compiled

TIMEOUT_SECONDS = 5.0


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

    def in_turn(self) -> list["HistorySource"]:
        """Return one source for each process. Ask the next one if a process is down."""
        return [replace(self, url=url, other_urls=()) for url in (self.url, *self.other_urls)]

    def objection(self, nomad: ApiSettings) -> str:
        """Return why the caller's token must not be sent there; "" if it may."""
        if self._is_clear_text(nomad) and nomad.address.startswith("https:") and not self.allows_http:
            return (
                f"The job history at {self.url} was not read, because your token would be sent unencrypted. Use an"
                " HTTPS proxy or an SSH tunnel, or add --history-over-http."
            )
        return ""

    def read(self, nomad: ApiSettings, region: str, namespace: str, job: str) -> History:
        """Return the history of a job. If it cannot be read, it is empty and has a note."""
        failures = []
        for source in self.in_turn():
            if objection := source.objection(nomad):
                return noted(objection)
            exposure = []
            # Send only the token: the login and the certificates are for Nomad.
            serve = ApiSettings(
                address=source.url, token=nomad.token, ca_cert=self.ca_file, timeout_seconds=TIMEOUT_SECONDS
            )
            try:
                with connect_to_serve(serve, "/history") as api:
                    exposure = source._exposure(nomad)  # noqa: SLF001, the same class
                    history = source._read(api, nomad, region, namespace, job)  # noqa: SLF001
            except ApiUnreachable as error:
                failures += [f"The job history was not read: {error}", *exposure]
            else:
                history.notes.extend(exposure)
                return history
        return noted(*failures)

    def _read(self, api: NomadApi, nomad: ApiSettings, region: str, namespace: str, job: str) -> History:
        place = {"cluster": self.cluster, "region": region, "namespace": namespace, "job": job}
        # `serve` may watch other clusters with the same names.
        place |= fingerprint_of([Agents([nomad])]).as_query()
        params = {name: value for name, value in place.items() if value}
        try:
            history: History = api.get("/history", params, decode=msgspec.json.Decoder(compiled(History)).decode).value
        except ApiError as error:
            return noted(f"The job history at {self.url} was not read: {error.body.strip()[:300]} ({error.status}).")
        except ApiUnreachable:
            raise
        except ApiFailure:
            return noted(
                f"The job history was not read: {self.url} sent an unexpected response. Check that `outrider serve`"
                " listens at that address."
            )
        return history or noted(f"The job history was not read: {self.url} sent an empty answer.")

    def _exposure(self, nomad: ApiSettings) -> list[str]:
        return [f"Your token was sent unencrypted to {self.url}."] if self._is_clear_text(nomad) else []

    def _is_clear_text(self, nomad: ApiSettings) -> bool:
        parts = urlsplit(self.url)
        return bool(nomad.token) and parts.scheme != "https" and not is_loopback(parts.hostname or "")


def noted(*notes: str) -> History:
    """Return a history that has only *notes*."""
    return History(allocations=[], evaluations=[], logs=[], notes=list(notes))
