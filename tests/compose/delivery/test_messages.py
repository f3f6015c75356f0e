"""A message of `serve` has the labels and texts that Prometheus gives the same record with the relay."""

import json

import pytest
from msgspec.structs import replace

from alert_rules.choices.settings import ExpectedRegion, RuleSettings
from alert_rules.rule_set import NOMAD_FILE, rule_files
from compose.serve.messages.fields import end_of
from compose.serve.messages.writer import Messages
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.alerting.records import AlertRecord, Brief, Ending, SharedIncident
from telemetry.catalogue.verdicts import ALERT
from telemetry.relay.series import labels_of
from telemetry.shared.commands import Place
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SETTINGS = """\
cluster: demo
servers: [{name: s1, address: "s:1"}, {name: s2, address: "s:2"}, {name: s3, address: "s:3"}]
serve: {address: "127.0.0.1:4650"}
links: {dashboard: "https://grafana.example.com/d/outrider-cluster"}
"""
CHOSEN = """\
labels: {cluster: env, region: "", instance: host}
alert_labels: {team: platform, site: a}
rules: {NomadJobDown: {severity: warning, labels: {site: b}}}
"""
ODD = "a b&~*/é{{ $labels.cluster }}"


def records_of(alert):
    subject = tuple("dc1" if name == "zone" else f"{name}-1" for name in alert.subject)
    first = AlertRecord(
        alert.name, subject, 1.0, 1, cause="It `broke`.", argument="x", zone="dc1" if alert.role else ""
    )
    yield first
    if first.job:
        shared = SharedIncident("1f", "Title", "key", 1.0, 1.0, is_page=True, jobs="a/b, c/d")
        owned = replace(
            first, subject=("ns", ODD, *subject[2:]), owner=("shop", "critical", "https://wiki.example.com")
        )
        yield replace(owned, incident="1f", together="yes", about="Title", shared_incident=shared)


def series(name, labels):
    pairs = (f"{label}={json.dumps(value, ensure_ascii=False)}" for label, value in labels.items() if label and value)
    return {"series": f"{name}{{{','.join(pairs)}}}", "values": "1x3"}


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("more", ["", CHOSEN], ids=["defaults", "own labels"])
def test_every_alert_is_the_same_with_direct_delivery_and_the_relay(more, tmp_path):
    relay = parse_settings(SETTINGS + more).rules
    messages = Messages(parse_settings(f"{SETTINGS}{more}delivery: direct").rules, "demo", "global", {})
    [place] = relay.links.places
    target = {"cluster": "demo", "region": "global", "instance": "serve", "role": "exporter"}
    target = {relay.dialect.label(name): value for name, value in target.items()}
    rules = rule_files(relay)[NOMAD_FILE]
    written = {rule["alert"]: rule for group in rules["groups"] for rule in group["rules"] if "alert" in rule}
    inputs, expectations = [series("up", target)], []
    for name in written.keys() & WITH_PROMETHEUS.keys():
        expected = []
        for record in records_of(WITH_PROMETHEUS[name]):
            labels = dict(zip(ALERT.labels, labels_of(record, place), strict=True))
            labels["exported_job"] = labels.pop("job")
            inputs.append(series(ALERT.name, labels | target))
            # Alertmanager drops an empty annotation.
            annotations = dict.fromkeys(written[name]["annotations"], "") | messages.annotations(record, place, "serve")
            expected.append({"exp_labels": messages.labels(record, "serve"), "exp_annotations": annotations})
        expectations.append({"alertname": name, "eval_time": "10s", "exp_alerts": expected})
    test = {"interval": "5s", "input_series": inputs, "alert_rule_test": expectations}
    (tmp_path / "rules.yml").write_text(json.dumps(rules))
    (tmp_path / "test.yml").write_text(
        json.dumps({"rule_files": ["rules.yml"], "evaluation_interval": "5s", "tests": [test]})
    )

    done = PROMTOOLS[0].run("test", "rules", str(tmp_path / "test.yml"))

    assert len(expectations) > 35
    assert 0 == done.returncode, (done.stdout + done.stderr)[:5_000]


@pytest.mark.parametrize(
    ("clusters", "place"),
    [
        ({"prod": ["eu"]}, ""),
        ({"prod": ["eu", "us"]}, "eu"),
        ({"prod": ["eu"], "staging": ["us"]}, "prod"),
        ({"prod": ["eu", "us"], "staging": ["eu"]}, "prod/eu"),
    ],
)
def test_a_message_names_only_the_part_of_its_place_of_which_there_are_several(clusters, place):
    regions = [
        ExpectedRegion(name=name, expected_servers=3, cluster=cluster)
        for cluster in clusters
        for name in clusters[cluster]
    ]
    messages = Messages(RuleSettings(cluster="prod", regions=tuple(regions)), "prod", "eu", {})

    assert place == messages.message(next(records_of(WITH_PROMETHEUS["NomadJobDown"])), Place(), "serve").place


def test_external_labels_are_added_as_prometheus_adds_them():
    settings = parse_settings(SETTINGS + "external_labels: {site: a, team: x, replica: r}\nreplica_label: replica")
    messages = Messages(settings.rules, "demo", "global", settings.external_alert_labels)
    _, owned = records_of(WITH_PROMETHEUS["NomadJobDown"])

    assert ["a", "shop", None] == [messages.labels(owned, "serve").get(name) for name in ("site", "team", "replica")]


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        (SETTINGS.replace("serve: ", "# "), "add a `serve` section"),
        (SETTINGS + 'alert_labels: {team: "{{ $labels.namespace }}"}\n', "write a plain value"),
        (SETTINGS + "alertmanager_login: {username: me}\n", "add `password_file`"),
    ],
)
def test_settings_that_direct_delivery_cannot_use_are_refused(text, remedy):
    with pytest.raises(SettingsError, match=remedy):
        parse_settings(text + "delivery: direct")


def test_an_outage_whose_recovery_is_dated_before_its_start_lasts_until_its_end():
    record = AlertRecord("NomadJobDown", ("default", "web", "g"), 130.0, 1, ended_at=220.0, ending=Ending.RECOVERED)

    assert "down for 2m" in end_of([record.with_brief(Brief(since=100.0, recovered_at=40.0))], "web").detail
