"""outrider.yaml: the one file from which every configuration is generated.

A single region can be at the top level; several go under `regions`. The file never has secrets, only the paths of
secret files, as seen by the program that reads them (Alertmanager).
"""

from dataclasses import dataclass, field, replace
from pathlib import Path

from alert_rules.choices.settings import ExpectedRegion, Links, RuleSettings
from alert_rules.model.rule_types import RuleError
from alert_rules.output.kubernetes import Manifest
from alert_rules.queries.dialect import INSTANCE
from alert_rules.rule_set import rule_set
from compose.settings.backend import Login, read_backend
from compose.settings.delivery import check_delivery, read_alertmanager_login, refuse_templates
from compose.settings.deploy import DeploySettings, read_deploy
from compose.settings.jobs import read_job_defaults
from compose.settings.own_files import OwnFiles, read_own_files
from compose.settings.receivers import read_mute_times, read_receivers, read_version
from compose.settings.rules import label_names, label_values, manifest_of, rule_choices, selectors, windows_of
from compose.settings.scrape import read_lookups, read_scrape
from compose.settings.serve import DEFAULT_ADDRESS, RUNBOOKS_PATH, ServeSettings, read_serve, served
from compose.settings.short_file import completed, is_short, parse_mapping
from compose.settings.telling_apart import refuse_same_labels, selectors_apart
from compose.settings.topology import read_clusters, read_text
from compose.settings.yaml_reader import Section, SettingsError, read_sections
from telemetry.jobs.owner import Default
from telemetry.scrape.access import Access
from telemetry.scrape.description import ClusterDescription, Region
from telemetry.shared.address import watcher
from telemetry.shared.demo import Demo
from telemetry.watching.state.sources import ConsulSource

NO_PAGE = "none"
"""As `links.alertmanager`, it says that Alertmanager has no web page."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """Everything an operator configures, split by who uses it."""

    description: ClusterDescription
    rules: RuleSettings
    manifest: Manifest = field(default_factory=Manifest)
    serve: ServeSettings | None = None
    deploy: DeploySettings = field(default_factory=DeploySettings)
    login: Login = field(default_factory=Login)
    alertmanager_login: Login = field(default_factory=Login)
    alertmanager_discovery: bool | None = None
    """Whether the Alertmanagers are those that Prometheus lists. None if the file does not say."""
    outrider_texts: bool = False
    """Whether a merge gives our texts to the operator's own receivers."""
    follow_routes: bool = True
    """Whether a merge follows the operator's routes for a cluster or region."""
    job_defaults: tuple[Default, ...] = ()
    own_files: OwnFiles = field(default_factory=OwnFiles)
    demo: Demo | None = None
    """How the demo runs; None for a real cluster."""
    named_watchers: frozenset[str] = field(default=frozenset(), compare=False)
    """Which of `prometheus` and `alertmanager` the file sets. An unset key gets its default address."""
    source: str = field(default="", compare=False, repr=False)
    """The text of the file, which the Nomad jobs carry."""

    @property
    def cluster(self) -> str:
        """The cluster's name, the label `cluster` of every target and alert."""
        return self.description.cluster

    @property
    def names_alertmanagers(self) -> bool:
        """Whether the file says where the Alertmanagers are. Another program may have the default address."""
        return "alertmanager" in self.named_watchers or bool(self.alertmanager_discovery)

    @property
    def external_alert_labels(self) -> dict[str, str]:
        """The external labels that alerts have in Alertmanager."""
        description = self.description
        return {name: value for name, value in description.external_labels.items() if name != description.replica_label}

    def token_file_of(self, region: Region) -> str:
        """Return the file with the token that `serve` and the commands use in *region*; empty if there is none."""
        shared = self.serve.token_file if self.serve else ""
        return region.token_file or shared or self.description.access_of(region).token_file


@dataclass(frozen=True, slots=True, kw_only=True)
class ShortSettings:
    """What the commands take from the short file of `serve --notify`. NOMAD_ADDR names its cluster."""

    rules: RuleSettings
    serve: ServeSettings | None
    consul: ConsulSource
    job_defaults: tuple[Default, ...] = ()


PLACEHOLDERS: dict[str, object] = {
    "cluster": "nomad",
    "servers": [{"name": "server", "address": "server.invalid:4646"}],
    "serve": {"address": DEFAULT_ADDRESS},
}
"""Complete a short file, so that it is checked like any other. No command connects to these addresses."""


