"""The tables of availability and runs: their sums, their limits, and a file of an older release."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from telemetry.history import tables
from telemetry.history.availability import KEPT_SECONDS, Kind, Outcome, Run, State
from telemetry.history.keeper import Keeper, Trouble
from telemetry.history.logbook import Changes, Row
from telemetry.history.store import Store, StoreError
from telemetry.jobs.judged import Judged
from telemetry.shared.clock import ManualClock
from tests.compose.why.bodies import NOW, allocation, crash

WEB, API, DAY = ("prod", "web"), ("prod", "api"), 86_400.0
RELEASED = Path(__file__).parents[2] / "releases" / "d34599e1" / "serve" / "history@production@global.sqlite"


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path / "history.sqlite")


def write(store, stretches=(), runs=(), *, jobs=None, seen=((NOW - DAY, NOW),)):
    """Write *stretches*, each a job, a kind, a start and an end, and return a Keeper of the file."""
    jobs = jobs or dict.fromkeys((WEB, API), Row("shop", "service", State.UP))
    changes = Changes(is_whole=True, jobs={key: (row, seen[0][0], NOW - 60) for key, row in jobs.items()})
    changes.stretches = {(key, str(at), kind, start): end for at, (key, kind, start, end) in enumerate(stretches)}
    changes.runs = {(key, run.launched_at): run for key, run in runs}
    changes.seen = {("*", start): end for start, end in seen}
    with store.past() as database:
        tables.write(database, changes, "", "mark")
        tables.prune(database, NOW)
    return Keeper(store, ManualClock(NOW))


@pytest.mark.parametrize("seed", range(20))
def test_each_second_counts_once(store, seed):
    random, start = Random(seed), int(NOW) - 300

    def spans(count):
        return [sorted(random.sample(range(start, start + 301), 2)) for _ in range(count)]

    cuts = sorted(random.sample(range(start, start + 300), 5))
    seen = [cuts[:2], cuts[2:4], (cuts[4], NOW)]
    stretches = [(WEB, random.choice(list(Kind)), *each) for each in spans(random.randrange(5))]

    def kind_at(second):
        own = [kind for _, kind, first, last in stretches if first <= second < last]
        return min(own, default=0) if any(first <= second < last for first, last in seen) else Kind.UNKNOWN

    def counts(first, last):
        return [[*map(kind_at, range(first, last))].count(each) for each in range(4)]

    def times(each):
        return [each.up_seconds, each.down_seconds, each.unknown_seconds, each.off_seconds]

    found = write(store, stretches, seen=seen).availability(start + 20, NOW, slices=7)[1]

    assert counts(start + 20, start + 300) == times(found)
    assert [counts(at, at + 40) for at in range(start + 20, start + 300, 40)] == [*map(times, found.slices)]


def test_time_older_than_30_days_is_unknown(store):
    old = (WEB, Kind.DOWN, NOW - 35 * DAY, NOW - 34 * DAY)
    keeper = write(store, [old], seen=[(NOW - 40 * DAY, NOW)])

    found = keeper.availability(NOW - 40 * DAY, NOW)[1]
    assert (KEPT_SECONDS, 10 * DAY, NOW - KEPT_SECONDS) == (
        found.up_seconds,
        found.unknown_seconds,
        keeper.kept().start,
    )
    assert [] == keeper.outages(*WEB, 0, NOW)


def test_a_flapping_job_loses_only_its_own_past_and_that_becomes_unknown(store, monkeypatch):
    monkeypatch.setattr(tables, "STRETCHES_MAX", 12)
    flaps = [(WEB, Kind.DOWN, NOW - 100 * each, NOW - 100 * each + 10) for each in range(1, 101)]

    api, web = write(store, [(API, Kind.DOWN, NOW - DAY, NOW - DAY + 5), *flaps]).availability(NOW - DAY, NOW)

    assert (5, 0) == (api.down_seconds, api.unknown_seconds)
    assert (100, 8_910) == (web.down_seconds, web.unknown_seconds)


def test_runs_and_stopped_jobs_are_bounded(store, monkeypatch):
    monkeypatch.setattr(tables, "FAILED_EACH_MAX", 30)
    monkeypatch.setattr(tables, "GONE_MAX", 2)
    results = [Outcome.SUCCEEDED] * 50 + [Outcome.FAILED] * 50
    runs = [(WEB, Run(NOW - at, NOW - at, result)) for at, result in enumerate(results)]
    gone = {("prod", f"old-{each}"): Row(type="batch", state=State.GONE) for each in range(5)}
    monthly = Run(NOW - 60 * DAY, NOW - 60 * DAY, Outcome.SUCCEEDED)

    keeper = write(store, runs=[*runs, (API, monthly)], jobs=gone | dict.fromkeys((WEB, API), Row(type="periodic")))

    assert (20, (monthly,)) == (len(keeper.runs(*WEB).runs), keeper.runs(*API).runs)
    assert [(30, NOW - 50)] == [(each.count, each.last.launched_at) for each in keeper.failed_runs(0, NOW)]
    assert 4 == len(keeper.availability(0, NOW))


def test_failures_and_availability_do_not_evict_each_other(store):
    keeper = write(store, [(WEB, Kind.DOWN, NOW - 10 * each, NOW - 10 * each + 1) for each in range(1, 5_001)])
    small = Store(store.path, bytes_max=100_000)

    small.save([allocation(900, crash(899, 800 - at), job=f"j{at}") for at in range(300)], NOW)

    assert [0, 1] == [len(small.read("prod", job, NOW).allocations) for job in ("j0", "j299")]
    assert 5_000 == keeper.availability(NOW - DAY, NOW)[1].down_seconds


def test_a_file_of_format_1_stays_whole_and_keeps_its_format(store):
    def content():
        with closing(sqlite3.connect(store.path)) as database:
            return [database.execute(each).fetchall() for each in ("SELECT * FROM records", "PRAGMA user_version")]

    shutil.copy(RELEASED, store.path)
    before = content()

    assert [] == Keeper(store, ManualClock(NOW)).availability(0, NOW)
    assert 2 == len(write(store).availability(0, NOW))
    assert before[0]
    assert before == content()


def test_a_damaged_row_is_an_error_and_the_file_is_replaced(store):
    keeper = write(store, runs=[(WEB, Run(NOW, NOW, Outcome.FAILED))])
    with store.past() as database:
        database.execute("UPDATE runs SET result = 'x'")

    with pytest.raises(StoreError, match="a row cannot be read"):
        keeper.runs(*WEB)
    keeper.save()
    assert () == keeper.runs(*WEB).runs


def test_an_error_in_the_recording_is_reported_and_does_not_reach_the_judge(store):
    keeper = Keeper(store, ManualClock(NOW))
    keeper._settings = object()

    keeper.note(Judged(now=NOW, jobs=[WEB]))

    assert [Trouble.UNWRITABLE] == keeper.troubles()
