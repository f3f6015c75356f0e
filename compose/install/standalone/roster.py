"""The servers that `serve` has found, and how that list follows the cluster. Pure, except for its file."""

import logging
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from compose.install.configure.text import DEFAULT_CLUSTER
from compose.serve.storage.state_folder import KeptFile
from compose.settings.file import settings_of
from compose.settings.short_file import completed, read_mapping
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

FILE = "servers.json"
GROWN_SECONDS = 86_400.0
"""After this long, additional servers are expected. An upgrade can add new servers before it removes the old ones."""


class FoundServer(msgspec.Struct, frozen=True, kw_only=True):
    """*address* is host:port of its HTTP API."""

    name: str
    address: str
    raft_id: str = ""


class Roster(msgspec.Struct, frozen=True, kw_only=True):
    """The servers of the region behind *nomad_addr*."""

    nomad_addr: str
    region: str
    servers: tuple[FoundServer, ...]
    expected: int
    server_ids: tuple[str, ...] = ()
    """Identify the cluster, also if *is_indirect*."""
    is_indirect: bool = False
    """Whether no server answers at its own address, so that *servers* has only NOMAD_ADDR."""
    tls_server_name: str = ""
    other_regions: tuple[str, ...] = ()
    federated: tuple[Roster, ...] = ()
    """Those of *other_regions* whose servers have been found."""
    grown_at: float | None = None
    cluster: str = ""
    """The name under which the state is stored."""

    @property
    def is_guess(self) -> bool:
        """Whether no agent has been asked for it."""
        return self.is_indirect and not self.server_ids


def merged(before: Roster, found: Roster, now: float, configured: int | None) -> Roster:
    """Return the servers to watch. *configured* is the setting `expected_servers`.

    Nomad forgets a dead server within a minute. It stays here until another one replaces it, or its alerts would end.
    """
    if before.is_guess:
        return replace(found, cluster=before.cluster)
    expected = configured or before.expected
    grown_at = None
    if found.expected > expected and not configured:
        grown_at = before.grown_at or now
        if now - grown_at >= GROWN_SECONDS:
            expected = found.expected
            grown_at = None
    servers = list(found.servers)
    if not (before.is_indirect or found.is_indirect):
        taken = {word for server in servers for word in (server.name, server.address)}
        departed = [server for server in before.servers if taken.isdisjoint((server.name, server.address))]
        servers += departed[: max(0, expected - len(servers))]
    servers.sort(key=lambda server: server.name)
    # A dead server changes nothing, because a reload would pause the alerts during its outage.
    server_ids = tuple(sorted({*found.server_ids, *(server.raft_id for server in servers)} - {""}))
    if found.is_indirect and set(server_ids) <= set(before.server_ids):
        server_ids = before.server_ids
    return replace(
        found,
        server_ids=server_ids,
        servers=tuple(servers),
        expected=expected,
        grown_at=grown_at,
        other_regions=tuple(sorted({*found.other_regions, *(other.region for other in before.federated)})),
        federated=before.federated,
        cluster=before.cluster,
    )


def as_settings(roster: Roster) -> dict[str, object]:
    """Return the settings that watch *roster*."""
    shared = {"cluster": roster.cluster or DEFAULT_CLUSTER, "scrape": {"scheme": urlsplit(roster.nomad_addr).scheme}}
    if not roster.federated:
        return {**shared, "region": roster.region, **_topology(roster)}
    return {**shared, "regions": [{"name": each.region, **_topology(each)} for each in (roster, *roster.federated)]}


def _topology(roster: Roster) -> dict[str, object]:
    servers = [{"name": server.name, "address": server.address} for server in roster.servers]
    return {"expected_servers": roster.expected, "servers": servers}


def is_usable(roster: Roster) -> bool:
    """Return whether the settings accept *roster*. Damage can leave valid JSON with an invalid name or address."""
    try:
        settings_of(*completed(read_mapping(None), as_settings(roster), FILE))
    except ValueError:
        return False
    return True


def _decoded(content: bytes) -> Roster:
    roster = msgspec.json.decode(content, type=Roster)
    if not is_usable(roster):
        raise ValueError("a name, an address or the number of servers is invalid")
    return roster


def read_roster(folder: Path) -> Roster | None:
    """Return the remembered servers."""
    return StateFile(folder / FILE, Format.SERVERS).read(_decoded)


def save_roster(folder: Path, roster: Roster) -> KeptFile:
    """Remember *roster*, and return its file."""
    file = KeptFile(StateFile(folder / FILE, Format.SERVERS))
    try:
        file.write(Format.SERVERS.encoded(roster))
    except NotWritten as error:
        log.warning(
            "the servers cannot be saved, so a start while Nomad is down watches only NOMAD_ADDR error=%r", str(error)
        )
    return file
