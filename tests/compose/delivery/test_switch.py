"""Which installations send directly, and the way there from the relay."""

import json
from dataclasses import replace
from urllib.parse import urlsplit

import pytest
import yaml

from compose.alertmanager.sending import sending_in
from compose.inspection.check.delivery import step_to_direct
from compose.install.builder import carried, generate, switch
from compose.install.builder.apply import NotApplied
from compose.install.configure.delivery import choose_delivery
from compose.install.configure.found import Found, FoundCluster, FoundPrometheus
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.prometheus_api import Result
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_upgraded import seen
from tests.compose.check.world import healthy
from tests.compose.delivery.world import SETTINGS

RELAY = SETTINGS.replace("delivery: direct\n", "")
GLOBAL = "global: {external_labels: {region: eu, site: a, replica: r}}\n"
DROPS_REPLICA = "alert_relabel_configs: [{action: labeldrop, regex: replica}]"
FAILING = 'outrider_delivery_failing_seconds{alertmanager="http://a"}'


def sending(alerting):
    return sending_in(yaml.safe_load(f"{GLOBAL}alerting: {{{alerting}}}"))


def chosen(found_sending):
    cluster = FoundCluster(version="1.11.3", has_acl=False, regions=())
    return choose_delivery(Found(cluster=cluster, prometheus=FoundPrometheus(url="", sending=found_sending)), None)


def test_configure_copies_the_labels_and_alertmanagers_of_prometheus():
    with serving({"/am/api/v2/status": Answer('{"uptime": "2030-01-01T00:00:00Z"}')}) as url:
        entry = f"{{path_prefix: /am/, static_configs: [{{targets: ['{urlsplit(url).netloc}']}}]}}"
        delivery = chosen(sending(f"{DROPS_REPLICA}, alertmanagers: [{entry}]"))

    assert ("", {"region": "eu", "site": "a"}, (f"{url}/am",)) == (
        delivery.obstacle,
        delivery.external_labels,
        delivery.alertmanagers,
    )
    assert parse_settings(f"{SETTINGS}external_labels: {delivery.external_labels}").rules.is_direct


@pytest.mark.parametrize(
    ("alerting", "reason"),
    [
        ("alert_relabel_configs: [{target_label: a, replacement: b}]", "alert_relabel_configs"),
        (f"alertmanagers: [{{{DROPS_REPLICA}}}]", "alert_relabel_configs"),
        ("alertmanagers: [{consul_sd_configs: [{}]}]", "discovers"),
        ("alertmanagers: [{basic_auth: {username: a}}]", "alertmanager_login"),
        ("alertmanagers: [{static_configs: [{targets: ['127.0.0.1:1']}]}]", "cannot reach"),
        (DROPS_REPLICA.replace("replica", "region"), "alert_relabel_configs"),
        (None, "does not show"),
    ],
)
def test_configure_keeps_the_relay_and_says_why(alerting, reason):
    assert reason in chosen(alerting and sending(alerting)).obstacle


def healthy_with(**fields):
    return replace(healthy(), prometheus=(replace(healthy().prometheus[0], **fields),))


def test_check_suggests_direct_delivery_only_where_it_works():
    [step] = step_to_direct(healthy_with(sending=sending(DROPS_REPLICA)), parse_settings(RELAY))

    assert "set `external_labels.site` to 'a', and set `delivery: direct`" in step
    assert [] == list(
        step_to_direct(healthy_with(sending=sending("alert_relabel_configs: [{}]")), parse_settings(RELAY))
    )
    assert [] == list(step_to_direct(healthy(), parse_settings(SETTINGS)))


@pytest.mark.parametrize(("seconds", "text"), [(None, "does not run with"), (5.0, "cannot send"), (0.0, None)])
def test_check_names_a_serve_that_does_not_send(seconds, text):
    values = {"outrider_jobs_left_out": 0.0, "outrider_delivery_failing_seconds": seconds}
    views = [Result({"__name__": name}, ((0, value),)) for name, value in values.items() if value is not None]
    found = seen(
        replace(healthy_with(exporter_views=tuple(views)), settings=parse_settings(SETTINGS).rules), "serve-sends"
    )

    assert ([True] if text else []) == [text in each for each in found]


@pytest.mark.parametrize(
    ("metrics", "site", "refusal"),
    [
        ("up 1", "a", "does not run with"),
        (f"{FAILING} 3", "a", "cannot send to http://a"),
        (f"{FAILING} 0", "b", "site` to 'a'"),
    ],
)
def test_the_relay_stays_until_serve_has_taken_over(metrics, site, refusal, monkeypatch):
    monkeypatch.setattr(switch, "RELOAD_SECONDS", 0)
    config = {"status": "success", "data": {"yaml": f"{GLOBAL}alerting: {{{DROPS_REPLICA}}}"}}
    with serving({"/metrics": Answer(f"{metrics}\n"), "/api/v1/status/config": Answer(json.dumps(config))}) as url:
        text = SETTINGS.replace("127.0.0.1:4650", urlsplit(url).netloc)
        settings = parse_settings(f"{text}prometheus: {url}\nexternal_labels: {{site: {site}}}")

        with pytest.raises(NotApplied, match=refusal):
            switch.await_takeover(settings)


def test_a_switch_is_detected_only_if_the_installed_rules_use_the_relay():
    rules = [generate.artefacts(parse_settings(text))["rules/nomad.yml"] for text in (RELAY, SETTINGS)]

    assert [True, False] == [switch.is_switch(parse_settings(SETTINGS), text) for text in rules]


def test_a_separate_exporter_needs_the_relay():
    with pytest.raises(SettingsError, match="exporter far cannot send"):
        parse_settings(SETTINGS + "exporters: [{name: far, address: 'far:4650'}]")


def test_the_job_of_serve_knows_the_teams_and_the_login_but_no_receiver_secret():
    text = SETTINGS + "alertmanager_login: {token_file: /etc/am-token}\n"
    inside = carried.for_serve(text, parse_settings(text).deploy)

    assert [(), ("shop",)] == [receiver.teams for receiver in parse_settings(inside.text).rules.receivers]
    assert ("9095" not in inside.text, ["/etc/am-token"]) == (True, list(inside.items.values()))


def test_the_switch_keeps_the_matchers_that_open_pages_are_grouped_under():
    def matchers(text):
        return [route["matchers"] for route in generate.alertmanager_fragment(parse_settings(text))["routes"]]

    assert [] == [each for each in matchers(RELAY) if each not in matchers(SETTINGS)]
