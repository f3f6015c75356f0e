"""An upgrade keeps a copy of each older file, and a rollback leaves each later file untouched."""

import errno
import json
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from compose.install.standalone.planning import StandalonePlans
from compose.install.standalone.roster import save_roster
from compose.serve.alertmanager import stored as outbox
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.notify import stored as notifications
from compose.serve.notify.region import Standalone
from compose.serve.running.service import WatchedRegions
from compose.serve.storage.state import RegionFiles
from telemetry.history.store import HistoryStore, StoreError
from telemetry.shared.clock import SystemClock
from telemetry.shared.formats import PEER_NUMBER, RELEASE, Format, Stamp, later_files
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.polling.peers import state_for_peer
from telemetry.watching.region_state import RegionState
from telemetry.watching.state import saved_state
from tests.compose.notify.test_standalone_settings import OPTIONS, roster
from tests.compose.notify.test_state_folder import finders  # noqa: F401, a fixture
from tests.compose.why.bodies import NOW, allocation, event
from tests.harness.waiting import wait_until
from tests.releases.test_stored_delivery import stored
from tests.unpacking import LAST_RELEASE

RELEASED = Path(__file__).with_name(LAST_RELEASE) / "serve"
OLDER = b'{"version":1,"ended":[]}'
LATER = b'{"version":99,"release":"9.0.0","ended":"something new"}'
NEW = Format.INCIDENTS.encoded({"ended": []})
FAILED = allocation(100, [event("Driver Failure", 20, "no driver", FailsTask=True)])
ARTIFACT_ERROR = 'failed to download artifact "git::https://ci:Sesame@host:acme/a.git": no module'


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


def no_links(*_):
    raise OSError(errno.EPERM, os.strerror(errno.EPERM))


def no_space(*_):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.fixture
def file(tmp_path):
    return StateFile(tmp_path / "incidents.json", Format.INCIDENTS)


@pytest.mark.parametrize("has_links", [True, False])
def test_the_first_write_keeps_a_private_copy_that_no_later_migration_replaces(file, tmp_path, monkeypatch, has_links):
    file.path.touch(0o600)
    file.path.write_bytes(OLDER)
    if not has_links:
        monkeypatch.setattr(os, "link", no_links)

    file.write(NEW)
    file.path.write_bytes(b'{"version":1}')
    file.write(NEW)

    assert {"incidents.json": NEW, "incidents.json.v1": OLDER} == contents(tmp_path)
    assert {0o600} == {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()}
    assert Stamp(Format.INCIDENTS.number, RELEASE) == file.form.stamp_of(file.path)


def test_an_older_file_stays_while_the_disk_has_no_room_for_its_copy(file, tmp_path, monkeypatch):
    file.path.write_bytes(OLDER)
    monkeypatch.setattr(os, "link", no_space)

    with pytest.raises(NotWritten):
        file.write(NEW)

    assert {"incidents.json": OLDER} == contents(tmp_path)


@pytest.mark.parametrize("later", [LATER, LATER[:45], json.dumps(json.loads(LATER), sort_keys=True).encode()])
def test_a_later_file_stays_untouched_and_the_state_survives_a_restart(file, tmp_path, later):
    file.path.write_bytes(later)

    assert file.read(bytes) is None
    file.write(NEW)

    assert NEW == file.read(bytes)
    assert {"incidents.json": later, f"incidents.json.v{file.form.number}": NEW} == contents(tmp_path)
    assert [Stamp(99, "9.0.0")] == [found.stamp for found in later_files(tmp_path)]


def test_a_file_that_has_lost_its_number_is_damaged(tmp_path):
    state = RegionFiles(tmp_path, "c", "global")
    state.checks_file.write_bytes(b'{"versiom":3,"records":[]}')

    state.saved_state()

    assert Path(f"{state.checks_file}.damaged-1").exists()


def history_of_the_last_release(folder):
    """Return that release's history with its backup. Both have a password, and the history has log lines."""
    path = folder / "history.sqlite"
    shutil.copy(next(RELEASED.glob("*.sqlite")), path)
    body = json.loads(msgspec.json.encode(FAILED))
    for state in body["TaskStates"].values():
        state["Events"][0] |= {"DisplayMessage": ARTIFACT_ERROR, "Details": {"download_error": ARTIFACT_ERROR}}
    with closing(sqlite3.connect(path)) as database, database:
        row = (FAILED.ID, NOW, json.dumps(body).encode())
        database.execute("INSERT INTO records VALUES ('prod', 'web', 'allocation', ?, ?, ?, NULL)", row)
    shutil.copy(path, f"{path}.backup")
    return HistoryStore(path)


def counts(path):
    queries = ("PRAGMA user_version", "SELECT count(*) FROM records", "SELECT count(*) FROM stretches")
    with closing(sqlite3.connect(path)) as database:
        return [database.execute(query).fetchone()[0] for query in queries]


def test_the_history_is_copied_and_masked_before_its_first_write(tmp_path):
    store = history_of_the_last_release(tmp_path)
    number, *rows = counts(store.path)

    store.back_up()

    assert [number, *rows] == counts(f"{store.path}.v1")
    assert [Format.HISTORY.number, *rows] == counts(store.path) == counts(store.backup_path)
    with store.past() as database:
        assert [(RELEASE,)] == database.execute("SELECT name FROM release").fetchall()
    assert [] == [name for name, content in contents(tmp_path).items() if b"Sesame" in content]
    assert b"cannot reach the database" not in contents(tmp_path)["history.sqlite.v1"]
    assert 0o600 == Path(f"{store.path}.v1").stat().st_mode & 0o777


