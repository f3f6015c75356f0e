"""Builds the per-region plan of `outrider serve` from outrider.yaml and the command line."""

import logging
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from alert_rules.choices.receivers import Existing, Raw, Webhook
from alert_rules.choices.settings import Severity
from compose.api_access import client_name, named, with_access
from compose.settings.file import Settings, load_settings
from compose.settings.jobs import load_job_defaults
from compose.settings.serve import HistorySettings
from compose.settings.thresholds import load_thresholds
from compose.settings.topology import handed_over, load_consuls
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.apis.tokens import TokenError, token_or_remedy
from telemetry.exporting.state.settings import CHECKS_PER_SECOND, ExporterSettings
from telemetry.judging.alerts import Thresholds
from telemetry.scrape.access import Access
from telemetry.scrape.description import ClusterDescription, Region
from telemetry.scrape.discovery import TIMEOUT_SECONDS, Discovery
from telemetry.shared.clock import Clock

Key = tuple[str, str]
"""The names of a cluster and of one of its regions."""

log = logging.getLogger("outrider.serve")


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The options from the command line and the environment. *api* has their token and TLS files."""

    file: Path
    api: ApiSettings
    token_file: Path | None = None
    checks_per_second: float = CHECKS_PER_SECOND


@dataclass(frozen=True, slots=True)
class RegionPlan:
    """One region, and how its servers are read."""

    region: Region
    exporter: ExporterSettings


@dataclass(frozen=True, slots=True)
class Plan:
    """All regions. *token* came from *token_file* if there is one."""

    settings: Settings
    regions: dict[Key, RegionPlan]
    token: str
    token_file: Path | None
    password_file: str = ""

    @property
    def history(self) -> HistorySettings:
        """The settings of the history for `outrider why`."""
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
    settings = load_settings(options.file)
    description, serve = settings.description, settings.serve
    token_file = _token_file(options, settings)
    api = replace(options.api, token=token_from(token_file)) if token_file else options.api
    listed = [replace(each, cluster=each.cluster or settings.cluster) for each in description.regions]
    regions, password_file = {}, handed_over(serve.password_file) if serve and serve.password_file else ""
    try:
        own_login(password_file)
    except ValueError as error:
        raise SettingsError(f"{options.file}: {error}") from None
    for region, shared in zip(listed, exporters_of(listed, description.access, api, options.file), strict=True):
        exporter = replace(
            shared,
            thresholds=replace(shared.thresholds, private=_private(settings, region.cluster)),
            password_file=password_file,
            checks_per_second=options.checks_per_second,
            scrape_seconds=description.scrape_interval_seconds,
            evaluation_seconds=description.evaluation_interval_seconds,
            synthetic_job=serve.test_job if serve else None,
            elastic_pools=serve.elastic_node_pools if serve else (),
        )
        regions[region.cluster, region.name] = RegionPlan(region, exporter)
    return Plan(settings, regions, api.token, token_file, password_file)


def _private(settings: Settings, cluster: str) -> frozenset[tuple[str, bool]]:
    """Return `Thresholds.private`. Our text of a team's page names no other job, but a webhook gets all annotations."""
    return frozenset(
        (team, severity is Severity.CRITICAL)
        for each in settings.rules.receivers
        if not each.clusters or cluster in each.clusters
        for team in each.teams
        for severity in each.severities
        if severity is not Severity.CRITICAL or isinstance(each.channel, Webhook | Raw | Existing)
    )


def exporters_of(
    regions: Iterable[Region], access: Access, api: ApiSettings, file: Path | None
) -> Iterator[ExporterSettings]:
    """Yield the exporter settings of each region. The *file* need not be complete. Raises SettingsError."""
    consuls, job_defaults = (load_consuls(file), load_job_defaults(file)) if file else ({}, ())
    api, thresholds = (with_access(api, access, file), load_thresholds(file)) if file else (api, Thresholds())
    for region in regions:
        found = {consuls[key] for key in chosen_by({"cluster": region.cluster, "region": region.name}, consuls)}
        if len(found) > 1:
            log.warning(
                "`serve` does not watch Consul's health checks, because the regions have different Consul"
                " settings. Choose one region with -cluster and -region"
            )
        try:
            yield ExporterSettings(
                servers=region.servers,
                scheme="https" if access.is_https or api.chooses_tls else "http",
                api=named(api, access.server_name_of("server", region.name)),
                job_defaults=job_defaults,
                consul=found.pop() if len(found) == 1 else None,
                expected_servers=region.expected_servers,
                clients=region.clients,
                client_tls_name=access.server_name_of("client", region.name) or client_name(api),
                peers=peers_of(region, region.cluster),
                thresholds=thresholds,
            )
        except ValueError as error:
            raise SettingsError(f"{file}: region {region.name}: {error}" if file else str(error)) from None


def discovery_of(description: ClusterDescription, api: ApiSettings, scheme: str, clock: Clock, **how: Any) -> Discovery:
    """Return a discovery that asks with the token and the TLS files of *api*. *how* are its other options."""

    def connect(region: str, address: str) -> NomadApi:
        own = named(api, description.access.server_name_of("server", region))
        return NomadApi(replace(own, address=f"{scheme}://{address}", timeout_seconds=TIMEOUT_SECONDS))

    return Discovery(description, connect, clock, asks_found=scheme == "https" or not api.token, **how)


def chosen_by(query: Mapping[str, str], keys: Iterable[Key]) -> list[Key]:
    """Return the regions that match `cluster` and `region` in *query*. An omitted parameter matches all."""
    return [key for key in keys if query.get("cluster", "") in {"", key[0]} and query.get("region", "") in {"", key[1]}]


def peers_of(region: Region, cluster: str) -> tuple[str, ...]:
    """Return the /state URLs of the exporters of *region*; empty if there is only one exporter."""
    query = urlencode({"cluster": cluster, "region": region.name})
    return tuple(f"http://{each.address}/state?{query}" for each in region.exporters if len(region.exporters) > 1)


def token_from(path: Path) -> str:
    """Return the token in the file. Raises SettingsError."""
    try:
        return token_or_remedy(path, "save the token there, pass another file with --token-file, or set NOMAD_TOKEN")
    except TokenError as error:
        raise SettingsError(str(error)) from None


def _token_file(options: Options, settings: Settings) -> Path | None:
    """Return the file of the token; None if the token is given as text, or there is none."""
    path = (settings.serve.token_file if settings.serve else "") or settings.description.access.token_file
    if path and options.api.token and options.token_file is None:
        log.warning("the token file in %s is ignored, because NOMAD_TOKEN or -token is set", options.file)
    if options.token_file is not None or options.api.token:
        return options.token_file
    return Path(path) if path else None
