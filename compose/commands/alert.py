"""`outrider alert`: lists the alerts, shows a runbook, and sends a test notification through the whole chain."""

import os
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from alert_rules.choices.settings import NOTIFYING, SEVERITY_ALIASES, RuleSettings, Severity
from alert_rules.notifications import NOBODY, receivers_of
from alert_rules.notifications.fragment import prefix_of
from alert_rules.output.alerts_page import defaults_yaml
from alert_rules.queries.dialect import INCIDENT
from alert_rules.rule_set import reliable_seconds, rule_set
from compose.alertmanager_api.alert_test import TEST_LASTS_SECONDS, labels_of_test, send_test
from compose.alertmanager_api.api import AlertmanagerError
from compose.alertmanager_api.notified import read_routing
from compose.api_access import alertmanagers_for
from compose.commands.alert_test import Confirmation, NotDelivered, send_through_serve
from compose.commands.default_rules import full_settings, rules_or_defaults
from compose.commands.notify_options import send_test_notifications, with_notify
from compose.commands.runbook import runbook_command
from compose.commands.shared import DEFAULT_FILE, errors_as_sentences, given_labels, note, settings_file
from compose.install.builder.generate import TEST_ALERT
from compose.serve.alertmanager.alert_test import AlertTestRequest
from compose.serve.notify.urls import given_urls
from compose.settings.file import load_any_settings, load_settings
from compose.settings.yaml_loader import YamlError
from compose.settings.yaml_reader import SettingsError
from telemetry.scrape.duration import format_duration
from telemetry.shared.clock import SystemClock
from telemetry.shared.commands import shell_word
from telemetry.shared.terminal import fail, say

CANNOT_CONFIRM = 2
"""The exit code of a test whose result is unknown."""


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
    refusal = (
        "This list has the detection times and receivers of the full installation. For the severities and thresholds"
        f" with this file, run `outrider alert defaults -f {shell_word(str(file))}`"
    )
    with errors_as_sentences(SettingsError):
        rules = rules_or_defaults(file, partial(full_settings, refusal=refusal))
    alerts = rule_set(rules).alerts
    width = max(len(rule.alert) for rule in alerts) + 2
    click.echo(f"{'Alert':<{width}}{'Severity':<10}{'Hold':<8}{'Promise':<10}Receivers")
    for rule in alerts:
        # Alerts about Prometheus may have no cluster label. Receivers that filter by cluster do not get them.
        labels = {**rule.labels, **({} if "cluster" in rule.surely_labelled else {"cluster": ""})}
        names = ", ".join(receivers_of(rules, rule.alert, rule.severity.value, labels))
        promise = format_duration(reliable_seconds(rule, rules))
        click.echo(
            f"{rule.alert:<{width}}{rule.severity.value:<10}{format_duration(rule.hold_seconds):<8}{promise:<10}{names}"
        )


@alert_group.command("defaults")
@settings_file
def defaults_command(file: Path) -> None:
    """Print the current settings of all alerts as YAML, with the reason for each value."""
    with errors_as_sentences(SettingsError):
        click.echo(defaults_yaml(rules_or_defaults(file, load_any_settings)), nl=False)


alert_group.add_command(runbook_command)


@alert_group.command("test")
@with_notify
@settings_file
@click.option(
    "--alertmanager", help="Send straight to the Alertmanager at this URL. [default: the address in the settings]"
)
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
@click.option("--no-wait", is_flag=True, help="Only send the alert, and do not wait for its notifications.")
def test_command(notify: tuple[str, ...], notify_file: Path | None, severity: str, **options: Any) -> None:
    """Send a test notification to your receivers, and wait until they have accepted it.

    With --notify, the command sends it straight to those services. Otherwise `outrider serve` sends it to
    Alertmanager, if the settings have it. The exit code is 1 if nobody is notified or a receiver refuses, and 2 if
    Alertmanager's routes or metrics cannot be read.
    """
    severity = SEVERITY_ALIASES[severity].value if severity in SEVERITY_ALIASES else severity
    with errors_as_sentences(SettingsError):
        urls = given_urls(notify, notify_file, os.environ)
        if urls and (options["alertmanager"] or options["labels"] or options["cluster"]):
            raise click.UsageError("--alertmanager, --label and --cluster do not work with --notify or OUTRIDER_NOTIFY")
        if urls:
            is_page = severity == Severity.CRITICAL.value
            send_test_notifications(urls, is_page=is_page, waits=not options["no_wait"], file=options["file"])
        elif options["file"] == DEFAULT_FILE and not DEFAULT_FILE.exists():
            fail(
                f"Error: {DEFAULT_FILE}: there is no such file; give a service with --notify URL, or the settings with -f"
            )
        else:
            _test_alertmanager(severity=severity, **options)


