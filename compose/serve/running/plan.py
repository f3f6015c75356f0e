"""Builds the per-region plan of `outrider serve` from outrider.yaml and the command line."""

import logging
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from alert_rules.choices.receivers import Existing, Raw, Webhook
from alert_rules.choices.settings import Severity
from compose.api_access import client_name, named, with_access
from compose.serve.notify.region import Standalone
from compose.serve.running.prometheus_watch import prometheus_watch
from compose.settings.delivery import refuse_templates
from compose.settings.file import Settings, load_settings
from compose.settings.serve import HistorySettings, ServeSettings
from compose.settings.thresholds import thresholds_of
from compose.settings.topology import handed_over, handed_over_access, load_consuls
from compose.settings.yaml_reader import SettingsError, read_sections
from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.apis.tokens import TokenError, token_or_remedy
from telemetry.scrape.access import Access
from telemetry.scrape.description import ClusterDescription, Region
from telemetry.scrape.discovery import TIMEOUT_SECONDS, Discovery
from telemetry.shared.clock import Clock
from telemetry.watching.state.settings import CHECKS_PER_SECOND, ExporterSettings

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
    token_file: Path | None = None
    """Where the exporter's token came from, unless it was given as text."""


@dataclass(frozen=True, slots=True)
class ServePlan:
    """All regions."""

    settings: Settings
    regions: dict[Key, RegionPlan]
    password_file: str = ""
    standalone: Standalone | None = None

    @property
    def history(self) -> HistorySettings:
        """The settings of the history for `outrider why`."""
        return self.settings.serve.history if self.settings.serve else HistorySettings()

    @property
    def has_default_region(self) -> bool:
        """Whether a request that names no region means the first one. That is the region of NOMAD_ADDR."""
        return self.standalone is not None and not self.standalone.has_listed_servers

    def with_token(self, file: Path, token: str) -> ServePlan:
        """Return the same plan with a new token in the regions that take theirs from *file*."""
        regions = dict(self.regions)
        for key, region in self.regions.items():
            if region.token_file == file:
                api = replace(region.exporter.api, token=token)
                regions[key] = replace(region, exporter=replace(region.exporter, api=api))
        return replace(self, regions=regions)


@dataclass(frozen=True, slots=True)
class ClusterLogin:
    """How a long-running process connects to one cluster. *api* has the token and the TLS files."""

    access: Access
    api: ApiSettings
    token_file: Path | None = None


def cluster_logins(settings: Settings, options: Options) -> dict[str, ClusterLogin]:
    """Return the login for each cluster. Raises SettingsError."""
    description = settings.description
    has_given_token = bool(options.api.token or options.token_file)
    if description.has_separate_credentials:
        if has_given_token or options.api.chooses_tls or options.api.http_auth:
            log.warning(
                "the credentials in the options and the NOMAD_* variables are ignored, because each cluster in %s has"
                " its own",
                options.file,
            )
        options = replace(options, api=ApiSettings(), token_file=None)
    elif len(description.clusters) > 1 and (has_given_token or settings.token_file_of(description.regions[0])):
        log.warning("all clusters get the same token; give each cluster in %s its own `token_file`", options.file)
    logins = {}
    for cluster, region in {description.cluster_of(region): region for region in description.regions}.items():
        access = handed_over_access(description.access_of(region))
        token_file = _token_file(options, settings.token_file_of(region))
        api = replace(options.api, token=token_from(token_file, settings)) if token_file else options.api
        logins[cluster] = ClusterLogin(access, with_access(api, access, options.file), token_file)
    return logins


def read_plan(options: Options) -> ServePlan:
    """Read outrider.yaml, the tokens and the TLS files. Raises SettingsError."""
    settings = load_settings(options.file)
    refuse_templates(read_sections(settings.source, str(options.file)), settings.rules, settings.description)
    return plan_of(settings, options)


def plan_of(settings: Settings, options: Options, standalone: Standalone | None = None) -> ServePlan:
    """Read the tokens and the TLS files of *settings*. Raises SettingsError."""
    serve = settings.serve
    password_file = handed_over(serve.password_file) if serve and serve.password_file else ""
    logins = cluster_logins(settings, options)
    try:
        own_login(password_file)
    except ValueError as error:
        raise SettingsError(f"{options.file}: {error}") from None
    regions = {}
    for cluster, login in logins.items():
        for place, plan in enumerate(_plans_of(cluster, login, settings, options, password_file)):
            key = cluster, plan.region.name
            regions[key] = _without_prometheus(plan, settings, standalone, is_first=not place) if standalone else plan
    return ServePlan(settings, regions, password_file, standalone)


