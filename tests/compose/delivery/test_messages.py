"""A message of `serve` gets its labels and its place from the settings."""

import pytest
from msgspec.structs import replace

from alert_rules.choices.settings import ExpectedRegion, RuleSettings
from compose.serve.messages.fields import end_of
from compose.serve.messages.writer import Messages
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.alerting.records import AlertRecord, Brief, Ending, SharedIncident
from telemetry.shared.commands import Place

SETTINGS = """\
cluster: demo
servers: [{name: s1, address: "s:1"}, {name: s2, address: "s:2"}, {name: s3, address: "s:3"}]
serve: {address: "127.0.0.1:4650"}
links: {dashboard: "https://grafana.example.com/d/outrider-cluster"}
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
        (SETTINGS + 'alert_labels: {team: "{{ $labels.namespace }}"}\n', "write a plain value"),
        (SETTINGS + "alertmanager_login: {username: me}\n", "add `password_file`"),
    ],
)
def test_settings_that_serve_cannot_use_are_refused(text, remedy):
    with pytest.raises(SettingsError, match=remedy):
        parse_settings(text)


def test_an_outage_whose_recovery_is_dated_before_its_start_lasts_until_its_end():
    record = AlertRecord("NomadJobDown", ("default", "web", "g"), 130.0, 1, ended_at=220.0, ending=Ending.RECOVERED)

    assert "down for 2m" in end_of([record.with_brief(Brief(since=100.0, recovered_at=40.0))], "web").detail
