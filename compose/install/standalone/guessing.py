"""What `serve` watches if it neither remembers the servers nor can ask for them: NOMAD_ADDR alone."""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from compose.install.standalone import roster
from compose.install.standalone.finding import host_port
from compose.install.standalone.roster import FoundServer, Roster, is_usable
from compose.serve.running import renames
from compose.serve.running.plan import Key
from compose.serve.storage.state import key_in_name
from compose.serve.storage.writable import write_error
from telemetry.apis.nomad_api import ApiSettings

_DEFAULT_REGION = "global"
_EXPECTED_SERVERS = 3
"""With fewer, the alerts about voters would be turned off, which would end those that are open."""


def is_first_start(folder: Path) -> bool:
    """Return whether no `serve` has ever watched a cluster with *folder*. One that stores nothing cannot prove that."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        names = [path.name for path in folder.iterdir()]
    except OSError:
        return False
    if write_error(folder):
        return False
    return not any(key_in_name(name) or name.startswith((roster.FILE, renames.FILE)) for name in names)


def guessed_roster(api: ApiSettings, folder: Path) -> Roster:
    """Return a roster with only the address of *api*. It has the names of the stored region, whose alerts continue."""
    address = host_port(api.address)
    unnamed = Roster(
        nomad_addr=api.address,
        region=_DEFAULT_REGION,
        servers=(FoundServer(name=address, address=address),),
        expected=_EXPECTED_SERVERS,
        is_indirect=True,
        tls_server_name=api.tls_server_name,
    )
    named = (replace(unnamed, cluster=cluster, region=region) for cluster, region in _stored_regions(folder))
    return next(filter(is_usable, named), unnamed)


def _stored_regions(folder: Path) -> Iterator[Key]:
    """Yield the regions that have files, the last watched first. The name of a file outlasts its content."""
    yield from renames.KnownRegions(folder).stored_keys
    try:
        paths = sorted(folder.iterdir(), key=lambda path: -path.lstat().st_mtime)
    except OSError:
        return  # Each read of a state file logs the reason.
    yield from filter(None, (key_in_name(path.name) for path in paths))
