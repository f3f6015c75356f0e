"""The titles of the open pages, as `serve` exports them for the dashboards."""

import re

import pytest

from compose.serve.incidents import page_series
from telemetry.alerting.records import AlertRecord, SharedIncident
from telemetry.alerting.stored import unpacked
from tests.compose.test_serve_pages import NOW, down, nomad, serve  # noqa: F401


@pytest.fixture
def exported(serve):  # noqa: F811
    """A function that returns the title and the job of each series for some open records."""
    pages = serve()

    def of(*records):
        pages.store(*records)
        text = page_series.page_metrics(pages.watched.delivery.feed).decode()
        return re.findall(r'(?m)^outrider_page\{title="([^"]*)"(?:.*job="(\w+)")?', text)

    return of


def of_region(alert, *subject, severity=""):
    return unpacked([AlertRecord(alert, subject, NOW - 100, 1, owner=("", severity, ""))])[0]


def test_each_incident_has_the_title_of_its_message(exported):
    shared = SharedIncident("1f", "Jobs failed together", "together", NOW - 100, NOW - 100, is_page=True)
    records = down("api"), down("db", shared_incident=shared), down("shop", shared_incident=shared)

    assert [
        ("api (group g) is down", "api"),
        ("db and shop are down", "db"),
        ("db and shop are down", "shop"),
    ] == exported(*records)


def test_many_incidents_share_one_title(exported):
    assert [("5 jobs are down", job) for job in "abcde"] == exported(*map(down, "abcde"))


def test_very_many_jobs_share_one_series(exported, monkeypatch):
    monkeypatch.setattr(page_series, "JOBS_MAX", 2)

    assert [("3 jobs are down", "")] == exported(*map(down, "abc"))


def test_a_warning_and_an_inhibited_page_have_no_series(exported):
    records = (
        of_region("NomadQuorumLost"),
        of_region("NomadClientDown", "c1", "1"),
        of_region("NomadServerDown", "s1", severity="critical"),
    )

    assert [("Quorum lost", "")] == exported(*records)


@pytest.mark.parametrize(("is_blind", "values"), [(False, [0]), (True, [])])
def test_a_blind_serve_does_not_say_that_nothing_pages(serve, is_blind, values):  # noqa: F811
    describer = serve().watched.delivery._posting.describer()

    assert values == [sample.value for sample in page_series.page_samples([], describer, is_blind=is_blind)]
