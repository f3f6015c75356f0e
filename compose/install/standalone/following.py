"""Keeps the list of servers up to date while `serve` runs."""

import logging
import threading
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from msgspec.structs import replace as with_fields

from compose.install.configure.found import ConfigureError
from compose.install.standalone.federation import followed
from compose.install.standalone.finding import find_servers, host_port, next_roster, reason_of
from compose.install.standalone.guessing import guessed_roster, is_first_start
from compose.install.standalone.roster import Roster, merged, read_roster
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.shared.clock import Clock

log = logging.getLogger("outrider.serve")

ROUND_SECONDS = 20.0
GUESSING_SECONDS = 3.0
"""The pause between two rounds while the servers are unknown."""
ANSWER_SECONDS = 3.0


class ServerFinder:
    """Follows the servers behind *api*, beginning with those that are remembered in *folder*. Raises SettingsError."""

    def __init__(self, api: ApiSettings, folder: Path, clock: Clock) -> None:
        self.api = api
        self.expected_servers: int | None = None
        """The setting of that name."""
        self.follows_federation = True
        self.unwatched: Mapping[str, str] | None = None
        """Why each federated region is not watched. None before the first round."""
        self._clock = clock
        self._problem = ""
        remembered = read_roster(folder)
        if remembered is not None and remembered.nomad_addr == api.address:
            self.roster = remembered
        else:
            self.roster = self._first(remembered, folder)
        if not self.roster.is_guess:
            _report(self.roster)

    def start(self) -> None:
        """Run a round now and then, until the process ends."""
        threading.Thread(target=self._run, name="servers", daemon=True).start()

    def round(self) -> None:
        """Ask the first agent that answers. If none does, the list stays as it is."""
        before, api = self.roster, replace(self.api, timeout_seconds=ANSWER_SECONDS)
        try:
            self.roster, api = next_roster(api, before, self._clock.wall(), self.expected_servers)
        except ConfigureError as error:
            self._note_problem(str(error))
        else:
            self._problem = ""
            if before.is_guess:
                _report(self.roster)
        self._follow_federation(api)

    def _note_problem(self, problem: str) -> None:
        if self.roster.is_guess and problem != self._problem:
            log.warning("cannot find the servers, watching only NOMAD_ADDR error=%r", problem)
        elif not self._problem:
            log.warning("cannot list the servers, using the remembered ones error=%r", problem)
        self._problem = problem

    def _follow_federation(self, api: ApiSettings) -> None:
        if not self.follows_federation:
            self.roster = with_fields(self.roster, federated=())
            self.unwatched = {}
            return
        federated, unwatched = followed(api, self.roster, self._clock.wall())
        for roster in federated:
            if all(roster.region != known.region for known in self.roster.federated):
                _report(roster)
        self.roster = with_fields(self.roster, federated=federated)
        if not self._problem:  # Otherwise this region is to blame, and has its own alerts.
            self.unwatched = unwatched

    def _first(self, remembered: Roster | None, folder: Path) -> Roster:
        try:
            found = find_servers(replace(self.api, timeout_seconds=ANSWER_SECONDS), None)
        except (ApiFailure, ConfigureError) as error:
            return self._without_answer(remembered, folder, reason_of(self.api, error))
        if remembered is None:
            return found
        if set(found.server_ids).isdisjoint(remembered.server_ids):
            # The jobs of the remembered cluster would look purged, and their pages would resolve.
            raise SettingsError(
                f"{folder} has the state of the cluster at {remembered.nomad_addr}, but NOMAD_ADDR leads to another"
                " cluster; correct NOMAD_ADDR, or choose another folder with --state-dir"
            )
        return merged(remembered, found, self._clock.wall(), None)

    def _without_answer(self, remembered: Roster | None, folder: Path, reason: str) -> Roster:
        """Return what to watch, because Nomad may be down. Raises SettingsError if NOMAD_ADDR has never worked."""
        problem = f"cannot find the servers through NOMAD_ADDR: {reason}"
        if remembered is None:
            if is_first_start(folder):
                raise SettingsError(problem) from None
            return guessed_roster(self.api, folder)
        has_same_scheme = urlsplit(self.api.address).scheme == urlsplit(remembered.nomad_addr).scheme
        if has_same_scheme and any(server.address == host_port(self.api.address) for server in remembered.servers):
            return with_fields(remembered, nomad_addr=self.api.address)
        # The address and the token may belong to another cluster than the stored alerts.
        raise SettingsError(
            f"{problem}\nTo watch the remembered servers, set NOMAD_ADDR={remembered.nomad_addr}"
        ) from None

    def _run(self) -> None:
        while True:
            try:
                self.round()
            except Exception:
                log.exception("task failed task=servers")
            threading.Event().wait(GUESSING_SECONDS if self.roster.is_guess else ROUND_SECONDS)


def _report(roster: Roster) -> None:
    servers = ", ".join(f"{server.name} at {server.address}" for server in roster.servers)
    log.info("servers: %s region=%s", servers, roster.region)
    if roster.is_indirect:
        log.warning("the servers do not answer at their own addresses, so everything is read through NOMAD_ADDR")
