"""`serve --notify` starts and pages with any state folder, keeps it complete, and shares it with no other."""

import errno
import fcntl
import shutil
from contextlib import closing
from types import SimpleNamespace

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from compose.commands import serve
from compose.install.standalone import finding, following
from compose.install.standalone.following import ServerFinder
from compose.install.standalone.planning import StandalonePlans
from compose.install.standalone.roster import FoundServer, read_roster, save_roster
from compose.serve.notify.region import RegionNotifications, Standalone
from compose.serve.running.service import WatchedRegions
from compose.serve.storage import state_folder
from compose.serve.storage.state import RegionFiles
from compose.serve.storage.state_folder import FolderInUse, FolderLock
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord
from telemetry.apis.nomad_api import ApiUnreachable
from telemetry.nomad.answers import Answer
from telemetry.shared.clock import SystemClock
from telemetry.watching.region_state import RegionState
from tests.compose.notify.test_standalone_settings import OPTIONS, roster
from tests.compose.notify.world import MESSAGES, SETTINGS, World
from tests.harness.waiting import wait_until
from tests.telemetry.watching.fake_nomad import FakeNomad


@pytest.fixture(autouse=True)
def finders(monkeypatch):
    def find_none(*_):
        raise ApiUnreachable("connection refused")

    started = []
    monkeypatch.setenv("NOMAD_ADDR", "http://a.invalid:4646")
    monkeypatch.setattr(following, "find_servers", find_none)
    monkeypatch.setattr(finding, "find_servers", find_none)
    monkeypatch.setattr(ServerFinder, "start", lambda finder: started.append(finder))  # noqa: PLW0108
    monkeypatch.setattr(state_folder, "WAIT_SECONDS", 0.0)
    return started


def plans_in(folder):
    return StandalonePlans(None, folder, "127.0.0.1", 4650, SystemClock())


def watched(plans):
    [(key, region)] = plans.read(OPTIONS, Standalone()).regions.items()
    plans.remember()
    return *key, [server.name for server in region.exporter.servers]


