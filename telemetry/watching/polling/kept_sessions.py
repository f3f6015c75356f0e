"""The connections of the leader probes, which outlive a reload.

Only a connection from before the fault can tell a server that accepts no new ones from a server that is dead.
"""

from collections.abc import Collection

from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.scrape.description import Target
from telemetry.shared.clock import Clock
from telemetry.watching.state.settings import ExporterSettings


class KeptSessions:
    """One session for each server. Not thread-safe, unlike the sessions."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._sessions: dict[ApiSettings, NomadApi] = {}

    def of(self, server: Target, settings: ExporterSettings) -> NomadApi:
        """Return the session with *server*."""
        api = _api_of(server, settings)
        if api not in self._sessions:
            self._sessions[api] = NomadApi(api, clock=self._clock)
        return self._sessions[api]

    def keep_only(self, settings: ExporterSettings) -> None:
        """Close the sessions that *settings* do not need."""
        self._close(self._sessions.keys() - {_api_of(server, settings) for server in settings.servers})

    def close(self) -> None:
        """Close all sessions."""
        self._close(list(self._sessions))

    def _close(self, apis: Collection[ApiSettings]) -> None:
        for api in apis:
            self._sessions.pop(api).close()


def _api_of(server: Target, settings: ExporterSettings) -> ApiSettings:
    return settings.api_of(server, settings.timeout_seconds)
