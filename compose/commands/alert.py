"""`outrider alert`: lists the alerts, shows a runbook, and sends a test notification through the whole chain."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from alert_rules.alertmanager import NOBODY, receivers_of
from alert_rules.alertmanager.fragment import prefix_of
from alert_rules.alertmanager.routes import place_labels
from alert_rules.choices.settings import NOTIFYING, SEVERITY_ALIASES, RuleSettings, Severity
from alert_rules.output.alerts_page import defaults_yaml
from alert_rules.rule_set import reliable_seconds, rule_set
from compose.alertmanager.api import AlertmanagerError, Alertmanagers
from compose.alertmanager.notified import read_routing
from compose.api_access import alertmanagers_for
from compose.commands.runbook import runbook_command
from compose.commands.shared import errors_as_sentences, given_labels, note, settings_file
from compose.install.builder.generate import TEST_ALERT
from compose.settings.file import load_settings
from compose.settings.yaml_loader import YamlError
from compose.settings.yaml_reader import SettingsError
from telemetry.scrape.duration import format_duration
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.terminal import fail, say

TEST_LASTS_SECONDS = 60.0


@click.group("alert")
def alert_group() -> None:
    """List the alerts, read their runbooks, and test the notifications."""


@alert_group.command("list")
@settings_file
def list_command(file: Path) -> None:
    """List the alerts with severity, `for` duration, detection time and receivers.

    Hold is the alert's `for`. Promise is the longest time from the fault to the notification, including the hold.
    The receivers are those of the settings. `outrider check` prints who is notified for each region.
    """
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
    alerts = rule_set(settings.rules).alerts
    width = max(len(rule.alert) for rule in alerts) + 2
    click.echo(f"{'Alert':<{width}}{'Severity':<10}{'Hold':<8}{'Promise':<10}Receivers")
    for rule in alerts:
        # Alerts about Prometheus may have no cluster label. Receivers that filter by cluster do not get them.
        labels = {**rule.labels, **({} if "cluster" in rule.surely_labelled else {"cluster": ""})}
        names = ", ".join(receivers_of(settings.rules, rule.alert, rule.severity.value, labels))
        promise = format_duration(reliable_seconds(rule, settings.rules))
        click.echo(
            f"{rule.alert:<{width}}{rule.severity.value:<10}{format_duration(rule.hold_seconds):<8}{promise:<10}{names}"
        )


@alert_group.command("defaults")
@settings_file
def defaults_command(file: Path) -> None:
    """Print the current settings of all alerts as YAML, with the reason for each value."""
    with errors_as_sentences(SettingsError):
        click.echo(defaults_yaml(load_settings(file).rules), nl=False)


alert_group.add_command(runbook_command)


@alert_group.command("test")
@settings_file
@click.option("--alertmanager", help="URL of Alertmanager. [default: the address in the settings]")
@click.option(
    "--severity",
    type=click.Choice([*(severity.value for severity in NOTIFYING), *SEVERITY_ALIASES]),
    default=Severity.WARNING.value,
    show_default=True,
    help="Test the receivers of this severity.",
)
@click.option(
    "--label",
    "labels",
    multiple=True,
    metavar="NAME=VALUE",
    help="Add a label to the test alert, such as team=platform. Can be repeated.",
)
@click.option(
    "--cluster",
    default="",
    metavar="NAME",
    help="Test the receivers of this cluster. For one region, add --label region=NAME.",
)
def test_command(file: Path, alertmanager: str | None, severity: str, labels: tuple[str, ...], cluster: str) -> None:
    """Send a test notification through Alertmanager to your receivers."""
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
    if cluster and cluster not in settings.rules.clusters:
        fail(f"Error: {file} has no cluster {cluster!r}; choose {' or '.join(settings.rules.clusters)}")
    if not cluster and settings.description.has_separate_credentials:
        fail(f"Error: {file} has several clusters; add --cluster {' or --cluster '.join(settings.rules.clusters)}")
    rules = replace(settings.rules, cluster=cluster or settings.cluster)
    severity = SEVERITY_ALIASES[severity].value if severity in SEVERITY_ALIASES else severity
    alertmanagers = alertmanagers_for(alertmanager, settings)
    further = given_labels(labels)
    try:
        send_test(alertmanagers, rules, severity, further, SystemClock())
    except AlertmanagerError as error:
        fail(f"Error: the test alert was not sent: {error}")
    say(f"Sent {TEST_ALERT} with severity {severity} to Alertmanager at {alertmanagers.last}.")
    try:
        routed = read_routing(alertmanagers.status()).notified(_labels(rules, severity, further))
        names = [name.removeprefix(prefix_of(settings.rules)) for name in routed]
    except (AlertmanagerError, ValueError, YamlError) as error:
        note(f"cannot read Alertmanager's routes ({error}), so the receivers below are those of {file}")
        names = [name for name in receivers_of(rules, TEST_ALERT, severity, further) if name != NOBODY]
    say(*_what_to_look_for(rules, alertmanagers.last, severity, names))
    if len(rules.clusters) > 1:
        say(f"This test is for cluster {rules.cluster}. To test another one, add --cluster NAME.")


def _labels(rules: RuleSettings, severity: str, further: Mapping[str, str]) -> dict[str, str]:
    # No other alert has this region, so nothing groups with the test or inhibits it.
    place = place_labels(rules.label_names, rules.cluster, "test")
    return {**place, **rules.alert_labels, **further, "alertname": TEST_ALERT, "severity": severity}


def send_test(
    alertmanagers: Alertmanagers, rules: RuleSettings, severity: str, labels: Mapping[str, str], clock: Clock
) -> None:
    """Post the test alert, which resolves after a minute; raises AlertmanagerError if no Alertmanager accepts it."""
    start = datetime.fromtimestamp(clock.wall(), UTC)
    alertmanagers.send_alert(
        labels=_labels(rules, severity, labels),
        annotations={
            "summary": f"This is a test notification for Nomad cluster {rules.cluster}. Nothing is wrong.",
            "description": "Sent by `outrider alert test`. This test alert resolves after a minute.",
        },
        start=start,
        end=start + timedelta(seconds=TEST_LASTS_SECONDS),
    )


def _what_to_look_for(rules: RuleSettings, url: str, severity: str, names: list[str]) -> Iterator[str]:
    times = rules.times
    if not names:
        yield f"Nobody is notified of {severity} alerts: add a receiver under `receivers`, then run `outrider build`."
        return
    wait = format_duration(times.group_wait_seconds)
    over = format_duration(TEST_LASTS_SECONDS + times.group_interval_seconds)
    yield f"Within {wait}, the alert should reach: {', '.join(names)}."
    silent = [each.name for each in rules.receivers if each.name in names and not each.send_resolved]
    yield f"Within {over}, a resolved notification should follow{_but_for(silent)}."
    if any(each.mute for each in rules.receivers if each.name in names):
        yield "If a receiver's `mute` schedule is active now, that receiver will not get the test alert."
    yield f"If a notification does not arrive, look at Alertmanager's log and at {url}/#/alerts."


def _but_for(names: list[str]) -> str:
    return f", except at {', '.join(names)}, which has `send_resolved: false`" if names else ""