def load_settings(path: Path, *, checks_rules: bool = True) -> Settings:
    """Read outrider.yaml; raise SettingsError, one sentence with file, line, field, value and remedy.

    With *checks_rules*, each `for` must fit the alerts that inhibit its rule. A command that uses no rule turns that off:
    building the rules would double its time, and such a mistake must not stop it during an outage.
    """
    text = read_text(path)
    refuse_short_file(text, str(path))
    return parse_settings(text, str(path), checks_rules=checks_rules)


def load_any_settings(path: Path, *, checks_rules: bool = True) -> Settings | ShortSettings:
    """Read outrider.yaml for a command that also works without the full installation. Raises SettingsError."""
    text = read_text(path)
    short = _short_settings(text, str(path), checks_rules=checks_rules)
    return short or parse_settings(text, str(path), checks_rules=checks_rules)


def refuse_short_file(text: str, file: str) -> None:
    """Raise SettingsError if *text* is a valid file for `serve --notify` that lists no servers."""
    try:
        short = _short_settings(text, file, checks_rules=False)
    except SettingsError:
        return  # The caller's own reading names the mistake.
    if short is not None:
        raise SettingsError(
            f"{file}:1: servers is missing, so the file fits only `outrider serve --notify` or the mixin; this command"
            " needs the full installation, which begins with `outrider configure`"
        )


def _short_settings(text: str, file: str, *, checks_rules: bool) -> ShortSettings | None:
    node = parse_mapping(text, file)
    top = Section(file, "", node)
    if not is_short(top):
        return None
    whole = settings_of(*completed(node, PLACEHOLDERS, file), checks_rules=checks_rules)
    return ShortSettings(
        rules=whole.rules, serve=read_serve(top), consul=read_lookups(top, None).consul, job_defaults=whole.job_defaults
    )


def parse_settings(text: str, file: str = "outrider.yaml", *, checks_rules: bool = True) -> Settings:
    """Return the settings in *text*; *file* names it in errors."""
    top = read_sections(text, file)
    settings = settings_of(top, text, checks_rules=checks_rules)
    if settings.rules.has_serve:
        refuse_templates(top, settings.rules, settings.description)
    return settings


def settings_of(top: Section, text: str, *, checks_rules: bool = True) -> Settings:
    """Return the settings in *top*, which is the parsed *text*."""
    settings = _read_settings(top, text)
    top.finish()
    if checks_rules:
        _check_rules(top, settings.rules)
    return settings


def _read_settings(top: Section, text: str) -> Settings:
    backend, times, login = read_backend(top)
    serve = read_serve(top)
    lookups = read_lookups(top, None, serve.endpoints if serve else ())
    scrape = read_scrape(top, times.scrape_interval_seconds)
    cluster, regions = read_clusters(top, lookups)
    regions = served(top, regions, serve)
    deploy = read_deploy(top, len(regions))
    serve = _with_certificate(serve, deploy)
    mute_times, version = read_mute_times(top), read_version(top)
    receivers = read_receivers(top, version, mute_times)
    names = label_names(top)
    refuse_same_labels(top, names, cluster, regions)
    description = ClusterDescription(
        cluster=cluster,
        regions=regions,
        scrape_interval_seconds=times.scrape_interval_seconds,
        evaluation_interval_seconds=times.evaluation_interval_seconds,
        scrape_timeout_seconds=scrape.timeout_seconds,
        discovery=lookups.discovery,
        lookup=lookups.lookup,
        access=scrape.access,
        scrape_password_file=f"{serve.password_file}.scrape" if serve and serve.password_file else "",
        serve_access=serve.access if serve else Access(),
        sample_limits=scrape.sample_limits,
        drops_unused_metrics=scrape.drops_unused_metrics,
    )
    description = _with_watchers(top, description)
    rules = RuleSettings(
        cluster=cluster,
        regions=tuple(map(_expected, regions)),
        times=times,
        windows=windows_of(top, times),
        links=replace(_links(top.fields("links"), serve, deploy), places=tuple(map(description.place_of, regions))),
        receivers=receivers,
        mute_times=mute_times,
        alertmanager_version=version,
        choices=rule_choices(top),
        alert_labels=label_values(top, "alert_labels"),
        label_names=names,
        selectors=selectors_apart(top, selectors(top), names.get(INSTANCE, INSTANCE), regions),
        mixin_selectors=selectors(top),
        prometheus_servers=1 + len(description.other_prometheus),
        alertmanagers=len(description.alertmanagers),
        has_serve=all(region.has_exporter for region in regions),
        backend=backend,
    )
    check_delivery(top)
    job_defaults, serve = _job_defaults(top, serve)
    return Settings(
        description=description,
        rules=rules,
        manifest=manifest_of(top),
        serve=serve,
        deploy=deploy,
        login=deploy.login if login == Login() else login,
        alertmanager_login=read_alertmanager_login(top) or deploy.login,
        alertmanager_discovery=top.optional_boolean("alertmanager_discovery"),
        outrider_texts=top.boolean("outrider_texts", default=False),
        follow_routes=top.boolean("follow_routes", default=True),
        job_defaults=job_defaults,
        own_files=read_own_files(top),
        demo=top.choice("demo", {way.value: way for way in Demo}, None),
        source=text,
        named_watchers=frozenset(name for name in _WATCHERS if top.has(name)),
    )


