"""From outrider.yaml and the command line to what `outrider serve` does in each region."""

from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlencode

from compose.api_access import named, with_access
from compose.serve.state import RegionState
from compose.settings.file import Settings, load_settings
from compose.settings.jobs import load_job_defaults
from compose.settings.serve import HistorySettings
from compose.settings.thresholds import thresholds_of
from compose.settings.topology import load_consuls
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.tokens import TokenError, read_token, shown_path
from telemetry.exporting.settings import CHECKS_PER_SECOND, ExporterSettings
from telemetry.scrape.description import Region

Key = tuple[str, str]
"""The names of a cluster and of one of its regions."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """What the command line and the environment say. *api* has their token and TLS files."""

    file: Path
    api: ApiSettings
    token_file: Path | None = None
    checks_per_second: float = CHECKS_PER_SECOND


@dataclass(frozen=True, slots=True)
class RegionPlan:
    """One region, and how its servers are read."""

    region: Region
    exporter: ExporterSettings

    def with_state(self, state: RegionState) -> ExporterSettings:
        """Return the exporter's settings with the file of *state* and what that holds."""
        return replace(self.exporter, state_file=state.checks_file, memory=state.memory())


@dataclass(frozen=True, slots=True)
class Plan:
    """All regions. *token* came from *token_file* if there is one."""

    settings: Settings
    regions: dict[Key, RegionPlan]
    token: str
    token_file: Path | None

    @property
    def history(self) -> HistorySettings:
        """What is kept for `outrider why`."""
        return self.settings.serve.history if self.settings.serve else HistorySettings()

    def with_token(self, token: str) -> "Plan":
        """Return the same plan with another token."""
        regions = {
            key: replace(each, exporter=replace(each.exporter, api=replace(each.exporter.api, token=token)))
            for key, each in self.regions.items()
        }
        return replace(self, regions=regions, token=token)


def read_plan(options: Options) -> Plan:
    """Read outrider.yaml, the token and the TLS files. Raises SettingsError."""
    file = options.file
    settings = load_settings(file)
    access = settings.description.access
    token_file = _token_file(options, settings)
    api = with_access(replace(options.api, token=token_from(token_file)) if token_file else options.api, access, file)
    consuls, job_defaults = load_consuls(file), load_job_defaults(file)
    regions = {}
    for region in settings.description.regions:
        key = region.cluster or settings.cluster, region.name
        try:
            exporter = ExporterSettings(
                servers=region.servers,
                checks_per_second=options.checks_per_second,
                scheme="https" if access.is_https or options.api.chooses_tls else "http",
                api=named(api, access.server_name_of("server", region.name)),
                job_defaults=job_defaults,
                consul=consuls.get(key),
                expected_servers=region.expected_servers,
                clients=region.clients,
                client_tls_name=access.server_name_of("client", region.name),
                scrape_seconds=settings.description.scrape_interval_seconds,
                evaluation_seconds=settings.description.evaluation_interval_seconds,
                synthetic_job=settings.serve.test_job if settings.serve else None,
                peers=peers_of(region, key[0]),
                thresholds=thresholds_of(settings.rules),
                elastic_pools=settings.serve.elastic_node_pools if settings.serve else (),
            )
        except ValueError as error:
            raise SettingsError(f"{file}: region {region.name}: {error}") from None
        regions[key] = RegionPlan(region, exporter)
    return Plan(settings, regions, api.token, token_file)


def peers_of(region: Region, cluster: str) -> tuple[str, ...]:
    """Return where the processes that watch *region* show their state; nothing if there is only one."""
    query = urlencode({"cluster": cluster, "region": region.name})
    return tuple(f"http://{each.address}/state?{query}" for each in region.exporters if len(region.exporters) > 1)


def token_from(path: Path) -> str:
    """Return the token in the file. Raises SettingsError."""
    try:
        return read_token(path)
    except TokenError as error:
        raise SettingsError(str(error)) from None
    except OSError as error:
        raise SettingsError(
            f"{shown_path(path)}: the token cannot be read: {error.strerror}. Save the token in"
            f" {shown_path(path)}, pass another file with --token-file, or set NOMAD_TOKEN"
        ) from None


def _token_file(options: Options, settings: Settings) -> Path | None:
    """Return the file of the token; None if the token is given as text, or there is none."""
    if options.token_file is not None or options.api.token:
        return options.token_file
    path = (settings.serve.token_file if settings.serve else "") or settings.description.access.token_file
    return Path(path) if path else None
