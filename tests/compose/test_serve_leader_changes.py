"""What `serve` tells `outrider why`, the report and the week's page about leaders and about how jobs ended."""

import json
import re

import pytest
from msgspec.structs import replace

from compose.inspection.report import decode_reports
from compose.inspection.report_formats import as_text
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.web.open_alerts import open_alerts_answer
from compose.serve.web.report import ReportEndpoint
from compose.serve.web.views import RegionView
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.stored import unpacked
from tests.compose.test_serve_pages import NOW, nomad, serve  # noqa: F401

# ruff: noqa: F811

FAILOVER = {"at": NOW - 60, "leader": "s2", "previous": "s1", "leaderless_seconds": 5.0}


@pytest.fixture
def pages(serve):
    started = serve()
    for age, leader in ((9_000, "s3"), (7_200, "s1"), (65, ""), (60, "s2")):
        started.watched.incident_history.take([], NOW - age, leader=leader)
    return started


def report(pages, caller="root", **query):
    _, body, _ = ReportEndpoint().answer(pages.service, query, caller, needs_token=False)
    return body


def lines_of(body):
    return [" ".join(line.split()) for line in as_text(decode_reports(body)).splitlines()]


def open_alerts(pages, token):
    return json.loads(open_alerts_answer(pages.service, {}, token, NOW, needs_token=False).body)


def ended(job, **fields):
    return unpacked([AlertRecord("NomadJobDown", ("default", job, "g"), NOW - 600, 1, ended_at=NOW - 300, **fields)])[0]


def test_the_report_and_the_week_have_the_changes_of_their_period(pages):
    assert [FAILOVER] == json.loads(report(pages, since="1h"))["leader_changes"]
    assert ["s2 s1 5s", "s1 s3 -"] == [line.split(" ", 2)[2] for line in lines_of(report(pages))[-5:-3]]
    assert ["s2", "s1"] == re.findall(r'data-name="Leader">(\w+)', pages.get("week"))


def test_why_gets_the_changes_of_the_last_hour(pages):
    assert [FAILOVER] == open_alerts(pages, "root")["leader_changes"]


def test_why_gets_the_region_for_its_commands(pages):
    assert "global" == open_alerts(pages, "root")["region"]


def test_leaders_need_the_right_to_read_nodes_and_are_no_part_of_a_report_on_jobs(pages):
    assert [] == open_alerts(pages, "default")["leader_changes"]
    for body in (report(pages, "default"), report(pages, namespace="default")):
        assert json.loads(body)["leader_changes"] is None
        assert "Changes of leader" not in lines_of(body)


def test_the_report_of_an_older_serve_claims_nothing_about_leaders(pages):
    older = {name: value for name, value in json.loads(report(pages)).items() if name != "leader_changes"}

    assert "Changes of leader" not in lines_of(json.dumps(older).encode())


def test_the_history_keeps_more_changes_than_the_servers_page_shows(tmp_path):
    (tmp_path / "f").write_text('{"version": 1, "leaders": [[1.0, "s0"]]}')
    for number in range(1, 31):
        IncidentHistory(tmp_path / "f").take([], 1.0 + number, leader=f"s{number}")

    assert [f"s{number}" for number in range(31)] == [name for _, name in IncidentHistory(tmp_path / "f").leaders]


def test_a_job_that_was_stopped_is_marked(pages):
    pages.store(ended("web", ending=Ending.STOPPED), ended("api", ending=Ending.RECOVERED))

    assert ["api", "web (stopped)"] == sorted(re.findall(r'"Jobs">([a-z].*?)<', pages.get("week")))
    assert any("default/web (stopped)" in line for line in lines_of(report(pages)))


@pytest.mark.parametrize("until", ["5 min of health", "3 successful runs in a row"])
def test_the_cause_comes_before_the_note_on_flapping(pages, until):
    pages.store(ended("web", cause=f"The job is flapping. This alert ends after {until}. Exit code 1."))

    assert ["Exit code 1. The job was flapping."] == [each["cause"] for each in json.loads(report(pages))["incidents"]]


@pytest.mark.parametrize("is_down", [True, False])
def test_why_learns_that_a_flapping_job_works_again(pages, monkeypatch, is_down):
    pages.store(replace(ended("web", is_flapping=True), ended_at=0.0))
    monkeypatch.setattr(RegionView, "works_again", lambda *_: not is_down)

    assert [not is_down] == [alert["works_again"] for alert in open_alerts(pages, "root")["alerts"]]
