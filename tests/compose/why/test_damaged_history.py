"""Damaged files of `serve` are kept, and their readable rows are carried over."""

import json
import resource
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from compose.serve.evidence.incidents import IncidentHistory
from compose.serve.state import RegionFiles
from telemetry.history.availability import IntervalKind, Outcome, StoredRun
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore, StoreError
from telemetry.shared.clock import ManualClock
from tests.compose.why.bodies import NOW, allocation, crash, event
from tests.compose.why.test_past import DAY, WEB, write

RELEASED = sorted((Path(__file__).parents[2] / "releases").glob("*/serve"))
PAGE = 4096


def rows(store):
    with store.past() as database:
        assert [("ok",)] == database.execute("PRAGMA integrity_check").fetchall()
        tables = database.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND name != 'last_write'")
        return {(name, row) for (name,) in tables.fetchall() for row in database.execute(f"SELECT * FROM {name}")}  # noqa: S608


def overwrite(store, offset, data):
    with store.path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def damage_root(store, name):
    with closing(sqlite3.connect(store.path)) as database:
        (page,) = database.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", (name,)).fetchone()
    overwrite(store, (page - 1) * PAGE, b"x" * PAGE)


@pytest.fixture(params=[None, *RELEASED], ids=lambda folder: folder.parent.name if folder else "large")
def store(request, tmp_path):
    store = HistoryStore(tmp_path / "history.sqlite")
    if request.param:
        shutil.copy(next(request.param.glob("*.sqlite")), store.path)
        return store
    times = [NOW - 100 * number for number in range(1, 400)]
    write(
        store,
        [(WEB, IntervalKind.DOWN, at, at + 9.5) for at in times],
        [(WEB, StoredRun(at, at, Outcome.FAILED)) for at in times],
    )
    store.save([allocation(100 + n, [*crash(99, 50), event("Driver", 1, "x" * 700 * n)]) for n in range(15)], NOW)
    return store


def test_a_damaged_index_loses_no_row(store):
    before = rows(store)
    damage_root(store, "by_age")
    damaged = store.path.read_bytes()
    job_history = JobHistory(store, ManualClock(0))

    job_history.save()
    job_history.save()

    assert before == rows(store)
    assert damaged == Path(f"{store.path}.damaged-1").read_bytes()
    assert 0o600 == store.path.stat().st_mode & 0o777


def test_a_damaged_header_loses_no_row(store):
    before = rows(store)
    overwrite(store, 0, b"x" * PAGE)

    store.repair()

    assert before <= rows(store)


def test_seeded_damage_leaves_a_sound_file_and_few_copies(store):
    rows(store)
    good = store.path.read_bytes()
    for seed in range(12):
        random = Random(seed)
        offset = random.randrange(len(good))
        store.path.write_bytes(good if seed % 4 else good[:offset])
        overwrite(store, offset, random.randbytes(random.choice((1, 100, PAGE))))
        damaged = store.path.read_bytes()

        assert damaged == store.repair().kept.read_bytes(), seed
        JobHistory(store, ManualClock(NOW)).availability(0, NOW)
        for namespace, job in {row[:2] for table, row in rows(store) if table == "records"}:
            store.read(namespace, job, 0)
    assert 4 == len(list(store.path.parent.iterdir()))


@pytest.mark.parametrize("table", ["stretches", "jobs"])
def test_a_lost_outage_does_not_become_uptime(tmp_path, table):
    store = HistoryStore(tmp_path / "history.sqlite")
    write(store, [(WEB, IntervalKind.DOWN, NOW - DAY, NOW)])
    damage_root(store, table)

    store.repair()

    assert 0 == write(store).availability(NOW - DAY, NOW)[1].up_seconds


def test_a_repair_survives_a_full_disk_and_a_crash(store, monkeypatch):
    before = rows(store)
    damage_root(store, "by_age")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (3 * PAGE, limits[1]))
    try:
        with pytest.raises(StoreError, match="cannot be repaired"):
            store.repair()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)

    def crashed(*_):
        raise SystemExit

    with monkeypatch.context() as patch:
        patch.setattr(Path, "replace", crashed)
        with pytest.raises(SystemExit):
            store.repair()
    Path(f"{store.path}.repairing").write_text("left by the crash")

    assert store.repair().kept.name.endswith(".damaged-1")
    assert before == rows(store)


@pytest.mark.parametrize("folder", RELEASED, ids=lambda folder: folder.parent.name)
@pytest.mark.parametrize("is_json", [True, False])
def test_other_state_files_are_kept_and_their_readable_entries_used(tmp_path, folder, is_json):
    shutil.copytree(folder, tmp_path, dirs_exist_ok=True)
    state = RegionFiles(tmp_path, "production", "global")

    def read():
        return state.saved_state(), state.agents(), IncidentHistory(state.incidents_file).incidents([])

    before = read()
    damaged = {}
    for path in set(tmp_path.glob("*.json")) - {state.acls_file}:  # That file has no entries.
        fields = json.loads(path.read_text())
        next(value for value in fields.values() if isinstance(value, list)).append(7)
        damaged[path] = json.dumps(fields) if is_json else "{"
        path.write_text(damaged[path])

    assert is_json == (before == read())
    state.save_agents({})
    assert damaged == {path: Path(f"{path}.damaged-1").read_text() for path in damaged}
