"""The web pages do no work for what they do not show. The tests count rows and calls."""

from contextlib import contextmanager
from unittest.mock import patch

from compose.inspection import report_formats
from compose.serve.evidence import recorded
from compose.serve.web.summaries import SummaryWriter
from compose.serve.web.templates import ROWS_MAX
from compose.serve.web.views import RegionView
from compose.serve.web.visitors import Rights
from telemetry.history import days, targets
from telemetry.history.store import HistoryStore
from telemetry.shared.months import CalendarMonth
from tests.compose.test_serve_pages import NOW, down, nomad, serve  # noqa: F401
from tests.compose.test_serve_week import HOUR, WEB, pages, write  # noqa: F401

OTHERS = 20


def calls_of(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


@contextmanager
def rows_read(database):
    rows = []

    def noted(_cursor, row):
        rows.append(row)
        return row

    database.row_factory = noted
    yield rows
    database.row_factory = None


def store_outages(pages):  # noqa: F811
    """Store an ended outage of `WEB` an hour ago, and an earlier one for each of `OTHERS` jobs."""
    write(pages, [(WEB, HOUR, 60)])
    others = (down(f"other-{number}", (2 + number) * HOUR, 60) for number in range(OTHERS))
    pages.store(down("web", HOUR, 60), *others)


def test_the_home_page_writes_one_message_for_each_row(pages):  # noqa: F811
    store_outages(pages)

    with calls_of(SummaryWriter, "_message_of") as message:
        pages.get("")

    assert 1 + OTHERS == message.call_count


def test_the_page_of_a_job_checks_the_rights_only_for_its_own_records(pages):  # noqa: F811
    store_outages(pages)

    with calls_of(Rights, "reads") as reads:
        pages.get("job?namespace=default&job=web")

    assert 1 == reads.call_count


def test_the_list_of_jobs_groups_no_incidents(pages):  # noqa: F811
    store_outages(pages)

    with calls_of(recorded.IncidentHistory, "incidents") as incidents:
        page = pages.get("jobs")

    assert ("Last 7 days" in page, 0) == (True, incidents.call_count)


def test_the_page_of_an_incident_searches_once_and_labels_only_its_own_record(pages):  # noqa: F811
    store_outages(pages)
    link = f"incident?alert=NomadJobDown&namespace=default&exported_job=web&at={NOW - HOUR:.0f}"

    with calls_of(RegionView, "_search") as search, calls_of(RegionView, "labels") as labels:
        pages.get(link)

    assert 1 == search.call_count
    assert {WEB} == {call.args[1].job for call in labels.call_args_list}


def test_the_week_formats_only_the_rows_that_it_shows(pages):  # noqa: F811
    write(pages, [(("default", f"job-{number}"), HOUR, 60) for number in range(ROWS_MAX + OTHERS)])

    with calls_of(report_formats, "_job_row") as row:
        page = pages.get("week")

    assert f"Availability by job ({ROWS_MAX + OTHERS + 1})" in page
    assert ROWS_MAX == row.call_count


def test_the_totals_of_a_job_read_one_row_for_all_its_unusual_days(tmp_path):
    kept = range(20_000, 20_100)
    with HistoryStore(tmp_path / "history.sqlite").past() as database:
        database.execute("INSERT INTO day_jobs VALUES (1, ?, ?, '', 'service', ?, ?, 0)", (*WEB, kept[0], kept[-1]))
        database.executemany("INSERT INTO days VALUES (?, 0, 0, 5000, 0, 0)", ((day,) for day in kept))
        database.commit()
        with rows_read(database) as without_outages:
            days.availability(database, kept)
        database.executemany("INSERT INTO job_days VALUES (1, ?, 9000, 2000, 1000, 3000, 2)", zip(kept[::2]))
        database.commit()
        with rows_read(database) as with_outages:
            [job] = days.availability(database, kept)

    assert len(without_outages) + 1 == len(with_outages)
    seconds = job.down_seconds, job.planned_seconds, job.unknown_seconds, job.off_seconds
    assert ((450, 100, 300, 150), 100) == (seconds, job.outages)


def test_the_months_of_a_job_read_no_target_of_another_job(tmp_path):
    with HistoryStore(tmp_path / "history.sqlite").past() as database:
        database.execute("INSERT INTO targets VALUES ('default', 'other', '2020-01', 99.9)")
        with rows_read(database) as rows:
            budgets = targets.monthly_budgets(database, NOW, WEB, map(CalendarMonth.of(NOW).plus, range(-11, 1)))

    assert ({}, []) == (budgets, rows)
