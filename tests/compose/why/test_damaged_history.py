"""Damaged files of `serve` are kept, and the history is restored from its backup."""

import json
import resource
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from compose.serve.alertmanager import stored as outbox
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.running.renames import KnownRegions
from compose.serve.storage.state import RegionFiles
from telemetry.history import integrity
from telemetry.history.availability import IntervalKind, Outcome, StoredRun
from telemetry.history.job_history import BACKUP_SECONDS, TIDY_SECONDS, HistoryProblem, JobHistory
from telemetry.history.records import Log
from telemetry.history.store import Damaged, HistoryStore, StoreError
from telemetry.shared.clock import ManualClock
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from tests.compose.why.bodies import NOW, allocation, crash, event
from tests.compose.why.test_past import WEB, write
from tests.telemetry.recovery.test_availability import near, recording

RELEASED = sorted((Path(__file__).parents[2] / "releases").glob("*/serve"))
PAGE = 4096
FAILED = allocation(100, crash(99, 50))


def rows(store):
    """Return every row, without log lines."""
    with store.past() as database:
        assert [("ok",)] == database.execute("PRAGMA integrity_check").fetchall()
        tables = database.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND name != 'last_write'")
        return {
            (name, row[:-1] if name == "records" else row)
            for (name,) in tables.fetchall()
            for row in database.execute(f"SELECT * FROM {name}")  # noqa: S608
        }


def files(store):
    """Return the ends of the names. Only the history of an earlier release has the copy `.v1`."""
    return sorted({path.name.removeprefix(store.path.name) for path in store.path.parent.iterdir()} - {".v1"})


def watching(store, *, keeps_logs=False):
    """Return a history that is turned on but has no threads, and its clock."""
    clock = ManualClock(0)
    job_history = JobHistory(store, clock)
    job_history._settings = object()
    job_history._keeps_logs = keeps_logs
    return job_history, clock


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


@pytest.fixture
def small(tmp_path):
    """A history with one failure, its log line and one run."""
    store = HistoryStore(tmp_path / "history.sqlite")
    write(store, runs=[(WEB, StoredRun(NOW, NOW, Outcome.FAILED))])
    store.save([FAILED], NOW)
    store.save_log(FAILED, Log(FAILED.ID, "web", "password=hunter2"))
    return store


def test_a_history_opens_whole_and_gets_a_private_backup_at_the_start(store):
    before = rows(store)

    watching(store)[0].save()

    assert ["", ".backup"] == files(store)
    assert before == rows(store) == rows(HistoryStore(store.backup_path))
    assert 0o600 == store.backup_path.stat().st_mode & 0o777


def test_a_backup_is_taken_every_hour(small):
    job_history, clock = watching(small)
    job_history.save()
    first = rows(small)
    small.save([allocation(90, crash(89, 40))], NOW)

    for seconds, expected in ((BACKUP_SECONDS - 1, first), (1, rows(small))):
        clock.advance(seconds)
        job_history.save()
        assert expected == rows(HistoryStore(small.backup_path))


def test_a_damaged_index_loses_no_row(store, caplog):
    before = rows(store)
    store.back_up()
    damage_root(store, "by_age")
    damaged = store.path.read_bytes()
    job_history, _ = watching(store)

    job_history.save()
    job_history.save()

    assert before == rows(store)
    assert damaged == Path(f"{store.path}.damaged-1").read_bytes()
    assert 0o600 == store.path.stat().st_mode & 0o777
    assert [HistoryProblem.DAMAGED.text] == job_history.read(*WEB).notes
    assert "restored the history from its backup" in caplog.text


def test_a_damaged_header_loses_no_row(store):
    before = rows(store)
    store.back_up()
    overwrite(store, 0, b"x" * PAGE)

    store.repair()

    assert before == rows(store)


