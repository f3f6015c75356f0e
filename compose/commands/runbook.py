"""`outrider runbook`: prints the runbook of an alert, with the labels of the alert while it fires."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NamedTuple

import click

from alert_rules.choices.settings import SHIPPED
from alert_rules.queries.dialect import INSTANCE
from alert_rules.runbooks import Subject, runbook_page
from alert_rules.runbooks.pages import own_labels, runbook_names
from compose.api_access import credentials_for
from compose.commands.shared import DEFAULT_FILE, errors_as_sentences, given_labels, settings_file
from compose.inspection.why.history import HistorySource
from compose.inspection.why.open_alerts import OpenAlert
from compose.locating.identity import Agents, Match
from compose.locating.local_serve import find_local_serve
from compose.locating.request import NotLocated
from compose.locating.shell import Shell, checked_url, without_secrets
from compose.runbooks import at_place, filled_page, firing, standalone_page, target_url
from compose.settings.file import Settings, ShortSettings, load_any_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.alerts import BY_NAME
from telemetry.apis.prometheus_api import PrometheusFailure
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.address import watcher
from telemetry.shared.clock import SystemClock
from telemetry.shared.commands import Place, shell_word
from telemetry.shared.terminal import fail, printable, say

OTHERS_MAX = 10


@click.command("runbook", cls=DashedCommand)
@click.argument("alert")
@settings_file
@click.option(
    "--prometheus", metavar="URL", help="Look up the firing alert in this Prometheus. [default: from the settings]"
)
@click.option(
    "--label",
    "labels",
    multiple=True,
    metavar="NAME=VALUE",
    help="If several alerts are firing, choose the alert that has this label. Can be repeated.",
)
@click.option("--cluster", default="", metavar="NAME", help="Choose the alert in this cluster.")
@click.option("--region", default="", metavar="NAME", help="Choose the alert in this region.")
@click.option(
    "--address", default="", metavar="URL", help="The agent that the commands ask. [default: from the settings]"
)
@click.option("--tls-server-name", default="", metavar="NAME", help="The name in that agent's certificate.")
def runbook_command(
    alert: str, file: Path = DEFAULT_FILE, prometheus: str | None = None, labels: tuple[str, ...] = (), **where: Any
) -> None:
    """Show what ALERT means, where to look first and what to do.

    If the alert is firing, its cluster, job and instance are filled into the runbook's commands.
    """
    _check_name(alert)
    chosen = _chosen_labels(alert, labels)
    url = _prometheus_url(prometheus)
    place = _checked_place(Place(**where))
    chosen |= {name: where[name] for name in ("cluster", "region") if where.get(name)}
    notes: list[str] = []
    settings = _settings(file, notes)

    runbook = None
    if not url and not isinstance(settings, Settings):
        runbook = _standalone_runbook(alert, chosen, settings, place, notes)
    if runbook is None:
        full_settings = _of_place(settings, file, place, notes) if isinstance(settings, Settings) else None
        runbook = _prometheus_runbook(alert, chosen, full_settings, place, url=url, notes=notes)
    _print(alert, runbook, notes)


class _Runbook(NamedTuple):
    """A page, and the labels of the alerts that fire. The page is about the first of them."""

    page: str
    found: list[dict[str, str]]


def _chosen_labels(alert: str, options: tuple[str, ...]) -> dict[str, str]:
    chosen = given_labels(options)
    for name in sorted(chosen.keys() - own_labels(alert)):
        fail(
            f"Error: the runbook of {alert} has no label {name!r}; use one of these labels:"
            f" {', '.join(sorted(own_labels(alert)))}"
        )
    return chosen


def _prometheus_url(option: str | None) -> str:
    try:
        return watcher(option).url if option else ""
    except ValueError as error:
        fail(f"Error: --prometheus: {error}; write a URL such as http://10.0.0.1:9090")


def _checked_place(place: Place) -> Place:
    if place.address:
        with errors_as_sentences(NotLocated):
            checked_url(place.address)
    return place


def _standalone_runbook(
    alert: str, chosen: dict[str, str], short: ShortSettings | None, place: Place, notes: list[str]
) -> _Runbook | None:
    """Return the runbook for `serve --notify`; None if neither the settings nor this machine have one."""
    local = _ask_local_serve(alert, short, place)
    if local is None and short is None:
        return None
    found = []
    if local:
        notes += map(printable, local.notes)
        found = _matching(local.labels, chosen)
        place = local.place
    rules = short.rules if short else SHIPPED
    page = standalone_page(rules, alert, _shown_labels(found, chosen), place if place.address else None)
    return _Runbook(page, found)


def _prometheus_runbook(
    alert: str, chosen: dict[str, str], settings: Settings | None, place: Place, *, url: str, notes: list[str]
) -> _Runbook:
    """Return the runbook for the full installation. *url* replaces the Prometheus servers of the settings."""
    urls = [url] if url else _prometheus_urls(settings)
    answering, found = _ask(urls, alert, settings, notes)
    if settings:
        # One Prometheus may also have the alerts of clusters from another settings file.
        found = [each for each in found if each.get("cluster", settings.cluster) in settings.rules.clusters]
    found = _matching(found, chosen)
    if answering and not found:
        notes.append(f"{alert} is not firing{' with these labels' if chosen else ''}.")
    prometheus = answering or next(iter(urls), "")
    return _Runbook(_page(settings, alert, _shown_labels(found, chosen), prometheus, place), found)


def _prometheus_urls(settings: Settings | None) -> list[str]:
    return [watcher(server).url for server in settings.description.prometheus_servers] if settings else []


def _shown_labels(found: list[dict[str, str]], chosen: dict[str, str]) -> dict[str, str]:
    return found[0] | chosen if found else chosen


def _matching(found: list[dict[str, str]], chosen: Mapping[str, str]) -> list[dict[str, str]]:
    return [each for each in found if all(each.get(name, value) == value for name, value in chosen.items())]


def _print(alert: str, runbook: _Runbook, notes: list[str]) -> None:
    page, found = runbook
    # Print the summary first, on stdout. The options that select the other alerts follow the runbook, where a pager or
    # `head` hides them.
    if len(found) > 1:
        say(_summary(alert, found), "")
    click.echo(page)
    for note in (*notes, *_others(found)):
        click.echo(note, err=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class _LocalAlerts:
    """The labels of the open alerts with one name, from `serve --notify` on this machine."""

    place: Place
    labels: list[dict[str, str]]
    notes: tuple[str, ...]


def _ask_local_serve(alert: str, short: ShortSettings | None, place: Place) -> _LocalAlerts | None:
    """Return None unless a `serve --notify` on this machine watches the cluster of *place*, or else of the shell."""
    try:
        shell = Shell({})
    except NotLocated:
        return None
    api = replace(shell.api, address=place.address or shell.address)
    api = replace(api, tls_server_name=place.tls_server_name or api.tls_server_name)
    if api.address.rstrip("/") != shell.address:
        api = without_secrets(api)
    agents = Agents([api])
    serve = find_local_serve([agents], short.serve.port if short and short.serve else None)
    if serve is None or not serve.notifies or serve.match is not Match.SAME:
        return None
    region = place.region or api.region or agents.own_region()
    source = HistorySource(url=serve.url, cluster=place.cluster, is_local=True)
    answer = source.open_alerts(api if serve.may_get_token else without_secrets(api), region)
    labels = {tuple(_labels_of(each).items()) for each in answer.alerts if each.name == alert}
    return _LocalAlerts(
        place=replace(place, address=api.address, region=region, tls_server_name=api.tls_server_name),
        labels=[dict(each) for each in sorted(labels)],
        notes=answer.notes,
    )


def _labels_of(alert: OpenAlert) -> dict[str, str]:
    if alert.job:
        of_group = {"task_group": alert.group} if alert.group else {}
        return {"namespace": alert.job[0], "exported_job": alert.job[1], **of_group}
    is_about_agent = alert.name in BY_NAME and "agent" in BY_NAME[alert.name].subject
    return {INSTANCE: alert.about} if is_about_agent else {}


def _check_name(alert: str) -> None:
    names = runbook_names()
    if alert not in names:
        lower = {name.lower(): name for name in names}
        near = [lower[name] for name in get_close_matches(alert.lower(), lower, n=3, cutoff=0.4)]
        hint = f"did you mean {' or '.join(near)}?" if near else f"the alerts are {', '.join(names)}"
        fail(f"Error: there is no alert {alert!r}; {hint}")


def _settings(file: Path, notes: list[str]) -> Settings | ShortSettings | None:
    """Return the settings, or None. A missing or broken file must not keep anyone from a runbook."""
    if file == DEFAULT_FILE and not file.exists():
        notes.append(
            f"There is no {file} in the current directory, so this runbook shows the default thresholds. Give your"
            " settings file with -f."
        )
        return None
    try:
        return load_any_settings(file)
    except SettingsError as error:
        notes.append(
            f"Warning: this runbook shows the default thresholds, because the settings cannot be loaded: {error}"
        )
        return None


def _of_place(settings: Settings | None, file: Path, place: Place, notes: list[str]) -> Settings | None:
    """Return *settings*, unless they may describe another cluster than that of *place*."""
    if settings is None or place.cluster in settings.rules.clusters or not (place.cluster or place.address):
        return settings
    clusters = " or ".join(f"--cluster {name}" for name in settings.rules.clusters)
    notes.append(f"Warning: this runbook shows the default thresholds. {file} is used only with {clusters}.")
    return None


def _ask(urls: list[str], alert: str, settings: Settings | None, notes: list[str]) -> tuple[str, list[dict[str, str]]]:
    """Return the first Prometheus that answers, with the labels of its firing alerts in a stable order."""
    dialect = (settings.rules if settings else SHIPPED).dialect
    for url in urls:
        try:
            alerts = firing(url, alert, dialect, SystemClock().wall(), credentials_for(url, settings))
            found = {tuple(each.items()) for each in alerts}
        except PrometheusFailure as error:
            notes.append(f"Warning: cannot look up the alert's labels: {error}")
        else:
            return url, [dict(each) for each in sorted(found)]
    return "", []


def _page(settings: Settings | None, alert: str, labels: Mapping[str, str], prometheus: str, place: Place) -> str:
    agent = place if place.address else None
    if settings:
        return filled_page(settings, alert, labels, prometheus, agent)
    subject = Subject(labels=labels, prometheus=prometheus)
    if prometheus and INSTANCE in labels:
        subject = replace(subject, address=target_url(subject, SHIPPED.dialect))
    return runbook_page(alert, SHIPPED, at_place(subject, agent))


def _differing(found: list[dict[str, str]]) -> list[str]:
    return [name for name in found[0] if len({each.get(name) for each in found}) > 1]


def _summary(alert: str, found: list[dict[str, str]]) -> str:
    """Return one line that names the alert shown in the runbook and the other firing alerts."""
    differing = _differing(found)
    first, *others = (
        " ".join(f"{name}={each[name]}" for name in differing if name in each) for each in found[:OTHERS_MAX]
    )
    more = f" and {len(found) - OTHERS_MAX} more" if len(found) > OTHERS_MAX else ""
    return (
        f"This runbook is for {first}. {alert} is also firing for {', '.join(others)}{more}. To see another alert, use"
        " --label."
    )


def _others(found: list[dict[str, str]]) -> Iterator[str]:
    """Yield the options that choose each of several alerts."""
    if len(found) < 2:
        return
    differing = _differing(found)
    yield (
        f"{len(found)} alerts with this name are firing. This runbook is for the first alert. To see another alert,"
        " run the command again with one of these sets of options:"
    )
    for each in found[:OTHERS_MAX]:
        yield "  " + " ".join(f"--label {shell_word(f'{name}={each[name]}')}" for name in differing if name in each)
    if len(found) > OTHERS_MAX:
        yield f"  and {len(found) - OTHERS_MAX} more"
