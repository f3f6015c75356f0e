"""`serve` and the commands follow the Alertmanagers that Prometheus lists."""

import json
from contextlib import contextmanager

import pytest

from compose.alertmanager_api.addresses import alertmanager_urls, seen_from_outside
from compose.serve.alertmanager.discovery import FILE_NAME, AlertmanagerDiscovery
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.delivery.world import SETTINGS

LISTED = "http://listed:9093"
ONE, TWO = "http://10.0.0.1:9093", "https://10.0.0.2:9093/am"
DOWN = Answer("unavailable", 503)


def listing(*urls):
    active = [{"url": f"{url}/api/v2/alerts"} for url in urls]
    return Answer(json.dumps({"status": "success", "data": {"activeAlertmanagers": active}}))


class Ruler:
    """A Prometheus whose *answer* a test changes."""

    def __init__(self, answer):
        self.answer = answer
        self.url = ""


@contextmanager
def ruler(answer):
    fake = Ruler(answer)
    with serving({"/api/v1/alertmanagers": lambda: fake.answer}) as fake.url:
        yield fake


def settings(*rulers, discovery=True):
    more = {"prometheus": [each.url for each in rulers], "alertmanager": LISTED, "alertmanager_discovery": discovery}
    return parse_settings(SETTINGS + "".join(f"{key}: {json.dumps(value)}\n" for key, value in more.items()))


def started(folder, chosen):
    discovery = AlertmanagerDiscovery(folder, chosen)
    discovery.follow(chosen)
    return discovery


@pytest.mark.parametrize("failure", [DOWN, listing(), Answer('{"status": "success", "data": 7}')])
def test_the_last_list_outlasts_prometheus_and_a_restart(tmp_path, failure):
    with ruler(listing(TWO, ONE)) as prometheus:
        discovery = started(tmp_path, settings(prometheus))
        prometheus.answer = failure
        discovery.ask()

        assert [ONE, TWO] == discovery.urls
        assert [ONE, TWO] == started(tmp_path, settings(prometheus)).urls


def test_a_new_list_replaces_the_last_one(tmp_path):
    with ruler(listing(ONE)) as prometheus:
        discovery = started(tmp_path, settings(prometheus))
        prometheus.answer = listing(TWO)
        discovery.ask()

        assert [TWO] == discovery.urls


def test_the_alertmanager_of_a_replica_that_is_down_is_kept(tmp_path):
    with ruler(listing(ONE)) as first, ruler(listing(TWO)) as second:
        discovery = started(tmp_path, settings(first, second))
        second.answer = DOWN
        discovery.ask()
        assert [ONE, TWO] == discovery.urls

        discovery.follow(settings(first))
        discovery.ask()
        assert [ONE] == discovery.urls


def test_the_listed_alertmanagers_apply_until_prometheus_has_named_any(tmp_path):
    (tmp_path / FILE_NAME).write_text("damaged")
    with ruler(DOWN) as prometheus:
        assert [LISTED] == started(tmp_path, settings(prometheus)).urls == alertmanager_urls(settings(prometheus))

        prometheus.answer = listing(ONE)
        assert [ONE] == started(tmp_path, settings(prometheus)).urls == alertmanager_urls(settings(prometheus))


def test_without_the_setting_no_other_address_gets_alerts_or_the_login(tmp_path):
    with ruler(listing(ONE)) as prometheus:
        started(tmp_path, settings(prometheus))
        chosen = settings(prometheus, discovery=False)

        assert [LISTED] == started(tmp_path, chosen).urls == alertmanager_urls(chosen)


def test_the_stored_list_of_version_1_opens(tmp_path):
    with ruler(DOWN) as prometheus:
        (tmp_path / FILE_NAME).write_text(json.dumps({"version": 1, "by_ruler": {prometheus.url: [ONE]}}))

        assert [ONE] == started(tmp_path, settings(prometheus)).urls


@pytest.mark.parametrize(
    ("alertmanager", "prometheus", "url"),
    [
        ("http://localhost:9093", "http://prom:9090", "http://prom:9093"),
        ("https://[::1]:9093/am", "http://[2001:db8::1]:9090", "https://[2001:db8::1]:9093/am"),
        ("http://localhost:9093", "http://127.0.0.1:9090", "http://localhost:9093"),
        ("http://10.0.0.1:9093", "http://prom:9090", "http://10.0.0.1:9093"),
    ],
)
def test_localhost_in_the_list_means_the_host_of_prometheus(alertmanager, prometheus, url):
    assert url == seen_from_outside(alertmanager, prometheus)
