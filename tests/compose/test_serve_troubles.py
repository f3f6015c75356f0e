"""`serve` notices its own troubles, and a reload costs it no evidence."""

import signal
from dataclasses import replace
from types import SimpleNamespace

from compose.serve.running.process import ServiceProcess
from compose.serve.storage.writable import PROBE_SECONDS, RESERVE_FILE, StateDisk
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.scrape.description import Target
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.kept_sessions import KeptSessions
from telemetry.watching.state.settings import ExporterSettings


def test_a_refusal_lasts_until_a_reload_succeeds(monkeypatch):
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr("compose.serve.running.process.gc.set_threshold", lambda _: None)
    monkeypatch.setattr("compose.serve.running.process._share_heaps", lambda: None)
    errors, refusals = ["o.yaml:1: a typo", ""], []

    def reload():
        if error := errors.pop(0):
            raise SettingsError(error)
        return ""

    process = ServiceProcess(reload)
    for number in (signal.SIGHUP, signal.SIGHUP, signal.SIGTERM):
        process._signals.put(number)
    process.repeat(lambda: refusals.append(process.refusal), 1.0)

    assert ["", "o.yaml:1: a typo", ""] == refusals


def test_the_disk_is_bad_while_a_probe_or_any_writer_fails(tmp_path):
    folder = tmp_path / "state"
    disk = StateDisk(folder)
    assert f"Folder {folder}: No such file or directory" == disk.error(0, 0.0)

    folder.mkdir()
    assert "cannot be replaced" in disk.error(3, PROBE_SECONDS)
    assert "" == disk.error(3, 2 * PROBE_SECONDS)
    assert [folder / RESERVE_FILE] == list(folder.iterdir())


def test_a_failed_write_frees_the_reserve_until_the_disk_has_room_again(tmp_path, monkeypatch):
    (tmp_path / "state.json").write_bytes(bytes(1_000_000))
    disk, reserve = StateDisk(tmp_path), tmp_path / RESERVE_FILE
    assert ("", 2_000_000) == (disk.error(0, 0.0), reserve.stat().st_size)

    with monkeypatch.context() as full:
        full.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=2_000_000))
        disk.error(1, 5.0)
        assert not reserve.exists()
        assert disk.error(1, PROBE_SECONDS)
        assert disk.error(1, 2 * PROBE_SECONDS).endswith("the disk is nearly full")

    assert ("", True) == (disk.error(1, 3 * PROBE_SECONDS), reserve.exists())


def test_a_probe_keeps_its_session_unless_the_address_changes():
    server = Target(name="s1", address="192.0.2.1:4646")
    settings = ExporterSettings(servers=(server,), api=ApiSettings(token="old"))
    sessions = KeptSessions(SystemClock())
    session = sessions.of(server, settings)

    reloaded = replace(settings, elastic_pools=("spot",))
    sessions.keep_only(reloaded)
    assert session is sessions.of(server, reloaded)

    sessions.keep_only(replace(settings, servers=(replace(server, address="192.0.2.2:4646"),)))
    assert session is not sessions.of(server, settings)
