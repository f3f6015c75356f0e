"""The alerts of `serve` must go the way of those of Prometheus. `check` and `build --apply` say where they would not."""

import json
from dataclasses import replace
from urllib.parse import urlsplit

import pytest
import yaml

from compose.alertmanager_api.sending import sending_in
from compose.install.builder import carried, generate, switch
from compose.install.builder.apply import NotApplied
from compose.settings.file import parse_settings
from telemetry.apis.prometheus_api import Result
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_upgraded import seen
from tests.compose.check.world import healthy
from tests.compose.delivery.world import SETTINGS

GLOBAL = "global: {external_labels: {region: eu, site: a, replica: r}}\n"
DROPS_REPLICA = "alert_relabel_configs: [{action: labeldrop, regex: replica}]"
RENAMES_PAGES = "{source_labels: [severity], regex: critical, target_label: severity, replacement: page}"
FAILING = 'outrider_delivery_failing_seconds{alertmanager="http://a"}'


def sending(alerting, alertmanagers=()):
    return sending_in(yaml.safe_load(f"{GLOBAL}alerting: {{{alerting}}}"), alertmanagers)


def differences(*rules, more=""):
    found = sending(f"alert_relabel_configs: [{', '.join(rules)}]").relabelled_differences(
        parse_settings(SETTINGS + more)
    )
    return [each.rpartition(" (")[0] for each in found]


@pytest.mark.parametrize(
    ("alerting", "added"),
    [
        ("", {"region": "eu", "site": "a", "replica": "r"}),
        ("alert_relabel_configs: [{action: labeldrop, regex: 'rep.*|site'}]", {"region": "eu"}),
        (f"alertmanagers: [{{{DROPS_REPLICA}}}]", {"region": "eu", "site": "a"}),
        (
            "alert_relabel_configs: [{action: labelkeep, regex: site}, {source_labels: [site], target_label: dc, replacement: dc-$1}]",
            {"site": "a", "dc": "dc-a"},
        ),
        (f"alert_relabel_configs: [{RENAMES_PAGES}]", {"region": "eu", "site": "a", "replica": "r"}),
    ],
)
def test_the_labels_that_prometheus_adds_to_every_alert_are_found(alerting, added):
    assert added == sending(alerting).added_labels


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{action: labeldrop, regex: replica}", []),
        ("{target_label: env, replacement: prod}", []),
        ("{source_labels: [job], regex: node, target_label: team, replacement: linux}", []),
        (RENAMES_PAGES, ['change severity="critical" to "page"']),
        ("{source_labels: [alertname], regex: NomadJob.*, target_label: queue, replacement: apps}", ['add queue="apps"']),
        ("{source_labels: [alertname], regex: NomadClientDown, action: drop}", ["drop the alert"]),
        ("{action: labeldrop, regex: region}", ["remove the label `region`"]),
        ("{source_labels: [namespace], regex: shop, target_label: owner, replacement: a}", ["set `owner` for some values of `namespace`"]),
        ("{source_labels: [exported_job], regex: 'ci-.*', action: drop}", ["drop the alert for some values of `exported_job`"]),
    ],
)  # fmt: skip
def test_a_relabelling_that_serve_cannot_repeat_is_described(rule, expected):
    assert expected == differences(rule)


def test_a_label_in_the_settings_removes_the_difference():
    rule = "{source_labels: [alertname], regex: NomadJobDown, target_label: queue, replacement: apps}"

    assert ['add queue="apps"'] == differences(rule)
    assert [] == differences(rule, more="rules: {NomadJobDown: {labels: {queue: apps}}}")


@pytest.mark.parametrize(
    ("alerting", "more", "steps"),
    [
        (DROPS_REPLICA, "", ["set `external_labels.site` to 'a'"]),
        (DROPS_REPLICA, "external_labels: {site: a, old: x}", ["remove `external_labels.old`"]),
        (f"{DROPS_REPLICA}, alertmanagers: [{{dns_sd_configs: []}}]", "external_labels: {site: a}", ["set `alertmanager_discovery: true`"]),
        (f"{DROPS_REPLICA}, alertmanagers: [{{dns_sd_configs: []}}]", "external_labels: {site: a}\nalertmanager_discovery: false", []),
    ],
)  # fmt: skip
def test_the_steps_name_what_the_settings_lack(alerting, more, steps):
    found = sending(alerting).steps(parse_settings(SETTINGS + more))

    assert steps == [step.partition(", or")[0] for step in found]