def _test_alertmanager(
    file: Path, alertmanager: str | None, severity: str, labels: tuple[str, ...], cluster: str, *, no_wait: bool
) -> None:
    with errors_as_sentences(SettingsError):
        settings = load_settings(file)
    if cluster and cluster not in settings.rules.clusters:
        fail(f"Error: {file} has no cluster {cluster!r}; choose {' or '.join(settings.rules.clusters)}")
    if not cluster and settings.description.has_separate_credentials:
        fail(f"Error: {file} has several clusters; add --cluster {' or --cluster '.join(settings.rules.clusters)}")
    rules = replace(settings.rules, cluster=cluster or settings.cluster)
    alertmanagers = alertmanagers_for(alertmanager, settings)
    clock = SystemClock()
    # A second test has another number, so Alertmanager does not take it for a repeat.
    further = {INCIDENT: f"{clock.wall():.0f}"} | given_labels(labels)
    further = settings.external_alert_labels | labels_of_test(rules, severity, further)
    confirmation = Confirmation([] if no_wait else alertmanagers.singly())
    try:
        trial = AlertTestRequest(cluster=rules.cluster, severity=severity, labels=further)
        if settings.serve and not alertmanager and (reached := send_through_serve(settings, trial)):
            say(f"`outrider serve` sent {TEST_ALERT} with severity {severity} to Alertmanager at {', '.join(reached)}.")
        else:
            send_test(alertmanagers, rules, severity, further, clock)
            say(f"Sent {TEST_ALERT} with severity {severity} to Alertmanager at {alertmanagers.last}.")
    except (AlertmanagerError, NotDelivered) as error:
        fail(f"Error: the test alert was not sent: {error}")
    expected = None
    try:
        routing = read_routing(alertmanagers.status())
        routed = routing.notified(further)
        expected = Counter(integration.kind for name in routed for integration in routing.integrations[name])
        names = [name.removeprefix(prefix_of(settings.rules)) for name in routed]
    except (AlertmanagerError, ValueError, YamlError) as error:
        note(f"cannot read Alertmanager's routes ({error}), so the receivers below are those of {file}")
        names = [name for name in receivers_of(rules, TEST_ALERT, severity, further) if name != NOBODY]
    say(*_what_to_look_for(rules, alertmanagers.last, severity, names))
    if len(rules.clusters) > 1:
        say(f"This test is for cluster {rules.cluster}. To test another one, add --cluster NAME.")
    if not no_wait:
        _confirm(confirmation, expected, rules)


def _confirm(confirmation: Confirmation, expected: Counter[str] | None, rules: RuleSettings) -> None:
    if expected is None:
        raise SystemExit(CANNOT_CONFIRM)
    if not expected:
        fail("Error: no route leads to a receiver")
    times = rules.times
    try:
        confirmation.wait(expected, times.group_wait_seconds, times.group_wait_seconds + times.group_interval_seconds)
    except NotDelivered as error:
        fail(f"Error: {error}")
    except AlertmanagerError as error:
        note(f"cannot confirm the delivery, so look at each receiver: {error}")
        raise SystemExit(CANNOT_CONFIRM) from None
    counts = ", ".join(f"{count} by {kind}" for kind, count in expected.items())
    say(f"Alertmanager has delivered as many notifications as expected ({counts}), and none was refused.")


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
    page = f" and at {url}/#/alerts" if rules.links.has_alertmanager_page else ""
    yield f"If a notification does not arrive, look at Alertmanager's log{page}."


def _but_for(names: list[str]) -> str:
    return f", except at {', '.join(names)}, which has `send_resolved: false`" if names else ""
