"""What a person asks for on the command line, and the destination that follows from it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.commands import Place

if TYPE_CHECKING:
    from compose.settings.file import Settings, ShortSettings
    from telemetry.jobs.owner import Default

DEFAULT_FILE = Path("outrider.yaml")


class NotLocated(ValueError):
    """The options name no single cluster and region. The message has the reason and the remedy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """The options of a command. The environment is not among them."""

    file: Path | None = None
    """None if the person named no file."""
    cluster: str = ""
    region: str = ""
    addresses: tuple[str, ...] = ()
    credentials: Mapping[str, Any] = field(default_factory=dict)
    """The options for the token and TLS, as `taken_credentials` returns them."""
    writes: bool = False
    """Whether the command changes the cluster. The read-only token of the settings is then of no use."""

    @property
    def path(self) -> Path:
        """The settings file, named or not."""
        return self.file or DEFAULT_FILE


@dataclass(frozen=True, slots=True, kw_only=True)
class Destination:
    """One region of one cluster, and how to ask it."""

    api: ApiSettings
    """The credentials for this cluster, with the address to ask first."""
    agents: Mapping[str, str]
    """The URLs that may receive these credentials, in order. Each has its name in the settings, if it is listed."""
    cluster: str = ""
    region: str = ""
    settings: Settings | None = None
    """None unless the settings describe this cluster."""
    short_settings: ShortSettings | None = None
    """The short file of `serve --notify`, if it applies."""
    uses_shell: bool = True
    """Whether the shell's variables belong to this cluster."""
    trusts_file: bool = False
    """Whether the token may go to the other addresses in the settings, such as that of `outrider serve`."""
    notes: tuple[str, ...] = ()

    @property
    def checked_cluster(self) -> str:
        """The cluster's name if the settings confirm it; otherwise empty."""
        return self.cluster if self.settings else ""

    @property
    def job_defaults(self) -> tuple[Default, ...]:
        """The settings under `jobs`."""
        settings = self.settings or self.short_settings
        return settings.job_defaults if settings else ()

    def place(self, address: str = "") -> Place:
        """Return the place for the answer and its commands. *address* is that of the agent that has answered."""
        return Place(
            cluster=self.cluster,
            region=self.region,
            address=address or self.api.address,
            tls_server_name=self.api.tls_server_name,
            is_cluster_checked=self.settings is not None,
            demo=self.settings.demo if self.settings else None,
        )