def test_seeded_damage_leaves_a_sound_file_and_few_copies(store):
    """Damage that the check accepts, such as in unused bytes, leaves a backup that can be read."""
    before = rows(store)
    good = store.path.read_bytes()
    for seed in range(12):
        store.path.write_bytes(good)
        store.back_up()
        random = Random(seed)
        offset = random.randrange(len(good))
        store.path.write_bytes(good if seed % 4 else good[:offset])
        overwrite(store, offset, random.randbytes(random.choice((1, 100, PAGE))))
        damaged = store.path.read_bytes()

        try:
            store.back_up()
        except Damaged:
            assert damaged == store.repair().kept.read_bytes(), seed
            assert before == rows(store), seed
        backup = HistoryStore(store.backup_path)
        JobHistory(backup, ManualClock(NOW)).availability(0, NOW)
        for namespace, job in {row[:2] for table, row in rows(backup) if table == "records"}:
            backup.read(namespace, job, 0)
    assert ["", ".backup", ".damaged-1", ".damaged-2", ".damaged-3"] == files(store)


DAMAGE = {
    "a page": lambda store: damage_root(store, "sqlite_autoindex_jobs_1"),
    "an index entry": lambda store: replace_bytes(store, b"prodapi", b"prodapx"),
    "a record": lambda store: replace_bytes(store, b'{"ID', b"xxxx"),
    "a result": lambda store: replace_bytes(store, b"\0failed", b"\0faxled"),
    "a text": lambda store: replace_bytes(store, b"shop", b"sh\xffp"),
    "a column": lambda store: replace_bytes(store, b"team TEXT", b"teax TEXT"),
    "everything": lambda store: store.path.write_bytes(b""),
}


def replace_bytes(store, old, new):
    overwrite(store, store.path.read_bytes().index(old), new)


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_history_never_replaces_the_backup(small, damage):
    before = rows(small)
    small.back_up()
    backup = small.backup_path.read_bytes()
    DAMAGE[damage](small)
    job_history, _ = watching(small, keeps_logs=True)

    job_history.save()
    assert backup == small.backup_path.read_bytes()

    job_history.save()
    assert (before, [HistoryProblem.DAMAGED]) == (rows(small), job_history.problems())


@pytest.mark.parametrize("damage", [*DAMAGE, "missing"])
def test_without_a_sound_backup_the_history_starts_empty(small, damage, caplog):
    if damage != "missing":
        small.back_up()
        DAMAGE[damage](HistoryStore(small.backup_path))
    overwrite(small, 0, b"x" * PAGE)
    job_history, _ = watching(small)

    job_history.save()
    job_history.save()

    assert (set(), [HistoryProblem.DAMAGED]) == (rows(small), job_history.problems())
    assert ["", ".backup", ".damaged-1"] == files(small)
    assert "the history starts empty" in caplog.text


@pytest.mark.parametrize("next_write", ["changes", "whole"])
@pytest.mark.parametrize("has_backup", [True, False])
def test_a_lost_outage_does_not_become_uptime(tmp_path, has_backup, next_write):
    """A write is whole when a namespace comes into view. It does not check what the file already has."""
    with recording(tmp_path) as past:
        store = HistoryStore(past.path)
        job = past.job()
        past.run(20)
        store.back_up()
        job.live()[0].crash(delay=50)
        past.run(100)
        assert near(50) == past.of(job).down_seconds
        if not has_backup:
            store.backup_path.unlink()
        overwrite(store, 0, b"x" * PAGE)
        past.job_history._buffer._changes.is_whole = next_write == "whole"
        past.run(40)

        (found,) = (each for each in past.job_history.availability(past.since, past.region.now) if each.job == "web")

    known = 40 + (20 if has_backup else 0)
    assert known - 20 < found.up_seconds <= known
    assert found.unknown_seconds >= 100


