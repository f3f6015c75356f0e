"""`serve` warns if Prometheus is down or stores nothing."""

import pytest

from compose.serve.running.prometheus_watch import prometheus_watch
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import PROMETHEUS_UNAVAILABLE
from telemetry.alerting.store import AlertStore
from telemetry.apis.job_login import FILE_VARIABLE
from telemetry.cluster.storage import Storage, evaluate_storage
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from telemetry.watching.state.settings import ExporterSettings
from tests.alert_rules.asking import Question, ask
from tests.tools import find

FRESH, STALE, EMPTY, UNKNOWN = Storage
SETTINGS = "cluster: c\nserve: {}\nservers: [{name: s, address: 's:1'}]\n"
DOWN = (130, [UNKNOWN], False)
FULL = (130, [STALE], True)
COURSES = {
    "down": (True, [DOWN]),
    "a full disk": (True, [FULL]),
    "a restart": (False, [(110, [UNKNOWN], False)]),
    "only the queries fail": (False, [(130, [UNKNOWN], True)]),
    "the rules are not installed yet": (False, [(130, [EMPTY], False)]),
    "one of a pair is down": (False, [(130, [UNKNOWN, FRESH], True)]),
    "one of a pair stores nothing": (True, [(130, [STALE, FRESH], True)]),
    "it scrapes again": (False, [DOWN, (10, [UNKNOWN], True)]),
    "it stores again": (False, [FULL, (10, [FRESH], True)]),
    "scrapes do not show that it stores again": (True, [FULL, (10, [UNKNOWN], True)]),
    "its last sample is a day old": (True, [FULL, (10, [EMPTY], True)]),
}


def watch(text, region="global"):
    return prometheus_watch(parse_settings(text), "c", region)


@pytest.mark.parametrize(("is_open", "phases"), COURSES.values(), ids=COURSES)
def test_the_record_follows_the_evidence(is_open, phases):
    alert_store, now = AlertStore(), 1_000.0

    for seconds, answers, is_scraped in phases:
        for _ in range(seconds):
            now += 1
            record = alert_store.open(PROMETHEUS_UNAVAILABLE).get(())
            said = evaluate_storage(dict(zip("ab", answers, strict=False)), record, is_scraped=is_scraped)
            alert_store.evaluate({PROMETHEUS_UNAVAILABLE: said}, now)

    assert is_open == bool(alert_store.open(PROMETHEUS_UNAVAILABLE))


def test_only_the_first_region_watches():
    assert watch(SETTINGS)
    assert None is watch(SETTINGS, "second")


def test_the_password_of_the_deployed_job_does_not_replace_the_login_of_the_back_end(monkeypatch):
    monkeypatch.setenv(FILE_VARIABLE, "/secrets/password")

    assert "/secrets/password" == watch(SETTINGS).login.password_file
    assert "/p" == watch(SETTINGS + "backend: {kind: mimir, username: u, password_file: /p}").login.password_file


def test_one_request_for_the_metrics_is_not_scraping():
    servers = parse_settings(SETTINGS).description.regions[0].servers
    exporter = RegionExporter(ExporterSettings(servers=servers), SystemClock())

    exporter.metrics()
    assert not exporter.region_state.is_scraped_since(0.0)
    exporter.metrics()
    assert exporter.region_state.is_scraped_since(0.0)


@pytest.mark.skipif(not find("promtool"), reason="`make tools` brings promtool")
@pytest.mark.parametrize(("text", "fresh", "stale"), [("", 40, 50), ("backend: mimir", 190, 300)])
def test_the_query_allows_for_the_delay_and_the_write_gap(text, fresh, stale):
    questions = [Question(watch(SETTINGS + text).query, at) for at in (fresh, stale)]

    answers = ask(find("promtool")[-1], [], {'outrider:servers_expected{cluster="c"}': "3"}, 5, questions)

    assert [1, 0] == [sample.value for [sample] in answers]