def facts_with(views=(), **fields):
    prometheus = replace(healthy().prometheus[0], exporter_views=tuple(views))
    return replace(healthy(), prometheus=(prometheus,), settings=parse_settings(SETTINGS).rules, **fields)


@pytest.mark.parametrize(("seconds", "text"), [(None, "sends no alerts"), (5.0, "cannot send"), (0.0, None)])
def test_check_names_a_serve_that_does_not_send(seconds, text):
    values = {"outrider_jobs_left_out": 0.0, "outrider_delivery_failing_seconds": seconds}
    views = [Result({"__name__": name}, ((0, value),)) for name, value in values.items() if value is not None]

    assert ([True] if text else []) == [text in each for each in seen(facts_with(views), "serve-sends")]


def test_check_names_a_back_end_that_lists_no_alertmanagers_for_the_discovery():
    facts = facts_with(discovers_alertmanagers=True)
    silent = replace(facts, prometheus=(replace(facts.prometheus[0], alertmanagers=None),))

    assert [True] == ["does not list its Alertmanagers" in each for each in seen(silent, "serve-sends")]


def test_check_prints_what_the_relabelling_would_change():
    found = sending(f"alert_relabel_configs: [{RENAMES_PAGES}]").relabelled_differences(parse_settings(SETTINGS))

    [text] = seen(facts_with(relabelled_differences=tuple(found)), "alert-relabelling")

    assert '`alert_relabel_configs` would change severity="critical" to "page" (NomadQuorumLost, ' in text


@pytest.mark.parametrize(
    ("metrics", "site", "rules", "refusal"),
    [
        ("up 1", "a", "", "sends no alerts"),
        (f"{FAILING} 3", "a", "", "cannot send to http://a"),
        (f"{FAILING} 0", "b", "", "site` to 'a'"),
        (f"{FAILING} 0", "a", f", {RENAMES_PAGES}", "would change severity"),
    ],
)
def test_the_rules_of_the_relay_stay_until_serve_has_taken_over(metrics, site, rules, refusal, monkeypatch):
    monkeypatch.setattr(switch, "RELOAD_SECONDS", 0)
    alerting = DROPS_REPLICA.replace("}]", f"}}{rules}]")
    config = {"status": "success", "data": {"yaml": f"{GLOBAL}alerting: {{{alerting}}}"}}
    with serving({"/metrics": Answer(f"{metrics}\n"), "/api/v1/status/config": Answer(json.dumps(config))}) as url:
        text = SETTINGS.replace("127.0.0.1:4650", urlsplit(url).netloc)
        settings = parse_settings(f"{text}prometheus: {url}\nexternal_labels: {{site: {site}}}")

        with pytest.raises(NotApplied, match=refusal):
            switch.await_takeover(settings)


def test_only_the_rules_of_the_relay_need_a_takeover():
    settings = parse_settings(SETTINGS)

    assert switch.is_switch(settings, "  - record: outrider:open_jobs\n")
    assert not switch.is_switch(settings, generate.artefacts(settings)["rules/nomad.yml"])


def test_delivery_direct_changes_nothing():
    assert parse_settings(SETTINGS) == parse_settings(SETTINGS + "delivery: direct")


def test_the_job_of_serve_knows_the_teams_and_the_login_but_no_receiver_secret():
    text = SETTINGS + "alertmanager_login: {token_file: /etc/am-token}\n"
    inside = carried.for_serve(text, parse_settings(text).deploy)

    assert [(), ("shop",)] == [receiver.teams for receiver in parse_settings(inside.text).rules.receivers]
    assert ("9095" not in inside.text, ["/etc/am-token"]) == (True, list(inside.items.values()))
