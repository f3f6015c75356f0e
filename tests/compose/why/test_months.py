"""Daily totals, targets and budgets: a simulated year, the size, the migration, the report and the job's page."""

import csv
import json
import sqlite3
import time
from contextlib import closing
from random import Random

import pytest

from compose.serve.web.budget import months_of
from compose.serve.web.templates import TEMPLATES
from telemetry.history import days, tables, targets
from telemetry.history.availability import AvailabilityState, IntervalKind
from telemetry.history.buffer import HistoryWrite, JobRow
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore
from telemetry.jobs.budget import Verdict, verdict_of
from telemetry.jobs.intervals import Interval, overlap, union
from telemetry.shared.clock import ManualClock
from telemetry.shared.months import CalendarMonth
from tests.compose.why.bodies import NOW
from tests.compose.why.test_past import API, DAY, WEB, write
from tests.compose.why.test_report import report, run, serving  # noqa: F401, a fixture

ROW = JobRow("shop", "service", AvailabilityState.UP, target_percent=99.9)
JANUARY = CalendarMonth(2026, 1)


@pytest.fixture
def summer_time(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


def play_year(store):
    """Restart `serve` every few days, and stop it for 40 days in June. Return the seen time and the outages of `WEB`."""
    random, start = Random(1), JANUARY.start
    seen, down = [], []
    while start < JANUARY.plus(12).start:
        end = start + random.uniform(1, 6) * DAY
        began = sorted(random.uniform(start, end - 1_000) for _ in range(3))
        outages = union(Interval(at, at + random.uniform(1, 240)) for at in began)
        changes = HistoryWrite(is_whole=True, jobs=dict.fromkeys((WEB, API), (ROW, start, start)))
        changes.intervals = {(WEB, "g", IntervalKind.DOWN, outage.start): outage.end for outage in outages}
        changes.seen = {("*", start): end}
        with store.past() as database:
            tables.write(database, changes, "", "mark")
            targets.write(database, changes)
        with store.past() as database:
            days.roll_up(database, end)
            tables.prune(database, end)
        seen.append(Interval(start, end))
        down += outages
        start = end + (40 * DAY if CalendarMonth.of(end).number == 6 else random.uniform(2, 20))
    return seen, down


def seconds_in(month, intervals):
    return sum(part.seconds for part in overlap(intervals, [Interval(month.start, month.end)]))


@pytest.mark.slow
def test_each_month_of_a_year_with_restarts_is_within_a_hundredth_of_a_point(tmp_path, summer_time):
    store = HistoryStore(tmp_path / "history.sqlite")
    seen, down = play_year(store)
    job_history = JobHistory(store, ManualClock(seen[-1].end))

    verdicts = set()
    for month in map(JANUARY.plus, range(12)):
        healthy, budget = job_history.budgets(month)
        watched, outage = seconds_in(month, seen), seconds_in(month, down)
        unknown = month.end - month.start - watched
        assert (0, pytest.approx(unknown, abs=1)) == (healthy.down_seconds, healthy.unknown_seconds)
        assert pytest.approx((outage, unknown), abs=1) == (budget.down_seconds, budget.unknown_seconds)
        assert pytest.approx(100 * (1 - outage / watched), abs=0.01) == 100 * budget.availability
        verdicts.add(budget.verdict)
    assert {Verdict.MET, Verdict.MISSED, Verdict.UNKNOWN} == verdicts

    page = TEMPLATES.get_template("budget.html").module.section(months_of(job_history, WEB))
    assert "So far in January: down 2m 19s" in page
    assert 12 == page.count("<i class=")
    assert [] == months_of(job_history, ("prod", "other"))


@pytest.mark.parametrize(
    ("left", "unknown", "is_over", "verdict"),
    [(60, 60, True, "met"), (60, 61, True, "unknown"), (-1, 900, False, "missed"), (60, 0, False, "in progress")],
)
def test_unknown_time_never_helps_to_meet_a_target(left, unknown, is_over, verdict):
    assert verdict == verdict_of(left, unknown, is_over=is_over).value


def test_the_history_of_the_last_release_becomes_totals_however_old_it_is(tmp_path):
    store = HistoryStore(tmp_path / "history.sqlite")
    write(store, [(WEB, IntervalKind.DOWN, NOW - 9 * DAY, NOW - 9 * DAY + 600)], seen=((NOW - 20 * DAY, NOW),))
    with closing(sqlite3.connect(store.path)) as database:
        database.executescript("DROP TABLE days; DROP TABLE day_jobs; DROP TABLE job_days; PRAGMA user_version = 1")

    later = NOW + 60 * DAY
    with store.past() as database:
        days.roll_up(database, later)
        tables.prune(database, later)

    found = JobHistory(store, ManualClock(later)).availability(NOW - 30 * DAY, NOW)
    assert [0, 600] == [job.down_seconds for job in found]


@pytest.mark.slow
def test_the_totals_of_20_000_jobs_stay_within_24_megabytes_and_dropped_days_are_unknown(tmp_path):
    store = HistoryStore(tmp_path / "history.sqlite")
    today = 20_400
    kept = range(today - days.KEPT_DAYS, today)
    with store.past() as database:
        names = ((job, f"namespace-{job % 50}", f"payment-service-{job}", kept[0], kept[-1]) for job in range(40_000))
        database.executemany("INSERT INTO day_jobs VALUES (?, ?, ?, 'platform', 'service', ?, ?, 0)", names)
        database.executemany("INSERT INTO days VALUES (?, 0, 0, 5000, 0, 0)", ((day,) for day in kept))
        unusual = ((job, day) for job in range(20_000) for day in kept[::13])
        database.executemany("INSERT INTO job_days VALUES (?, ?, 90000, 9000, 5000, 0, 2)", unusual)
        days.prune(database, today)
    with store.past() as database:
        [job] = days.availability(database, kept[:1], [("namespace-0", "payment-service-0")])

    print(store.path.stat().st_size)
    assert store.path.stat().st_size < 24e6
    assert (0, DAY) == (job.up_seconds, job.unknown_seconds)


def test_every_format_has_the_verdict_and_the_budget(serving, tmp_path):  # noqa: F811
    with closing(sqlite3.connect(next(tmp_path.glob("history*.sqlite")))) as database, database:
        database.executemany("INSERT INTO targets VALUES (?, ?, '2020-01', 99.99)", [WEB, ("hidden", "payroll")])
    serving.readable = {"prod"}
    month = str(CalendarMonth.of(NOW))

    def written(form):
        return report(serving, "--month", month, "--format", form)

    [budget] = json.loads(written("json"))["budgets"]
    [row] = (row for row in csv.DictReader(written("csv").splitlines()) if row["verdict"])
    assert ("web", month, "missed", 864) == tuple(budget[name] for name in ("job", "month", "verdict", "down_seconds"))
    assert pytest.approx(budget["left_seconds"] / 60, abs=0.1) == float(row["budget_left_minutes"])
    assert f"prod/web 99.99% missed {row['budget_left_minutes']} min" in " ".join(written("text").split())
    assert f"| 99.99% | missed | {row['budget_left_minutes']} min |" in written("markdown")


def test_dates_are_whole_days_in_utc_and_leave_out_later_incidents(serving):  # noqa: F811
    start = (NOW // DAY - 3) * DAY
    first, last = (time.strftime("%Y-%m-%d", time.gmtime(at)) for at in (start, start + DAY))

    found = json.loads(report(serving, "--since", first, "--until", last, "--format", "json"))

    assert (start, start + 2 * DAY, []) == (found["since"], found["until"], found["incidents"])


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("--month 2026-13", "is not a month"),
        ("--month 2026-12 --since 7d", "leave out --since"),
        ("--until 2026-12-01", "needs a first day"),
        ("--since 2026-12-02 --until 2026-12-01", "is before the first day"),
        ("--month 2099-01", "has not begun"),
        ("--month 2001-01", "keeps 400 days"),
    ],
)
def test_a_wrong_period_is_refused_with_the_remedy(serving, words, error):  # noqa: F811
    done = run("--history", serving.url, *words.split())

    assert (2, True) == (done.exit_code, error in done.stderr)
    assert "sent no report" not in done.stderr


def test_the_longest_duration_is_what_the_history_keeps(serving):  # noqa: F811
    assert 0 == run("--history", serving.url, "--since", "400d").exit_code
    assert "from 1s to 400d" in run("--history", serving.url, "--since", "401d").stderr