def test_on_a_full_disk_the_history_keeps_its_format_and_can_be_read(tmp_path, monkeypatch):
    store = history_of_the_last_release(tmp_path)
    before = contents(tmp_path)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=0))

    with pytest.raises(StoreError, match="no room"):
        store.save([], NOW)

    assert [FAILED.ID] == [found.ID for found in store.read("prod", "web", NOW).allocations]
    assert before == contents(tmp_path)


def make_later(path):
    with closing(sqlite3.connect(path)) as database:
        database.executescript("UPDATE release SET name = '9.0.0'; PRAGMA user_version = 99; DROP TABLE records;")


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_later_history_and_its_backup_stay_untouched(tmp_path, is_damaged):
    first = HistoryStore(tmp_path / "history.sqlite")
    first.save([], NOW)
    first.back_up()
    make_later(first.path)
    make_later(first.backup_path)
    if is_damaged:
        first.path.write_bytes(b"garbage")
    before = contents(tmp_path)

    store = HistoryStore(first.path)
    store.delete_leftovers()
    store.save([FAILED], NOW)
    store.back_up()

    assert before.items() <= contents(tmp_path).items()
    assert 1 == len(HistoryStore(first.path).read("prod", "web", NOW).allocations)
    assert [Stamp(99, "9.0.0")] == [found.stamp for found in later_files(tmp_path)]


def run_serve(folder, is_done):
    """Run `serve --notify` without a Nomad until *is_done*, and return its troubles."""
    plans = StandalonePlans(None, folder, "127.0.0.1", 4650, SystemClock())
    service = WatchedRegions(plans.read(OPTIONS, Standalone()), folder, SystemClock())
    try:
        plans.remember()
        service.tend()
        service.note_troubles("", {}, "")
        wait_until(is_done, 30, "the files are written")
    finally:
        service.stop()
    [watched] = service.regions.values()
    return watched.exporter.region_state.troubles


def test_serve_writes_no_later_file_and_names_the_release(tmp_path):
    save_roster(tmp_path, roster("a"))
    run_serve(tmp_path, lambda: len(list(tmp_path.glob("*@*"))) >= 5)
    files = sorted(tmp_path.glob("*.json"))
    for path in files:
        path.write_bytes(LATER)

    troubles = run_serve(tmp_path, lambda: list(tmp_path.glob("checks@*.v*")))

    assert {LATER} == {path.read_bytes() for path in files}
    assert [] == list(tmp_path.glob("*damaged*"))
    assert troubles.later_state.startswith(f"Release 9.0.0 wrote the state, but this is {RELEASE}.")


def with_login(name):
    """Return a file of the last release in which each record and each label has a runbook with a login."""
    runbook = "https://ops:Sesame@wiki/web"

    def planted(value):
        if isinstance(value, list):
            return [planted(item) for item in value]
        if not isinstance(value, dict):
            return value
        fields = {key: planted(item) for key, item in value.items()}
        if "alertname" in fields:
            fields["runbook"] = runbook
        return fields | {"owner": ["", "", runbook]} if {"alert", "subject", "number"} <= fields.keys() else fields

    content = json.dumps(planted(json.loads(stored("67a2f9de", name)))).encode()
    assert b"Sesame" in content
    return content


@pytest.mark.parametrize(("name", "module"), [("checks", saved_state), ("notifications", notifications)])
def test_a_stored_runbook_loses_its_login(name, module):
    written = module.encoded(module.decoded(with_login(f"unseen-{name}.json")))

    assert b"Sesame" not in written
    assert b"https://wiki/web" in written


def test_past_incidents_lose_the_login_although_nothing_else_changes(file):
    record = json.loads(with_login("unseen-checks.json"))["records"][0]
    file.path.write_text(json.dumps({"version": 1, "ended": [record | {"ended_at": NOW}]}))

    IncidentHistory(file.path).take([], NOW)

    assert b"https://wiki/web" in file.path.read_bytes()


def test_an_open_alert_keeps_its_labels_in_alertmanager_but_its_record_loses_the_login():
    [incident] = outbox.decoded(with_login("unseen-outbox.json"))

    assert {"https://wiki/web"} == {member.record.owner[2] for member in incident.members.values()}
    assert {"https://ops:Sesame@wiki/web"} == {post.labels["runbook"] for post in incident.posts}


@pytest.mark.parametrize("query", [{}, {"only": "records"}])
def test_a_peer_gets_the_number_that_the_last_release_accepts(tmp_path, query):
    save_roster(tmp_path, roster("a"))
    plan = StandalonePlans(None, tmp_path, "127.0.0.1", 4650, SystemClock()).read(OPTIONS, Standalone())
    [region] = plan.regions.values()

    bodies = state_for_peer(RegionState(region.exporter, 0.0), query), outbox.encoded_for_peer([])

    assert json.loads(stored(LAST_RELEASE, "outbox.json"))["version"] == PEER_NUMBER
    assert [PEER_NUMBER, PEER_NUMBER] == [json.loads(body)["version"] for body in bodies]
