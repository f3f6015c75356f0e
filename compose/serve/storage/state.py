"""The state that `outrider serve` keeps across a restart: each region's alerts, jobs and agents.

A read or write error never stops the process, because no alert about a job can page without it.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote

import msgspec

from telemetry.scrape.description import AgentRole, Target
from telemetry.scrape.discovery import RegionRole
from telemetry.scrape.members import KnownTargets
from telemetry.shared.compiled import compiled
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.watching.state.saved_state import BYTES_MAX, SavedState, decoded

_REGION_FILE = re.compile(r"[a-z]+@([^@]+)@([^@]+)\.(?:json|sqlite)")


def default_folder(environment: Mapping[str, str], port: int) -> Path:
    """Return the state folder that systemd or Nomad provides, or else a per-port folder in the user's home."""
    if folders := environment.get("STATE_DIRECTORY"):
        return Path(folders.partition(":")[0])
    if allocation := environment.get("NOMAD_ALLOC_DIR"):
        return Path(allocation, "data", "outrider")
    home = environment.get("XDG_STATE_HOME") or Path(environment.get("HOME") or ".", ".local", "state")
    return Path(home, "outrider", str(port))


def key_in_name(name: str) -> tuple[str, str] | None:
    """Return the cluster and the region whose file has this *name*, or None for any other file."""
    found = _REGION_FILE.match(name)
    return (unquote(found[1]), unquote(found[2])) if found else None


@dataclass(frozen=True, slots=True)
class RegionFiles:
    """The files of one region below *folder*."""

    folder: Path
    cluster: str
    region: str
    stored_as: str = ""
    """The cluster's name in the names of the files, if it is not *cluster*."""

    @property
    def stored_key(self) -> tuple[str, str]:
        """The cluster and the region in the names of the files."""
        return self.stored_as or self.cluster, self.region

    @property
    def suffix(self) -> str:
        """The part of a file's name that says which region it is about."""
        return "".join(f"@{quote(name, safe='')}" for name in self.stored_key)

    @property
    def checks_file(self) -> Path:
        """The file that the exporter writes."""
        return self._file(Format.CHECKS)

    @property
    def history_file(self) -> Path:
        """The SQLite file with the failures."""
        return self._file(Format.HISTORY)

    @property
    def incidents_file(self) -> Path:
        """The file with the ended alerts."""
        return self._file(Format.INCIDENTS)

    @property
    def outbox_file(self) -> Path:
        """The file with the incidents for Alertmanager, and their posts."""
        return self._file(Format.OUTBOX)

    @property
    def notifications_file(self) -> Path:
        """The file with the incidents, links and silences of `--notify`."""
        return self._file(Format.NOTIFICATIONS)

    @property
    def stop_mark(self) -> Path:
        """An empty file that exists while `notifications_file` has all that was sent, because `serve` has stopped."""
        return Path(f"{Format.NOTIFICATIONS.path_in_use(self.notifications_file)}.stopped")

    def files(self) -> list[Path]:
        """Return the files that exist, with the history's backup and journals, and the copies that were kept."""
        return sorted(path for kind in ("json", "sqlite") for path in self.folder.glob(f"*{self.suffix}.{kind}*"))

    def move_to(self, other: RegionFiles) -> None:
        """Give these files to *other*, and overwrite none. A second call completes an interrupted move. Raises OSError."""
        targets = {path: path.with_name(path.name.replace(self.suffix, other.suffix)) for path in self.files()}
        for target in targets.values():
            if target.exists():
                raise FileExistsError(f"{target} exists")
        for path, target in targets.items():
            path.rename(target)

    @property
    def acls_file(self) -> Path:
        """The file that says whether the region has ACLs."""
        return self._file(Format.ACLS)

    def saved_state(self) -> SavedState:
        """Return the stored alerts and jobs."""
        return StateFile(self.checks_file, Format.CHECKS).read(decoded, BYTES_MAX) or SavedState()

    def agents(self) -> dict[RegionRole, KnownTargets]:
        """Return the agents that were found before the restart."""
        saved = self._agents_file.read(_decoded_agents, BYTES_MAX) or {}
        return {
            RegionRole(self.cluster, self.region, role): KnownTargets.of(targets) for role, targets in saved.items()
        }

    def save_agents(self, known: Mapping[RegionRole, KnownTargets]) -> None:
        """Write the agents if they have changed. Raises NotWritten."""
        agents = {place.role.value: list(each.targets.values()) for place, each in known.items()}
        self._agents_file.write(Format.AGENTS.encoded(agents))

    @property
    def _agents_file(self) -> StateFile:
        return StateFile(self._file(Format.AGENTS), Format.AGENTS)

    def _file(self, form: Format) -> Path:
        return self.folder / f"{form.stem}{self.suffix}{form.extension}"


class _StoredAgents(msgspec.Struct):
    """Its fields are the values of `AgentRole`."""

    server: list[Target] | None = None
    client: list[Target] | None = None
    exporter: list[Target] | None = None


def _decoded_agents(content: bytes) -> dict[AgentRole, list[Target]]:
    stored = msgspec.json.decode(content, type=compiled(_StoredAgents))
    by_role = {AgentRole.SERVER: stored.server, AgentRole.CLIENT: stored.client, AgentRole.EXPORTER: stored.exporter}
    return {role: targets for role, targets in by_role.items() if targets is not None}
