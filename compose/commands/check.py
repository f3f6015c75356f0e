"""`outrider check`: finds problems in a cluster and its Prometheus that would keep alerts from working."""

import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from importlib.metadata import version
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import ExpectedRegion, RuleSettings, Severity
from compose.alertmanager_api.addresses import alertmanager_urls
from compose.api_access import (
    client_name,
    credentials_for,
    named,
    prometheus_token_files,
)
from compose.commands.default_rules import full_settings
from compose.commands.shared import DEFAULT_FILE, errors_as_sentences, file_option
from compose.inspection.check import report
from compose.inspection.check.alerts import verdicts
from compose.inspection.check.architecture import ARCHITECTURE_CHECKS, unmeasured
from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from compose.inspection.check.expected_agents import agents_of, expected_of, regions_with_exporter
from compose.inspection.check.facts import (
    AgentFacts,
    AlertmanagerFacts,
    Configured,
    Facts,
    JobFacts,
    PrometheusFacts,
    RegionFacts,
)
from compose.inspection.check.gather import (
    Wanted,
    ask_agent,
    ask_alertmanager,
    ask_each,
    ask_prometheus,
    ask_region,
    validities,
    with_disks,
)
from compose.inspection.check.installation import NO_SWITCH, lacks_switch, open_serve, without_stopped_copy
from compose.inspection.check.needed import needed_series, pages_of, rule_names, series_queries, shortest_window_seconds
from compose.inspection.check.options import TIMEOUT_SECONDS, url_of, with_agent_options
from compose.inspection.check.recipients import notified
from compose.inspection.check.silent import Silent, silent_alerts, silent_as_json
from compose.inspection.check.targets import unscraped_watchers
from compose.inspection.check.unused import unused_metrics
from compose.install.builder.generate import alertmanager_fragment, mark_in, unrouted_severities
from compose.install.deploy.status import ask_job, rules_of_copies
from compose.locating.locate import credentials_at, credentials_by_cluster
from compose.locating.request import NotLocated, Request
from compose.settings.file import Settings
from compose.settings.yaml_reader import SettingsError, read_sections
from telemetry.apis.nomad_api import ApiSettings
from telemetry.catalogue.comparison import Difference, Problem, compare, required
from telemetry.catalogue.metric import Role
from telemetry.cli.credentials import taken_credentials
from telemetry.scrape.description import DiscoveryMode
from telemetry.shared.address import watcher
from telemetry.shared.terminal import say

SECOND_LOOK_SECONDS = 5.0
"""Delay before checking missing series again. Series that update once a minute may briefly expire."""

Logins = ApiSettings | Mapping[str, ApiSettings]
"""The credentials for all agents, or those of each cluster by its name. Without settings, the keys are addresses."""

_NEEDS_SERVERS = (
    "This command checks metrics and Prometheus, which `serve --notify` does not use. To test its notifications, run"
    " `outrider alert test --notify URL`. For the mixin, replace -f with --address and --prometheus"
)