def _without_prometheus(plan: RegionPlan, settings: Settings, standalone: Standalone, *, is_first: bool) -> RegionPlan:
    chosen = thresholds_of(settings.rules, is_standalone=True).chosen
    thresholds = replace(plan.exporter.thresholds, chosen=chosen, has_second_opinion=False)
    exporter = replace(
        plan.exporter,
        prometheus=None,
        thresholds=thresholds,
        is_standalone=True,
        knows_servers=standalone.knows_servers,
        warns_of_credentials=is_first,
        events_seconds=settings.rules.windows.events_seconds,
    )
    if name := standalone.tls_server_names.get(plan.region.name):
        api = replace(exporter.api, tls_server_name=name)
        exporter = replace(exporter, api=api, client_tls_name=client_name(api))
    return replace(plan, exporter=exporter)


def _plans_of(
    cluster: str, login: ClusterLogin, settings: Settings, options: Options, password_file: str
) -> Iterator[RegionPlan]:
    description, serve = settings.description, settings.serve
    consuls = load_consuls(options.file, settings.source)
    thresholds = replace(thresholds_of(settings.rules), private=_private(settings, cluster))
    access, api = login.access, login.api
    for region in (
        replace(each, cluster=cluster) for each in description.regions if description.cluster_of(each) == cluster
    ):
        try:
            exporter = ExporterSettings(
                cluster=cluster,
                region=region.name,
                servers=region.servers,
                scheme="https" if access.is_https or api.chooses_tls else "http",
                api=named(api, access.server_name_of("server", region.name)),
                job_defaults=settings.job_defaults,
                consul=consuls[cluster, region.name],
                expected_servers=region.expected_servers,
                clients=region.clients,
                client_tls_name=access.server_name_of("client", region.name) or client_name(api),
                peers=peers_of(region, cluster, description.serve_access.scheme),
                peer_api=_peer_api(serve),
                thresholds=thresholds,
                password_file=password_file,
                checks_per_second=options.checks_per_second,
                scrape_seconds=description.scrape_interval_seconds,
                evaluation_seconds=description.evaluation_interval_seconds,
                synthetic_job=serve.test_job if serve else None,
                elastic_pools=serve.elastic_node_pools if serve else (),
                prometheus=prometheus_watch(settings, cluster, region.name),
            )
        except ValueError as error:
            raise SettingsError(f"{options.file}: region {region.name}: {error}") from None
        yield RegionPlan(region, exporter, login.token_file)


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


def discovery_of(
    description: ClusterDescription, logins: Mapping[str, ClusterLogin], clock: Clock, **how: Any
) -> Discovery:
    """Return a discovery that asks each cluster with its own login. *how* are its other options."""

    def connect(login: ClusterLogin, region: str, address: str) -> NomadApi:
        api = named(login.api, login.access.server_name_of("server", region))
        return NomadApi(replace(api, address=f"{login.access.scheme}://{address}", timeout_seconds=TIMEOUT_SECONDS))

    connections = {cluster: partial(connect, login) for cluster, login in logins.items()}
    asks_found = all(login.access.is_https or not login.api.token for login in logins.values())
    return Discovery(description, connections, clock, asks_found=asks_found, **how)


def chosen_by(query: Mapping[str, str], keys: Iterable[Key]) -> list[Key]:
    """Return the regions that match `cluster` and `region` in *query*. An omitted parameter matches all."""
    return [key for key in keys if query.get("cluster", "") in {"", key[0]} and query.get("region", "") in {"", key[1]}]


def _peer_api(serve: ServeSettings | None) -> ApiSettings:
    if serve is None:
        return ApiSettings()
    api = serve.api_at(serve.addresses[0])
    return replace(api, ca_cert=api.ca_cert and handed_over(api.ca_cert))


def peers_of(region: Region, cluster: str, scheme: str) -> tuple[str, ...]:
    """Return the /state URLs of the exporters of *region*; empty if there is only one exporter."""
    query = urlencode({"cluster": cluster, "region": region.name})
    return tuple(f"{scheme}://{each.address}/state?{query}" for each in region.exporters if len(region.exporters) > 1)


def token_from(path: Path, settings: Settings | None = None) -> str:
    """Return the token in the file. Raises SettingsError."""
    remedy = "save the token there, pass another file with --token-file, or set NOMAD_TOKEN"
    if settings and settings.description.has_separate_credentials:
        remedy = "save the token there, or correct the cluster's `token_file`"
    try:
        return token_or_remedy(path, remedy)
    except TokenError as error:
        raise SettingsError(str(error)) from None


def _token_file(options: Options, path: str) -> Path | None:
    """Return the file of the token; None if the token is given as text, or there is none. The settings name *path*."""
    if path and options.api.token and options.token_file is None:
        log.warning("the token file in %s is ignored, because NOMAD_TOKEN or -token is set", options.file)
    if options.token_file is not None or options.api.token:
        return options.token_file
    return Path(handed_over(path)) if path else None
