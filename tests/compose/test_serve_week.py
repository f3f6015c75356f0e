"""The page of the week, and the strips that it shares with the pages of the jobs."""

import re

import pytest
from msgspec.structs import replace

from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.incidents.sent import AnswerKind, Exchange
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.history import tables
from telemetry.history.availability import AvailabilityState, IntervalKind
from telemetry.history.buffer import HistoryWrite, JobRow
from telemetry.watching.state.saved_state import decoded
from tests.compose.test_serve_pages import DAY, NOW, ODD, down, nomad, serve, without_tags  # noqa: F401
from tests.releases.test_stored_delivery import stored

HOUR = 3_600.0
WEB, API, CALM, PAYROLL = ("default", "web"), ("default", "api"), ("default", "calm"), ("hr", "payroll")


@pytest.fixture
def pages(serve):  # noqa: F811
    started = serve()
    started.watched.history.now = lambda: NOW
    return started


def write(pages, outages=(), planned=(), seen_for=8 * DAY):
    """Each of *outages* and *planned* is a job, how long ago it began, and how long it lasted."""
    jobs = {CALM, *(job for job, _, _ in (*outages, *planned))}
    row = JobRow("", "service", AvailabilityState.UP)
    changes = HistoryWrite(is_whole=True, jobs=dict.fromkeys(jobs, (row, NOW - seen_for, NOW)))
    changes.intervals = {(job, "g", IntervalKind.DOWN, NOW - ago): NOW - ago + lasted for job, ago, lasted in outages}
    changes.planned = {(job, NOW - ago): NOW - ago + lasted for job, ago, lasted in planned}
    changes.seen = {("*", NOW - seen_for): NOW}
    with pages.watched.history._store.past() as database:
        tables.write(database, changes, "", "mark")


def sentences(page):
    summary = re.search(r'<div class="card summary">(.*?)</div>', page)[1]
    return list(map(without_tags, re.findall("<p>(.*?)</p>", summary)))


def strips(page):
    """Return the bars of each job's week that are not up, by their number."""
    found = {}
    for name, bars in re.findall(r'(?s)class="card job.*?<(?:b|h1)>([^<]*)<.*?Last 7 days[^>]*>(.*?)</span>', page):
        styles = re.findall(r'<i class="(\w+)"', bars)
        assert 42 == len(styles)
        found[without_tags(name)] = {number: style for number, style in enumerate(styles) if style != "up"}
    return found


def test_the_week_begins_with_what_was_down_for_how_long_and_what_was_noisy(pages):
    write(pages, [(WEB, 5 * HOUR, 600), (WEB, 50 * HOUR, 120), (API, HOUR, 60), (CALM, 7.5 * DAY, 900)])
    noisy = [down("api", ago, 40, ending=Ending.RECOVERED) for ago in (9_000, 6_000, 3_000)]
    pages.watched.incident_history.take(noisy, NOW, sent=noisy * 2)

    assert [
        "web and api were down.",
        "The down time adds up to 13m 0s, and web had the most: 12m 0s in 2 outages.",
        "The noisiest was api, with 3 alerts and 6 messages.",
    ] == sentences(pages.get("week"))


def test_the_link_of_a_stored_notice_opens_its_page(pages):
    [first, second] = decoded(stored("67a2f9de", "unseen-checks.json")).records
    at = NOW - HOUR
    pages.store(*(replace(record, opened_at=at, ended_at=at) for record in (first, second)))

    page = without_tags(pages.get(f"incident?alert=NomadJobDown&incident={first.incident}"))

    assert "shop/api and shop/web were down" in page
    assert "while Outrider could not see it" in page


def test_a_quiet_week_says_how_much_of_it_was_seen(pages):
    write(pages, seen_for=2 * HOUR)

    assert ["No job was down.", "Outrider saw jobs run for 2h 0m of the week.", "Nothing was noisy."] == sentences(
        pages.get("week")
    )


def test_a_week_without_a_leader_is_not_called_quiet(pages):
    write(pages)
    pages.store(AlertRecord("NomadQuorumLost", (), NOW - HOUR, 1, ended_at=NOW - HOUR + 200))

    assert "No job was down, but Nomad had no leader for 3m 20s." == sentences(pages.get("week"))[0]


def test_the_week_has_no_job_that_the_token_may_not_read(pages):
    write(pages, [(PAYROLL, HOUR, 600)])
    pages.store(*(down("payroll", ago, 40, "hr") for ago in (9_000, 6_000, 3_000)))

    page = pages.get("week", "default")

    assert ("No job that you may read was down.", False) == (sentences(page)[0], "payroll" in page)
    assert ["hr/payroll was down.", "hr/payroll was down for 10m 0s in 1 outage."] == sentences(pages.get("week"))[:2]


def test_the_week_and_the_pages_of_jobs_draw_the_same_strip(pages):
    """An outage matters more than a deployment in the same four hours."""
    write(pages, [(WEB, 5 * HOUR, 600)], planned=[(WEB, 6 * HOUR, 5), (WEB, 167 * HOUR, 5), (API, HOUR, 5)])
    web = {"web": {0: "planned", 40: "down"}}

    assert web == strips(pages.get("week")) == strips(pages.get("job?namespace=default&job=web"))
    assert web | {"api": {41: "planned"}, "calm": {}} == strips(pages.get("jobs"))


def test_many_jobs_are_counted_and_folded(pages):
    write(pages, [(("default", f"j{number}"), HOUR, 200 - number) for number in range(120)])

    page = pages.get("week")

    assert "j0, j1 and 118 more jobs were down." == sentences(page)[0]
    assert (6, 100) == (len(strips(page.partition("<details")[0])), len(strips(page)))
    assert "20 more are not shown" in page


def test_a_name_in_the_week_stays_text(pages):
    write(pages, [(("default", ODD), HOUR, 60)])

    page = pages.get("week")

    assert (f"{ODD} was down.", False) == (sentences(page)[0], "<script>" in page)


@pytest.mark.parametrize(
    ("is_silenced", "is_answered", "style"),
    [
        ((True, True), False, "planned"),
        ((True, False), False, "down"),
        ((False, True), False, "down"),
        ((True, True), True, "down"),
    ],
)
def test_an_outage_is_planned_only_if_a_silence_covered_all_of_it(pages, tmp_path, is_silenced, is_answered, style):
    """The quiet hour of a person who was paged is a silence too."""
    write(pages, [(WEB, HOUR + 30, 600)])
    record = down("web", HOUR)
    history = pages.watched.incident_history
    answers = [Exchange([record], AnswerKind.QUIET, record.opened_at + 3, "Ann")] if is_answered else []
    for seconds, until in zip((5, 300), is_silenced, strict=True):
        history.take([record], record.opened_at + seconds, exchanges=answers, quiet_until=lambda _, at=until: at)
    history.take([replace(record, ended_at=record.opened_at + 600)], NOW, quiet_until=lambda _: 0.0)
    pages.watched.incident_history = IncidentHistory(tmp_path / "incidents@c@global.json")

    assert {"web": {41: style}} == strips(pages.get("week"))


def test_alertmanager_is_not_asked_about_an_alert_that_began_without_a_silence(tmp_path):
    asked = []

    IncidentHistory(tmp_path / "f").take([down("web", HOUR)], NOW, quiet_until=asked.append)

    assert [] == asked