@click.group("check", invoke_without_command=True)
@click.pass_context
@file_option(help=f"The settings file. [default: {DEFAULT_FILE}]")
@click.option(
    "--prometheus",
    metavar="URL",
    multiple=True,
    help="URL of a Prometheus to check. Overrides the addresses in the settings.",
)
@click.option(
    "--alerts",
    "with_alerts",
    is_flag=True,
    help="Also show whether each alert can fire. If an alert cannot fire, show the reason.",
)
@click.option(
    "--architecture",
    is_flag=True,
    help="Compare the cluster with Nomad's reference architecture. The usual checks are skipped.",
)
@with_agent_options
def check_group(
    ctx: click.Context,
    *,
    file: Path | None,
    prometheus: tuple[str, ...],
    with_alerts: bool,
    architecture: bool = False,
    addresses: tuple[str, ...],
    as_json: bool,
    **options: Any,
) -> None:
    """Check a cluster and its Prometheus for problems that keep alerts from working.

    Checks the agents and the Prometheus in outrider.yaml, unless you give other addresses. Changes nothing.
    Exit code 0: no findings, 1: findings, 2: nothing could be checked.
    """
    if ctx.invoked_subcommand is not None:
        if any(ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in ctx.params):
            # The subcommand ignores options that come before its name, so it would query the wrong agent.
            raise click.UsageError(f"put the options after `{ctx.invoked_subcommand}`")
        return
    if file is None and not addresses and DEFAULT_FILE.exists():
        file = DEFAULT_FILE
    settings, api = _settings(file, addresses, options)
    if architecture:
        if with_alerts:
            raise click.UsageError("--alerts and --architecture are separate checks; give one of them")
        sys.exit(_architecture(settings, file or DEFAULT_FILE, api, addresses, prometheus, as_json=as_json))
    facts = without_stopped_copy(gathered(settings, file or DEFAULT_FILE, api, addresses, prometheus))
    findings, things = looked_at(CHECKS, facts)
    answering = sum(agent.answered for agent in facts.agents)
    unasked = [error for region in facts.regions for error in region.errors]
    silent = list(silent_alerts(facts))
    alerts = list(verdicts(facts, facts.settings or _shipped(facts.agents))) if with_alerts else []
    if as_json:
        further = {"alerts": [asdict(each) for each in alerts]} if with_alerts else {}
        further["notified"] = notified(facts).body
        cannot_fire = silent_as_json(silent)
        click.echo(report.as_json(findings, things, answering, unasked=unasked, cannot_fire=cannot_fire, **further))
    else:
        say(*(each.text for each in alerts), *notified(facts).lines, *report.lines(findings, things, answering))
        for note in _notes(facts, silent, file or DEFAULT_FILE, settings):
            say(f"note: {note}", err=True)
    if not answering:
        sys.exit(report.COULD_NOT_LOOK)
    sys.exit(report.FOUND if findings else report.FOUND_NOTHING)


def _architecture(
    settings: Settings | None,
    file: Path,
    api: Logins,
    addresses: Sequence[str],
    prometheus: Sequence[str],
    *,
    as_json: bool,
) -> int:
    """Print how the cluster differs from the reference architecture, and return the exit code."""
    wanted = _wanted(settings, file, api, addresses, _discovering(settings, addresses, prometheus))
    agents = tuple(with_disks(agent, api) for agent, api in zip(ask_each(wanted), wanted.values(), strict=True))
    facts = Facts(agents=agents, regions=_regions(agents, wanted))
    findings, things = looked_at(ARCHITECTURE_CHECKS, facts)
    unasked = [*(error for region in facts.regions for error in region.errors), *unmeasured(facts)]
    answering = sum(bool(agent.body) for agent in agents)
    if as_json:
        click.echo(report.as_json(findings, things, answering, unasked=unasked))
    else:
        say(*report.lines(findings, things, answering), *report.first_change(findings))
        for note in unasked:
            say(f"note: {note}", err=True)
    return report.COULD_NOT_LOOK if not answering else report.FOUND if findings else report.FOUND_NOTHING


def _discovering(
    settings: Settings | None, addresses: Sequence[str], urls: Sequence[str] = ()
) -> tuple[PrometheusFacts, ...]:
    """Ask Prometheus for the agents that it discovered, unless the settings or *addresses* list all agents."""
    is_listed = settings is None or settings.description.discovery is DiscoveryMode.STATIC
    return () if addresses or is_listed else _asked_prometheus(settings, urls)


