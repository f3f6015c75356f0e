"""`outrider build`: writes every configuration from outrider.yaml, or says what is out of date."""

import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import click

from alert_rules.dialect import INSTANCE
from alert_rules.receivers import Channel, Webhook
from alert_rules.rule_set import rule_set
from alert_rules.settings import Links
from compose.builder import generate
from compose.commands.shared import DEFAULT_OUT, errors_as_sentences, settings_file
from compose.local.links import LOOPBACK
from compose.serve.files import build_warnings
from compose.settings.file import Settings, load_settings
from compose.settings.receiver_warnings import receiver_warnings
from compose.settings.telling_apart import are_known_by_instance
from compose.settings.yaml_reader import SettingsError

_SMALL, _MOST = 2, 7
"""Servers of a region: up to the first number, the loss of one is an outage; above the second, writes become slow."""


@click.command("build")
@settings_file
@click.option(
    "-o",
    "--out",
    type=click.Path(path_type=Path),
    default=DEFAULT_OUT,
    show_default=True,
    help="Directory for the generated files.",
)
@click.option("--check", is_flag=True, help="Write nothing. Fail if a file is missing or out of date.")
@click.option(
    "--merge-alertmanager",
    "existing",
    metavar="EXISTING.yml",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help=f"Your Alertmanager's configuration. Writes OUT/{generate.MERGED_FILE}: yours, with Outrider's routes, receivers "
    "and inhibitions added. Your own stay unchanged, but comments are lost. EXISTING.yml is only read.",
)
def build_command(file: Path, out: Path, existing: Path | None, *, check: bool) -> None:
    """Write the configuration of Prometheus, Alertmanager and Grafana, and the runbooks."""
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
        merged: dict[str, str] | None = None
        warnings: list[str] = []
        if existing is not None:
            merged = generate.merged_alertmanager(settings, existing)
            warnings += generate.foreign_inhibitions(settings, existing)
            warnings += generate.replaced_receivers(settings, existing, merged)
    sys.exit(_check_current(settings, out) if check else _build(settings, out, existing, merged, warnings))


def _check_current(settings: Settings, out: Path) -> int:
    stale = generate.stale(settings, out)
    for path in stale:
        click.echo(f"out of date: {path}", err=True)
    click.echo(f"{len(stale)} files out of date in {out}")
    return 1 if stale else 0


def _build(
    settings: Settings, out: Path, existing: Path | None, merged: dict[str, str] | None, warnings: list[str]
) -> int:
    for path in generate.write(generate.artefacts(settings) | (merged or {}), out, existing):
        click.echo(f"wrote {path}")
    if existing is not None and not (mode := (out / generate.MERGED_FILE).stat().st_mode) & stat.S_IROTH:
        click.echo(
            f"note: {out / generate.MERGED_FILE} has the secrets of {existing}, so its mode is {stat.S_IMODE(mode):04o}; "
            "make sure that Alertmanager's user can read it"
        )
    for severity in generate.unheard(settings):
        click.echo(
            f"note: nobody is notified of {severity} alerts of cluster {settings.cluster}; add a receiver under `receivers`"
        )
    if settings.rules.has_existing_receivers and merged is None:
        click.echo(
            "note: alertmanager.yml was not written, because the settings use receivers of your own Alertmanager: add --merge-alertmanager YOURS.yml"
        )
    for warning in (*warnings, *receiver_warnings(settings.rules), *build_warnings(settings)):
        click.echo(f"WARNING: {warning}")
    for note in notes(settings):
        click.echo(f"note: {note}")
    failed = 0
    for result in generate.check(settings, out, has_merged=merged is not None):
        match result.passed:
            case True:
                click.echo(f"checked {result.name}")
            case None:
                click.echo(result.output)
            case False:
                failed += 1
                click.echo(f"Error: {result.name} was refused:\n{result.output}", err=True)
    return 1 if failed else 0


def notes(settings: Settings) -> Iterator[str]:
    """Yield advice about links in notifications, selectors, and the number of servers."""
    if settings.rules.links == Links(dashboard_url="") and any(
        _leaves(receiver.channel) for receiver in settings.rules.receivers
    ):
        yield (
            "notifications link to Prometheus's alerts and name the command `outrider runbook`; add `links` to open your "
            "Grafana and your published runbooks instead"
        )
    instance = settings.rules.label_names.get(INSTANCE, INSTANCE)
    if are_known_by_instance(settings.rules.selectors, instance, settings.description.regions):
        yield (
            "selectors.servers also matches clients, so the rules need another way to recognise a server: its label "
            f"{instance} in Prometheus must be its name or address in the settings"
        )
    for region in settings.rules.regions:
        where = f"region {region.name} of cluster {region.cluster or settings.cluster}"
        expected = region.expected_servers
        if expected <= _SMALL:
            page = rule_set(settings.rules).alert("NomadQuorumLost").promised_seconds(settings.rules.times)
            yield (
                f"{where} expects {expected} server{'s' if expected > 1 else ''}, so any restart is an outage, which pages "
                f"after up to {round(page)} s; use three servers to survive the loss of one"
            )
        elif expected % 2 == 0 or expected > _MOST:
            yield (
                f"{where} expects {expected} servers; use three or five: an even number tolerates no more failures than "
                f"one server less, and more than {_MOST} slow down every write"
            )


def _leaves(channel: Channel) -> bool:
    """Return whether *channel* sends to another machine. Only a webhook on this host, or in a container beside it, does not."""
    host = urlsplit(channel.url or "").hostname if isinstance(channel, Webhook) else None
    return host is None or ("." in host and host != LOOPBACK)
