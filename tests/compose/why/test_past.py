"""The tables of availability and runs: their sums, their limits, and a file of an older release."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from telemetry.history import tables
from telemetry.history.availability import KEPT_SECONDS, AvailabilityState, IntervalKind, Outcome, StoredRun
from telemetry.history.buffer import HistoryWrite, JobRow
from telemetry.history.job_history import HistoryProblem, JobHistory
from telemetry.history.store import HistoryStore, StoreError
from telemetry.jobs.evaluated import EvaluatedJobs
from telemetry.shared.clock import ManualClock
from tests.compose.why.bodies import NOW, allocation, crash

WEB, API, DAY = ("prod", "web"), ("prod", "api"), 86_400.0
RELEASED = Path(__file__).parents[2] / "releases" / "d34599e1" / "serve" / "history@production@global.sqlite"


@pytest.fixture
def store(tmp_path):
    return HistoryStore(tmp_path / "history.sqlite")


def write(store, intervals=(), runs=(), *, jobs=None, seen=((NOW - DAY, NOW),)):
    """Write *intervals*, each a job, a kind, a start and an end, and return a `JobHistory` of the file."""
    jobs = jobs or dict.fromkeys((WEB, API), JobRow("shop", "service", AvailabilityState.UP))
    changes = HistoryWrite(is_whole=True, jobs={key: (row, seen[0][0], NOW - 60) for key, row in jobs.items()})
    changes.intervals = {(key, str(at), kind, start): end for at, (key, kind, start, end) in enumerate(intervals)}
    changes.runs = {(key, run.launched_at): run for key, run in runs}
    changes.seen = {("*", start): end for start, end in seen}
    with store.past() as database:
        tables.write(database, changes, "", "mark")
        tables.prune(database, NOW)
    return JobHistory(store, ManualClock(NOW))


@pytest.mark.parametrize("seed", range(20))
def test_each_second_counts_once(store, seed):
    random, start = Random(seed), int(NOW) - 300

    def spans(count):
        return [sorted(random.sample(range(start, start + 301), 2)) for _ in range(count)]

    cuts = sorted(random.sample(range(start, start + 300), 5))
    seen = [cuts[:2], cuts[2:4], (cuts[4], NOW)]
    intervals = [(WEB, random.choice(list(IntervalKind)), *each) for each in spans(random.randrange(5))]

    def kind_at(second):
        own = [kind for _, kind, first, last in intervals if first <= second < last]
        if IntervalKind.PROVEN_DOWN in own:
            return IntervalKind.DOWN
        return min(own, default=0) if any(first <= second < last for first, last in seen) else IntervalKind.UNKNOWN

    def counts(first, last):
        return [[*map(kind_at, range(first, last))].count(each) for each in range(4)]

    def times(each):
        return [each.up_seconds, each.down_seconds, each.unknown_seconds, each.off_seconds]

    found = write(store, intervals, seen=seen).availability(start + 20, NOW, slices=7)[1]

    assert counts(start + 20, start + 300) == times(found)
    assert [counts(at, at + 40) for at in range(start + 20, start + 300, 40)] == [*map(times, found.slices)]


def test_time_older_than_30_days_is_unknown(store):
    old = (WEB, IntervalKind.DOWN, NOW - 35 * DAY, NOW - 34 * DAY)
    job_history = write(store, [old], seen=[(NOW - 40 * DAY, NOW)])

    found = job_history.availability(NOW - 40 * DAY, NOW)[1]
    assert (KEPT_SECONDS, 10 * DAY, NOW - KEPT_SECONDS) == (
        found.up_seconds,
        found.unknown_seconds,
        job_history.kept().start,
    )
    assert [] == job_history.outages(*WEB, 0, NOW)


def test_a_flapping_job_loses_only_its_own_past_and_that_becomes_unknown(store, monkeypatch):
    monkeypatch.setattr(tables, "INTERVALS_MAX", 12)
    flaps = [(WEB, IntervalKind.DOWN, NOW - 100 * each, NOW - 100 * each + 10) for each in range(1, 101)]

    api, web = write(store, [(API, IntervalKind.DOWN, NOW - DAY, NOW - DAY + 5), *flaps]).availability(NOW - DAY, NOW)

    assert (5, 0) == (api.down_seconds, api.unknown_seconds)
    assert (100, 8_910) == (web.down_seconds, web.unknown_seconds)


def test_runs_and_stopped_jobs_are_bounded(store, monkeypatch):
    monkeypatch.setattr(tables, "FAILED_EACH_MAX", 30)
    monkeypatch.setattr(tables, "GONE_MAX", 2)
    results = [Outcome.SUCCEEDED] * 50 + [Outcome.FAILED] * 50
    runs = [(WEB, StoredRun(NOW - at, NOW - at, result)) for at, result in enumerate(results)]
    gone = {("prod", f"old-{each}"): JobRow(type="batch", state=AvailabilityState.GONE) for each in range(5)}
    monthly = StoredRun(NOW - 60 * DAY, NOW - 60 * DAY, Outcome.SUCCEEDED)

    job_history = write(
        store, runs=[*runs, (API, monthly)], jobs=gone | dict.fromkeys((WEB, API), JobRow(type="periodic"))
    )

    assert (20, (monthly,)) == (len(job_history.runs(*WEB).runs), job_history.runs(*API).runs)
    assert [(30, NOW - 50)] == [(each.count, each.last.launched_at) for each in job_history.failed_runs(0, NOW)]
    assert 4 == len(job_history.availability(0, NOW))


def test_failures_and_availability_do_not_evict_each_other(store):
    job_history = write(
        store, [(WEB, IntervalKind.DOWN, NOW - 10 * each, NOW - 10 * each + 1) for each in range(1, 5_001)]
    )
    small = HistoryStore(store.path, bytes_max=100_000)

    small.save([allocation(900, crash(899, 800 - at), job=f"j{at}") for at in range(300)], NOW)

    assert [0, 1] == [len(small.read("prod", job, NOW).allocations) for job in ("j0", "j299")]
    assert 5_000 == job_history.availability(NOW - DAY, NOW)[1].down_seconds


def test_a_file_of_format_1_stays_whole(store):
    def content():
        with closing(sqlite3.connect(store.path)) as database:
            rows = database.execute("SELECT namespace, family, kind, id, at, log FROM records").fetchall()
        return rows, [store.read(namespace, job, 0) for namespace, job, *_ in rows]

    shutil.copy(RELEASED, store.path)
    before = content()

    assert [] == JobHistory(store, ManualClock(NOW)).availability(0, NOW)
    assert 2 == len(write(store).availability(0, NOW))
    assert before[0]
    assert before == content()


def test_a_damaged_row_is_an_error_and_the_file_is_replaced(store):
    job_history = write(store, runs=[(WEB, StoredRun(NOW, NOW, Outcome.FAILED))])
    with store.past() as database:
        database.execute("UPDATE runs SET result = 'x'")

    with pytest.raises(StoreError, match="a row cannot be read"):
        job_history.runs(*WEB)
    job_history.save()
    assert () == job_history.runs(*WEB).runs


def test_an_error_in_the_recording_is_reported_and_does_not_reach_the_judge(store):
    job_history = JobHistory(store, ManualClock(NOW))
    job_history._settings = object()

    job_history.note(EvaluatedJobs(now=NOW, jobs=[WEB]))

    assert [HistoryProblem.UNWRITABLE] == job_history.problems()