def _notes(facts: Facts, silent: Sequence[Silent], file: Path, settings: Settings | None) -> Iterator[str]:
    """Yield what was not checked, and the alerts that cannot fire on this version of Nomad."""
    for region in facts.regions:
        yield from (f"not checked: {reason}" for reason in region.errors)
    yield from (each.text for each in silent)
    yield from unscraped_watchers(facts)
    yield from open_serve(facts)
    yield from unused_metrics(facts, settings)
    if facts.backend.kind is Kind.GRAFANA:
        yield "the alert rules in Grafana were not checked; review them in Grafana under Alerting > Alert rules"
    if lacks_switch(facts) and not (facts.job and facts.job.copies == 1):
        yield f"{NO_SWITCH}; add a receiver with `watchdog: true`"
    for prometheus in facts.prometheus:
        if prometheus.undelivered_error:
            yield f"the delivery of notifications was not checked: {prometheus.undelivered_error}"
        if prometheus.relabelling_error:
            yield (
                f"the metric relabelling of the Prometheus at {prometheus.url} was not checked:"
                f" {prometheus.relabelling_error}"
            )
    for alertmanager in facts.alertmanagers:
        if alertmanager.error:
            yield f"the routes of the Alertmanager at {alertmanager.url} were not checked: {alertmanager.error}"
    if not facts.prometheus:
        yield "Prometheus was not checked; pass its URL with --prometheus"
    if not facts.prometheus and settings is None:
        yield "these checks are for an installation with Prometheus; `outrider serve --notify` needs no metrics"
    if not facts.agents:
        yield (
            f"{file} lists no agent, and no agent of your clusters was found in Prometheus. Pass the address of a"
            " Nomad agent with --address"
        )


def _settings(file: Path | None, addresses: tuple[str, ...], options: dict[str, Any]) -> tuple[Settings | None, Logins]:
    """Return the settings in *file*, and the credentials for the agents. Exit if they are invalid."""
    request = Request(file=file, addresses=addresses, credentials=taken_credentials(options))
    with errors_as_sentences(SettingsError, NotLocated, code=report.COULD_NOT_LOOK):
        if file is None:
            # Two clusters among the addresses are a finding, so each address is located by itself.
            located = [credentials_at(address, request.credentials) for address in addresses or ("",)]
            settings = None
            logins = {api.address: api for api, _ in located}
            notes = [text for _, texts in located for text in texts]
        else:
            settings = full_settings(file, _NEEDS_SERVERS)
            logins, notes = credentials_by_cluster(request, settings)
    say(*(f"note: {text}" for text in notes), err=True)
    return settings, {name: replace(api, timeout_seconds=TIMEOUT_SECONDS) for name, api in logins.items()}


def gathered(
    settings: Settings | None, file: Path, api: Logins, addresses: Sequence[str], prometheus: Sequence[str]
) -> Facts:
    """Query all configured agents and services, and return the facts."""
    prometheus_facts = _asked_prometheus(settings, prometheus)
    wanted = _wanted(settings, file, api, addresses, prometheus_facts)
    agents = ask_each(wanted)
    rules = settings.rules if settings is not None else _shipped(agents)
    sending = prometheus_facts[0].sending if prometheus_facts and rules.has_serve else None
    return Facts(
        agents=agents,
        regions=_regions(agents, wanted),
        prometheus=prometheus_facts,
        expected={} if settings is None else expected_of(settings.description, file),
        needed=needed_series(rules),
        rules=rule_names(rules),
        settings=settings.rules if settings is not None else None,
        regions_with_exporter=() if settings is None else regions_with_exporter(settings.description),
        is_serve_open=bool(
            settings and settings.serve and not (settings.serve.password_file or settings.deploy.password_file)
        ),
        is_test_job_off=settings is not None and not (settings.serve and settings.serve.test_job),
        has_http_discovery=settings is not None and settings.description.discovery is DiscoveryMode.HTTP,
        alertmanagers=_asked_alertmanagers(settings),
        pages=pages_of(rules) if settings is not None else (),
        fingerprint=mark_in(alertmanager_fragment(settings)) if settings is not None else "",
        delivery_steps=tuple(sending.steps(settings)) if sending and settings else (),
        relabelled_differences=tuple(sending.relabelled_differences(settings)) if sending and settings else (),
        discovers_alertmanagers=settings is not None and bool(settings.alertmanager_discovery),
        has_outrider_texts=settings is not None and settings.outrider_texts,
        has_unrouted_pages=settings is not None and _leaves_pages(settings, file),
        token_files={} if settings is None else prometheus_token_files(settings.description),
        job=_job(settings, wanted, agents),
        of_copies=rules_of_copies(settings) if settings else {},
        certificates=validities(*_certificate_files(settings)) if settings else {},
        version=version("outrider"),
        shortest_window_seconds=shortest_window_seconds(rules),
        longest_scrape_interval_seconds=rules.times.scrape_interval_seconds if settings else _LONGEST_SECONDS,
    )