def test_the_backup_has_no_log_lines(tmp_path):
    """Rows that grow move between pages, which can leave copies of them in unused bytes."""
    store = HistoryStore(tmp_path / "history.sqlite")
    random = Random(1)
    failed = [allocation(900 - number, crash(99, 50)) for number in range(150)]
    store.save(failed, NOW)
    for each in random.sample(failed, len(failed)):
        store.save_log(each, Log(each.ID, "web", "hunter2 " * random.randrange(1, 250)))

    store.back_up()

    assert len(failed) == len(store.read(*WEB, NOW).logs)
    assert 0 == store.backup_path.read_bytes().count(b"hunter2")


@pytest.mark.parametrize("noticed_by", ["a reader", "a history that is off"])
def test_deleting_the_history_deletes_the_backup_and_a_draft(small, noticed_by):
    small.back_up()
    small.path.replace(f"{small.path}.backup-draft")

    if noticed_by == "a reader":
        assert [] == small.read(*WEB, NOW).allocations
    JobHistory(small, ManualClock(0)).save()

    assert not any(FAILED.ID.encode() in path.read_bytes() for path in small.path.parent.iterdir())


def test_a_history_that_is_deleted_during_a_backup_gets_none(small, monkeypatch):
    def delete(_copy):
        small.path.unlink()
        small.save([], NOW)

    monkeypatch.setattr(integrity, "check", delete)

    small.back_up()

    assert [""] == files(small)


def test_others_can_write_during_a_backup(small, monkeypatch):
    """The backup releases its lock after each step, and holds none during the check."""
    monkeypatch.setattr("telemetry.history.store._PAGES_AT_ONCE", 1)
    moments = []

    def lock(_copy=None):
        with closing(sqlite3.connect(small.path, timeout=0)) as database:
            database.execute("BEGIN EXCLUSIVE")
        moments.append(1)

    monkeypatch.setattr(integrity, "check", lock)

    small.back_up(is_cancelled=lock)

    assert len(moments) > small.path.stat().st_size // PAGE


def test_a_backup_gives_up_on_a_file_that_stays_locked(small, monkeypatch):
    for name, value in (("_PAGES_AT_ONCE", 1), ("_LOCKED_STEPS_MAX", 1), ("LOCKED_SECONDS", 0)):
        monkeypatch.setattr(f"telemetry.history.store.{name}", value)
    steps = []

    def lock():
        steps.append(other.in_transaction or other.execute("BEGIN EXCLUSIVE"))
        return len(steps) > 5

    with closing(sqlite3.connect(small.path)) as other, pytest.raises(StoreError, match="is locked"):
        small.back_up(is_cancelled=lock)


def test_a_cancelled_backup_leaves_no_file(small):
    with pytest.raises(StoreError, match="cancelled"):
        small.back_up(is_cancelled=lambda: True)

    assert [""] == files(small)


def test_a_backup_without_room_is_reported_and_tried_again(small, monkeypatch):
    job_history, clock = watching(small)
    with monkeypatch.context() as patch:
        patch.setattr("telemetry.history.store.SPARE_BYTES", 2**60)
        job_history.save()
    assert ([""], [HistoryProblem.UNWRITABLE]) == (files(small), job_history.problems())

    clock.advance(TIDY_SECONDS)
    job_history.save()

    assert ["", ".backup"] == files(small)


def test_the_backup_follows_a_renamed_cluster(tmp_path):
    old, new = RegionFiles(tmp_path, "old", "global"), RegionFiles(tmp_path, "new", "global")
    store = HistoryStore(old.history_file)
    store.save([FAILED], NOW)
    store.back_up()

    old.move_to(new)
    store = HistoryStore(new.history_file)
    store.repair()

    assert [FAILED] == store.read(*WEB, NOW).allocations
    assert ["", ".backup", ".damaged-1"] == files(store)


def test_a_repair_survives_a_full_disk_and_a_crash(store, monkeypatch):
    before = rows(store)
    store.back_up()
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
        incidents = IncidentHistory(state.incidents_file).incidents([])
        posted = StateFile(state.outbox_file, Format.OUTBOX).read(outbox.decoded)
        return state.saved_state(), state.agents(), incidents, posted, KnownRegions(tmp_path).stored_keys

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