DAMAGES = {
    "cut short": lambda file: file.write_bytes(file.read_bytes()[:99]),
    "empty": lambda file: file.write_bytes(b""),
    "garbage": lambda file: file.write_bytes(b"\xff\0" * 9),
    "invalid address": lambda file: file.write_text(file.read_text().replace("b.invalid:4646", "b.invalid:46x6")),
    "missing": lambda file: file.unlink(),
    "unreadable": lambda file: (file.unlink(), file.mkdir()),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_without_its_servers_it_watches_nomad_addr_under_the_stored_names(tmp_path, damage):
    (tmp_path / "checks@home@eu.json").touch()
    save_roster(tmp_path, roster("abc"))
    DAMAGES[damage](tmp_path / "servers.json")

    assert ("home", "eu", ["a.invalid:4646"]) == watched(plans_in(tmp_path))
    assert read_roster(tmp_path) is None


def test_a_folder_that_can_store_nothing_is_no_proof_of_a_first_start(tmp_path):
    (tmp_path / "file").touch()

    assert ("nomad", "global", ["a.invalid:4646"]) == watched(plans_in(tmp_path / "file" / "state"))


def test_another_address_gets_the_remembered_servers_only_if_it_is_one_of_them(tmp_path, monkeypatch):
    save_roster(tmp_path, roster("abc"))
    monkeypatch.setenv("NOMAD_ADDR", "http://b.invalid:4646")
    assert ("nomad", "global", ["a", "b", "c"]) == watched(plans_in(tmp_path))

    monkeypatch.setenv("NOMAD_ADDR", "http://other.invalid:4646")
    with pytest.raises(SettingsError, match="set NOMAD_ADDR=http://b"):
        watched(plans_in(tmp_path))


def test_a_wrongly_guessed_region_stays_until_its_page_has_ended(tmp_path, finders, monkeypatch):
    (tmp_path / "servers.json").touch()
    plans = plans_in(tmp_path)
    watched(plans)
    monkeypatch.setattr(finding, "find_servers", lambda *_: replace(roster("a"), region="eu"))
    finders[0].round()

    plans.has_open_outage = lambda: True
    assert (False, "global") == (plans.is_outdated, watched(plans)[1])
    plans.has_open_outage = lambda: False
    assert (True, ("nomad", "eu", ["a"])) == (plans.is_outdated, watched(plans))
    assert 1 == read_roster(tmp_path).expected


def test_unknown_servers_page_and_end_no_alert_about_a_server(tmp_path):
    (tmp_path / "servers.json").touch()
    [region] = plans_in(tmp_path).read(OPTIONS, Standalone()).regions.values()
    state = RegionState(region.exporter, 0.0)
    subjects = {alerts.AT_RISK.name: (), alerts.SERVER_DOWN.name: ("b",), alerts.KEYRING_BROKEN.name: ("b",)}
    stored = [AlertRecord(alert=name, subject=subject, opened_at=1, number=1) for name, subject in subjects.items()]
    state.alert_store.restore(stored, 1)
    state.keyring_read("a.invalid:4646", 999, is_broken=False)

    for now in range(2, 160):
        state.probed("a.invalid:4646", Answer.REFUSED if now < 130 else Answer.LEADER, now)
        state.evaluate(now, now)

    ends = {record.alert: record.ended_at for record in state.alert_store.records()}
    assert dict.fromkeys(subjects, 0) | {alerts.QUORUM_LOST.name: 130} == ends


def test_a_deleted_folder_is_written_again(tmp_path, monkeypatch):
    folder = tmp_path / "state"
    kinds = {"servers", "regions", "local", "checks", "incidents", "notifications", "acls"}

    def is_complete():
        plans.restore_file()
        service.tend()
        return kinds <= {path.stem.partition("@")[0] for path in folder.iterdir()}

    with closing(FakeNomad("s1", leads=True)) as nomad:
        monkeypatch.setenv("NOMAD_ADDR", nomad.url)
        servers = (FoundServer(name="s1", address=nomad.target.address),)
        save_roster(folder, replace(roster("a"), nomad_addr=nomad.url, servers=servers))
        plans = plans_in(folder)
        service = WatchedRegions(plans.read(OPTIONS, Standalone()), folder, SystemClock())
        try:
            plans.remember()
            service.regions["nomad", "global"].delivery.notifier.save()
            wait_until(is_complete, 30, "every file is written")
            folder.rename(tmp_path / "gone")
            wait_until(is_complete, 30, "every file is back")
        finally:
            service.stop()


def test_a_second_serve_and_every_first_start_without_nomad_get_a_clear_error(tmp_path, monkeypatch):
    def error():
        result = CliRunner().invoke(serve.serve_command, ["--listen=127.0.0.1:0", f"--state-dir={tmp_path}"])
        assert 1 == result.exit_code
        return result.output

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(serve, "start_log", lambda _: None)
    with closing(FolderLock(tmp_path)) as lock:
        lock.acquire()
        assert "stop it, or choose another folder with --state-dir" in error()
    for _ in range(2):
        assert "cannot find the servers through NOMAD_ADDR" in error()


def test_a_deleted_folder_is_locked_again(tmp_path):
    with closing(FolderLock(tmp_path)) as lock:
        lock.acquire()
        shutil.rmtree(tmp_path)
        lock.renew()

        with pytest.raises(FolderInUse):
            FolderLock(tmp_path).acquire()


def test_a_file_system_without_locks_gets_one_warning(tmp_path, monkeypatch, caplog):
    def refuse(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", refuse)
    lock = FolderLock(tmp_path)
    lock.acquire()
    lock.renew()

    assert 1 == caplog.text.count("is not locked")


def test_only_the_start_after_a_clean_stop_trusts_the_stored_notifications(tmp_path):
    world = World().down("web").wait(30)
    files = RegionFiles(tmp_path, MESSAGES.cluster, MESSAGES.region)
    files.notifications_file.write_bytes(world.file)

    def start():
        world.advance(120)
        return RegionNotifications(SimpleNamespace(region_state=world.region_state, clock=world), files, SETTINGS)

    def doubts(region):
        return any(told.is_doubted for each in region.feed.table.incidents.values() for told in each.told.values())

    files.stop_mark.touch()
    start().stop()

    assert not doubts(start())
    assert doubts(start()), "the process before it has stored nothing, as on a full disk"