def _certificate_files(settings: Settings) -> list[str]:
    description = settings.description
    return [*(description.access_of(region).cert_file for region in description.regions), settings.deploy.cert_file]


def _job(
    settings: Settings | None, wanted: Mapping[Wanted, ApiSettings], agents: Sequence[AgentFacts]
) -> JobFacts | None:
    """Ask the first agent that answers about the monitoring job, if *settings* name its client."""
    asked = next((each for each, agent in zip(wanted, agents, strict=True) if agent.answered), None)
    if settings is None or not settings.deploy.client or asked is None:
        return None
    return ask_job(settings.deploy, wanted[asked])


def _asked_alertmanagers(settings: Settings | None) -> tuple[AlertmanagerFacts, ...]:
    """Ask the Alertmanagers in *settings*. The default address is not asked, because another program may use it."""
    if settings is None or not settings.names_alertmanagers:
        return ()
    login = settings.alertmanager_login.credentials()
    return tuple(ask_alertmanager(url, login) for url in alertmanager_urls(settings))


def _leaves_pages(settings: Settings, file: Path) -> bool:
    """Return whether *file* has receivers, but none for critical alerts. Without receivers, the operator's own routes decide."""
    has_receivers = read_sections(settings.source, str(file)).has("receivers")
    return has_receivers and Severity.CRITICAL.value in unrouted_severities(settings)


def _asked_prometheus(settings: Settings | None, urls: Sequence[str] = ()) -> tuple[PrometheusFacts, ...]:
    series = series_queries(settings.rules) if settings is not None else None
    named = (
        [watcher(address).url for address in settings.description.prometheus_servers] if settings is not None else []
    )
    ruler = settings.login.ruler if settings is not None else ""
    return tuple(
        ask_prometheus(url, None, series, credentials_for(url, settings), ruler if url in named else "")
        for url in urls or named
    )


def _wanted(
    settings: Settings | None,
    file: Path,
    logins: Logins,
    addresses: Sequence[str],
    watchers: Sequence[PrometheusFacts],
) -> dict[Wanted, ApiSettings]:
    """Return the agents to query, each with its own connection: from *addresses* if given, else from *settings*."""
    if isinstance(logins, ApiSettings):
        logins = dict.fromkeys(settings.description.clusters if settings else ("",), logins)
    if addresses or settings is None:
        first = next(iter(logins.values()))
        return {Wanted(url): replace(logins.get(url, first), address=url) for url in addresses or (first.address,)}
    wanted = {}
    for agent in agents_of(settings.description, file, watchers, settings.rules.dialect):
        api = logins[agent.cluster]
        url = url_of(agent.address, api, is_https=agent.is_https)
        server_name = agent.server_name or ("" if Role.SERVER in agent.role else client_name(api))
        place = _place(agent, names_region=len(settings.description.regions) > 1)
        wanted[Wanted(url, place, agent.region)] = replace(named(api, server_name), address=url)
    return wanted


def _regions(agents: Sequence[AgentFacts], wanted: Mapping[Wanted, ApiSettings]) -> tuple[RegionFacts, ...]:
    """Query one agent per region, preferably a server."""
    apis = {agent.address: api for agent, api in wanted.items()}
    asked: dict[str, AgentFacts] = {}
    for agent in sorted(agents, key=lambda each: Role.SERVER not in each.roles):
        if agent.answered:
            asked.setdefault(agent.region, agent)
    regions = []
    for name, agent in asked.items():
        api = apis[agent.address]
        servers = [each.address for each in agents if Role.SERVER in each.roles and each.region == name]
        with_same_token = [address for address in servers if apis[address].token == api.token]
        regions.append(ask_region(name, agent.address, api, with_same_token))
    return tuple(regions)


