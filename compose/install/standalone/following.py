"""Keeps the list of servers up to date while `serve` runs."""

import logging
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from msgspec.structs import replace as with_fields

from compose.install.configure.found import ConfigureError
from compose.install.standalone.finding import find_servers
from compose.install.standalone.roster import Roster, merged, read_roster
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.nomad.refusals import explained
from telemetry.shared.clock import Clock

log = logging.getLogger("outrider.serve")

ROUND_SECONDS = 20.0
ANSWER_SECONDS = 3.0


class ServerFinder:
    """Follows the servers behind *api*, beginning with those that are remembered in *folder*. Raises SettingsError."""

    def __init__(self, api: ApiSettings, folder: Path, clock: Clock) -> None:
        self.api = api
        self.expected_servers: int | None = None
        """The setting of that name."""
        self._clock = clock
        self._problem = ""
        remembered = read_roster(folder)
        if remembered is not None and remembered.nomad_addr == api.address:
            self.roster = remembered
        else:
            self.roster = self._first(remembered, folder)

    def start(self) -> None:
        """Run a round now and then, until the process ends."""
        threading.Thread(target=self._run, name="servers", daemon=True).start()

    def round(self) -> None:
        """Ask the first agent that answers. If none does, the list stays as it is."""
        before = self.roster
        problems = []
        for api in self._agents():
            try:
                found = find_servers(api, before)
            except (ApiFailure, ConfigureError) as error:
                problems.append(_reason(api, error))
                continue
            if api.address != before.nomad_addr and set(found.server_ids).isdisjoint(before.server_ids):
                problems.append(f"{api.address} belongs to another cluster")
                continue
            found = with_fields(found, nomad_addr=before.nomad_addr)
            self.roster = merged(before, found, self._clock.wall(), self.expected_servers)
            self._problem = ""
            return
        if not self._problem:
            log.warning("cannot list the servers, using the remembered ones error=%r", problems[0])
        self._problem = problems[0]

    def _first(self, remembered: Roster | None, folder: Path) -> Roster:
        try:
            found = find_servers(replace(self.api, timeout_seconds=ANSWER_SECONDS), None)
        except (ApiFailure, ConfigureError) as error:
            raise SettingsError(f"cannot find the servers through NOMAD_ADDR: {_reason(self.api, error)}") from None
        if remembered is None:
            return found
        if set(found.server_ids).isdisjoint(remembered.server_ids):
            # The jobs of the remembered cluster would look purged, and their pages would resolve.
            raise SettingsError(
                f"{folder} has the state of the cluster at {remembered.nomad_addr}, but NOMAD_ADDR leads to another"
                " cluster; correct NOMAD_ADDR, or choose another folder with --state-dir"
            )
        return merged(remembered, found, self._clock.wall(), None)

    def _agents(self) -> Iterator[ApiSettings]:
        api = replace(self.api, timeout_seconds=ANSWER_SECONDS)
        yield api
        scheme = urlsplit(api.address).scheme
        for server in self.roster.servers:
            yield replace(api, address=f"{scheme}://{server.address}", tls_server_name=self.roster.tls_server_name)

    def _run(self) -> None:
        while True:
            try:
                self.round()
            except Exception:
                log.exception("task failed task=servers")
            threading.Event().wait(ROUND_SECONDS)


def _reason(api: ApiSettings, error: ApiFailure | ConfigureError) -> str:
    needed = "the read-only token of docs/start/standalone.md"
    return explained(api.address, error, api, needed) if isinstance(error, ApiFailure) else str(error)