def _job_defaults(top: Section, serve: ServeSettings | None) -> tuple[tuple[Default, ...], ServeSettings | None]:
    """Return the settings under `jobs`, and *serve* with what follows from them."""
    defaults = read_job_defaults(top, keeps_history=serve is None or serve.history.enabled)
    return defaults, serve and replace(serve, quotes_stderr=any(default.quotes_stderr for default in defaults))


_WATCHERS = {"prometheus": "127.0.0.1:9090", "alertmanager": "127.0.0.1:9093"}


def _with_watchers(top: Section, description: ClusterDescription) -> ClusterDescription:
    watchers = {name: _addresses(top, name, default) for name, default in _WATCHERS.items()}
    external_labels = label_values(top, "external_labels", is_external=True)
    return replace(
        description,
        prometheus=watchers["prometheus"][0],
        other_prometheus=watchers["prometheus"][1:],
        alertmanager=watchers["alertmanager"][0],
        other_alertmanagers=watchers["alertmanager"][1:],
        external_labels=external_labels,
        replica_label=_replica_label(top, external_labels),
    )


def _expected(region: Region) -> ExpectedRegion:
    return ExpectedRegion(name=region.name, expected_servers=region.expected_servers, cluster=region.cluster)


def _check_rules(top: Section, rules: RuleSettings) -> None:
    if all(choice.hold_seconds is None for choice in rules.choices.values()):
        return  # The rules can refuse only a `for`.
    try:
        rule_set(rules)
    except RuleError as error:
        alert, _, problem = str(error).partition(": ")
        if alert in rules.choices:
            raise top.error_at(("rules", alert), f"cannot be used: {problem}") from None
        raise top.error("rules", f"cannot be used: {error}") from None


def _addresses(top: Section, name: str, default: str) -> tuple[str, ...]:
    """Return the address or list of addresses under *name*. Each is host:port, or a URL if it needs https or a path."""
    given = top.texts(name, (default,))
    texts = []
    for text in given:
        try:
            texts.append(watcher(text).shown)
        except ValueError:
            url = f"https://{name}.example.com/{name}"
            shown = text.rpartition("@")[2]  # omit any password before the host
            raise top.error(
                name,
                f"is {shown!r}; write host:port, such as {default!r}, or a URL without a password, such as {url!r}",
            ) from None
    top.refuse_none_or_repeated(name, texts, "address")
    return tuple(texts)


def _replica_label(top: Section, external_labels: dict[str, str]) -> str:
    name = top.optional_text("replica_label") or ""
    if name and name not in external_labels:
        raise top.error(
            "replica_label", f"is {name!r}, which is not in `external_labels`; add the label to `external_labels`"
        )
    return name


def _with_certificate(serve: ServeSettings | None, deploy: DeploySettings) -> ServeSettings | None:
    """Return *serve* with the certificate from *deploy*, unless *serve* already has a certificate or a URL."""
    if serve is None or not deploy.cert_file:
        return serve
    if not (serve.tls or serve.url):
        serve = replace(serve, tls=(deploy.cert_file, deploy.key_file))
    return replace(serve, ca_file=serve.ca_file or deploy.ca_file)


def _links(section: Section, serve: ServeSettings | None, deploy: DeploySettings) -> Links:
    alertmanager = (section.optional_text("alertmanager") or "").rstrip("/")
    has_alertmanager_page = alertmanager != NO_PAGE
    # There is no default URL, because a dead link wastes time during an incident.
    links = Links(
        dashboard_url=section.optional_text("dashboard") or "",
        serve_url=serve.home if serve else "",
        alertmanager_url=alertmanager if has_alertmanager_page else "",
        has_alertmanager_page=has_alertmanager_page,
    )
    runbooks = section.optional_text("runbooks")
    section.finish()
    if runbooks:
        return replace(links, runbook_base_url=runbooks.rstrip("/"))
    if serve and len(serve.addresses) == len(deploy.addresses):
        copies = zip(serve.targets, serve.direct_urls, strict=True)
        links = replace(links, runbooks_of_copies=tuple((each.name, url + RUNBOOKS_PATH) for each, url in copies))
    return replace(links, runbook_base_url=serve.runbooks, runbook_takes_labels=True) if serve else links