_LONGEST_SECONDS = 15.0
"""The longest scrape interval that the shipped rules allow."""


def _place(agent: Configured, *, names_region: bool) -> str:
    name = f"{agent.name} in {agent.region}" if names_region else agent.name
    return f"{name} ({agent.place})"


def _shipped(agents: Sequence[AgentFacts]) -> RuleSettings:
    """Return the default settings of the rules, for the number of servers that the agents report."""
    servers = max((agent.servers for agent in agents if Role.SERVER in agent.roles), default=3)
    return RuleSettings(cluster="cluster", regions=(ExpectedRegion(name="global", expected_servers=servers),))


@check_group.command("catalogue")
@file_option(help="Settings file that lists the agents.")
@with_agent_options
def catalogue_command(*, file: Path | None, addresses: tuple[str, ...], as_json: bool, **options: Any) -> None:
    """Compare the metrics of the agents with Outrider's catalogue of metrics.

    Lists series that are not in the catalogue, series with the wrong type or labels, and series that are missing.
    Works on any agent with Nomad's API. Exit code 0: no findings, 1: findings, 2: an agent could not be checked.
    """
    settings, api = _settings(file, addresses, options)
    wanted = _wanted(settings, file or DEFAULT_FILE, api, addresses, _discovering(settings, addresses))
    apis = {agent.address: own for agent, own in wanted.items()}
    agents = ask_each(wanted)
    for agent in agents:
        for error in (agent.self_error, agent.scrape_error):
            if error:
                say(f"Error: {agent.place}: {error}", err=True)
    looked = [agent for agent in agents if agent.scrape is not None and agent.body]
    differences = compared(looked, lambda agent: ask_agent(agent.address, apis[agent.address], place=agent.place))
    findings = [each.finding for each in differences]
    counts = {problem.value: sum(each.problem is problem for each in differences) for problem in Problem}
    checked = sum(len(agent.scrape.names) for agent in looked if agent.scrape is not None)
    checked += sum(len(list(required(agent.state()))) for agent in looked)
    if as_json:
        click.echo(report.as_json(findings, checked, len(looked), counts=counts))
    else:
        say(*report.lines(findings, checked, len(looked)))
    if len(looked) < len(agents):
        sys.exit(report.COULD_NOT_LOOK)
    sys.exit(report.FOUND if findings else report.FOUND_NOTHING)


def compared(
    agents: Sequence[AgentFacts],
    again: Callable[[AgentFacts], AgentFacts],
    pause: Callable[[float], object] | None = None,
) -> list[Difference]:
    """Compare the agents with the catalogue. If series are missing, call *again* to scrape the agent once more."""
    found = {agent.place: _compare(agent) for agent in agents}
    doubtful = [agent for agent in agents if _missing(found[agent.place])]
    if doubtful:
        (pause or threading.Event().wait)(SECOND_LOOK_SECONDS)
    for agent in doubtful:
        still = _missing(_compare(again(agent)))
        found[agent.place] = [
            each for each in found[agent.place] if each.problem is not Problem.MISSING or each.finding.metric in still
        ]
    return _once(difference for differences in found.values() for difference in differences)


def _once(differences: Iterable[Difference]) -> list[Difference]:
    """Return each difference once, with the first affected agent and a count of the others."""
    alike: dict[tuple[Problem, str, str], list[Difference]] = {}
    for each in differences:
        alike.setdefault((each.problem, each.finding.metric, each.finding.seen), []).append(each)
    return [_of_several(same) for same in alike.values()]


def _of_several(same: Sequence[Difference]) -> Difference:
    first, others = same[0], len(same) - 1
    if not others:
        return first
    place = f"{first.finding.place} and {others} other agent{'s' if others > 1 else ''}"
    return replace(first, finding=replace(first.finding, place=place))


def _compare(agent: AgentFacts) -> list[Difference]:
    return compare(agent.scrape, agent.state()) if agent.scrape is not None else []


def _missing(differences: Sequence[Difference]) -> set[str]:
    return {each.finding.metric for each in differences if each.problem is Problem.MISSING}
