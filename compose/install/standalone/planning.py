"""Makes the plan of a standalone `serve` from the servers that it has found, and from an optional settings file."""

import os
import socket
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote, urlsplit

import yaml
from msgspec.structs import replace as with_fields

from compose.install.standalone.finding import host_port
from compose.install.standalone.following import ServerFinder
from compose.install.standalone.roster import Roster, as_settings, save_roster
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, ServePlan, plan_of, token_from
from compose.serve.storage.state_folder import KeptFile
from compose.settings.file import settings_of
from compose.settings.serve import DEFAULT_ADDRESS, read_serve
from compose.settings.short_file import OF_THE_FULL_INSTALLATION, TOPOLOGY, completed, read_mapping, without
from compose.settings.topology import handed_over
from compose.settings.yaml_reader import Section, SettingsError
from telemetry.apis import nomad_api
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import Clock

_OF_ONE_REGION = ("region", "clients")
"""A file with one of these settings is about the region of NOMAD_ADDR alone."""


def loopback_address(file: Path | None) -> str:
    """Return where to listen without --listen. Raises SettingsError."""
    serve = read_serve(_read(file)[1])
    return serve.loopback_address if serve else DEFAULT_ADDRESS


class StandalonePlans:
    """Reads the plan at the start and at each reload. `serve` listens at *host* and *port*."""

    def __init__(self, file: Path | None, folder: Path, host: str, port: int, clock: Clock) -> None:
        self._file = file
        self._folder = folder
        self._clock = clock
        self._address = join_host_port(socket.gethostname() if host in {"0.0.0.0", "::"} else host, port)
        self._finder: ServerFinder | None = None
        self._roster: Roster | None = None
        """The servers of the last plan."""
        self._cluster = ""
        self._finds_servers = False
        self._saved: KeptFile | None = None
        self.has_open_outage: Callable[[], bool] = bool
        """Whether a page about the whole region has yet to end."""

    @property
    def is_outdated(self) -> bool:
        """Whether the servers have changed after the last `read`."""
        return self._finder is not None and self._next_roster(self._finder) != self._roster

    def read(self, options: Options, standalone: Standalone) -> ServePlan:
        """Return the plan. Raises SettingsError."""
        if self._finder is not None:
            self._roster = self._next_roster(self._finder)  # A broken file must not cause one reload after another.
        node, top = _read(self._file)
        added: dict[str, object] = {"serve": {"address": self._address}}
        has_listed_servers = any(map(top.has, TOPOLOGY))
        if not has_listed_servers:
            options = replace(options, api=_at_nomad_addr(options.api))
            roster = self._find(options, top)
            options = replace(options, api=replace(options.api, tls_server_name=roster.tls_server_name))
            if roster.federated:
                node = without(node, "expected_servers")  # The roster has it.
            added |= as_settings(roster)
            names = {other.region: other.tls_server_name for other in roster.federated}
            standalone = replace(standalone, knows_servers=not roster.is_guess, tls_server_names=names)
        self._finds_servers = not has_listed_servers
        settings = settings_of(*completed(node, added, str(self._file or "the settings found through NOMAD_ADDR")))
        self._cluster = settings.cluster
        return plan_of(settings, options, replace(standalone, has_listed_servers=has_listed_servers))

    def unwatched(self) -> Mapping[str, str] | None:
        """Return why each federated region is not watched, or None if that is not known yet."""
        if self._finder is None or not self._finds_servers:
            return {}
        unwatched = self._finder.unwatched
        return None if self.is_outdated else unwatched  # A region that has been found is watched after the reload.

    def remember(self) -> None:
        """Save the servers of the last plan."""
        if self._roster is not None and not self._roster.is_guess:
            self._saved = save_roster(self._folder, with_fields(self._roster, cluster=self._cluster))

    def restore_file(self) -> None:
        """Save the servers again if their file is missing."""
        if self._saved is not None:
            self._saved.restore()

    def _next_roster(self, finder: ServerFinder) -> Roster:
        """Keep a wrongly guessed region until its page has resolved. The alerts of a dropped region only expire."""
        watched, found = self._roster, finder.roster
        if watched is not None and watched.is_guess and watched.region != found.region and self.has_open_outage():
            return watched
        return found if finder.follows_federation else with_fields(found, federated=())

    def _find(self, options: Options, top: Section) -> Roster:
        api = options.api
        serve = read_serve(top)
        if not api.token and serve and serve.token_file:
            api = replace(api, token=token_from(Path(handed_over(serve.token_file))))
        expected_servers = top.integer("expected_servers", 0) or None
        finder = self._finder or ServerFinder(api, self._folder, self._clock)
        finder.api = api
        finder.expected_servers = expected_servers
        finder.follows_federation = not any(map(top.has, _OF_ONE_REGION))
        if self._finder is None:
            self._finder = finder
            finder.start()
        self._roster = self._next_roster(finder)
        return with_fields(self._roster, expected=expected_servers or self._roster.expected)

    def follow_token(self, plan: ServePlan) -> None:
        """Ask for the servers with the token of *plan*, whose file may have changed."""
        if self._finder is not None:
            token = next(iter(plan.regions.values())).exporter.api.token
            self._finder.api = replace(self._finder.api, token=token)


def _read(file: Path | None) -> tuple[yaml.MappingNode, Section]:
    node = read_mapping(file)
    top = Section(str(file), "", node)
    for name in filter(top.has, OF_THE_FULL_INSTALLATION):
        raise top.error(
            name,
            "belongs to an installation with Alertmanager, which would get no alerts with --notify; remove this"
            " setting, or leave out --notify and OUTRIDER_NOTIFY",
        )
    serve = read_serve(top)
    if serve and len(serve.addresses) > 1:
        raise top.error("serve", "has several addresses, but with --notify each copy would notify; keep one")
    return node, top


def _at_nomad_addr(api: nomad_api.ApiSettings) -> nomad_api.ApiSettings:
    """Return *api* with the address of the shell's agent, and the login that it may have."""
    text = os.environ.get("NOMAD_ADDR", "").strip() or nomad_api.DEFAULT_ADDRESS
    try:
        parts = urlsplit(text)
        api = replace(api, address=f"{parts.scheme}://{host_port(text)}")
        is_valid = not parts.path.strip("/")
    except ValueError:
        is_valid = False
    if not is_valid:
        shown = text.rpartition("@")[2]
        raise SettingsError(f"NOMAD_ADDR is {shown!r}; write a URL without a path, such as {nomad_api.DEFAULT_ADDRESS}")
    if parts.username:
        api = replace(api, http_auth=f"{unquote(parts.username)}:{unquote(parts.password or '')}")
    if parts.scheme == "http":
        # As for Nomad's own commands, the address decides whether TLS is used.
        api = nomad_api.ApiSettings(address=api.address, token=api.token, http_auth=api.http_auth)
    return api
